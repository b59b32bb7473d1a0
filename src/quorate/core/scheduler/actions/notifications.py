# Derived from Pacemaker: lib/pengine/pe_notif.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Clone notifications: the instances of a clone with notify=true are notified before and after an action on any of
them.
"""

from __future__ import annotations

import msgspec

from quorate.model.values import INFINITY, parse_digits

from ..constraints.new_actions import new_action
from ..facts.nodes import is_quorate_cib
from ..working_set import Action, Node, Resource, Role, WorkingSet
from ..working_set.actions import find_action, notify_key, order_actions
from ..working_set.parts import primitives_below
from ..working_set.terms import FIRST_IMPLIES_THEN, OPTIONAL, ORDERED, PSEUDO, RUNNABLE
from . import in_flight


class NotifyData(msgspec.Struct, eq=False):
    """The notification data for one task (start, stop, promote or demote) of one clone."""

    task: str
    pre: Action | None = None  # These four pseudo-actions begin and complete the pre and post notifications.
    pre_done: Action | None = None
    post: Action | None = None
    post_done: Action | None = None
    instances_by_state: dict[str, list[tuple[str, str]]] = msgspec.field(
        default_factory=dict
    )  # State or task -> [(resource, node name)].
    # The `notify_*` meta attributes that the agents receive.
    notify_meta: dict[str, str] = msgspec.field(default_factory=dict)
    allowed_nodes: dict[int, int] | None = None  # The clone's allowed nodes, as node index -> score.


def _create_notify_pseudo_action(ws: WorkingSet, rsc: Resource, action: Action, task: str, kind: str) -> Action:
    pseudo = new_action(ws, rsc, notify_key(rsc.id, kind, action.task), task, None, bool(action.flags & OPTIONAL))
    pseudo.flags |= PSEUDO
    pseudo.meta["notify_key_type"] = kind
    pseudo.meta["notify_key_operation"] = action.task
    return pseudo


def _create_notifier(
    ws: WorkingSet, rsc: Resource, task: str, action: Action | None, completion: Action | None
) -> NotifyData | None:
    """Create and order the pseudo-actions for the notifications before `action` and after `completion`. Return None
    without notify=true.
    """
    if not rsc.notify:
        return None
    notifier = NotifyData(task)
    if action is not None:
        notifier.pre = _create_notify_pseudo_action(ws, rsc, action, "notify", "pre")
        notifier.pre_done = _create_notify_pseudo_action(ws, rsc, action, "notified", "confirmed-pre")
        for pseudo in (notifier.pre, notifier.pre_done):
            pseudo.flags |= RUNNABLE
            pseudo.meta["notify_type"] = "pre"
            pseudo.meta["notify_operation"] = task
        order_actions(notifier.pre, notifier.pre_done, ORDERED)
        order_actions(notifier.pre_done, action, ORDERED)
    if completion is not None:
        notifier.post = _create_notify_pseudo_action(ws, rsc, completion, "notify", "post")
        notifier.post_done = _create_notify_pseudo_action(ws, rsc, completion, "notified", "confirmed-post")
        for pseudo in (notifier.post, notifier.post_done):
            pseudo.synapse_priority = INFINITY
            if completion.flags & RUNNABLE:
                pseudo.flags |= RUNNABLE
            else:
                pseudo.flags &= ~RUNNABLE
            pseudo.meta["notify_type"] = "post"
            pseudo.meta["notify_operation"] = task
        order_actions(completion, notifier.post, FIRST_IMPLIES_THEN)
        order_actions(notifier.post, notifier.post_done, FIRST_IMPLIES_THEN)
    if action is not None and completion is not None:
        order_actions(notifier.pre_done, notifier.post, ORDERED)
    return notifier


def create_start_stop_notifiers(
    ws: WorkingSet,
    clone: Resource,
    start: Action,
    started: Action,
    stop: Action,
    stopped: Action,
) -> None:
    """Create the notifiers for a clone's start and stop."""
    clone_info = clone.clone
    assert clone_info is not None
    if clone_info.start_notifier is None:
        clone_info.start_notifier = _create_notifier(ws, clone, "start", start, started)
    if clone_info.stop_notifier is None:
        clone_info.stop_notifier = _create_notifier(ws, clone, "stop", stop, stopped)
        _order_notifiers(clone_info.stop_notifier, clone_info.start_notifier)


def create_promotion_notifiers(
    ws: WorkingSet,
    clone: Resource,
    promote: Action,
    promoted: Action,
    demote: Action,
    demoted: Action,
) -> None:
    """Create the notifiers for a clone's promotion and demotion."""
    clone_info = clone.clone
    assert clone_info is not None
    if clone_info.promote_notifier is None:
        clone_info.promote_notifier = _create_notifier(ws, clone, "promote", promote, promoted)
        for earlier in (clone_info.start_notifier, clone_info.stop_notifier):
            _order_notifiers(earlier, clone_info.promote_notifier)
    if clone_info.demote_notifier is None:
        clone_info.demote_notifier = _create_notifier(ws, clone, "demote", demote, demoted)
        for later in (clone_info.stop_notifier, clone_info.start_notifier, clone_info.promote_notifier):
            _order_notifiers(clone_info.demote_notifier, later)


def _order_notifiers(first: NotifyData | None, then: NotifyData | None) -> None:
    if first is not None and then is not None:
        order_actions(first.post_done, then.pre, ORDERED)


def create_notifications(ws: WorkingSet, clone: Resource) -> None:
    """Create the notify actions of a clone's instances. This runs last, when all other actions are known."""
    clone_info = clone.clone
    if clone_info is None or not clone.notify:
        return
    for notifier in (
        clone_info.start_notifier,
        clone_info.stop_notifier,
        clone_info.promote_notifier,
        clone_info.demote_notifier,
    ):
        if notifier is not None and not (notifier.task == "stop" and _has_only_blocked_stops(ws, clone)):
            if in_flight.is_in_flight_on_all_instances(ws, clone, notifier.task):
                notifier.pre = None
            _collect_instance_states(ws, clone, True, notifier)
            _set_notify_meta(ws, clone, notifier)
            _create_notify_actions(ws, clone, notifier)


def _has_only_blocked_stops(ws: WorkingSet, clone: Resource) -> bool:
    """Return whether instances should stop and none can, as on a lost node that may not be fenced."""
    stops = [
        stop for rsc in primitives_below(clone) for stop in rsc.actions_by_task.get("stop", ()) if not stop.optional
    ]
    return bool(stops) and not any(stop.runnable for stop in stops) and is_quorate_cib(ws)


_STATE_BY_ROLE = {
    Role.STOPPED: "inactive",
    Role.STARTED: "active",
    Role.UNPROMOTED: "unpromoted",
    Role.PROMOTED: "promoted",
}
_TASKS = ("start", "stop", "promote", "demote")


def _collect_instance_states(ws: WorkingSet, rsc: Resource, include_actions: bool, notifier: NotifyData) -> None:
    """Record the state of each instance in `notifier`, and optionally its scheduled actions."""
    if notifier.allowed_nodes is None:
        notifier.allowed_nodes = rsc.allowed_node_scores
    if rsc.children:
        for child in rsc.children:
            _collect_instance_states(ws, child, include_actions, notifier)
        return
    entries = notifier.instances_by_state
    node = rsc.running_on[0].name if rsc.running_on else ""
    state = _STATE_BY_ROLE.get(rsc.role)
    if state is not None:
        entries.setdefault(state, []).append((rsc.id, node))
        if state in ("promoted", "unpromoted"):
            entries.setdefault("active", []).append((rsc.id, node))
    if not include_actions:
        return
    for action in rsc.actions:
        if action.flags & OPTIONAL or action.node is None or action.task not in _TASKS:
            continue
        if not action.flags & RUNNABLE and not (action.task == "stop" and action.node.unclean):
            continue
        entries.setdefault(action.task, []).append((rsc.id, action.node.name))


def _instance_sort_key(entry: tuple[str, str]) -> tuple[str, int, str]:
    name, _, number = entry[0].rpartition(":")
    return (name or entry[0], parse_digits(number) if number.isdecimal() else -1, entry[1])


def _format_entries(entries: list[tuple[str, str]]) -> tuple[str, str]:
    """Return the resource names and the node names as two space-separated lists. An empty list is a single space."""
    sorted_entries = sorted(entries, key=_instance_sort_key)
    return (
        " ".join(name for name, _ in sorted_entries) or " ",
        " ".join(node for _, node in sorted_entries if node) or " ",
    )


def _set_notify_meta(ws: WorkingSet, rsc: Resource, notifier: NotifyData) -> None:
    keys, entries = notifier.notify_meta, notifier.instances_by_state
    is_required = bool(entries.get(notifier.task))
    for task in _TASKS:
        keys[f"notify_{task}_resource"], keys[f"notify_{task}_uname"] = _format_entries(entries.get(task, []))
    keys["notify_active_resource"], keys["notify_active_uname"] = _format_entries(entries.get("active", []))
    promoted = _format_entries(entries.get("promoted", []))
    for name in ("promoted", "master"):
        keys[f"notify_{name}_resource"], keys[f"notify_{name}_uname"] = promoted
    unpromoted = _format_entries(entries.get("unpromoted", []))
    for name in ("unpromoted", "slave"):
        keys[f"notify_{name}_resource"], keys[f"notify_{name}_uname"] = unpromoted
    keys["notify_inactive_resource"] = _format_entries(entries.get("inactive", []))[0]
    nodes = sorted(ws.nodes[index].name for index in notifier.allowed_nodes or {})
    keys["notify_available_uname"] = " ".join(nodes) or " "
    keys["notify_all_uname"] = " ".join(sorted(node.name for node in ws.nodes)) or " "
    if rsc.meta.get("container-attribute-target") == "host":
        hosts: list[str] = []
        for node in sorted(ws.nodes, key=lambda entry: entry.name):
            host = node.name
            if node.is_guest and node.remote_resource is not None and node.remote_resource.container is not None:
                host_nodes = node.remote_resource.container.running_on
                host = host_nodes[0].name if host_nodes else host
            hosts.append(host)
        keys["notify_all_hosts"] = " ".join(hosts)
    if is_required:
        for pseudo in (notifier.pre, notifier.pre_done, notifier.post, notifier.post_done):
            if pseudo is not None:
                pseudo.flags &= ~OPTIONAL


def _create_notify_actions(ws: WorkingSet, rsc: Resource, notifier: NotifyData) -> None:
    if rsc.children:
        for child in rsc.children:
            _create_notify_actions(ws, child, notifier)
        return
    for action in list(rsc.actions):
        if not action.flags & OPTIONAL and action.node is not None and action.task in _TASKS:
            action.meta.update(notifier.notify_meta)
    task = notifier.task
    if task != "stop" and not notifier.instances_by_state.get(task):
        return
    if rsc.role is not Role.STOPPED and task in ("stop", "demote"):
        stop = find_action(rsc, None, "stop", None)
        for current_node in rsc.running_on:
            if (
                stop is not None
                and stop.flags & PSEUDO
                and (current_node.unclean or current_node.remote_requires_reset)
            ):
                continue
            _create_notify_action(ws, rsc, current_node, notifier.pre, notifier.pre_done, notifier)
            if task == "demote" or stop is None or stop.flags & OPTIONAL:
                _create_post_notify_action(ws, rsc, current_node, notifier)
    if rsc.next_role is not Role.STOPPED and task in ("start", "promote"):
        start = find_action(rsc, None, "start", None)
        if rsc.assigned_node is None or start is not None and not start.flags & RUNNABLE:
            return  # The instance will not be running, so it cannot be notified.
        if task != "start" or start is None or start.flags & OPTIONAL:
            _create_notify_action(ws, rsc, rsc.assigned_node, notifier.pre, notifier.pre_done, notifier)
        _create_post_notify_action(ws, rsc, rsc.assigned_node, notifier)


def _create_notify_action(
    ws: WorkingSet,
    rsc: Resource,
    node: Node | None,
    begin: Action | None,
    done: Action | None,
    notifier: NotifyData,
) -> Action | None:
    """Create the notify action of one instance on a node, ordered between the two given pseudo-actions."""
    if begin is None or done is None or node is None or not node.online or not begin.flags & RUNNABLE:
        return None
    key = notify_key(rsc.id, begin.meta["notify_type"], begin.meta["notify_operation"])
    action = new_action(ws, rsc, key, begin.task, node, bool(begin.flags & OPTIONAL))
    for name, value in (*begin.meta.items(), *notifier.notify_meta.items()):
        action.meta.setdefault(name, value)
    order_actions(begin, action, ORDERED)
    order_actions(action, done, ORDERED)
    return action


def _create_post_notify_action(ws: WorkingSet, rsc: Resource, node: Node, notifier: NotifyData) -> None:
    """Create an instance's post notification, and order its recurring monitors after all post notifications."""
    action = _create_notify_action(ws, rsc, node, notifier.post, notifier.post_done, notifier)
    if action is not None:
        action.synapse_priority = INFINITY
    if notifier.post_done is None:
        return
    for monitor in rsc.actions:
        if monitor.meta.get("interval", "0") != "0" and monitor.task != "cancel":
            order_actions(notifier.post_done, monitor, ORDERED)


def notify_stop_after_fencing(ws: WorkingSet, stop: Action, rsc: Resource, fencing: Action) -> None:
    """Notify the other instances, after the fencing, of a stop that the fencing implies."""
    notifier = _create_notifier(ws, rsc, "stop", None, fencing)
    if notifier is None:
        return
    _collect_instance_states(ws, rsc, False, notifier)
    assert stop.node is not None
    notifier.notify_meta["notify_stop_resource"] = rsc.id
    notifier.notify_meta["notify_stop_uname"] = stop.node.name
    _create_notify_actions(ws, rsc.top, notifier)
