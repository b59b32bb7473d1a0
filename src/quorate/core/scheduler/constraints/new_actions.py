"""New actions of resources: with what the configuration says of them, and blocked where node or quorum do not allow them."""

from __future__ import annotations

from quorate.model.cib import start_rights
from quorate.model.sentences import say

from ..facts.fencing import can_fence, fence_node
from ..facts.nodes import is_ours
from ..facts.operations import operation_settings
from ..working_set import Action, Node, QuorumPolicy, Requires, Resource, Role, WorkingSet
from ..working_set.actions import made_already, op_key
from ..working_set.parts import is_active_now
from ..working_set.terms import ON_DC, OPTIONAL, PSEUDO, RUNNABLE


def new_action(ws: WorkingSet, rsc: Resource, key: str, task: str, node: Node | None, optional: bool) -> Action:
    """The resource's action with that key on that node: an existing one is updated, else it is made."""
    candidates = rsc.action_by_key.get(key)
    action = made_already(candidates, node) if candidates else None
    if action is None:
        action = Action(ws.next_action_id, task, key, rsc, node)
        ws.next_action_id += 1
        if optional:
            action.flags |= OPTIONAL
        ws.actions.append(action)
        rsc.actions.append(action)
        rsc.action_by_key.setdefault(key, []).append(action)
        rsc.actions_by_task.setdefault(task, []).append(action)
        action.settings = operation_settings(ws, rsc, node, task, int(key.rpartition("_")[2]))
        action.meta = dict(action.settings.meta)
        if action.settings.extra:
            action.extra = dict(action.settings.extra)
    if (
        node is not None
        and not rsc.managed
        and not action.flags & PSEUDO
        and ("interval" not in action.meta and (rsc.id, task) not in ws.extra.get("awaited", ()))
    ):
        action.flags |= OPTIONAL  # what is not managed is at most monitored, and awaited if it is under way
    elif not optional:
        action.flags &= ~OPTIONAL
    _update_runnable(ws, action, rsc)
    return action


def pseudo_action(ws: WorkingSet, rsc: Resource, task: str, optional: bool, runnable: bool) -> Action:
    action = new_action(ws, rsc, op_key(rsc.id, task), task, None, optional)
    action.flags |= PSEUDO
    if runnable:
        action.flags |= RUNNABLE
    return action


def required_rights(rsc: Resource, task: str) -> Requires:
    """What an action needs of the cluster."""
    if task not in ("start", "promote"):
        return Requires.NOTHING
    return rsc.requires


def lower_start_right(ws: WorkingSet, rsc: Resource, task: str) -> str:
    """Return the right that is enough for this action by the resource's own `requires`, or "" if it needs the usual one.

    The connection to a remote node always needs the usual one: its former host may still be starting services there."""
    written = rsc.meta.get("requires", "").lower() if task in ("start", "promote", "migrate_from") else ""
    return (
        written
        if written in (start_rights.QUORUM, start_rights.NOTHING) and not rsc.is_remote_connection and is_ours(ws)
        else ""
    )


def _update_runnable(ws: WorkingSet, action: Action, rsc: Resource) -> None:
    """Whether node and cluster allow a resource's action."""
    if action.flags & PSEUDO:
        return
    if rsc.index in ws.refused and _begins(action, rsc):
        action.flags &= ~RUNNABLE
        action.reason = "two-nodes-without-defence=refused"
        return
    node = action.node
    if node is None:
        action.flags &= ~RUNNABLE
        return
    if not (action.flags & ON_DC) and not node.online and (not node.is_guest or node.remote_requires_reset):
        action.flags &= ~RUNNABLE
        if rsc.managed and action.task == "stop" and not node.unclean:
            fence_node(ws, node, say("reasons.unrunnable"))
        return
    if not (action.flags & ON_DC) and node.pending:
        action.flags &= ~RUNNABLE
        return
    if required_rights(rsc, action.task) is Requires.NOTHING:
        action.reason = None  # a cause of before is not the one of what is asked for now
        if node.is_guest and not can_fence(ws, node):
            action.flags &= ~RUNNABLE
        else:
            action.flags |= RUNNABLE
        return
    policy = effective_quorum_policy(ws, rsc)
    if policy is QuorumPolicy.STOP:
        action.flags &= ~RUNNABLE
        action.reason = "no quorum"
    elif policy is QuorumPolicy.FREEZE:
        if not is_active_now(rsc) or rsc.next_role > rsc.role:
            action.flags &= ~RUNNABLE
            action.reason = "quorum freeze"
    else:
        action.flags |= RUNNABLE


def _begins(action: Action, rsc: Resource) -> bool:
    """Whether this makes it run where two nodes that lose sight of each other would both run it; what is here already may go on."""
    if action.task == "promote":
        return rsc.role is not Role.PROMOTED
    clone = rsc.enclosing_clone
    return action.task in ("start", "migrate_from") and not is_active_now(rsc) and (clone is None or clone.unique)


def effective_quorum_policy(ws: WorkingSet, rsc: Resource) -> QuorumPolicy:
    """What no-quorum-policy means for one resource now."""
    if ws.has_quorum:
        return QuorumPolicy.IGNORE
    if ws.quorum_policy is QuorumPolicy.DEMOTE:
        if rsc.role in (Role.PROMOTED, Role.UNPROMOTED):
            if rsc.next_role > Role.UNPROMOTED:
                rsc.next_role = Role.UNPROMOTED
                rsc.next_role_reason = "no-quorum-policy=demote"
            return QuorumPolicy.IGNORE
        return QuorumPolicy.STOP
    return ws.quorum_policy


def start_action(ws: WorkingSet, rsc: Resource, node: Node | None, optional: bool = False) -> Action:
    return new_action(ws, rsc, op_key(rsc.id, "start"), "start", node, optional)


def stop_action(ws: WorkingSet, rsc: Resource, node: Node | None, optional: bool = False) -> Action:
    return new_action(ws, rsc, op_key(rsc.id, "stop"), "stop", node, optional)


def promote_action(ws: WorkingSet, rsc: Resource, node: Node | None, optional: bool = False) -> Action:
    return new_action(ws, rsc, op_key(rsc.id, "promote"), "promote", node, optional)


def demote_action(ws: WorkingSet, rsc: Resource, node: Node | None, optional: bool = False) -> Action:
    return new_action(ws, rsc, op_key(rsc.id, "demote"), "demote", node, optional)


def delete_action(ws: WorkingSet, rsc: Resource, node: Node, optional: bool = False) -> Action:
    return new_action(ws, rsc, op_key(rsc.id, "delete"), "delete", node, optional)
