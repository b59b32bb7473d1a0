"""A node's state machine for the quorum disk: disk heartbeats, the poison-pill mailbox, monitoring of peers, and the
lease.

As in SBD, each node has a slot that only it writes, and a mailbox into which other nodes write a poison pill
(`Letter`).

This module decides when the node writes its slot and reads all slots, how it reacts to a poison pill, whether it counts
as healthy, and what it logs about its peers. The lease is in `disk_lease` and the on-disk format in `disk_format`. The
driver (the disk process) does the I/O.

Every `interval_ms` there is a heartbeat: the node writes its slot and then, even if the write failed, reads all slots
and its mailbox. Only one I/O operation is in flight at a time, and the next waits however long that takes. An arbiter
request still gets its reply by its deadline. The lease advances only after a heartbeat that read the node's slot back
exactly as it was written.

The watchdog is fed only while the node is *healthy*. That means that the mailbox was read within `watch_ms`, or that
the node is in a view (membership) with a majority of the nodes' votes, so that no node may send it a poison pill
without its knowledge. If neither holds, feeding stops, so even a poison pill that is never read takes effect in time.

If another writer uses this node's slot, whatever its boot id, this node stops writing for good: two machines with the
same node id must not take turns in one slot.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Union

import msgspec

from quorate.core.arbitration.disk_format import Fault, Header, Letter, Record
from quorate.core.arbitration.disk_lease import Lease, Look
from quorate.model.arbiters import ArbiterAnswer, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import in_words

BEAT_TIMER = "disk-beat"
ASK_TIMER = "disk-ask"
END_TIMER = "disk-end"
STANDING_NS_MAX = 1_500 * MILLISECOND  # How long the manager's status report stays valid.
# Self-fencing waits at most this long for the poison pill's acknowledgement to be written.
_END_NS = 1_000 * MILLISECOND
_AGAIN_NS = 100 * MILLISECOND  # The retry delay after an I/O error while a client waits for a reply.
_GONE_BEATS = 6  # A peer counts as silent when its slot is unchanged for this many heartbeat intervals.


class Setup(msgspec.Struct, frozen=True, kw_only=True):
    """The fixed parameters of a `DiskNode`."""

    arbiter: str
    header: Header
    slot: int
    boot: bytes
    names: tuple[str, ...]  # The node name for each slot; "" for a free slot.
    interval_ms: int
    timeout_ms: int  # The deadline for replying to an arbiter request.
    watch_ms: int  # The node is healthy for this long after reading its mailbox.
    drift_ppm: int
    watchdog_ms: int = 0  # Published in the slot while the watchdog is armed.
    # Likewise: the longest time from a poison pill until this node is off (see `disk_timing`).
    death_ms: int = 0
    end_ms: int = 0  # How long this node may take to self-fence.


class Begun(msgspec.Struct, frozen=True, kw_only=True):
    """Event: the disk has been opened."""


class DiskDone(msgspec.Struct, frozen=True, kw_only=True):
    """Event: a read or write has completed."""

    key: int
    error: str = ""  # The error message if it failed.
    slots: tuple[Record | Fault, ...] = ()  # After a read: every slot in use.
    letter: Letter | Fault | None = None  # After a read: the contents of this node's mailbox.


class Questioned(msgspec.Struct, frozen=True, kw_only=True):
    """Event: a client has sent a request to the disk in its role as an arbiter."""

    client: int  # The driver's number for the waiting client.
    question: Question


class Fired(msgspec.Struct, frozen=True, kw_only=True):
    """Event: the timer that an `Alarm` set has expired."""

    name: str


class ManagerWord(msgspec.Struct, frozen=True, kw_only=True):
    """Event: the latest status report from the manager, the node's main cluster process."""

    sees: int = 0  # The nodes in its view, one bit per slot.
    majority: bool = False  # Those nodes have a majority of the nodes' votes.
    at: int = 0  # The time of the report in BOOTTIME ns; 0 if there is no report.
    armed: bool = False  # The watchdog is armed.
    wall_ms: int = 0  # The wall clock, for display only.

    def is_majority(self, now: int) -> bool:
        return self.majority and now - self.at <= STANDING_NS_MAX


class EndFailed(msgspec.Struct, frozen=True, kw_only=True):
    """Event: the attempt to self-fence has failed. The watchdog will reset the node."""


Event = Union[Begun, DiskDone, Questioned, Fired, ManagerWord, EndFailed]


class Write(msgspec.Struct, frozen=True, kw_only=True):
    """Effect: write one of the two copies of this node's slot. `DiskDone(key)` follows when it is on disk."""

    key: int
    record: Record
    copy: int


class Read(msgspec.Struct, frozen=True, kw_only=True):
    """Effect: read all slots and this node's mailbox. `DiskDone(key)` follows."""

    key: int


class DiskReply(msgspec.Struct, frozen=True, kw_only=True):
    """Effect: send the arbiter's answer to a client."""

    client: int
    answer: ArbiterAnswer


class EndNode(msgspec.Struct, frozen=True, kw_only=True):
    """Effect: self-fence. `how` is "off" or "reboot"."""

    how: str
    cause: Sentence


class Alarm(msgspec.Struct, frozen=True, kw_only=True):
    """Effect: deliver `TimerFired(name)` at `at` (BOOTTIME ns). It replaces a timer of the same name."""

    name: str
    at: int


class Say(msgspec.Struct, frozen=True, kw_only=True):
    """Effect: write a message to the node's log, with the usual severity, code and fields."""

    severity: str
    code: str
    fields: dict[str, Said]


Effect = Union[Write, Read, DiskReply, EndNode, Alarm, Say]


class _Peer(msgspec.Struct):
    """What this node has observed in another node's slot."""

    record: Record | None = None
    changed_at: int = 0
    alive: bool | None = None  # None while it is not known yet.
    fault: Said = ""


class DiskNode:
    """The state machine: `handle(event, now)` returns the effects to execute.

    At most one arbiter request is open. A newer request ends the previous one with the verdict `SILENT`.
    """

    def __init__(self, setup: Setup) -> None:
        self._setup = setup
        self._names = list(setup.names)
        # What the next heartbeat writes.
        self._me = Record(node_id=setup.header.nodes[setup.slot], boot=setup.boot)
        self._lease = Lease(
            slot=setup.slot,
            boot=setup.boot,
            names=self._names,
            base_term=setup.header.base_term,
            drift_ppm=setup.drift_ppm,
        )
        self._peers = [_Peer() for _ in self._names]
        self._standing = ManagerWord()
        self._key = 0
        self._under_way: Write | Read | None = None
        # The record that was just written and has not been verified by a read yet.
        self._written: Record | None = None
        self._good_copy = 0
        self._known = False  # The slot is read before it is written, so that no Paxos promise in it is lost.
        self._issued = 0
        self._beat_at = 0
        self._hurry = False
        self._client: int | None = None
        self._ask_until = 0
        self._waits: Said = ""
        self._read_at: int | None = None
        self._halted: Said = ""
        self._failing: Said = ""
        self._box_fault: Said = ""
        self._letter: Letter | None = None
        self._ended = False

    def is_content(self, now: int) -> bool:
        """Return whether the watchdog may be fed; see the module docstring."""
        if self._letter is not None:
            return False
        if self._read_at is not None and now - self._read_at <= self._setup.watch_ms * MILLISECOND:
            return True
        return self._standing.is_majority(now)

    @property
    def trouble(self) -> Said:
        """Why the disk is unusable now; empty if it is usable."""
        return self._halted or self._failing or self._box_fault

    def handle(self, event: Event, now: int) -> list[Effect]:
        match event:
            case Begun():
                return self._read(now)
            case DiskDone():
                return self._done(event, now)
            case Questioned():
                return self._questioned(event, now)
            case Fired():
                return self._fired(event.name, now)
            case ManagerWord():
                self._standing = event
                return []
            case EndFailed():
                self._me = msgspec.structs.replace(self._me, end_failed=True)
                return []

    def _fired(self, name: str, now: int) -> list[Effect]:
        if name == BEAT_TIMER:
            return self._beat(now)
        if name == ASK_TIMER and self._client is not None and now >= self._ask_until:
            return self._not_answered(self._waits or self._why_late(now))
        if name == END_TIMER:
            return self._end()
        return []

    def _why_late(self, now: int) -> Said:
        if self._under_way is not None:
            code = "disk.write-hangs" if isinstance(self._under_way, Write) else "disk.read-hangs"
            return say(code, since_ms=(now - self._issued) // MILLISECOND)
        return self.trouble or say("disk.too-slow")

    def _beat(self, now: int) -> list[Effect]:
        if self._under_way is not None:
            return []  # The next heartbeat follows when it completes.
        if not self._known or self._halted:
            return self._read(now)
        self._beat_at = now
        self._hurry = False
        sees, at = self._standing.sees, self._standing.at
        self._me = msgspec.structs.replace(
            self._me,
            sequence=self._me.sequence + 1,
            wall_ms=self._standing.wall_ms,
            interval_ms=self._setup.interval_ms,
            watchdog_ms=self._setup.watchdog_ms if self._standing.armed else 0,
            death_ms=self._setup.death_ms if self._standing.armed else 0,
            end_ms=self._setup.end_ms,
            sees=sees,
            complete=self._standing.is_majority(now),
            manager=at > 0 and now - at <= STANDING_NS_MAX,
        )
        self._key += 1
        self._issued = now
        self._under_way = Write(key=self._key, record=self._me, copy=1 - self._good_copy)
        return [self._under_way]

    def _read(self, now: int) -> list[Effect]:
        if self._under_way is not None:
            return []
        self._key += 1
        self._issued = now
        if not self._known or self._halted:
            self._beat_at = now
        self._under_way = Read(key=self._key)
        return [self._under_way]

    def _done(self, event: DiskDone, now: int) -> list[Effect]:
        operation = self._under_way
        if operation is None or operation.key != event.key:
            return []
        self._under_way = None
        if event.error and isinstance(operation, Write):
            return [*self._failed(event.error), *self._read(now)]  # Read anyway: there may be a poison pill.
        if event.error:
            is_news = self._written is not None or not self._failing
            return [*self._failed(event.error if is_news else self._failing), *self._next(now)]
        if isinstance(operation, Write):
            self._written = operation.record
            return self._read(now)
        self._add_slots(event.slots)
        said = self._look_at_box(event.letter)
        if not self._known:
            said += self._learn_own(event.slots[self._setup.slot])
        if not isinstance(event.letter, Fault):
            self._read_at = self._issued
            if isinstance(event.letter, Letter) and event.letter.boot == self._setup.boot:
                said += self._take_letter(event.letter, now)
        if not self._halted and self._written is not None:
            said += self._verified(event.slots, now)
        said += self._watch(event.slots, now)
        return [*said, *self._next(now)]

    def _next(self, now: int) -> list[Effect]:
        """Start the next heartbeat at once if that was requested, otherwise set its timer."""
        if self._hurry and not self._halted:
            return self._beat(now)
        at = self._beat_at + self._setup.interval_ms * MILLISECOND
        if self._failing and self._client is not None:
            at = min(at, now + _AGAIN_NS)
        return [Alarm(name=BEAT_TIMER, at=max(now + MILLISECOND, at))]

    def _failed(self, error: Said) -> list[Effect]:
        self._lease.interrupted()
        self._written = None
        self._waits = error
        if self._failing == error:
            return []
        self._failing = error
        return [self._say("error", "disk-fails", error=error)]

    def _learn_own(self, own: Record | Fault) -> list[Effect]:
        """Continue from the record that is already in this node's slot, so that nothing it promised on the disk is
        lost.
        """
        if isinstance(own, Fault):
            return self._failed(say("disk.own-slot", fault=own.what))
        self._known = True
        self._me = self._lease.started(
            msgspec.structs.replace(own, boot=self._setup.boot, ending=False, end_failed=False)
        )
        self._hurry = True
        return self._works()

    def _verified(self, slots: Sequence[Record | Fault], now: int) -> list[Effect]:
        """Compare this node's slot with what was written. If they match, advance the lease by one step."""
        written, own = self._written, slots[self._setup.slot]
        assert written is not None
        self._written = None
        if isinstance(own, Fault):
            return self._failed(say("disk.not-found-again", fault=own.what))
        if own != written:
            if own.boot == written.boot and own.sequence < written.sequence:
                return self._failed(say("disk.lags"))
            self._halted = say("disk.foreign")
            self._lease.interrupted()
            return [self._say("critical", "disk-foreign", cause=self._halted)]
        self._good_copy = 1 - self._good_copy
        effects = self._works()
        if self._letter is not None and written.answered == self._letter.number:
            effects += self._end()
        step = self._lease.step(Look(me=written, slots=slots, issued=self._issued, done=now))
        self._me = msgspec.structs.replace(
            step.me, end_failed=self._me.end_failed, answered=self._me.answered, ending=self._me.ending
        )
        self._waits = step.waits
        if step.answer is not None:
            effects += self._answered(step.answer, now)
        self._hurry = self._hurry or step.again
        if step.look_at is not None and not self._hurry:
            self._beat_at = step.look_at - self._setup.interval_ms * MILLISECOND
        return effects

    def _works(self) -> list[Effect]:
        if not self._failing:
            return []
        self._failing = ""
        return [self._say("notice", "disk-works")]

    def _questioned(self, event: Questioned, now: int) -> list[Effect]:
        effects = self._not_answered(say("disk.newer-question"))
        question = event.question
        if question.holder != self._names[self._setup.slot]:
            here = self._names[self._setup.slot]
            return [
                *effects,
                DiskReply(
                    client=event.client, answer=_silent(question, say("disk.own-node", node=question.holder, here=here))
                ),
            ]
        if self._halted or self._letter is not None:
            cause = self._halted or say("disk.being-ended")
            return [*effects, DiskReply(client=event.client, answer=_silent(question, cause))]
        self._client = event.client
        self._ask_until = now + self._setup.timeout_ms * MILLISECOND
        self._waits = ""
        self._lease.ask(question)
        return [*effects, Alarm(name=ASK_TIMER, at=self._ask_until), *self._beat(now)]

    def _not_answered(self, cause: Said) -> list[Effect]:
        question, client = self._lease.question, self._client
        self._client = None
        self._lease.forget()
        if question is None or client is None:
            return []
        return [DiskReply(client=client, answer=_silent(question, cause))]

    def _answered(self, answer: ArbiterAnswer, now: int) -> list[Effect]:
        client = self._client
        question = self._lease.question
        self._client = None
        self._lease.forget()
        if client is None or question is None:
            return []
        if answer.verdict is not Verdict.GRANTED or question.operation is Operation.LOOK:
            answer = _with(answer, self._others(now, question.members))
        return [DiskReply(client=client, answer=answer)]

    def _add_slots(self, slots: Sequence[Record | Fault]) -> None:
        """Add the slots of nodes that were added to the disk after this process started. Its settings may not list
        them.
        """
        for slot in range(len(self._names), len(slots)):
            record = slots[slot]
            self._names.append(f"node {record.node_id}" if isinstance(record, Record) else f"slot {slot}")
            self._peers.append(_Peer())

    def _watch(self, slots: Sequence[Record | Fault], now: int) -> list[Effect]:
        """Track which peers are writing their slots, and log each change."""
        effects: list[Effect] = []
        for slot, found in enumerate(slots):
            name = self._names[slot]
            if slot == self._setup.slot or not name:
                continue
            peer = self._peers[slot]
            if isinstance(found, Fault):
                if peer.fault != found.what and not found.blank:
                    effects.append(self._say("warning", "disk-slot", node=name, cause=found.what))
                peer.fault = found.what
                continue
            peer.fault = ""
            if peer.record is None or (found.boot, found.sequence) != (peer.record.boot, peer.record.sequence):
                if peer.record is not None and peer.alive is not True:
                    peer.alive = True
                    effects.append(self._say("notice", "disk-peer-lives", node=name))
                peer.changed_at = now
            elif peer.alive is not False and now - peer.changed_at > self._patience(found):
                peer.alive = False
                effects.append(self._say("warning", "disk-peer-silent", node=name))
            peer.record = found
        return effects

    def _patience(self, record: Record) -> int:
        return _GONE_BEATS * max(record.interval_ms, self._setup.interval_ms) * MILLISECOND

    def _others(self, now: int, members: Sequence[str]) -> tuple[Sentence, ...]:
        """Describe for the operator whether each node outside `members` still writes its disk heartbeat."""
        found: list[Sentence] = []
        for slot, peer in enumerate(self._peers):
            name = self._names[slot]
            if not name or slot == self._setup.slot or name in members:
                continue
            if peer.record is None or not peer.alive:
                unknown = peer.record is not None and peer.alive is None
                found.append(say("disk.peer-unknown" if unknown else "disk.peer-silent", node=name))
                continue
            sees = tuple(self._names[other] for other in range(len(self._peers)) if peer.record.sees >> other & 1)
            manager = say("disk.manager-silent")
            if peer.record.manager:
                manager = say("disk.sees", nodes=sees) if sees else say("disk.sees-nobody")
            found.append(say("disk.peer-lives", node=name, manager=manager))
        return tuple(found)

    def _look_at_box(self, box: Letter | Fault | None) -> list[Effect]:
        """Log once that the mailbox is unreadable. While it is, a poison pill cannot be seen."""
        before, self._box_fault = (
            self._box_fault,
            say("disk.box", fault=box.what) if isinstance(box, Fault) else "",
        )
        if not self._box_fault or self._box_fault == before:
            return []
        return [self._say("error", "disk-fails", error=self._box_fault)]

    def _take_letter(self, letter: Letter, now: int) -> list[Effect]:
        """Acknowledge the poison pill in the next heartbeat, and self-fence after that or after `_PILL_ACK_NS`."""
        if self._letter is not None:
            return []
        self._letter = letter
        self._me = msgspec.structs.replace(self._me, answered=letter.number, ending=True)
        self._hurry = True
        cause = say("disk.letter-by", node=letter.by, cause=letter.cause or say("disk.no-cause"))
        return [
            self._say("critical", "disk-letter", how=letter.how, cause=cause),
            *self._not_answered(say("disk.being-ended")),
            Alarm(name=END_TIMER, at=now + _END_NS),
        ]

    def _end(self) -> list[Effect]:
        if self._letter is None or self._ended:
            return []
        self._ended = True
        return [EndNode(how=self._letter.how, cause=say("disk.letter", cause=self._letter.cause))]

    def _say(self, severity: str, code: str, **fields: Said) -> Say:
        return Say(severity=severity, code=code, fields={"arbiter": self._setup.arbiter, **fields})


def _silent(question: Question, cause: Said) -> ArbiterAnswer:
    return ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=Verdict.SILENT, detail=in_words(cause))


def _with(answer: ArbiterAnswer, more: tuple[Sentence, ...]) -> ArbiterAnswer:
    if not more:
        return answer
    detail = say("flaws.together", sentences=(answer.detail, *more) if answer.detail else more)
    return ArbiterAnswer(
        arbiter=answer.arbiter,
        key=answer.key,
        verdict=answer.verdict,
        token=answer.token,
        holder=answer.holder,
        epoch=answer.epoch,
        lineage=answer.lineage,
        detail=in_words(detail),
    )
