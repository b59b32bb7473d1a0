"""Finds the actions that no limit may delay: fencing, and the stops after a lost quorum, lock or ticket.

Another node or site takes over after a time that assumes that these stops run in parallel (`quorum/stop_timeouts`).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from quorate.core.events import PartitionRights
from quorate.core.scheduler.cycles import list_reachable
from quorate.model.cib import Cib
from quorate.model.cib.failures import is_failing
from quorate.model.cib.resolved import resolved
from quorate.model.graph import Action, Graph
from quorate.model.values import is_true

from .transition import fence_action
from .waves import STOPPING_OPERATIONS, Wave

_LOCK_AGENTS = ("lock", "sfex", "sg_persist", "mpathpersist")


def find_urgent_actions(graph: Graph, rights: PartitionRights, cib: Cib, waves: Mapping[str, Wave]) -> frozenset[int]:
    """Return the IDs of the urgent actions, and of all that they wait for."""
    actions = [action for synapse in graph.synapses for action in synapse.actions]
    stops = [action for action in actions if action.operation in STOPPING_OPERATIONS]
    if stops and rights.may_keep_services and (rights.quorate or rights.policy == "ignore"):
        stops = _stops_after_loss(stops, cib, waves)
    fencings = [action for action in actions if action.operation == "stonith"]
    # Unfencing does not queue either, but the stops before it are planned ones.
    last_ids = [action.id for action in (*stops, *fencings) if fence_action(action) != "on"]
    inputs = {action.id: synapse.inputs for synapse in graph.synapses for action in synapse.actions} if last_ids else {}
    return frozenset(action.id for action in fencings).union(list_reachable(inputs, last_ids))


def _stops_after_loss(stops: list[Action], cib: Cib, waves: Mapping[str, Wave]) -> list[Action]:
    """Return the stops for a lost lock or ticket, and those that were first planned with them, as by a colocation."""
    ticketless_ids = {operation: _ticketless_ids(cib, operation) for operation in STOPPING_OPERATIONS}
    numbered_stops = [(waves[stop.resource].transition_number, stop) for stop in stops if stop.resource]
    urgent_numbers = {
        number
        for number, stop in numbered_stops
        if (stop.resource_type in _LOCK_AGENTS and is_failing(cib, stop.node or "", stop.resource or ""))
        or _belongs_to(cib, stop.resource or "", ticketless_ids[stop.operation])
    }
    return [stop for number, stop in numbered_stops if number in urgent_numbers]


def _ticketless_ids(cib: Cib, operation: str) -> set[str]:
    """Return the resources and templates for which a ticket that is not granted demands this operation."""
    granted = {
        state.get("id") for state in cib.status.iterfind("tickets/ticket_state") if is_true(state.get("granted"))
    }
    ids: set[str] = set()
    for constraint in cib.configuration.iterfind("constraints/rsc_ticket"):
        only_demotes = constraint.get("rsc-role") in ("Promoted", "Master") and constraint.get("loss-policy") != "stop"
        if constraint.get("ticket") not in granted and (operation == "demote" or not only_demotes):
            ids.add(constraint.get("rsc", ""))
            ids.update(reference.get("id", "") for reference in constraint.iter("resource_ref"))
    for tag in cib.configuration.iterfind("tags/tag"):
        if tag.get("id") in ids:
            ids.update(reference.get("id", "") for reference in tag.iter("obj_ref"))
    return ids


def _belongs_to(cib: Cib, resource: str, ids: Collection[str]) -> bool:
    """Return whether `ids` has the resource, one of its parents or its template."""
    if not ids:
        return False
    configured = resolved(cib).find(resource)
    if configured is None:  # The containers and addresses of a bundle are named after it.
        return any(resource.startswith(f"{name}-") for name in ids)
    return configured.agent_xml.get("id") in ids or any(owner.xml.get("id") in ids for owner in configured.lineage)
