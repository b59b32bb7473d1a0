"""Keeps track of the services that a returning node has started under another configuration.

A node that boots alone starts its harmless services as its own disk defines them. The view probes only what its own
configuration has, so a service that is missing there would run unnoticed for good.
"""

from __future__ import annotations

import copy

from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element, parse_fragment
from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.cib.holdings import is_configured_instance, may_be_running
from quorate.model.cib.remotes import is_connection_element
from quorate.model.cib.resolved import resolved
from quorate.model.entries import Hello

from .notices import base_resource_id


def restore_running_histories(cib: Cib, hello: Hello) -> None:
    """Give a member that is about to be probed its own history of the running services that no probe would find."""
    if not hello.synced or hello.status is None or hello.config_digest == cib.config_digest():
        return
    for history in parse_fragment(hello.status).iter("lrm_resource"):
        is_service = history.get("class") != "stonith" and not is_connection_element(history)
        if is_service and may_be_running(history) and _has_lost_definition(cib, history):
            status.put_history(cib, hello.node, copy.deepcopy(history))


def _has_lost_definition(cib: Cib, history: Element) -> bool:
    """Return whether the service is not configured, or is harmless and has another agent now."""
    id = history.get("id", "")
    if not is_configured_instance(cib, id):
        return True
    resource = resolved(cib).find(base_resource_id(id)) if fencing_needs(cib).is_exempt(id) else None
    return resource is not None and any(
        resource.agent_xml.get(key) != history.get(key) for key in ("class", "provider", "type")
    )
