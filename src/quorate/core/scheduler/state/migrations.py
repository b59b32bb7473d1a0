# Derived from Pacemaker (unpack.c): read_migration, _read_far_end, _MOVING_TASKS.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Reads how far a live migration has come, from the histories at both of its ends.

Source: docs/dev/scheduler/state.md, "Migrations"; decision 0952.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK, OP_STATUS_COMPLETE

from ..cluster import Entry, QuorumPolicy, Requires
from .entries import History, Result, is_in_flight, is_later
from .findings import End, Migration
from .tallies import NodeTally, Record, ResourceTally, Tallies

MIGRATION_TASKS = ("migrate_to", "migrate_from")
_END_ATTRIBUTES = {"migrate_to": "migrate_source", "migrate_from": "migrate_target"}  # They name the task's node.
_MOVING_TASKS = ("start", "stop", *MIGRATION_TASKS)


def read_migration(tallies: Tallies, record: Record, history: History, result: Result) -> Migration | None:
    """Pair a finished `migrate_to` or `migrate_from` with the other end. Return None if it does not name its ends."""
    _, node, entry = record
    names = {task: entry.xml.get(end, "") for task, end in _END_ATTRIBUTES.items()}
    if not all(names.values()) or tallies.node_by_name.get(names[entry.task]) is not node:
        return None
    trusts_clocks = not tallies.cluster.policy.outdated_migration
    far = _read_far_end(find_peer(tallies, entry), record, result, trusts_clocks)
    is_done = result is far.result is Result.SUCCESS  # Then the stop in flight is the migration's own last step.
    later = _list_later(history.entries, entry)
    tasks = {other.task for other in later if not (is_done and other.task == "stop" and is_in_flight(other))}
    near = End(result, not tasks.isdisjoint(_MOVING_TASKS), is_known=True, is_online=node.online)
    if entry.task == "migrate_from":
        return Migration(far, near)
    return Migration(near, far, is_revoked="start" in tasks and not trusts_clocks)


def _read_far_end(peer: NodeTally | None, record: Record, near_result: Result, trusts_clocks: bool) -> End:
    _, node, entry = record
    if peer is None or (history := peer.find_history(entry.history_id)) is None:
        return End(is_online=peer is not None and peer.online)
    is_all_older = entry.task == "migrate_to" and history.xml.get(ARRIVING_FROM_ATTRIBUTE) == node.name
    entries = list(filter(_is_arriving, history.entries)) if is_all_older else history.entries
    steps = (other for other in reversed(entries) if other.task in MIGRATION_TASKS and other.task != entry.task)
    step = next((other for other in steps if other.xml.get(_END_ATTRIBUTES[entry.task]) == node.name), None)
    result = Result.VOID if step is None else _read_result(step)
    if step is not None and Result.SUCCESS in (result, near_result):
        later = _list_later(entries, step)
    else:
        awaited = step if step is not None and _is_arriving(step) else None
        later = [other for other in entries if other is not awaited and is_later(other, entry, trusts_clocks)]
    has_moved_on = any(
        other.task in _MOVING_TASKS or (other.is_probe and other.rc == OCF_NOT_RUNNING) for other in later
    )
    return End(result, has_moved_on, any(not other.is_pending for other in history.entries), peer.online)


def _is_arriving(entry: Entry) -> bool:
    return entry.task == "migrate_from" and is_in_flight(entry)


def _read_result(step: Entry) -> Result:
    is_done = (step.rc, step.status) == (OCF_OK, OP_STATUS_COMPLETE)
    return Result.SUCCESS if is_done else Result.PENDING if step.is_pending else Result.SOFT


def awaits_remote_peer(tallies: Tallies, history: History) -> bool:
    """Return whether the history has a migration with a remote or guest node whose state is not known yet."""
    ends = (
        tallies.node_by_name.get(entry.xml.get(end, ""))
        for entry in history.entries
        if entry.task in MIGRATION_TASKS
        for end in _END_ATTRIBUTES.values()
    )
    return any(node is not None and node.connection is not None and not node.turn for node in ends)


def has_departure_record(tallies: Tallies, arrival: Entry) -> bool:
    """Return whether the source's history ends with the migration. A stop, a fencing or a refresh changes that."""
    source = find_peer(tallies, arrival)
    if source is None or not (source.online or source.settings.is_remote_or_guest or tallies.cluster.fencing_enabled):
        return False
    history = source.find_history(arrival.history_id)
    moves = [entry.task for entry in history.entries if entry.task in _MOVING_TASKS] if history is not None else []
    return moves[-1:] == ["migrate_to"]


def find_peer(tallies: Tallies, step: Entry) -> NodeTally | None:
    """Return the node at the other end of a `migrate_to` or `migrate_from`."""
    return tallies.node_by_name.get(
        step.xml.get("migrate_target" if step.task == "migrate_to" else "migrate_source", "")
    )


def find_target(tallies: Tallies, entry: Entry) -> NodeTally | None:
    return find_peer(tallies, entry) if entry.task == "migrate_to" else None


def find_last_target(tallies: Tallies, history: History) -> NodeTally | None:
    """Return the node to which the history's last operation sends the resource, if it does."""
    changes = [entry for entry in history.entries if entry.task != "monitor" and not entry.interval_ms]
    return find_target(tallies, changes[-1]) if changes else None


def leave_guests_in_maintenance(tallies: Tallies) -> None:
    """Leave a guest alone if it may arrive on a node in maintenance, unless the loss of quorum must stop it."""
    cluster = tallies.cluster
    must_stop = not (cluster.has_quorum or cluster.quorum_policy in (QuorumPolicy.IGNORE, QuorumPolicy.FREEZE))
    for rsc, node, entry in tallies.in_flight:
        if must_stop and rsc.settings.requires is not Requires.NOTHING:
            continue
        target = find_target(tallies, entry)
        if target is not None and target.maintenance and target.is_healthy and rsc.settings.managed:
            rsc.block(is_serving=node.is_healthy and not rsc.failed)


def continue_migrations(tallies: Tallies, counts_as_arrived: bool) -> None:
    """Find the migrations that can finish. A guest whose target is joining is left alone meanwhile."""
    cluster = tallies.cluster
    if not cluster.policy.begun_migration or not (cluster.has_quorum or cluster.quorum_policy is QuorumPolicy.IGNORE):
        return
    for source in filter(_is_usable, tallies.nodes) if any(node.pending for node in tallies.nodes) else ():
        for rsc in filter(_is_healthy_guest, source.running):
            targets = (find_last_target(tallies, history) for node, history in rsc.histories if node is source)
            if any(target is not None and target.pending and target.is_healthy for target in targets):
                rsc.block(is_serving=True)
                rsc.migrations = tuple((old, new, state) for old, new, state in rsc.migrations if not state.can_go_on)
    for rsc, (source, target, task) in _find_begun(tallies).items():
        if _is_healthy_guest(rsc) and _is_usable(source) and _is_usable(target):
            tallies.begun_migrations[rsc] = source, target, task
            if counts_as_arrived:
                rsc.migrations = tuple((old, new, state) for old, new, state in rsc.migrations if old is not source)
                rsc.running_on = [target]
                source.running = [other for other in source.running if other is not rsc]
                target.running = list(dict.fromkeys([*target.running, rsc]))


def _find_begun(tallies: Tallies) -> dict[ResourceTally, tuple[NodeTally, NodeTally, str]]:
    begun = {}
    for rsc in (rsc for rsc in tallies.resources if rsc.migrations):
        sources = rsc.sources_to_stop
        if rsc.half_migration and set(rsc.running_on) == set(rsc.half_migration):
            begun[rsc] = (*rsc.half_migration, "migrate_from")
        elif len(sources) == 1 == len(rsc.running_on) and sources[0] is not rsc.running_on[0]:
            begun[rsc] = (sources[0], rsc.running_on[0], "stop")
    for rsc, node, entry in tallies.in_flight:
        if (target := find_target(tallies, entry)) is not None and rsc.running_on == [node]:
            begun[rsc] = (node, target, "migrate_to")
    for rsc, node, entry in tallies.in_flight:
        if rsc in begun and entry.task != "monitor":
            source, target, task = begun[rsc]
            if (entry.task, node) != (task, target if task == "migrate_from" else source):
                del begun[rsc]  # An earlier plan has given the migration up.
    return begun


def _list_later(entries: Sequence[Entry], entry: Entry) -> list[Entry]:
    return [
        other for other in entries[entries.index(entry) :] if (other.task, other.call_id) != (entry.task, entry.call_id)
    ]


def _is_healthy_guest(rsc: ResourceTally) -> bool:
    """The connection to a remote node is no guest: it moves at once, and the node's actions are routed by its state."""
    return rsc.settings.managed and not (rsc.failed or rsc.slot.removed or rsc.settings.is_remote_connection)


def _is_usable(node: NodeTally) -> bool:
    connection = node.connection
    is_connected = connection is None or (
        not connection.failed and [host.is_healthy for host in connection.running_on] == [True]
    )
    return is_connected and node.is_healthy and not node.pending and not node.maintenance
