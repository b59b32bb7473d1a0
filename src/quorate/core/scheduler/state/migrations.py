"""Reads how far a live migration has come, from the histories at both of its ends.

Source: docs/dev/scheduler/state.md, "Migrations"; decision 0952.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK, OP_STATUS_COMPLETE

from ..cluster import Entry, QuorumPolicy
from .entries import History, Result, is_in_flight, is_later
from .findings import Migration, Progress
from .tables import look_up
from .tallies import NodeTally, ResourceTally, Tallies

MIGRATION_TASKS = ("migrate_to", "migrate_from")
_MOVING_TASKS = ("start", "stop", *MIGRATION_TASKS)

# "outdated" means that a later operation here has moved the resource, and "settled" that the peer has a later state.
_PROGRESS = (
    ("failed known online", "settled", Progress.BOTH),
    ("failed known", "settled", Progress.HERE),
    ("failed departure", "outdated", Progress.LEFTOVER),
    ("failed", "", Progress.HERE),
    ("outdated answered", "", Progress.PAST),
    ("outdated settled", "", Progress.PAST),
    ("arrived", "", Progress.ARRIVED),
    ("online", "known", Progress.HERE),
    ("online reachable", "settled refused restarted", Progress.HALFWAY),
    ("online", "settled", Progress.BOTH),
    ("outdated", "", Progress.HERE),
    ("", "", Progress.STRANDED),
)


def read_migration(tallies: Tallies, node: NodeTally, history: History, entry: Entry, result: Result) -> Migration:
    """Judge a finished `migrate_to`, or a failed `migrate_from`."""
    is_departure = entry.task == "migrate_to"
    own_end, far_end = ("migrate_source", "migrate_target") if is_departure else ("migrate_target", "migrate_source")
    if not entry.xml.get(far_end) or tallies.node_by_name.get(entry.xml.get(own_end, "")) is not node:
        return Migration(Progress.PAST, node, None)
    peer = tallies.node_by_name.get(entry.xml.get(far_end, ""))
    far_history = None if peer is None else peer.find_history(history.name)
    far_entries: Sequence[Entry] = () if far_history is None else far_history.entries
    is_known = any(not other.is_pending for other in far_entries)
    if far_history is not None and is_departure and far_history.xml.get(ARRIVING_FROM_ATTRIBUTE) == node.name:
        far_entries = ()  # All that is older than the migration.
    answers = [
        other
        for other in far_entries
        if other.task in MIGRATION_TASKS and other.task != entry.task and other.xml.get(own_end) == node.name
    ]
    answer = answers[-1] if answers else None
    has_arrived = answer is not None and (answer.rc, answer.status) == (OCF_OK, OP_STATUS_COMPLETE)
    trusts_clocks = not tallies.cluster.policy.outdated_migration
    if answer is None or (result >= Result.SOFT and not has_arrived):
        later = [other for other in far_entries if is_later(other, entry, trusts_clocks)]
    else:
        later = _list_later(far_entries, answer)
    later = [other for other in later if not (other.task == "migrate_from" and other is answer and is_in_flight(other))]
    later_here = _list_later(history.entries, entry)
    signs = {
        "failed": result >= Result.SOFT,
        "departure": is_departure,
        "reachable": node.online,
        "outdated": any(
            other.task in _MOVING_TASKS
            and not (has_arrived and result is Result.SUCCESS and other.task == "stop" and is_in_flight(other))
            for other in later_here
        ),
        "restarted": not trusts_clocks and any(other.task == "start" for other in later_here),
        "online": peer is not None and peer.online,
        "known": is_known,
        "answered": answer is not None,
        "arrived": has_arrived,
        "refused": answer is not None and not answer.is_pending,
        "settled": any(
            other.task in _MOVING_TASKS or (other.is_probe and other.rc == OCF_NOT_RUNNING) for other in later
        ),
    }
    return Migration(look_up(_PROGRESS, signs), node, peer)


def awaits_remote_peer(tallies: Tallies, history: History) -> bool:
    """Return whether the history has a migration with a remote or guest node whose state is not known yet."""
    ends = (
        tallies.node_by_name.get(entry.xml.get(end, ""))
        for entry in history.entries
        if entry.task in MIGRATION_TASKS
        for end in ("migrate_source", "migrate_target")
    )
    return any(node is not None and node.connection is not None and not node.turn for node in ends)


def has_departure_record(tallies: Tallies, arrival: Entry) -> bool:
    """Return whether the source has a record of the migration that counts. Its fencing or a refresh erases that."""
    source = tallies.node_by_name.get(arrival.xml.get("migrate_source", ""))
    if source is None or not (source.online or source.settings.is_remote_or_guest or tallies.cluster.fencing_enabled):
        return False
    history = source.find_history(arrival.history_id)
    return history is not None and any(entry.task == "migrate_to" for entry in history.entries)


def find_target(tallies: Tallies, entry: Entry) -> NodeTally | None:
    return tallies.node_by_name.get(entry.xml.get("migrate_target", "")) if entry.task == "migrate_to" else None


def find_last_target(tallies: Tallies, history: History) -> NodeTally | None:
    """Return the node to which the history's last operation sends the resource, if it does."""
    changes = [entry for entry in history.entries if entry.task != "monitor" and not entry.interval_ms]
    return find_target(tallies, changes[-1]) if changes else None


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
                rsc.migrations = tuple(each for each in rsc.migrations if each.progress is not Progress.HALFWAY)
    for rsc, (source, target, task) in _find_begun(tallies).items():
        if _is_healthy_guest(rsc) and _is_usable(source) and _is_usable(target):
            tallies.begun_migrations[rsc] = source, target, task
            if counts_as_arrived:
                rsc.migrations = tuple(each for each in rsc.migrations if each.node is not source)
                rsc.running_on = [target]
                source.running = [other for other in source.running if other is not rsc]
                target.running = list(dict.fromkeys([*target.running, rsc]))


def _find_begun(tallies: Tallies) -> dict[ResourceTally, tuple[NodeTally, NodeTally, str]]:
    begun = {}
    for rsc in (rsc for rsc in tallies.resources if rsc.migrations):
        sources = rsc.dangling_migration_nodes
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
