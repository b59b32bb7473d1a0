"""Decides what a replica (this node's copy of the cluster state) writes to disk, and tracks the writes in flight.

After a restart, a node must have its configuration, and be able to tell whether that is newer than another node's. The
disk therefore holds:
- a *generation*, which is a full copy of the configuration, and a journal of later changes;
- the *promised epoch*: the number of the newest view (agreed membership) that this node has taken part in. Later views
  get higher numbers;
- the *lineage*: the epoch of the last view that was allowed to change the configuration. When nodes meet, the
  configuration with the higher lineage wins;
- two *marks*, which say that the stored configuration is not the cluster's: `dirty` (it has uncommitted changes) and
  the name of a *fork* (it has diverged);
- the mark of a pair's last survivor (`survivor_mark`);
- the *holders*: the nodes that left the cluster with resources still running. After a restart of the whole cluster
  there may be no other record of them.

A configuration that loses when partitions merge is not just overwritten, because it may have changes that the winner
lacks. It is saved separately, as a fork (`fork_effects`).
"""

from __future__ import annotations

import msgspec
from lxml import etree

from quorate.core import effects as fx
from quorate.core.effects import ManagerOutput
from quorate.core.quorum.conditions import Presence, stop_evidence
from quorate.core.scheduler.outcome import unmanaged_by_node
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.cib.held_tickets import preserve_granted_tickets
from quorate.model.cib.holdings import holder_boot_ids, keep_only_histories, mark_as_holder
from quorate.model.cib.migrations import assume_migrations_arrived
from quorate.model.entries import Position
from quorate.model.ids import SECOND
from quorate.model.state.history import changes_since, common_ancestor, contains_all_changes, with_change
from quorate.model.values import parse_integer

from .commits import ACK_DELAY_NS, ACK_TIMER
from .guard import hide_internal_sets
from .state import ReplicatedState

JOURNAL_BYTES_MAX = 4 * 1024 * 1024


class DiskSaver:
    """Decides what this replica writes to its disk."""

    def __init__(self, state: ReplicatedState, promised_epoch: int, outputs: list[ManagerOutput]) -> None:
        self._state = state
        self._outputs = outputs
        self.promised_epoch = promised_epoch  # The newest epoch that this node has taken part in.
        self.dirty = False  # This node has applied configuration entries that were forced or never committed.
        self.disk = DiskWrites()
        self.saved_marks = (False, "")  # `dirty` and the name of the fork, as last written to disk.
        self.lone_starts = 0  # The mark of a last survivor, as last written to disk.
        self.survivor_write_key: int | None = None  # The key of that write while it is in flight.
        self._holders: dict[str, str] = {}  # Node -> boot id, as last written to disk.
        self._saved_digest = ""  # The digest of the configuration on disk, or "" if it is unknown.
        self._saved_position = state.position
        self._journal_bytes = 0  # Bytes appended since the last generation.
        self._holders_checked_at = -1  # The replica's `change_counter` when the holders were last checked.

    def restore(self, *, dirty: bool, forked: str) -> dict[str, str]:
        """Restore the flags that were read from disk. Return the nodes that left with resources running, with their
        boot ids.
        """
        self.dirty, self._state.fork_name = dirty, forked
        self.saved_marks = (dirty, forked)
        self._holders = holder_boot_ids(self._state.cib)
        return self._holders

    def is_holder(self, node: str, boot_id: str) -> bool:
        """Return whether the disk records that the node left in this boot with resources running."""
        return self._holders.get(node) == boot_id

    def _begin_write(self, now: int) -> int:
        key, timer = self.disk.begin_write(now)
        self._outputs += timer
        return key

    def forget(self) -> None:
        """Treat the configuration on disk as invalid, so that a full copy is written when the next view starts."""
        self._saved_digest = ""

    def save_starting_state(self, now: int, *, entries_follow: bool) -> int:
        """Save the starting state of a view, and return the key with which the disk will acknowledge the write.

        `entries_follow` is true if entries are applied right afterwards and go to the journal.
        """
        state = self._state
        key = self._begin_write(now)
        digest = state.cib.config_digest()
        cib = state.cib.copy() if entries_follow else state.cib
        if digest == self._saved_digest and state.position == self._saved_position:
            self._outputs.append(self._promise_effect(key, state.position.lineage))
        else:
            self._outputs.append(self._generation_effect(key, cib))
            self._saved_digest, self._saved_position = digest, state.position
        return key

    def _generation_effect(self, key: int, cib: Cib) -> fx.SaveState:
        state = self._state
        return fx.SaveState(
            key=key, promised_epoch=self.promised_epoch, position=state.position, cib=cib, lineages=state.lineages
        )

    def save_change(self, index: int, entry: entries.Change, now: int) -> None:
        """Save a configuration change that was applied as entry `index` of the view."""
        state, key = self._state, self._begin_write(now)
        if not self.disk.has_pending_journal_records:
            self._outputs.append(fx.SetTimer(name=ACK_TIMER, at=now + ACK_DELAY_NS))
        self.disk.note_journal_record(key, index)
        self._saved_position = state.position
        self._saved_digest = ""
        state.lineages = with_change(state.lineages, state.position, entry.request_id)
        record = entries.encode_change(entry)
        self._journal_bytes += len(record)
        if entry.is_replayable and self._journal_bytes <= JOURNAL_BYTES_MAX:
            self._outputs.append(fx.AppendJournal(key=key, records=((state.position, record),)))
        else:  # Write a new generation. This also keeps the journal, and the next startup, short.
            self._journal_bytes = 0
            change = entries.encode_change(msgspec.structs.replace(entry, xml=None))
            self._outputs.append(msgspec.structs.replace(self._generation_effect(key, state.cib.copy()), change=change))

    def _promise_effect(self, key: int, lineage: int) -> fx.SavePromisedEpoch:
        """Return the effect that writes the promised epoch, the lineage and the marks, without the configuration."""
        self.saved_marks = (self.dirty, self._state.fork_name)
        return fx.SavePromisedEpoch(
            key=key,
            promised_epoch=self.promised_epoch,
            lineage=lineage,
            is_dirty=self.dirty,
            fork_name=self._state.fork_name,
            lone_starts=self.lone_starts,
        )

    def save_lone_starts(self, lone_starts: int, now: int) -> None:
        """Write the mark of a last survivor if it has changed."""
        if lone_starts != self.lone_starts:
            self.lone_starts, self.survivor_write_key = lone_starts, self._begin_write(now)
            self._outputs.append(self._promise_effect(self.survivor_write_key, self._state.position.lineage))

    def save_new_lineage(self, epoch: int, now: int) -> None:
        """Write a new lineage to disk. This is needed only if no configuration change carries it into the journal."""
        self._saved_position = self._state.position
        self._outputs.append(self._promise_effect(self._begin_write(now), epoch))

    def save_marks(self, now: int) -> None:
        """Write `dirty` and the name of the fork to disk if they have changed.

        A mark must reach the disk before the data that it describes, and must not stay once it no longer applies.
        """
        if self.saved_marks == (self.dirty, self._state.fork_name):
            return
        has_pending_save = any(isinstance(effect, (fx.SaveState, fx.SavePromisedEpoch)) for effect in self._outputs)
        adds_mark = (self.dirty and not self.saved_marks[0]) or (self._state.fork_name and not self.saved_marks[1])
        mark_effect = self._promise_effect(self._begin_write(now), self._state.position.lineage)
        self._outputs.insert(0 if adds_mark and not has_pending_save else len(self._outputs), mark_effect)

    def update_holders(self, change_counter: int, now: int) -> None:
        """Save the holders if they have changed.

        A holder is a node that left the cluster with resources still running. Only the remaining nodes know what it
        runs, so each of them stores that on disk, where it survives a restart of the manager.
        """
        if self._holders_checked_at == change_counter:
            return
        self._holders_checked_at = change_counter
        if (current_holders := holder_boot_ids(self._state.cib)) != self._holders:
            self._save_holders(self._state.cib.copy(), current_holders, now)

    def _save_holders(self, cib: Cib, current_holders: dict[str, str], now: int) -> None:
        self._holders = current_holders
        self._journal_bytes = 0
        self._outputs.append(self._generation_effect(self._begin_write(now), cib))

    def save_on_leave(self, node: str, change_counter: int, now: int) -> None:
        """Save which unmanaged resources keep running, once the DC has allowed this node to leave.

        If this node is the last to leave, only its own disk knows what still runs here. The unmanaged resources of the
        other nodes are saved too, because those nodes may leave later, and this node may be the first to return.
        """
        state = self._state
        cib = state.cib.copy()
        for name, resources in sorted(
            unmanaged_by_node(cib.root, parse_integer(status.get_attribute(cib, node, "shutdown") or "") or 0).items()
        ):
            if name == node or state.presence(name) in (Presence.ONLINE, Presence.IN_GRACE_PERIOD):
                keep_only_histories(cib, name, resources)
                assume_migrations_arrived(cib, name)
                mark_as_holder(cib, name, state.record(name).boot_id)
        other_records = [record for name, record in state.nodes.items() if name != node and record.id]
        if all(
            record.leaving
            or record.presence is Presence.LEFT_WITH_SERVICES
            or stop_evidence(record.presence) is not None
            for record in other_records
        ):
            preserve_granted_tickets(cib, node, state.record(node).boot_id)
        if (current_holders := holder_boot_ids(cib)) != self._holders:
            self._save_holders(cib, current_holders, now)
        self._holders_checked_at = change_counter


# Disk writes in flight: how far the view's entries are durable, and whether the disk hangs.

DISK_DEADLINE_NS = 30 * SECOND  # A write that takes longer counts as hung.
DISK_TIMER = "replication-disk"


class DiskWrites:
    """Tracks the disk writes in flight, each identified by a key.

    Some methods return timers or reports. The caller passes those on to the driver, which executes effects.
    """

    def __init__(self) -> None:
        self._next_key = 1
        self._started_at: dict[int, int] = {}  # Every write in flight, oldest first: key -> start time in ns.
        self._pending_journal_records: dict[int, int] = {}  # This view's journal records in flight: key -> entry index.
        self._overdue_key = 0  # The key of the write that was overdue at the last check.
        self._shortage = ""  # The last reported low-space message.

    def begin_write(self, now: int) -> tuple[int, tuple[fx.SetTimer, ...]]:
        """Register a write that is issued now. Return its key, and the deadline timer if no other write is in flight."""
        key = self._next_key
        self._next_key += 1
        timer = () if self._started_at else (fx.SetTimer(name=DISK_TIMER, at=now + DISK_DEADLINE_NS),)
        self._started_at[key] = now
        return key, timer

    def note_journal_record(self, key: int, index: int) -> None:
        """Note that the write `key` is the journal's record of entry `index` of this view."""
        self._pending_journal_records[key] = index

    def finish_write(self, key: int) -> bool:
        """Note that a write has completed. Return whether it was a journal record of this view."""
        self._started_at.pop(key, None)
        return self._pending_journal_records.pop(key, None) is not None

    def leave_view(self) -> None:
        self._pending_journal_records = {}

    @property
    def is_busy(self) -> bool:
        return bool(self._started_at)

    @property
    def has_pending_journal_records(self) -> bool:
        return bool(self._pending_journal_records)

    def durable_index(self, index: int) -> int:
        """Return the highest index, at most `index`, up to which all entries are on disk."""
        return min(self._pending_journal_records.values()) - 1 if self._pending_journal_records else index

    @property
    def is_low_on_space(self) -> bool:
        """Whether the disk was low on space at the last report."""
        return bool(self._shortage)

    def note_shortage(self, shortage: str) -> tuple[fx.Report, ...]:
        """Note whether the disk is low on space, and return a report if that has changed.

        `shortage` says how little space is left. It is empty if there is enough.
        """
        if shortage == self._shortage:
            return ()
        self._shortage = shortage
        code, severity = ("storage-low", "error") if shortage else ("storage-room", "notice")
        return (fx.Report(severity=severity, code=code, fields={"text": shortage}),)

    def check_for_hang(self, now: int) -> tuple[int, tuple[fx.SetTimer, ...]]:
        """Check whether the disk hangs; called when `DISK_TIMER` fires.

        Return the seconds for which the oldest write has been outstanding (0 while it may still complete), and the
        timer to set.
        """
        key, oldest_started_at = next(iter(self._started_at.items()), (0, now))
        if not key:
            return 0, ()
        if now < oldest_started_at + DISK_DEADLINE_NS:
            return 0, (fx.SetTimer(name=DISK_TIMER, at=oldest_started_at + DISK_DEADLINE_NS),)
        if self._overdue_key != key:  # If this process was paused, the completion may be queued behind this timer.
            self._overdue_key = key
            return 0, (fx.SetTimer(name=DISK_TIMER, at=now + SECOND),)
        return (now - oldest_started_at) // SECOND, ()


# A local configuration that the cluster did not choose is saved as a fork, and reported.


def cib_version_tuple(cib: Cib) -> tuple[int, int, int]:
    version = cib.version
    return (version.admin_epoch, version.epoch, version.num_updates)


def fork_effects(local: ReplicatedState, winner: ReplicatedState, *, dirty: bool, source: str) -> list[fx.Effect]:
    """Return the effects that save and report this node's configuration before `winner` replaces the `local` state.

    `winner` is the state of the node `source`. `dirty` is true if `local` holds changes that were never committed.

    There are no effects if both have the same configuration. No fork is saved if the winner has all changes of `local`.
    """
    digest = local.cib.config_digest()
    if digest == winner.cib.config_digest():
        return []
    if local.position == Position(0, 0) and not dirty:
        return []  # This configuration has never been changed.
    winner_has_all = None if local.fork_name else contains_all_changes(winner.lineages, local.lineages)
    if winner_has_all:
        return [_fork_report("info", "configuration-behind", local, winner, fork_name="", source=source)]
    is_behind = (
        winner_has_all is None
        and local.position < winner.position
        and not dirty
        and not local.fork_name
        and not winner.fork_name
    )
    # The digest tells apart two forks with the same position.
    name = f"fork-{local.position.lineage}-{local.position.index}-{digest[:8]}"
    severity, code = ("info", "configuration-behind") if is_behind else ("warning", "configuration-lost")
    base = common_ancestor(local.lineages, winner.lineages)
    # One change may have been in flight when the view ended. No client was told that it had succeeded, so it does not
    # count as a lost change.
    was_acknowledged = not dirty or bool(local.fork_name) or base is None or changes_since(local.lineages, base) > 1
    has_lost_changes = (
        not is_behind and was_acknowledged and _user_configuration(local.cib) != _user_configuration(winner.cib)
    )
    return [
        fx.SaveFork(name=name, cib=local.cib.copy(), has_lost_changes=has_lost_changes, common_position=base),
        _fork_report(severity, code, local, winner, fork_name=name, source=source),
    ]


def _user_configuration(cib: Cib) -> bytes:
    """Return the XML of what users have configured, without the cluster's internal property sets."""
    with hide_internal_sets(cib):
        text: bytes = etree.tostring(cib.configuration)
    return text


def _fork_report(
    severity: str, code: str, local: ReplicatedState, winner: ReplicatedState, *, fork_name: str, source: str
) -> fx.Report:
    fields = {
        "kept_as": fork_name,
        "had": _format_version(local.cib),
        "chosen": _format_version(winner.cib),
        "source": source,
        "forked": local.fork_name,
    }
    return fx.Report(severity=severity, code=code, fields=fields)


def _format_version(cib: Cib) -> str:
    return ".".join(str(number) for number in cib_version_tuple(cib))
