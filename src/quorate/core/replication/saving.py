"""What this replica has on its disk, and what is written there.

Decided here: when a change is a record of the journal and when a new generation begins, when the disk is told of what is not the
cluster's (`dirty`, a fork), and of what runs on nodes that have left: nobody else may know of it when all start again.
"""

from __future__ import annotations

import msgspec
from lxml import etree

from quorate.core import effects as fx
from quorate.core.effects import Output
from quorate.core.quorum.conditions import Presence, settled_by
from quorate.core.scheduler.outcome import unmanaged
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.cib.held_tickets import hold_tickets
from quorate.model.cib.holdings import holders, keep_only, mark_holding
from quorate.model.cib.migrations import take_for_arrived
from quorate.model.entries import Position
from quorate.model.ids import SECOND
from quorate.model.state.history import changes_since, includes, noted, parted_at
from quorate.model.values import parse_integer

from .commits import ACK_DELAY_NS, ACK_TIMER
from .guard import own_sets_aside
from .state import ReplicatedState

JOURNAL_BYTES_MAX = 4 * 1024 * 1024


class Saving:
    """Decides what this replica writes to its disk. `promised` is the newest epoch that this node has taken part in. `dirty`: it has
    applied configuration entries that were never committed, or forced ones."""

    def __init__(self, state: ReplicatedState, promised: int, out: list[Output]) -> None:
        self._state = state
        self._out = out
        self.promised = promised
        self.dirty = False
        self.disk = DiskWrites()
        self.marked = (False, "")  # what the disk knows of `dirty` and of the fork
        self._holders: dict[str, str] = {}  # as the disk knows them
        self._digest = ""
        self._position = state.position
        self._journal_bytes = 0  # since the last generation
        self._presences_seen = -1  # the replica's `changes` when it was last looked who holds something

    def recall(self, *, dirty: bool, forked: str) -> dict[str, str]:
        """What the disk says. Gives the nodes that left while something ran on them, with their boot ids."""
        self.dirty, self._state.forked = dirty, forked
        self.marked = (dirty, forked)
        self._holders = holders(self._state.cib)
        return self._holders

    def is_holder(self, node: str, boot_id: str) -> bool:
        """Whether the disk has that this node left in this boot while services ran on it."""
        return self._holders.get(node) == boot_id

    def _key(self, now: int) -> int:
        key, timer = self.disk.begin(now)
        self._out += timer
        return key

    def forget(self) -> None:
        """What is on the disk is not the cluster's: the next start of a view writes all."""
        self._digest = ""

    def start(self, now: int, *, goes_on: bool) -> int:
        """The starting state of a view; the key by which the disk answers. `goes_on`: entries follow at once, and go to the journal."""
        state = self._state
        key = self._key(now)
        digest = state.cib.config_digest()
        cib = state.cib.copy() if goes_on else state.cib
        if digest == self._digest and state.position == self._position:
            self._out.append(self._promise(key, state.position.lineage))
        else:
            self._out.append(self._generation(key, cib))
            self._digest, self._position = digest, state.position
        return key

    def _generation(self, key: int, cib: Cib) -> fx.SaveState:
        state = self._state
        return fx.SaveState(key=key, promised=self.promised, position=state.position, cib=cib, lineages=state.lineages)

    def journal(self, index: int, entry: entries.Change, now: int) -> None:
        """A change of the configuration, which was applied as entry `index` of the view."""
        state, key = self._state, self._key(now)
        if not self.disk.has_records:
            self._out.append(fx.SetTimer(name=ACK_TIMER, at=now + ACK_DELAY_NS))
        self.disk.holds(key, index)
        self._position = state.position
        self._digest = ""
        state.lineages = noted(state.lineages, state.position, entry.request)
        record = entries.encode_change(entry)
        self._journal_bytes += len(record)
        if entry.repeats_itself and self._journal_bytes <= JOURNAL_BYTES_MAX:
            self._out.append(fx.AppendJournal(key=key, records=((state.position, record),)))
        else:  # a new generation: also so that the journal, and the next start, stay short
            self._journal_bytes = 0
            change = entries.encode_change(msgspec.structs.replace(entry, xml=None))
            self._out.append(msgspec.structs.replace(self._generation(key, state.cib.copy()), change=change))

    def _promise(self, key: int, lineage: int) -> fx.SavePromise:
        self.marked = (self.dirty, self._state.forked)
        return fx.SavePromise(
            key=key, promised=self.promised, lineage=lineage, dirty=self.dirty, forked=self._state.forked
        )

    def lineage_begins(self, epoch: int, now: int) -> None:
        """Write to the disk that a new lineage begins. There is no change whose record would say it."""
        self._position = self._state.position
        self._out.append(self._promise(self._key(now), epoch))

    def mark(self, now: int) -> None:
        """The disk must know what is not the cluster's: before it is written, and no longer than it is so."""
        if self.marked == (self.dirty, self._state.forked):
            return
        saves = any(isinstance(effect, (fx.SaveState, fx.SavePromise)) for effect in self._out)
        worse = (self.dirty and not self.marked[0]) or (self._state.forked and not self.marked[1])
        mark = self._promise(self._key(now), self._state.position.lineage)
        self._out.insert(0 if worse and not saves else len(self._out), mark)

    def keep_holders(self, changes: int, now: int) -> None:
        """What a node that left still holds is known to nobody but the others: all of them, and their next managers."""
        if self._presences_seen == changes:
            return
        self._presences_seen = changes
        if (found := holders(self._state.cib)) != self._holders:
            self._save_holders(self._state.cib.copy(), found, now)

    def _save_holders(self, cib: Cib, found: dict[str, str], now: int) -> None:
        self._holders = found
        self._journal_bytes = 0
        self._out.append(self._generation(self._key(now), cib))

    def leaves(self, node: str, changes: int, now: int) -> None:
        """Save which unmanaged resources run on, when this node has been let go. What runs here unmanaged only its own disk knows, if it is
        the last. The others may leave after it in the same way, and this one be the first to return."""
        state = self._state
        cib = state.cib.copy()
        for name, resources in sorted(
            unmanaged(cib.root, parse_integer(status.get_attribute(cib, node, "shutdown") or "") or 0).items()
        ):
            if name == node or state.presence(name) in (Presence.ONLINE, Presence.GRACED):
                keep_only(cib, name, resources)
                take_for_arrived(cib, name)
                mark_holding(cib, name, state.record(name).boot_id)
        others = [record for name, record in state.nodes.items() if name != node and record.id]
        if all(
            record.leaving or record.presence is Presence.HOLDING or settled_by(record.presence) is not None
            for record in others
        ):
            hold_tickets(cib, node, state.record(node).boot_id)
        if (found := holders(cib)) != self._holders:
            self._save_holders(cib, found, now)
        self._presences_seen = changes


# What this node's disk has been given and has not answered: how far the view's entries are durable, and a disk that hangs.

DISK_DEADLINE_NS = 30 * SECOND  # a write that takes longer will not come back
DISK_TIMER = "replication-disk"


class DiskWrites:
    """Keys tell the disk's answers apart. What is returned beside a result is for the driver."""

    def __init__(self) -> None:
        self._next_key = 1
        self._since: dict[int, int] = {}  # every write under way: key -> ns since when, oldest first
        self._records: dict[int, int] = {}  # journal records of this view under way: key -> the entry's index
        self._doubted = 0  # key of a write that was late when last looked at
        self._shortage = ""  # of room, as last told

    def begin(self, now: int) -> tuple[int, tuple[fx.SetTimer, ...]]:
        """The key of a write that is given to the disk now."""
        key = self._next_key
        self._next_key += 1
        timer = () if self._since else (fx.SetTimer(name=DISK_TIMER, at=now + DISK_DEADLINE_NS),)
        self._since[key] = now
        return key, timer

    def holds(self, key: int, index: int) -> None:
        """Note that the write `key` is the journal's record of entry `index` of this view."""
        self._records[key] = index

    def end(self, key: int) -> bool:
        """The disk has answered. Whether this was a record of this view."""
        self._since.pop(key, None)
        return self._records.pop(key, None) is not None

    def leave_view(self) -> None:
        self._records = {}

    @property
    def is_busy(self) -> bool:
        return bool(self._since)

    @property
    def has_records(self) -> bool:
        return bool(self._records)

    def durable(self, index: int) -> int:
        """The last entry up to `index` that is on disk with all before it."""
        return min(self._records.values()) - 1 if self._records else index

    @property
    def is_short(self) -> bool:
        """Whether the disk is short of room, by the last report."""
        return bool(self._shortage)

    def note_shortage(self, text: str) -> tuple[fx.Report, ...]:
        """Note whether the disk is short of room, and report a change. `text` says how little room there is, and is empty when there is
        enough."""
        if text == self._shortage:
            return ()
        self._shortage = text
        code, severity = ("storage-low", "error") if text else ("storage-room", "notice")
        return (fx.Report(severity=severity, code=code, fields={"text": text}),)

    def watch(self, now: int) -> tuple[int, tuple[fx.SetTimer, ...]]:
        """Check at DISK_TIMER whether the disk hangs. Returns the seconds for which the oldest write has had no answer (0 while one may
        still come), and the timer to set."""
        key, oldest = next(iter(self._since.items()), (0, now))
        if not key:
            return 0, ()
        if now < oldest + DISK_DEADLINE_NS:
            return 0, (fx.SetTimer(name=DISK_TIMER, at=oldest + DISK_DEADLINE_NS),)
        if self._doubted != key:  # after a pause of this process the answer may stand behind this timer
            self._doubted = key
            return 0, (fx.SetTimer(name=DISK_TIMER, at=now + SECOND),)
        return (now - oldest) // SECOND, ()


# What a node had and the cluster did not choose is saved as a fork, and reported.


def version_of(cib: Cib) -> tuple[int, int, int]:
    version = cib.version
    return (version.admin_epoch, version.epoch, version.num_updates)


def keep_fork(mine: ReplicatedState, winner: ReplicatedState, *, dirty: bool, source: str) -> list[fx.Effect]:
    """The effects that save and report this node's configuration before `winner`, the state of the node `source`, takes the place of
    `mine`. `dirty`: `mine` holds changes that were never committed. There are none where both have the same configuration; nothing is kept
    where the winner has all changes of `mine`."""
    digest = mine.cib.config_digest()
    if digest == winner.cib.config_digest():
        return []
    if mine.position == Position(0, 0) and not dirty:
        return []  # a configuration that nobody has ever changed
    has_all = None if mine.forked else includes(winner.lineages, mine.lineages)
    if has_all:
        return [_report("info", "configuration-behind", mine, winner, kept_as="", source=source)]
    behind = has_all is None and mine.position < winner.position and not dirty and not mine.forked and not winner.forked
    name = f"fork-{mine.position.lineage}-{mine.position.index}-{digest[:8]}"  # two forks may have come equally far
    severity, code = ("info", "configuration-behind") if behind else ("warning", "configuration-lost")
    base = parted_at(mine.lineages, winner.lineages)
    # the one change that was under way when the view ended: nobody was told that it is done
    was_promised = not dirty or bool(mine.forked) or base is None or changes_since(mine.lineages, base) > 1
    lost = not behind and was_promised and _as_read(mine.cib) != _as_read(winner.cib)
    return [
        fx.SaveFork(name=name, cib=mine.cib.copy(), lost=lost, base=base),
        _report(severity, code, mine, winner, kept_as=name, source=source),
    ]


def _as_read(cib: Cib) -> bytes:
    """What people have configured: without the cluster's own sets."""
    with own_sets_aside(cib):
        text: bytes = etree.tostring(cib.configuration)
    return text


def _report(
    severity: str, code: str, mine: ReplicatedState, winner: ReplicatedState, *, kept_as: str, source: str
) -> fx.Report:
    fields = {
        "kept_as": kept_as,
        "had": _dotted(mine.cib),
        "chosen": _dotted(winner.cib),
        "source": source,
        "forked": mine.forked,
    }
    return fx.Report(severity=severity, code=code, fields=fields)


def _dotted(cib: Cib) -> str:
    return ".".join(str(number) for number in version_of(cib))
