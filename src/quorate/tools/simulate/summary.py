# Derived from Pacemaker: lib/pacemaker/pcmk_output.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Descriptions of what a transition will do: crm_simulate's "Transition Summary", with a line per resource and node,
and Graphviz graphs.

Source: crm_simulate's output on its own regression cases.
"""

from __future__ import annotations

import msgspec

from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.working_set import Action, Node, Resource, ResourceVariant, Role, WorkingSet
from quorate.core.scheduler.working_set.actions import find_actions, op_key
from quorate.core.scheduler.working_set.parts import current_node_and_counts
from quorate.core.scheduler.working_set.terms import ADDED_TO_GRAPH, OPTIONAL, RUNNABLE
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words


class SummaryLine(msgspec.Struct, frozen=True, kw_only=True):
    """One line: what happens to a resource, where, and why."""

    verb: str
    resource: str
    details: str
    reason: str


def fencing_messages(ws: WorkingSet) -> list[Sentence]:
    """Return a message for each scheduled fencing action, the most recently scheduled first.

    Node shutdowns are not listed. They show up as the resource stops that they cause.
    """
    messages: list[Sentence] = []
    for action in reversed(ws.actions):
        if action.rsc is not None or action.flags & OPTIONAL or action.node is None:
            continue
        name = action.node.name
        if action.node.is_guest and action.node.remote_resource is not None:
            container = action.node.remote_resource.container
            if container is not None:
                name = f"{name} (resource: {container.id})"
        if action.task == "stonith":
            fence_action = action.meta.get("stonith_action", ws.fencing_action)
            messages.append(
                say("reasons.fence-why", action=fence_action, node=name, reason=action.reason)
                if action.reason
                else say("reasons.fence", action=fence_action, node=name)
            )
    return messages


def resource_changes(ws: WorkingSet) -> list[SummaryLine]:
    """Return the summary lines of all resources that the transition changes."""
    changes: list[SummaryLine] = []
    for migration in ws.begun_migrations.values():
        if ws.assumed_arrival(migration.rsc) is not None:
            arrival = _find_action(migration.rsc, migration.target, "migrate_from")
            if _is_runnable(arrival):
                _add_line(changes, "Migrate", migration.rsc, migration.source, migration.target, arrival, None)
    for rsc in ws.resources:
        _collect_changes(rsc, changes)
    return changes


def format_summary(ws: WorkingSet) -> list[str]:
    """Return the whole summary as lines. The column widths are computed exactly as in Pacemaker."""
    changes = resource_changes(ws)
    name_width = detail_width = 5
    for change in changes:
        if len(change.resource) > name_width:
            name_width = len(change.resource) + 2
        detail_width = max(detail_width, len(change.details))
    return [in_words(message) for message in fencing_messages(ws)] + [
        f"{change.verb:<8}   {change.resource:<{name_width}}   ( {change.details:>{detail_width}} ){change.reason}"
        for change in changes
    ]


def _collect_changes(rsc: Resource, changes: list[SummaryLine]) -> None:
    """Append the summary lines of all primitives in `rsc` to `changes`."""
    if rsc.kind is ResourceVariant.PRIMITIVE:
        _add_primitive_lines(rsc, changes)
        return
    if rsc.kind is ResourceVariant.BUNDLE and rsc.bundle is not None:
        for replica in rsc.bundle.replicas:
            for part in (replica.ip, replica.container, replica.remote, replica.child):
                if part is not None:
                    _collect_changes(part, changes)
        return
    for child in rsc.children:
        _collect_changes(child, changes)


def _find_action(rsc: Resource, node: Node | None, task: str) -> Action | None:
    """Return the resource's action for `task`, or None. If `node` is given, actions on other nodes are ignored."""
    if node is None:
        actions = find_actions(rsc, op_key(rsc.id, task))
    else:
        actions = [
            action
            for action in reversed(rsc.action_by_key.get(op_key(rsc.id, task), ()))
            if action.node is None or action.node is node
        ]
    return actions[0] if actions else None


def _is_runnable(action: Action | None) -> bool:
    return action is not None and bool(action.flags & RUNNABLE)


def _add_line(
    changes: list[SummaryLine],
    verb: str,
    rsc: Resource,
    origin: Node | None,
    destination: Node | None,
    action: Action | None,
    reason_action: Action | None,
) -> None:
    """Append the summary line for `action` to `changes`, unless `action` is None.

    The reason is taken from `reason_action`, which defaults to `action`.
    """
    if action is None:
        return
    if reason_action is None:
        reason_action = action
    role, next_role = rsc.role.text, rsc.next_role.text
    shows_role = rsc.role > Role.STARTED or rsc.next_role > Role.UNPROMOTED
    is_same_node = origin is not None and origin is destination
    is_same_role = rsc.role is rsc.next_role
    origin_name = origin.name if origin is not None else ""
    destination_name = destination.name if destination is not None else ""
    if shows_role and origin is None:
        details = f"{role} -> {next_role} {destination_name}"
    elif origin is None:
        details = destination_name
    elif shows_role and destination is None:
        details = f"{role} {origin_name}"
    elif destination is None:
        details = origin_name
    elif shows_role and is_same_role and is_same_node:
        details = f"{role} {origin_name}"
    elif is_same_role and is_same_node:
        details = origin_name
    elif shows_role and is_same_role:
        details = f"{origin_name} -> {destination_name} {role}"
    elif is_same_role:
        details = f"{origin_name} -> {destination_name}"
    elif is_same_node:
        details = f"{role} -> {next_role} {origin_name}"
    else:
        details = f"{role} {origin_name} -> {next_role} {destination_name}"
    if reason_action.reason is not None and not action.flags & RUNNABLE:
        reason = f"  due to {in_words(reason_action.reason)} (blocked)"
    elif reason_action.reason is not None:
        reason = f"  due to {in_words(reason_action.reason)}"
    elif not action.flags & RUNNABLE:
        reason = "  blocked"
    else:
        reason = ""
    changes.append(SummaryLine(verb=verb, resource=rsc.id, details=details, reason=reason))


def _add_primitive_lines(rsc: Resource, changes: list[SummaryLine]) -> None:
    """Work out what happens to a primitive (start, stop, move, recover and so on), and append its summary lines to
    `changes`.
    """
    next_node = rsc.assigned_node
    current_node = current_node_and_counts(rsc)[0]
    if not rsc.managed or (current_node is None and next_node is None):
        return
    is_moving = current_node is not None and next_node is not None and current_node is not next_node
    start = _find_action(rsc, next_node, "start") if next_node is not None else _find_action(rsc, None, "start")
    # with multiple-active=stop_unexpected, the stop is on a node other than the assigned one
    if start is None or not start.flags & RUNNABLE or rsc.stop_unexpected:
        stop = _find_action(rsc, None, "stop")
    else:
        stop = _find_action(rsc, current_node, "stop") if current_node is not None else None
    promote = _find_action(rsc, next_node, "promote") if next_node is not None else _find_action(rsc, None, "promote")
    demote = _find_action(rsc, next_node, "demote") if next_node is not None else _find_action(rsc, None, "demote")
    if rsc.role is rsc.next_role:
        migrate = _find_action(rsc, next_node, "migrate_from")
        if migrate is not None and _is_runnable(migrate) and start is not None and start.pseudo:
            _add_line(changes, "Migrate", rsc, current_node, next_node, start, None)
        elif rsc.is_reload_scheduled:
            _add_line(
                changes, "Reload", rsc, current_node, next_node, start or _find_action(rsc, None, "reload-agent"), None
            )
        elif start is None or start.flags & OPTIONAL:
            if (
                demote is not None
                and promote is not None
                and not demote.flags & OPTIONAL
                and not promote.flags & OPTIONAL
            ):
                _add_line(changes, "Re-promote", rsc, current_node, next_node, promote, demote)
        elif not start.flags & RUNNABLE:
            _add_line(
                changes,
                "Stop",
                rsc,
                current_node,
                None,
                stop,
                stop if stop is not None and stop.reason is not None else start,
            )
        elif is_moving:
            _add_line(changes, "Recover" if rsc.failed else "Move", rsc, current_node, next_node, stop, None)
        elif rsc.failed:
            _add_line(changes, "Recover", rsc, current_node, next_node, stop, None)
        else:
            _add_line(changes, "Restart", rsc, current_node, next_node, start, None)
        return
    if stop is not None and (rsc.next_role is Role.STOPPED or (start is not None and not start.flags & RUNNABLE)):
        for node in rsc.running_on:
            node_stop = _find_action(rsc, node, "stop")
            if node_stop is not None:
                _add_line(
                    changes, "Stop", rsc, node, None, node_stop, node_stop if node_stop.reason is not None else start
                )
    elif stop is not None and rsc.failed and rsc.stop_on_failure:
        _add_line(changes, "Recover", rsc, current_node, next_node, stop, start)
    elif is_moving:
        _add_line(changes, "Move", rsc, current_node, next_node, stop, None)
    elif rsc.is_reload_scheduled:
        _add_line(changes, "Reload", rsc, current_node, next_node, start, None)
    elif stop is not None and not stop.flags & OPTIONAL:
        _add_line(changes, "Restart", rsc, current_node, next_node, start, None)
    elif rsc.role is Role.PROMOTED:
        _add_line(changes, "Demote", rsc, current_node, next_node, demote, None)
    elif rsc.next_role is Role.PROMOTED:
        _add_line(changes, "Promote", rsc, current_node, next_node, promote, None)
    elif rsc.next_role > Role.STOPPED:
        _add_line(changes, "Start", rsc, current_node, next_node, start, None)


def _escape_label(text: str) -> str:
    """Escape a text for use inside a quoted Graphviz string."""
    return text.replace("\\", "\\\\").replace('"', '\\"')


def format_dot(result: Schedule) -> str:
    """Return the transition graph in Graphviz's dot format."""
    lines = [' digraph "g" {']
    label_by_id: dict[int, str] = {}
    for synapse in result.graph.synapses:
        for action in synapse.actions:
            label_by_id[action.id] = _escape_label(f"{action.key} {action.node}" if action.node else action.key)
    edges: list[str] = []
    for synapse in result.graph.synapses:
        for action in synapse.actions:
            for input_id in synapse.inputs:
                edges.append(f'"{label_by_id[input_id]}" -> "{label_by_id[action.id]}" [ style = bold]')
            color = "orange" if action.kind.value == "pseudo_event" else "black"
            edges.append(f'"{label_by_id[action.id]}" [ style=bold color="green" fontcolor="{color}"]')
    return "\n".join([*lines, *sorted(edges), "}"]) + "\n"


def format_full_dot(ws: WorkingSet) -> str:
    """Return all actions and orderings in dot format. Those that are not part of the transition are dashed."""
    lines = [' digraph "g" {']
    edges: list[str] = []

    def format_vertex(action: Action) -> str:
        if action.pseudo or action.node is None and action.rsc is None:
            return f'"{_escape_label(action.key)}"'
        node = action.node.name if action.node is not None else "<none>"
        return f'"{_escape_label(f"{action.key} {node}")}"'

    for action in ws.actions:
        in_transition = bool(action.flags & ADDED_TO_GRAPH)
        style, color = ("bold", "green") if in_transition else ("dashed", "red" if not action.optional else "blue")
        lines.append(
            f'{format_vertex(action)} [ style={style} color="{color}" fontcolor="{"orange" if action.pseudo else "black"}"]'
        )
        for relation in action.before:
            is_active = in_transition and relation.action.flags & ADDED_TO_GRAPH and relation.flags
            edges.append(
                f"{format_vertex(relation.action)} -> {format_vertex(action)} [ style = {'bold' if is_active else 'dashed'}]"
            )
    return "\n".join([*lines, *dict.fromkeys(edges), "}"]) + "\n"
