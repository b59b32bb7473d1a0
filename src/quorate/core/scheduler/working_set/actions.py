# Derived in part from Pacemaker: lib/pengine/pe_actions.c.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Helpers for the actions in the scheduler's working set (the unpacked CIB): operation keys, lookup, cluster-level
actions and ordering.

A task is the name of an operation, such as "start". An operation key has the form `<resource>_<task>_<interval>`.
"""

from __future__ import annotations

from quorate.model.values import parse_digits

from . import Action, Node, Relation, Resource, WorkingSet
from .terms import OPTIONAL, PSEUDO


def op_key(rsc_id: str, task: str, interval_ms: int = 0) -> str:
    return f"{rsc_id}_{task}_{interval_ms}"


def notify_key(rsc_id: str, notify_type: str, task: str) -> str:
    return f"{rsc_id}_{notify_type}_notify_{task}_0"


def split_key(key: str) -> tuple[str, str, int]:
    """Split an operation key into (resource ID, task, interval in milliseconds)."""
    head, _, digits = key.rpartition("_")
    interval = parse_digits(digits) if digits.isdecimal() else 0
    for marker in ("_confirmed-pre_notify_", "_confirmed-post_notify_", "_pre_notify_", "_post_notify_"):
        position = head.rfind(marker)
        if position > 0:
            return head[:position], head[position + 1 :], interval
    for task in ("migrate_to", "migrate_from"):
        if head.endswith("_" + task):
            return head[: -len(task) - 1], task, interval
    rsc, _, task = head.rpartition("_")
    return rsc, task, interval


def is_simple_key_of(key: str, rsc_id: str) -> bool:
    """Return whether the key has the simple form `<rsc_id>_<task>_<interval>`, with no underscore in the task."""
    length = len(rsc_id)
    return key.startswith(rsc_id) and key[length : length + 1] == "_" and key.count("_", length + 1) == 1


def split_resource_key(key: str, rsc_id: str) -> tuple[str, int]:
    """Return (task, interval) of a key. This is faster than `split_key` if the key belongs to the resource `rsc_id`."""
    if is_simple_key_of(key, rsc_id):
        task, _, interval = key[len(rsc_id) + 1 :].partition("_")
        if interval.isdecimal():
            return task, parse_digits(interval)
    _, task, interval_ms = split_key(key)
    return task, interval_ms


def find_action(rsc: Resource, key: str | None, task: str | None, node: Node | None) -> Action | None:
    """Return the newest action of `rsc` with this key or task, restricted to `node` if one is given."""
    candidates: list[Action] | None
    if key is not None:
        candidates = rsc.action_by_key.get(key)
    elif task is not None:
        candidates = rsc.actions_by_task.get(task)
        task = None
    else:
        candidates = rsc.actions
    if not candidates:
        return None
    for action in reversed(candidates):
        if task is not None and action.task != task:
            continue
        if node is None or action.node is None or action.node is node:
            return action
    return None


def find_actions(rsc: Resource, key: str, node: Node | None = None) -> list[Action]:
    """Return the resource's actions with this key, newest first. If `node` is given, actions without a node are
    assigned to it.
    """
    candidates = rsc.action_by_key.get(key)
    if not candidates:
        return []
    if node is None:
        return candidates[::-1]
    matching_actions = []
    for action in reversed(candidates):
        if action.node is None:
            action.node = node
            matching_actions.append(action)
        elif action.node is node:
            matching_actions.append(action)
    return matching_actions


def find_existing_action(candidates: list[Action], node: Node | None) -> Action | None:
    """Return the newest candidate on `node`, or None. A candidate without a node is assigned to `node`, unless it is a
    pseudo-action.
    """
    if node is None:
        return candidates[-1]
    for candidate in reversed(candidates):
        if candidate.node is None and not candidate.flags & PSEUDO:
            candidate.node = node
        if candidate.node is node:
            return candidate
    return None


def cluster_action(ws: WorkingSet, key: str, task: str, node: Node | None, optional: bool) -> Action:
    """Return the action with this key that belongs to no resource. Update an existing one, or create it."""
    candidates = ws.action_by_key.setdefault(key, [])
    action = find_existing_action(candidates, node) if candidates else None
    if action is None:
        action = Action(ws.next_action_id, task, key, None, node)
        ws.next_action_id += 1
        if optional:
            action.flags |= OPTIONAL
        ws.actions.append(action)
        candidates.append(action)
    if not optional:
        action.flags &= ~OPTIONAL
    return action


def change_task(action: Action, task: str) -> None:
    """Change the task of a resource's action, and keep its key."""
    if action.task == task or action.rsc is None:
        return
    by_task = action.rsc.actions_by_task
    by_task[action.task].remove(action)
    action.task = task
    by_task[task] = sorted([*by_task.get(task, ()), action], key=lambda sibling: sibling.id)


def order_actions(first: Action | None, then: Action | None, flags: int) -> bool:
    """Order `first` before `then`. Return whether this added a new relation."""
    if first is None or then is None or flags == 0 or first is then:
        return False
    existing_relations = first.relations_by_successor_id.get(then.id, ())
    for relation in existing_relations:
        if relation.original_flags == flags or relation.flags & flags == flags:
            return False
    relation_to_first = Relation(first, flags, flags)
    first.relations_by_successor_id[then.id] = (*existing_relations, relation_to_first)
    first.after.append(Relation(then, flags, flags))
    then.before.append(relation_to_first)
    return True
