"""Determines from the shared log which services may run on a node although its own actions do not show them.

The other nodes judge a lost node by the log, so the node must be bound by whatever the log leaves open.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from quorate.model.cib import Cib, start_requirements
from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE
from quorate.model.cib.status import find_history, find_node_state
from quorate.model.cib.status_marks import is_awaiting_probe
from quorate.model.entries import ActionRequest


def is_state_open(cib: Cib, pending_actions: Iterable[ActionRequest], node: str, resource: str) -> bool:
    """Return whether a live migration, a probe or another action has yet to show if the resource runs on the node."""
    history = find_history(cib, node, resource)
    if history is not None and (ARRIVING_FROM_ATTRIBUTE in history.attrib or is_awaiting_probe(history)):
        return True
    return any(
        request.resource == resource and not request.interval_ms and node in (request.node, request.migrates_to)
        for request in pending_actions
    )


def possibly_running_resources(cib: Cib, node: str) -> Iterator[str]:
    """Yield the resources that ran on the node when the log last knew, and have not been probed since."""
    state = find_node_state(cib, node)
    for history in state.iterfind("lrm/lrm_resources/lrm_resource") if state is not None else ():
        if is_awaiting_probe(history) and history.get("class") != "stonith":
            yield history.get("id", "")


def is_exclusive(cib: Cib, resource: str) -> bool:
    """Return whether the other nodes wait for a lost node before they start the resource."""
    return not fencing_needs(cib).is_exempt(resource) and not start_requirements.requires_nothing(cib, resource)
