"""The refusal of a resource that cannot start because the cluster has no fence device, with the ways out.

`overlap=harmless` is offered only for resources that the scheduler would then start.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection
from typing import TYPE_CHECKING

from quorate.model.addresses.parameters import AddressParameterError, parse_address_parameters
from quorate.model.addresses.reports import ADDRESS_AGENT, STOCK_ADDRESS_AGENTS
from quorate.model.cib import Cib, apply
from quorate.model.cib.nvpairs import resource_location, set_pair
from quorate.model.cib.overlap import HARMLESS, OVERLAP_META
from quorate.model.cib.resolved import resolve_resource
from quorate.model.sentences import LocalizedText, Sentence, say

from ..commands.shared_addresses import agent_of, has_plain_parameters, set_agent
from .agents import AgentRegistry
from .language.kinds import Element
from .language.lexer import split_line
from .language.render import is_rendered_as_xml, render
from .language.render_sets import RenderOptions
from .obscured import DEFAULT_HIDDEN_PATTERNS, with_masks
from .structure import find_object

if TYPE_CHECKING:
    from quorate.core.scheduler import Cluster

_COMMANDS_MAX = 6
_WAYS_FOR_DATA = (
    say("checks.data-needs-proof"),
    say("checks.way-device"),
    say("checks.way-watchdog"),
)


def format_missing_device(
    cib: Cib, cluster: Cluster, changed_ids: Collection[str], registry: AgentRegistry, now: int
) -> Sentence:
    """Return the refusal, in several lines. `changed_ids` are the objects that the refused commit defines."""
    from quorate.core.scheduler import unpack

    waiting_ids = _waiting_ids(cluster)
    trial = cib.copy()
    configured_ids = [name for name in waiting_ids if trial.find_configured(name) is not None]
    for name in configured_ids:
        apply(trial, set_pair(trial, resource_location(trial, name, "meta_attributes"), OVERLAP_META, HARMLESS))
    still_waiting_ids = _waiting_ids(unpack(trial.copy().root, now))
    eligible_ids = [name for name in configured_ids if name not in still_waiting_ids]
    names = tuple(waiting_ids) or (say("checks.resources"),)
    lines: list[LocalizedText] = [say("checks.needs-device", names=names)]
    if eligible_ids:
        lines.append(say("checks.harmless-needs-none"))
        lines += (
            f"    {_format_command(trial, name, registry, is_staged=name in changed_ids)}"
            for name in eligible_ids[:_COMMANDS_MAX]
        )
        if len(eligible_ids) > _COMMANDS_MAX:
            lines.append(say("checks.same-for", names=tuple(eligible_ids[_COMMANDS_MAX:])))
    return say("checks.lines", lines=(*lines, *_WAYS_FOR_DATA))


def _waiting_ids(cluster: Cluster) -> list[str]:
    from quorate.core.scheduler.cluster import ResourceVariant

    return list(
        dict.fromkeys(
            rsc.id.partition(":")[0]
            for rsc in cluster.all_resources
            if rsc.kind is ResourceVariant.PRIMITIVE and not rsc.skips_fencing and not rsc.removed
        )
    )


def _format_command(trial: Cib, name: str, registry: AgentRegistry, *, is_staged: bool) -> str:
    """Return the command that makes a primitive harmless. In `trial`, it is harmless already."""
    if not is_staged:
        return shlex.join(["crm", "resource", "meta", name, "set", OVERLAP_META, HARMLESS])
    obj = find_object(trial.configuration, name)
    assert obj is not None
    if _can_use_own_agent(obj.element, registry):
        set_agent(obj.element, ADDRESS_AGENT)
    text = render(obj, RenderOptions())
    # A command with a secret in it would end up in logs.
    if is_rendered_as_xml(text) or text != render(
        obj, with_masks(RenderOptions(), DEFAULT_HIDDEN_PATTERNS, only_passwords=False)
    ):
        return f"add `meta {OVERLAP_META}={HARMLESS}` to {name}"
    definition = "\n".join(line for line in text.splitlines() if not line.startswith("#"))
    return shlex.join(["crm", "configure", *split_line(definition.replace("\\\n", " "))])


def _can_use_own_agent(primitive: Element, registry: AgentRegistry) -> bool:
    """Return whether the primitive is an IPaddr2 that `ocf:quorate:address` can replace as it is."""
    if agent_of(primitive) not in STOCK_ADDRESS_AGENTS or not has_plain_parameters(primitive):
        return False
    try:
        parse_address_parameters(resolve_resource(primitive).parameters())
    except AddressParameterError:
        return False
    metadata = registry.metadata(ADDRESS_AGENT)
    return (
        metadata is not None
        and next(primitive.iterancestors("clone"), None) is None
        and all(metadata.parameter(name) is not None for name in resolve_resource(primitive).parameters())
    )
