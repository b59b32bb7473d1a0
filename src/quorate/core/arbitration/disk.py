"""A node's part on a quorum disk: beats, the letter box, what is seen of the others, and the lease.

Decided here: when this node's slot is written and all slots are read, what a letter in its box leads to, whether this node
may count as content (see below), what is told of the peers. The lease is `disk_lease`'s, the bytes are `disk_format`'s;
the reading and writing is the driver's.

Every `interval_ms` there is a beat: write the own slot, then, also if that failed, read all slots and the own letter box.
One such operation is under way at a time, and the next one waits however long it takes; a question is answered in its time
all the same. A step of the lease follows only upon a beat that found the own slot exactly as it had been written.

*Content* is what the watchdog asks for: the letter box was read within `watch_ms`, or this node stands in a view with
most of the nodes' votes, so that nobody may write it a letter without its hearing of it. Where neither holds, the
watchdog is not fed any more: then a letter that nobody reads is obeyed in time too.

A slot that somebody else writes, of this node or of another boot of it, stops the writing for good: two machines with one
number must not take turns in one slot.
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
STANDING_NS_MAX = 1_500 * MILLISECOND  # what the manager said of its view counts for so long
_END_NS = 1_000 * MILLISECOND  # for the word that a letter is obeyed; the end does not wait longer for it
_AGAIN_NS = 100 * MILLISECOND  # after a failure while somebody waits for an answer
_GONE_BEATS = 6  # a peer whose slot stands still for so many of its beats does not live on the disk


class Setup(msgspec.Struct, frozen=True, kw_only=True):
    """`names` of the nodes by slot ("" for a free one). `watch_ms`: see Content. `death_ms` and `watchdog_ms` are told to the
    others while the watchdog is armed (see `disk_timing`); `end_ms`: how long it may take to end itself."""

    arbiter: str
    header: Header
    slot: int
    boot: bytes
    names: tuple[str, ...]
    interval_ms: int
    timeout_ms: int
    watch_ms: int
    drift_ppm: int
    watchdog_ms: int = 0
    death_ms: int = 0
    end_ms: int = 0


class Begun(msgspec.Struct, frozen=True, kw_only=True):
    """The disk is open."""


class DiskDone(msgspec.Struct, frozen=True, kw_only=True):
    """An operation is over; `error` in words if it failed. Of a read: every slot in use, and the own letter box."""

    key: int
    error: str = ""
    slots: tuple[Record | Fault, ...] = ()
    letter: Letter | Fault | None = None


class Questioned(msgspec.Struct, frozen=True, kw_only=True):
    """The event that a client has a question for the disk as an arbiter. `client` is the driver's own number for the one who waits."""

    client: int
    question: Question


class Fired(msgspec.Struct, frozen=True, kw_only=True):
    name: str


class ManagerWord(msgspec.Struct, frozen=True, kw_only=True):
    """The manager's word, as of `at` (BOOTTIME ns): the nodes of its view, a bit for each slot, and whether they have most of
    the nodes' votes. `at` 0: there is none. `armed`: the watchdog is. `wall_ms`: the wall clock, for people."""

    sees: int = 0
    majority: bool = False
    at: int = 0
    armed: bool = False
    wall_ms: int = 0

    def is_majority(self, now: int) -> bool:
        return self.majority and now - self.at <= STANDING_NS_MAX


class EndFailed(msgspec.Struct, frozen=True, kw_only=True):
    """The event that the attempt to end this node has failed. The watchdog will end it."""


Event = Union[Begun, DiskDone, Questioned, Fired, ManagerWord, EndFailed]


class Write(msgspec.Struct, frozen=True, kw_only=True):
    """Write the own slot, one of its two copies; answered by `DiskDone(key)` when it is on the disk."""

    key: int
    record: Record
    copy: int


class Read(msgspec.Struct, frozen=True, kw_only=True):
    """Read all slots and the own letter box; answered by `DiskDone(key)`."""

    key: int


class DiskReply(msgspec.Struct, frozen=True, kw_only=True):
    client: int
    answer: ArbiterAnswer


class EndNode(msgspec.Struct, frozen=True, kw_only=True):
    how: str
    cause: Sentence


class Alarm(msgspec.Struct, frozen=True, kw_only=True):
    """`Fired(name)` at `at` (BOOTTIME ns); replaces one of the same name."""

    name: str
    at: int


class Say(msgspec.Struct, frozen=True, kw_only=True):
    """The effect that writes a line to the node's log, with severity, code and fields as everywhere."""

    severity: str
    code: str
    fields: dict[str, Said]


Effect = Union[Write, Read, DiskReply, EndNode, Alarm, Say]


class _Peer(msgspec.Struct):
    """What was seen of another slot. `alive` None: nothing is known yet."""

    record: Record | None = None
    changed_at: int = 0
    alive: bool | None = None
    fault: Said = ""


class DiskNode:
    """`handle(event, now) -> effects`. At most one question is open: a newer one ends the one before as not answered."""

    def __init__(self, setup: Setup) -> None:
        self._setup = setup
        self._names = list(setup.names)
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
        self._written: Record | None = None  # stands on the disk, unless the read says otherwise
        self._good_copy = 0
        self._known = False  # the own slot was read once, so that nothing promised there is forgotten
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
        if self._letter is not None:
            return False
        if self._read_at is not None and now - self._read_at <= self._setup.watch_ms * MILLISECOND:
            return True
        return self._standing.is_majority(now)

    @property
    def trouble(self) -> Said:
        """Why the disk is of no use now, in a sentence; empty if it is."""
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
            return []  # when it ends the next beat follows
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
            return [*self._failed(event.error), *self._read(now)]  # there may be a letter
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
        """The beat after this one: at once if a step asks for it, else in its time."""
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
        """Nothing that this node has promised on the disk may be forgotten, so its slot is read before it is written."""
        if isinstance(own, Fault):
            return self._failed(say("disk.own-slot", fault=own.what))
        self._known = True
        self._me = self._lease.started(
            msgspec.structs.replace(own, boot=self._setup.boot, ending=False, end_failed=False)
        )
        self._hurry = True
        return self._works()

    def _verified(self, slots: Sequence[Record | Fault], now: int) -> list[Effect]:
        """The own slot as it was read, against what was written; then a step of the lease."""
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
        """Add the slots of nodes that came to the disk after this process; its settings may not know them."""
        for slot in range(len(self._names), len(slots)):
            record = slots[slot]
            self._names.append(f"node {record.node_id}" if isinstance(record, Record) else f"slot {slot}")
            self._peers.append(_Peer())

    def _watch(self, slots: Sequence[Record | Fault], now: int) -> list[Effect]:
        """Which peers write their slots; told when it changes."""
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
        """What an operator wants to know of those who are not heard: do they live on the disk?"""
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
        """A letter box that cannot be read is told once; while it is so nothing is known of letters."""
        before, self._box_fault = (
            self._box_fault,
            say("disk.box", fault=box.what) if isinstance(box, Fault) else "",
        )
        if not self._box_fault or self._box_fault == before:
            return []
        return [self._say("error", "disk-fails", error=self._box_fault)]

    def _take_letter(self, letter: Letter, now: int) -> list[Effect]:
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
