# Derived from Pacemaker: lib/pengine/pe_actions.c.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Creates the scheduler's resource actions with their configured settings, and marks them unrunnable if the node or
quorum does not allow them.

A task is the name of an operation, such as "start". An optional action is not executed unless an ordering makes it
required.
"""

from __future__ import annotations

from quorate.model.cib import start_requirements
from quorate.model.sentences import say

from ..facts.fencing import can_fence, fence_node
from ..facts.nodes import is_quorate_cib
from ..facts.operations import operation_settings
from ..working_set import Action, Node, QuorumPolicy, Requires, Resource, Role, WorkingSet
from ..working_set.actions import find_existing_action, op_key
from ..working_set.exclusive import has_instance_limit
from ..working_set.parts import is_active_now
from ..working_set.terms import ON_DC, OPTIONAL, PSEUDO, RUNNABLE


def new_action(ws: WorkingSet, rsc: Resource, key: str, task: str, node: Node | None, optional: bool) -> Action:
    """Return the resource's action with this key on this node. An existing action is updated; otherwise one is created."""
    candidates = rsc.action_by_key.get(key)
    action = find_existing_action(candidates, node) if candidates else None
    if action is None:
        settings = operation_settings(ws, rsc, node, task, int(key.rpartition("_")[2]))
        flags = RUNNABLE | OPTIONAL if optional else RUNNABLE
        action = Action(
            ws.next_action_id, task, key, rsc, node, flags, settings, settings.meta.copy(), settings.parameters.copy()
        )
        ws.next_action_id += 1
        ws.actions.append(action)
        rsc.actions.append(action)
        if candidates is None:
            rsc.action_by_key[key] = [action]
        else:
            candidates.append(action)
        rsc.actions_by_task.setdefault(task, []).append(action)
    if (
        node is not None
        and not rsc.managed
        and not action.flags & PSEUDO
        and ("interval" not in action.meta and (rsc.id, task) not in ws.stage_cache.get("awaited", ()))
    ):
        # An unmanaged resource gets only monitors, and the actions that are already in flight ("awaited").
        action.flags |= OPTIONAL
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


def action_requires(rsc: Resource, task: str) -> Requires:
    """Return what an action requires of the cluster: nothing, quorum, fencing or unfencing."""
    if task not in ("start", "promote"):
        return Requires.NOTHING
    return rsc.requires


def relaxed_start_requirement(ws: WorkingSet, rsc: Resource, task: str) -> str:
    """Return "quorum" or "nothing" if the resource's `requires` meta attribute has that value and applies to this
    action. Otherwise return "". For a harmless resource, the default counts too.

    Normally a partition starts resources only when it has quorum and the lost nodes are known to be stopped. These two
    values waive part or all of that. They never apply to the connection to a remote node, because the node that held
    the connection before may still be starting services through it.
    """
    if task not in ("start", "promote", "migrate_from") or rsc.is_requires_suspended:
        return ""
    configured_requirement = rsc.requires.name.lower() if rsc.is_harmless else rsc.meta.get("requires", "").lower()
    return (
        configured_requirement
        if configured_requirement in (start_requirements.REQUIRES_QUORUM, start_requirements.REQUIRES_NOTHING)
        and not rsc.is_remote_connection
        and is_quorate_cib(ws)
        else ""
    )


def _update_runnable(ws: WorkingSet, action: Action, rsc: Resource) -> None:
    """Set the action's runnable flag according to the state of its node and the cluster."""
    if action.flags & PSEUDO:
        return
    # a two-node cluster without split-brain protection starts nothing that must run only once (see `defence`)
    if rsc.index in ws.refused_resource_indexes and _is_exclusive_activation(ws, action, rsc):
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
    if action_requires(rsc, action.task) is Requires.NOTHING:
        action.reason = None  # An earlier reason does not apply to the present request.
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
        if not is_active_now(rsc) or rsc.next_role > rsc.role or _has_failed_probe(ws, rsc):
            action.flags &= ~RUNNABLE
            action.reason = "quorum freeze"
    else:
        action.flags |= RUNNABLE


def _has_failed_probe(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether a failed probe makes the resource count as active. Its real owner may be another partition."""
    probes = (op for op in rsc.failures if op.task == "monitor" and not op.interval_ms)
    return rsc.failed and is_quorate_cib(ws) and any(probe.node in rsc.running_on for probe in probes)


def _is_exclusive_activation(ws: WorkingSet, action: Action, rsc: Resource) -> bool:
    """Return whether the action newly starts or promotes something that two partitioned nodes would both run.

    What is already active may keep running.
    """
    if action.task == "promote":
        return rsc.role is not Role.PROMOTED
    return action.task in ("start", "migrate_from") and not is_active_now(rsc) and has_instance_limit(ws, rsc)


def effective_quorum_policy(ws: WorkingSet, rsc: Resource) -> QuorumPolicy:
    """Return the no-quorum-policy that applies to the resource now. With `demote`, also lower its next role."""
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
