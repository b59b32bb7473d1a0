"""The lease on a quorum disk: it has one holder at a time, among nodes that can only read and write blocks.

This module decides who holds each term of the lease, when the next term may begin, and how an arbiter request
(`Question`) is answered. `disk` decides when blocks are written and read, and `core/arbitration` decides what a grant
means for quorum.

A disk has no compare-and-swap, so each term's holder is chosen by Disk Paxos (Gafni and Lamport, 2003) on one disk. A
node writes only its own slot and then reads all slots; safety comes from writing before reading. A late write, or a
node that pauses between two steps, costs time but never produces a second holder. Time matters in one place only: a
ballot for term k+1 may begin when the holder of term k has made no new claim for the length of its lease (extended by
the drift of both clocks, plus the margin that an older release asks for).

The holder keeps its term with a *claim*: it writes `renewal + 1`, reads all slots, and gets the grant only if no node
has begun term k+1. A node that begins term k+1 writes its ballot first and then checks for a newer claim. If the two
race, at least one sees the other, so either the claim is not granted or the ballot is abandoned. A holder that finds a
ballot that it cannot wait for (its owner is dead, or may have succeeded) starts its own ballot for term k+1.

A delta lease (one block: write, wait longer than the slowest write, read again) was rejected. It is unsafe as soon as
one write takes longer than assumed, and slow even when none does.

Source: E. Gafni, L. Lamport, "Disk Paxos", Distributed Computing 16 (2003).
"""

from __future__ import annotations

import enum
from collections.abc import Sequence

import msgspec

from quorate.core.arbitration.disk_format import NO_SLOT, SLOTS_MAX, Fault, Record, Value
from quorate.model.arbiters import ArbiterAnswer, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import Said, Sentence, say
from quorate.model.words import in_words

_BACKOFF_NS = 15 * MILLISECOND  # Multiplied by the slot number, so that competing nodes do not collide forever.
_SOON_NS = 50 * MILLISECOND  # A damaged block may be a write in progress, so it is read again after this time.
PPM = 1_000_000


def stretched_ms(duration_ms: int, drift_ppm: int) -> int:
    """Return how long a fast clock must wait to be sure that a slow clock has counted `duration_ms`."""
    return -(-duration_ms * (PPM + drift_ppm) // (PPM - drift_ppm))


class Stage(enum.Enum):
    """The purpose of the last write."""

    IDLE = "idle"
    PREPARE = "prepare"  # It wrote a ballot number (Paxos phase 1).
    ACCEPT = "accept"  # It wrote the ballot's value (Paxos phase 2).
    CLAIM = "claim"  # It wrote a claim of the term that this node holds.
    RELEASE = "release"


class LeaseStep(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one step of the lease protocol, after all slots were read."""

    me: Record  # The record that this node writes next.
    again: bool = False  # Write it at once.
    answer: ArbiterAnswer | None = None  # The answer to the open request, if there is one now.
    waits: Said = ""  # Why there is no answer yet.
    look_at: int | None = None  # Retry at this time instead of at the next regular heartbeat.


class Look(msgspec.Struct, frozen=True, kw_only=True):
    """One scan of the disk: all slots as they were read after this node had written its record."""

    me: Record  # The record that this node wrote.
    slots: Sequence[Record | Fault]
    issued: int  # When the read was issued, in BOOTTIME ns.
    done: int  # When it completed, in BOOTTIME ns.


class Lease:
    """This node's part in choosing the lease holder on a quorum disk. `names` has the node name for each slot; the list
    may grow.
    """

    def __init__(self, *, slot: int, boot: bytes, names: Sequence[str], base_term: int, drift_ppm: int) -> None:
        self._slot = slot
        self._boot = boot
        self._names = names
        self._base_term = base_term
        self._drift_ppm = drift_ppm
        self._stage = Stage.IDLE
        self._question: Question | None = None
        self._own_ballot = False  # The current ballot is for the term after one that this node holds itself.
        self._pause_until = 0
        self._tries = 0
        self._seen: tuple[int, int] = (-1, -1)  # The holder's last observed (term, renewal).
        self._seen_at = 0  # When the first read that showed it completed.

    @property
    def question(self) -> Question | None:
        return self._question

    @property
    def stage(self) -> Stage:
        return self._stage

    def ask(self, question: Question) -> None:
        """Replace the open request. A ballot in progress continues for the new request."""
        self._question = question
        self._tries = 0
        if self._stage in (Stage.CLAIM, Stage.RELEASE):
            self._stage = Stage.IDLE

    def forget(self) -> None:
        """Drop the open request, because no client waits for the answer any more."""
        self._question = None

    def interrupted(self) -> None:
        """Restart the current step, because the last write may not have reached the disk."""
        self._stage = Stage.IDLE

    def started(self, me: Record) -> Record:
        """Return the record to continue with after this node first read its slot. A ballot from a previous run is
        abandoned.
        """
        self._stage = Stage.IDLE
        return msgspec.structs.replace(me, given_up=True)

    def step(self, look: Look) -> LeaseStep:
        """Advance the protocol by one step, after a heartbeat that wrote this node's slot and read all slots."""
        me = self._learn(look)
        self._observe(me, look)
        question = self._question
        if question is None:
            return self._put_down(me)
        problem = self._problem(look.slots)
        if question.operation is Operation.LOOK:
            return LeaseStep(me=me, answer=self._looked(me, look, question))
        if problem:
            return LeaseStep(me=me, waits=problem, look_at=look.done + _SOON_NS)
        if question.operation is Operation.RELEASE:
            return self._release(me, look, question)
        if (question.lineage, question.epoch) < (me.holder.lineage, me.holder.epoch):
            return self._answered(me, self._answer(me, question, Verdict.STALE, self._stale(me, question)))
        return self._acquire(me, look, question)

    def _acquire(self, me: Record, look: Look, question: Question) -> LeaseStep:
        match self._stage:
            case Stage.PREPARE if me.term > me.decided:
                return self._prepared(me, look, question)
            case Stage.ACCEPT if me.term > me.decided:
                return self._accepted(me, look, question)
            case Stage.CLAIM if self._is_mine(me) and look.me.decided == me.decided:
                return self._claimed(me, look, question)
        self._stage = Stage.IDLE
        if look.done < self._pause_until:
            return LeaseStep(me=me, waits=say("disk.another-stands"), look_at=self._pause_until)
        if self._is_mine(me):
            return self._claim(me, question)
        if question.operation is Operation.RENEW:
            free, why = self._available(me, look, question)
            verdict = Verdict.FREE if free else Verdict.HELD
            return self._answered(me, self._answer(me, question, verdict, why))
        free, why = self._available(me, look, question)
        if not free:
            return self._answered(me, self._answer(me, question, Verdict.HELD, why))
        return self._stand(me, look, own=False)

    def _claim(self, me: Record, question: Question) -> LeaseStep:
        self._stage = Stage.CLAIM
        holder = msgspec.structs.replace(me.holder, epoch=question.epoch, lineage=question.lineage)
        claim = msgspec.structs.replace(
            me, renewal=me.renewal + 1, lease_ms=question.lease_ms, margin_ms=0, holder=holder
        )
        return LeaseStep(me=claim, again=True)

    def _claimed(self, me: Record, look: Look, question: Question) -> LeaseStep:
        """Grant the request unless a node has begun the next term. The claim is on disk, and no newer term is decided."""
        self._stage = Stage.IDLE
        for slot, record in enumerate(self._records(look)):
            if record.term == me.decided + 1 and (not record.given_up or record.accepted):
                if slot != self._slot and not record.given_up and not record.accepted and self._tries == 0:
                    self._tries = 1  # If that node is alive, it will see the claim and abandon its ballot.
                    return LeaseStep(
                        me=me, waits=say("disk.asks", node=self._names[slot]), look_at=look.done + _SOON_NS
                    )
                return self._stand(me, look, own=True)
        detail = say("disk.claim", term=me.decided, claim=me.renewal)
        return self._answered(me, self._answer(me, question, Verdict.GRANTED, detail, token=me.decided))

    def _stand(self, me: Record, look: Look, *, own: bool) -> LeaseStep:
        """Start a ballot for the term after the last decided one."""
        term = me.decided + 1
        tried = max((record.tried for record in self._records(look) if record.term == term), default=0)
        tried = max(tried, me.tried if me.term == term else 0)
        ballot = msgspec.structs.replace(
            me, term=term, tried=(tried // SLOTS_MAX + 1) * SLOTS_MAX + self._slot, given_up=False
        )
        if me.term != term:
            ballot = msgspec.structs.replace(ballot, accepted=0, value=Value())
        self._stage = Stage.PREPARE
        self._own_ballot = own
        return LeaseStep(me=ballot, again=True)

    def _prepared(self, me: Record, look: Look, question: Question) -> LeaseStep:
        if self._outbid(me, look):
            return self._give_way(me, look)
        if not self._own_ballot:
            free, why = self._available(me, look, question)
            if not free:
                self._stage = Stage.IDLE
                given_up = msgspec.structs.replace(me, given_up=True)
                return LeaseStep(me=given_up, again=True, answer=self._answer(me, question, Verdict.HELD, why))
        best = max(
            (record for record in self._records(look) if record.term == me.term and record.accepted),
            key=lambda record: record.accepted,
            default=None,
        )
        mine = Value(slot=self._slot, boot=self._boot, epoch=question.epoch, lineage=question.lineage)
        self._stage = Stage.ACCEPT
        return LeaseStep(
            me=msgspec.structs.replace(me, accepted=me.tried, value=mine if best is None else best.value), again=True
        )

    def _accepted(self, me: Record, look: Look, question: Question) -> LeaseStep:
        if self._outbid(me, look):
            return self._give_way(me, look)
        decided = msgspec.structs.replace(me, decided=me.term, holder=me.value, given_up=True)
        if not self._is_mine(decided):
            self._stage = Stage.IDLE
            holder = self._name(decided.holder.slot)
            detail = say("disk.stood-before", node=holder, term=decided.decided)
            return LeaseStep(me=decided, again=True, answer=self._answer(decided, question, Verdict.HELD, detail))
        return self._claim(decided, question)

    def _release(self, me: Record, look: Look, question: Question) -> LeaseStep:
        if self._is_mine(me):
            self._stage = Stage.RELEASE
            return LeaseStep(me=msgspec.structs.replace(me, released=me.decided), again=True)
        free, why = self._available(me, look, question)
        verdict = Verdict.FREE if free else Verdict.HELD
        return self._answered(me, self._answer(me, question, verdict, why))

    def _put_down(self, me: Record) -> LeaseStep:
        """Abandon any ballot in progress when no request is open, so that it does not block other nodes."""
        self._stage = Stage.IDLE
        if me.given_up:
            return LeaseStep(me=me)
        return LeaseStep(me=msgspec.structs.replace(me, given_up=True), again=True)

    def _records(self, look: Look) -> list[Record]:
        """Return all slots, with this node's own as it was written. The caller has made sure that none is damaged."""
        found = [record for record in look.slots if isinstance(record, Record)]
        assert len(found) == len(look.slots)
        found[self._slot] = look.me
        return found

    def _learn(self, look: Look) -> Record:
        """Return this node's record, updated with the newest decided term in any slot."""
        me = look.me
        if me.decided < self._base_term:
            me = msgspec.structs.replace(me, decided=self._base_term, holder=Value())
        for record in look.slots:
            if isinstance(record, Record) and record.decided >= me.decided and _age(record) > _age(me):
                me = msgspec.structs.replace(me, decided=record.decided, holder=record.holder)
        return me

    def _observe(self, me: Record, look: Look) -> None:
        """Track since when the holder has made no new claim, measured from the end of a read."""
        holder = look.slots[me.holder.slot] if me.holder.slot < len(look.slots) else None
        if isinstance(holder, Fault):
            return
        seen = (me.decided, holder.renewal if holder is not None else 0)
        if seen != self._seen:
            self._seen, self._seen_at = seen, look.done

    def _available(self, me: Record, look: Look, question: Question) -> tuple[bool, Sentence]:
        """Return whether a ballot for the next term may begin, and the reason."""
        slot = me.holder.slot
        name = self._name(slot)
        if slot == NO_SLOT:
            return True, say("disk.nobody-holds")
        if slot >= len(look.slots):
            return False, say("disk.held-without-slot", node=name, term=me.decided)
        holder = look.slots[slot]
        if isinstance(holder, Fault):
            return False, say("disk.held-with-fault", node=name, term=me.decided, fault=holder.what)
        if holder.released >= me.decided:
            return True, say("disk.given-back", node=name)
        if holder.boot != me.holder.boot:
            return True, say("disk.held-by-former-boot", node=name)
        lease_ms = max(holder.lease_ms, question.lease_ms)
        wait = stretched_ms(lease_ms + holder.margin_ms, self._drift_ppm) * MILLISECOND
        silent = look.issued - self._seen_at
        if silent >= wait:
            return True, say("disk.lapsed", node=name, silent_ms=silent // MILLISECOND)
        rest = (wait - silent) // MILLISECOND + 1
        return False, say("disk.held-until", node=name, term=me.decided, rest_ms=rest)

    def _outbid(self, me: Record, look: Look) -> bool:
        """Return whether another node has a higher ballot for the same term that it has continued or may still
        continue.
        """
        return any(
            record.accepted > me.tried
            or (record.tried > me.tried and not (record.given_up and record.accepted < record.tried))
            for record in self._records(look)
            if record.term == me.term
        )

    def _give_way(self, me: Record, look: Look) -> LeaseStep:
        self._stage = Stage.IDLE
        self._tries += 1
        self._pause_until = look.done + self._slot * self._tries * _BACKOFF_NS
        return LeaseStep(me=msgspec.structs.replace(me, given_up=True), again=True, waits=say("disk.another-stands"))

    def _is_mine(self, me: Record) -> bool:
        return me.holder.slot == self._slot and me.holder.boot == self._boot and me.released < me.decided

    def _problem(self, slots: Sequence[Record | Fault]) -> Said:
        for slot, record in enumerate(slots):
            if isinstance(record, Fault) and slot != self._slot:
                return say("disk.slot", node=self._name(slot), fault=record.what)
        return ""

    def _looked(self, me: Record, look: Look, question: Question) -> ArbiterAnswer:
        """Return the answer to a `LOOK` request, which only asks who holds the lease."""
        problem = self._problem(look.slots)
        if self._is_mine(me):
            return self._answer(
                me, question, Verdict.HELD, say("disk.held", node=self._name(self._slot), term=me.decided)
            )
        free, why = self._available(me, look, question)
        detail = say("flaws.together", sentences=(why, problem)) if problem else why
        return self._answer(me, question, Verdict.FREE if free else Verdict.HELD, detail)

    def _answered(self, me: Record, answer: ArbiterAnswer) -> LeaseStep:
        """Return a step that delivers the answer and abandons any ballot that was started for it."""
        self._stage = Stage.IDLE
        if me.given_up:
            return LeaseStep(me=me, answer=answer)
        return LeaseStep(me=msgspec.structs.replace(me, given_up=True), again=True, answer=answer)

    def _answer(self, me: Record, question: Question, verdict: Verdict, detail: Said, token: int = 0) -> ArbiterAnswer:
        return ArbiterAnswer(
            arbiter=question.arbiter,
            key=question.key,
            verdict=verdict,
            token=token,
            holder=self._name(me.holder.slot) if me.holder.slot != NO_SLOT else "",
            epoch=me.holder.epoch,
            lineage=me.holder.lineage,
            detail=in_words(detail),
        )

    def _stale(self, me: Record, question: Question) -> Sentence:
        return say(
            "disk.stale",
            node=self._name(me.holder.slot),
            epoch=me.holder.epoch,
            lineage=me.holder.lineage,
            asked_epoch=question.epoch,
            asked_lineage=question.lineage,
        )

    def _name(self, slot: int) -> str:
        return self._names[slot] if slot < len(self._names) else f"slot {slot}"


def _age(record: Record) -> tuple[int, int, int]:
    return record.decided, record.holder.lineage, record.holder.epoch
