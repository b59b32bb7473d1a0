"""Keeps a running resource from losing what it is ordered after, where the propagation of flags would allow that.

A *provider* is the `first` resource of a mandatory ordering. These rules apply only to a cluster that runs quorate
(decision 0951).
"""

from __future__ import annotations

from collections.abc import Iterator

from ..working_set import Action, Resource, WorkingSet
from ..working_set.parts import primitives_below
from ..working_set.terms import CLONE, INTERMEDIATE_STOP, MIGRATABLE, THEN_IMPLIES_FIRST, UNRUNNABLE_FIRST_BLOCKS


def block_stops_beneath_blocked(ws: WorkingSet) -> None:
    """Block the planned stops of the direct and indirect providers of a resource that cannot stop, on its node.

    No recovery is held up. So nothing is held on a node where another resource, such as a lock, has failed, nor after
    the loss of quorum or of a ticket. A promotable clone is not held either, because its promotion must be able to move.
    """
    tickets = (constraint.ticket for rsc in ws.all_resources for constraint in rsc.tickets)
    if not ws.has_quorum or any(not ticket.granted or ticket.standby for ticket in tickets):
        return
    stops = [
        stop
        for rsc in ws.all_resources
        if rsc.blocked and (rsc.id, "stop") not in ws.holds
        if rsc.serves_while_blocked or any(failure.task == "stop" for failure in rsc.failures)
        for stop in rsc.actions_by_task.get("stop", ())
        if (node := stop.node) is not None and node.online and not node.unclean and not node.pending
        if not any(other.failed and not other.blocked for other in node.running_resources)
    ]
    for stop in stops:  # The list grows during the loop.
        assert stop.rsc is not None
        for provider_stop in _list_provider_stops(stop):
            if not provider_stop.pseudo and provider_stop not in stops:
                provider_stop.block(f"unrunnable {stop.rsc.id} stop")
                stops.append(provider_stop)
                ws.withheld_stops[provider_stop] = ws.withheld_stops.get(stop, stop.rsc)


def settle_migrations(ws: WorkingSet) -> bool:
    """Resolve the migrations that cannot run as planned. Return whether a stop and a start now replace one of them.

    A provider clone that both stops and starts would stop after the migration and start before it, which is a cycle.
    If an instance keeps running and none starts on the target, the migration need not wait. Otherwise it is called off.
    So is one whose `migrate_to` is blocked, as by a restart of the connection to the target.
    """
    is_any_called_off = False
    for start in ws.actions:
        if start.task != "start" or not start.flags & MIGRATABLE or start.rsc is None:
            continue
        departures = [action for action in start.rsc.actions_by_task.get("migrate_to", ()) if action.node is not None]
        if not all(departure.runnable for departure in departures):
            start.flags &= ~MIGRATABLE
            is_any_called_off = True
        for clone in _list_provider_clones(start.rsc):
            clone_starts, clone_stops = _list_required(clone, "start"), _list_required(clone, "stop")
            if not clone_starts or not clone_stops:
                continue
            is_interrupted = {stop.node for stop in clone_stops}.issuperset(clone.running_on)
            if is_interrupted or any(clone_start.node is start.node for clone_start in clone_starts):
                start.flags &= ~MIGRATABLE
                is_any_called_off = True
            for departure in departures:
                for relation in departure.before:
                    if relation.action.rsc is clone and relation.action.task not in ("stop", "stopped"):
                        relation.flags = 0
    return is_any_called_off


def _list_lineage_actions(rsc: Resource | None, task: str) -> Iterator[Action]:
    """Yield the actions with this task of the resource, and of the collectives that contain it."""
    while rsc is not None:
        yield from rsc.actions_by_task.get(task, ())
        rsc = rsc.parent


def _list_provider_stops(stop: Action) -> Iterator[Action]:
    for own_stop in _list_lineage_actions(stop.rsc, "stop"):
        for relation in own_stop.after:
            then = relation.action
            if then.task != "stop" or then.rsc is None or not relation.flags & (THEN_IMPLIES_FIRST | INTERMEDIATE_STOP):
                continue
            for provider in primitives_below(then.rsc):
                stops = provider.actions_by_task.get("stop", ())
                yield from (other for other in stops if other.node is stop.node and not provider.top.promotable)


def _list_provider_clones(rsc: Resource) -> Iterator[Resource]:
    for start in _list_lineage_actions(rsc, "start"):
        for relation in start.before:
            first = relation.action.rsc
            if first is not None and first.kind is CLONE and first is not rsc.top:
                if relation.flags & UNRUNNABLE_FIRST_BLOCKS:
                    yield first


def _list_required(clone: Resource, task: str) -> list[Action]:
    actions = (action for rsc in primitives_below(clone) for action in rsc.actions_by_task.get(task, ()))
    return [action for action in actions if action.runnable and not action.optional]
