"""Fits the operations that are already in flight (`facts/in_flight`) into a new transition.

If the new graph has an action for an in-flight operation, the action *adopts* that operation: the controller waits for
its result instead of requesting it again.

Suppose that a database is still starting when the scheduler runs again. The first pass counts the start as done. If the
database stays where it is, the start is called *lasting*. A second pass then *reverts* it: the database counts as not
started yet, so that its dependents wait for the start. Promotions are handled in the same way.

If a resource became unmanaged while an operation was in flight, the graph keeps that one action (it is *awaited*) and
has no others for the resource.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from quorate.core.scheduler.facts.in_flight import UNDOING_TASKS, OperationKey, PendingOperation, pending_operations

from ..constraints.new_actions import demote_action, stop_action
from ..facts.activity import remove_from_node
from ..facts.fencing import fence_action
from ..working_set import Action, Node, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.actions import find_actions, op_key, order_actions
from ..working_set.terms import COMPLETION_PSEUDO_ACTIONS, OPTIONAL, ORDERED, PSEUDO, RUNNABLE

if TYPE_CHECKING:
    from quorate.model.graph import Graph


def lasting_starts_and_promotions(ws: WorkingSet) -> frozenset[OperationKey]:
    """Return the in-flight starts and promotions that this transition leaves in place."""
    return frozenset(
        pending.key
        for pending in pending_operations(ws)
        if pending.op.task in UNDOING_TASKS
        and not pending.is_reverted
        and _stays_in_place(pending.rsc, pending.node, pending.op.task)
    )


def _stays_in_place(rsc: Resource, node: Node, task: str) -> bool:
    if rsc.failed or node.unclean or not node.online or rsc.running_on != [node]:
        return False
    if rsc.assigned_node is not node or rsc.next_role < (Role.PROMOTED if task == "promote" else Role.STARTED):
        return False
    undoing_actions = (find_actions(rsc, op_key(rsc.id, undoing_task), node) for undoing_task in UNDOING_TASKS[task])
    return all(action.flags & OPTIONAL for actions in undoing_actions for action in actions)


def revert_in_flight(ws: WorkingSet) -> None:
    """Treat the lasting starts and promotions as not done yet, by resetting each resource to its earlier role.

    This runs after placement. It also makes each in-flight demotion a required action.
    """
    lasting_keys: frozenset[OperationKey] = ws.stage_cache.get("lasting", frozenset())
    for pending in pending_operations(ws):
        rsc, node = pending.rsc, pending.node
        if pending.key in lasting_keys and rsc.running_on == [node] and rsc.assigned_node is node:
            pending.is_reverted = True
            if not rsc.managed:
                _mark_awaited(ws, rsc, pending.op.task)
            if pending.op.task == "promote":
                rsc.role = Role.UNPROMOTED
            else:
                rsc.role, rsc.start_pending = Role.STOPPED, False
                remove_from_node(rsc, node)
        elif pending.op.task == "demote" and rsc.managed and node in rsc.running_on:
            demote_action(ws, rsc, node, False)


def _mark_awaited(ws: WorkingSet, rsc: Resource, task: str) -> None:
    """Record that the transition waits for a task to complete.

    The matching pseudo-actions of the enclosing groups, clones and bundles are awaited too, and so are the
    notifications of the other instances.
    """
    awaited: set[tuple[str, str]] = ws.stage_cache.setdefault("awaited", set())
    ancestor: Resource | None = rsc
    while ancestor is not None:
        awaited |= {(ancestor.id, name) for name in (task, COMPLETION_PSEUDO_ACTIONS[task], "notify", "notified")}
        awaited |= {(sibling.id, "notify") for sibling in ancestor.children}
        ancestor = ancestor.parent


def is_unmanaged_action_in_flight(ws: WorkingSet, rsc: Resource, task: str) -> bool:
    """Return whether this action of an unmanaged resource is in flight."""
    return (rsc.id, task) in ws.stage_cache.get("awaited", ())


def stop_on_targets_of_doomed_migrations(ws: WorkingSet) -> None:
    """Stop a guest on its target once the node that is sending it has been fenced, because it may have arrived.

    The history covers a source that is lost unexpectedly. That a member must be fenced, or a node that was lost during
    its shutdown, can turn out at any later stage.
    """
    for pending in pending_operations(ws):
        source, target = pending.node, pending.migration_target(ws)
        if target is None or not source.unclean or not target.online or target.unclean:
            continue
        if source.online or not find_actions(pending.rsc, op_key(pending.rsc.id, "stop"), target):
            stop = stop_action(ws, pending.rsc, target, False)
            order_actions(fence_action(ws, source, None, True, None), stop, ORDERED)


def is_in_flight(ws: WorkingSet, rsc: Resource, task: str) -> bool:
    """Return whether `task` (stop or demote) is in flight on a node where the resource is active."""
    return any(
        pending.rsc is rsc and pending.op.task == task and pending.node in rsc.running_on
        for pending in pending_operations(ws)
    )


def adopt_in_flight(ws: WorkingSet) -> None:
    """Record which actions of the transition are already in flight. This runs once the required actions are known."""
    adopted: dict[int, str] = ws.stage_cache.setdefault("adopted", {})
    for pending in pending_operations(ws):
        action = _matching_action(pending)
        if action is not None:
            adopted[action.id] = pending.op.xml.get("transition-key") or ""
            if action.task == "migrate_to":
                _order_arrival_after_providers(pending.rsc, action)
    for pending in pending_operations(ws):
        if pending.op.task == "promote" and (clone := pending.rsc.enclosing_clone) is not None:
            _order_after_adopted_promotions(adopted, _primitive_actions(clone, "promote"))


def _order_arrival_after_providers(rsc: Resource, departure: Action) -> None:
    """Let `migrate_from` wait for what the guest needs, because a `migrate_to` in flight can no longer wait for it."""
    for arrival in rsc.actions_by_task.get("migrate_from", ()):
        for relation in departure.before:
            is_provider = relation.action.task in ("start", "running", "promote", "promoted")
            if relation.flags and is_provider and relation.action.rsc is not rsc:
                order_actions(relation.action, arrival, relation.flags)


def _order_after_adopted_promotions(adopted: dict[int, str], promotions: list[Action]) -> None:
    """Order new promotions after those in flight.

    During its own promotion, an agent may choose the instances to promote next, as Galera's does. Those instances need
    an instance that is already promoted, and give up if there is none.
    """
    for first in promotions:
        for then in promotions:
            if first.id in adopted and then.id not in adopted:
                order_actions(first, then, ORDERED)


def _matching_action(pending: PendingOperation) -> Action | None:
    """Return the transition's action that corresponds to an in-flight operation, if there is one."""
    rsc, task = pending.rsc, pending.op.task
    if task in UNDOING_TASKS and not pending.is_reverted:
        return None  # It counts as done. Any such action in the graph is a second one, as in a restart.
    for action in find_actions(rsc, op_key(rsc.id, task), pending.node):
        if action.flags & (OPTIONAL | PSEUDO) or not action.flags & RUNNABLE:
            continue
        migration_fields = ("migrate_source", "migrate_target")
        if all(
            action.meta.get(field) == pending.op.xml.get(field)
            for field in migration_fields
            if task.startswith("migrate_")
        ):
            return action
    return None


def is_in_flight_on_all_instances(ws: WorkingSet, clone: Resource, task: str) -> bool:
    """Return whether the task is in flight on every instance that needs it, in which case the pre notification was
    already sent.
    """
    adopted: dict[int, str] = ws.stage_cache.get("adopted", {})
    if not adopted:
        return False
    required_actions = [
        action for action in _primitive_actions(clone, task) if not action.flags & OPTIONAL and action.flags & RUNNABLE
    ]
    return bool(required_actions) and all(action.id in adopted for action in required_actions)


def _primitive_actions(rsc: Resource, task: str) -> list[Action]:
    if rsc.kind is ResourceVariant.PRIMITIVE:
        return [action for action in rsc.actions if action.task == task]
    return [action for child in rsc.children for action in _primitive_actions(child, task)]


def mark_adopted(ws: WorkingSet, graph: Graph) -> Graph:
    """Return the graph with each adopted action marked by the transition key of its in-flight operation."""
    adopted: dict[int, str] = ws.stage_cache.get("adopted", {})
    if not adopted:
        return graph
    replace = msgspec.structs.replace
    return replace(
        graph,
        synapses=tuple(
            replace(
                synapse,
                actions=tuple(replace(action, in_flight_key=adopted.get(action.id, "")) for action in synapse.actions),
            )
            if any(action.id in adopted for action in synapse.actions)
            else synapse
            for synapse in graph.synapses
        ),
    )
