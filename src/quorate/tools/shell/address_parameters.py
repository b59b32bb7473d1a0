"""Checks the parameters of a virtual IP before they are stored. An invalid one would stop an address that is served."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.addresses.parameters import AddressParameterError, parse_address_parameters
from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib.resolved import resolve_resource
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from ..commands.shared_addresses import SHARED_AGENT, agent_of
from .language.kinds import Element


def parameter_problems(primitive: Element) -> Iterator[Sentence]:
    """Yield why an `ocf:quorate:address` would be "not configured"."""
    resource = resolve_resource(primitive)
    if resource.agent != ADDRESS_AGENT or resource.has_parameter_rules:  # With rules, each node has its own values.
        return
    parameters = resource.parameters()
    if "ip" in parameters:
        try:
            parse_address_parameters(parameters)
        except AddressParameterError as error:
            yield say("flaws.at", place=primitive.get("id", ""), problem=error.localized_message)


def change_problems(changed_primitive: Element, name: str) -> Iterator[str]:
    """Yield why the parameter `name` must not be set as it is in this primitive."""
    yield from map(in_words, parameter_problems(changed_primitive))
    if name == "clusterip_hash" and agent_of(changed_primitive) == SHARED_AGENT:  # Old guides set it after the clone.
        yield f"{changed_primitive.get('id')} is served by {SHARED_AGENT}, which ignores {name}; set `hash` instead"
