"""Lets a quorum disk act as a tie-breaker, by choosing one node at a time as the holder of a lease on its votes.

Unlike a lock server, a disk cannot decide anything: the nodes can only read and write its blocks. This module decides
who holds the lease, when another node may take it, and how a request for it is answered. `disk` decides when blocks are
written and read, and `core/arbitration` decides what the lease means for quorum.

Each node has a *slot*, a block that only it writes. Each period with one holder is a numbered *term*. To become the
holder of the next term, a node writes a *ballot* (a numbered Paxos proposal) into its slot. Each request also carries
the version of the node's cluster configuration, as `(lineage, epoch)`. A request with an older version than the
holder's is rejected as `STALE`.

A disk has no compare-and-swap, so each term's holder is chosen by Disk Paxos (Gafni and Lamport, 2003) on one disk. A
node writes only its own slot and then reads all slots; safety comes from writing before reading. A late write, or a
node that pauses between two steps, costs time but never produces a second holder.

The holder of term k keeps it with a *claim*: it writes `renewal + 1`, reads all slots, and keeps the lease only if no
node has begun term k+1. A node that begins term k+1 writes its ballot first and then checks for a newer claim. If the
two race, at least one sees the other, so either the claim is not granted or the ballot is abandoned.

If the holder finds another node's ballot for term k+1, it first waits briefly for that node to abandon the ballot.
Waiting does not help if that node has died, or if its ballot may already have succeeded. In those cases the holder
starts its own ballot for term k+1.

Time matters in one place only: a ballot for term k+1 may begin when the holder of term k has made no new claim for the
length of its lease. That wait is extended by the drift of both clocks, and by the holder's `margin_ms`, which only
older versions of quorate set.

A delta lease (one block: write, wait longer than the slowest write, read again) is not used. It is unsafe as soon as
one write takes longer than assumed, and slow even when none does.

Source: E. Gafni, L. Lamport, "Disk Paxos", Distributed Computing 16 (2003).
"""

from __future__ import annotations

import enum
from collections.abc import Sequence

import msgspec

from quorate.core.arbitration.disk_format import NO_SLOT, SLOTS_MAX, Fault, LeaseHolder, Record
from quorate.model.arbiters import ArbiterAnswer, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words

_BACKOFF_NS = 15 * MILLISECOND  # Multiplied by the slot number, so that competing nodes do not collide forever.
_REREAD_NS = 50 * MILLISECOND  # A damaged block may be a write in progress, so it is read again after this time.
PPM = 1_000_000


def drift_adjusted_ms(duration_ms: int, drift_ppm: int) -> int:
    """Return how long a fast clock must wait to be sure that a slow clock has counted `duration_ms`."""
    return -(-duration_ms * (PPM + drift_ppm) // (PPM - drift_ppm))


class LeaseStage(enum.Enum):
    """What this node's last write to its slot was for."""

    IDLE = "idle"
    PREPARE = "prepare"  # It wrote a ballot number (Paxos phase 1).
    ACCEPT = "accept"  # It wrote the ballot's value (Paxos phase 2).
    CLAIM = "claim"  # It wrote a claim of the term that this node holds.
    RELEASE = "release"


class LeaseStep(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one step of the lease protocol, after all slots were read."""

    me: Record  # The record that this node writes next.
    again: bool = False  # Write it without waiting for the next heartbeat.
    answer: ArbiterAnswer | None = None  # The answer to the open request, if there is one now.
    waits: LocalizedText = ""  # Why there is no answer yet.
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
        self.drift_ppm = drift_ppm
        self._stage = LeaseStage.IDLE
        self._request: Question | None = None
        self._is_ballot_as_holder = False  # This node already held the lease when it began the current ballot.
        self._backoff_until = 0  # The end of the back-off after this node was outbid, in BOOTTIME ns.
        self._ballot_wait_count = 0  # How often the open request has had to wait for another node's ballot.
        self._last_claim: tuple[int, int] = (-1, -1)  # The holder's last observed (term, renewal).
        # The completion time of the read in which `_last_claim` was first seen.
        self._last_claim_seen_at = 0

    @property
    def question(self) -> Question | None:
        """The open request, if there is one."""
        return self._request

    def ask(self, request: Question) -> None:
        """Replace the open request. A ballot in progress continues for the new request."""
        self._request = request
        self._ballot_wait_count = 0
        if self._stage in (LeaseStage.CLAIM, LeaseStage.RELEASE):
            self._stage = LeaseStage.IDLE

    def forget(self) -> None:
        """Drop the open request, because no client waits for the answer any more."""
        self._request = None

    def interrupted(self) -> None:
        """Restart the current step, because the last write may not have reached the disk."""
        self._stage = LeaseStage.IDLE

    def started(self, own_record: Record) -> Record:
        """Return the record to continue with after this node first read its slot. A ballot from a previous run is
        abandoned.
        """
        self._stage = LeaseStage.IDLE
        return msgspec.structs.replace(own_record, is_ballot_abandoned=True)

    def step(self, scan: Look) -> LeaseStep:
        """Advance the protocol by one step, after a heartbeat that wrote this node's slot and read all slots."""
        own_record = self._adopt_latest_term(scan)
        self._observe_holder(own_record, scan)
        request = self._request
        if request is None:
            return self._abandon_ballot(own_record)
        if problem := self._slot_problem(scan.slots):  # A status request waits too, or it would hide that none can win.
            return LeaseStep(me=own_record, waits=problem, look_at=scan.done + _REREAD_NS)
        if request.operation is Operation.LOOK:  # A status request.
            return LeaseStep(me=own_record, answer=self._status_answer(own_record, scan, request))
        if request.operation is Operation.RELEASE:
            return self._release(own_record, scan, request)
        if (request.lineage, request.epoch) < (own_record.holder.lineage, own_record.holder.epoch):
            return self._finish_request(
                own_record, self._answer(own_record, request, Verdict.STALE, self._stale_reason(own_record, request))
            )
        return self._acquire(own_record, scan, request)

    def _acquire(self, own_record: Record, scan: Look, request: Question) -> LeaseStep:
        match self._stage:
            case LeaseStage.PREPARE if own_record.ballot_term > own_record.decided_term:
                return self._on_prepare_written(own_record, scan, request)
            case LeaseStage.ACCEPT if own_record.ballot_term > own_record.decided_term:
                return self._on_accept_written(own_record, scan, request)
            case LeaseStage.CLAIM if self._is_holder(own_record) and scan.me.decided_term == own_record.decided_term:
                return self._on_claim_written(own_record, scan, request)
        self._stage = LeaseStage.IDLE
        if scan.done < self._backoff_until:
            # "disk.another-stands": another node has begun a ballot.
            return LeaseStep(me=own_record, waits=say("disk.another-stands"), look_at=self._backoff_until)
        if self._is_holder(own_record):
            return self._claim(own_record, request)
        if request.operation is Operation.RENEW:
            is_free, reason = self._availability(own_record, scan, request)
            verdict = Verdict.FREE if is_free else Verdict.HELD
            return self._finish_request(own_record, self._answer(own_record, request, verdict, reason))
        is_free, reason = self._availability(own_record, scan, request)
        if not is_free:
            return self._finish_request(own_record, self._answer(own_record, request, Verdict.HELD, reason))
        return self._start_ballot(own_record, scan, is_holder=False)

    def _claim(self, own_record: Record, request: Question) -> LeaseStep:
        self._stage = LeaseStage.CLAIM
        holder = msgspec.structs.replace(own_record.holder, epoch=request.epoch, lineage=request.lineage)
        claim = msgspec.structs.replace(
            own_record, renewal=own_record.renewal + 1, lease_ms=request.lease_ms, margin_ms=0, holder=holder
        )
        return LeaseStep(me=claim, again=True)

    def _on_claim_written(self, own_record: Record, scan: Look, request: Question) -> LeaseStep:
        """Finish a claim that is now on disk: grant the request unless a node has begun a ballot for the next term."""
        self._stage = LeaseStage.IDLE
        for slot, record in enumerate(self._records(scan)):
            if record.ballot_term == own_record.decided_term + 1 and (
                not record.is_ballot_abandoned or record.accepted_ballot
            ):
                if (
                    slot != self._slot
                    and not record.is_ballot_abandoned
                    and not record.accepted_ballot
                    and self._ballot_wait_count == 0
                ):
                    self._ballot_wait_count = 1  # If that node is alive, it will see the claim and abandon its ballot.
                    return LeaseStep(
                        me=own_record,
                        # "disk.asks": the named node has begun a ballot.
                        waits=say("disk.asks", node=self._names[slot]),
                        look_at=scan.done + _REREAD_NS,
                    )
                return self._start_ballot(own_record, scan, is_holder=True)
        detail = say("disk.claim", term=own_record.decided_term, claim=own_record.renewal)
        return self._finish_request(
            own_record, self._answer(own_record, request, Verdict.GRANTED, detail, token=own_record.decided_term)
        )

    def _start_ballot(self, own_record: Record, scan: Look, *, is_holder: bool) -> LeaseStep:
        """Start a ballot for the term after the last decided one."""
        term = own_record.decided_term + 1
        highest_ballot = max((record.ballot for record in self._records(scan) if record.ballot_term == term), default=0)
        highest_ballot = max(highest_ballot, own_record.ballot if own_record.ballot_term == term else 0)
        ballot = msgspec.structs.replace(
            own_record,
            ballot_term=term,
            ballot=(highest_ballot // SLOTS_MAX + 1) * SLOTS_MAX + self._slot,
            is_ballot_abandoned=False,
        )
        if own_record.ballot_term != term:
            ballot = msgspec.structs.replace(ballot, accepted_ballot=0, value=LeaseHolder())
        self._stage = LeaseStage.PREPARE
        self._is_ballot_as_holder = is_holder
        return LeaseStep(me=ballot, again=True)

    def _on_prepare_written(self, own_record: Record, scan: Look, request: Question) -> LeaseStep:
        if self._is_outbid(own_record, scan):
            return self._back_off(own_record, scan)
        if not self._is_ballot_as_holder:
            is_free, reason = self._availability(own_record, scan, request)
            if not is_free:
                self._stage = LeaseStage.IDLE
                abandoned_record = msgspec.structs.replace(own_record, is_ballot_abandoned=True)
                return LeaseStep(
                    me=abandoned_record, again=True, answer=self._answer(own_record, request, Verdict.HELD, reason)
                )
        highest_accepted_record = max(
            (
                record
                for record in self._records(scan)
                if record.ballot_term == own_record.ballot_term and record.accepted_ballot
            ),
            key=lambda record: record.accepted_ballot,
            default=None,
        )
        own_value = LeaseHolder(slot=self._slot, boot=self._boot, epoch=request.epoch, lineage=request.lineage)
        self._stage = LeaseStage.ACCEPT
        return LeaseStep(
            me=msgspec.structs.replace(
                own_record,
                accepted_ballot=own_record.ballot,
                value=own_value if highest_accepted_record is None else highest_accepted_record.value,
            ),
            again=True,
        )

    def _on_accept_written(self, own_record: Record, scan: Look, request: Question) -> LeaseStep:
        if self._is_outbid(own_record, scan):
            return self._back_off(own_record, scan)
        decided_record = msgspec.structs.replace(
            own_record, decided_term=own_record.ballot_term, holder=own_record.value, is_ballot_abandoned=True
        )
        if not self._is_holder(decided_record):
            self._stage = LeaseStage.IDLE
            holder = self._node_name(decided_record.holder.slot)
            # Another node's earlier ballot has won the term.
            detail = say("disk.stood-before", node=holder, term=decided_record.decided_term)
            return LeaseStep(
                me=decided_record, again=True, answer=self._answer(decided_record, request, Verdict.HELD, detail)
            )
        return self._claim(decided_record, request)

    def _release(self, own_record: Record, scan: Look, request: Question) -> LeaseStep:
        if self._is_holder(own_record):
            self._stage = LeaseStage.RELEASE
            return LeaseStep(me=msgspec.structs.replace(own_record, released_term=own_record.decided_term), again=True)
        is_free, reason = self._availability(own_record, scan, request)
        verdict = Verdict.FREE if is_free else Verdict.HELD
        return self._finish_request(own_record, self._answer(own_record, request, verdict, reason))

    def _abandon_ballot(self, own_record: Record) -> LeaseStep:
        """Abandon any ballot in progress when no request is open, so that it does not block other nodes."""
        self._stage = LeaseStage.IDLE
        if own_record.is_ballot_abandoned:
            return LeaseStep(me=own_record)
        return LeaseStep(me=msgspec.structs.replace(own_record, is_ballot_abandoned=True), again=True)

    def _records(self, scan: Look) -> list[Record]:
        """Return all slots, with this node's own as it was written. The caller has made sure that none is damaged."""
        records = [record for record in scan.slots if isinstance(record, Record)]
        assert len(records) == len(scan.slots)
        records[self._slot] = scan.me
        return records

    def _adopt_latest_term(self, scan: Look) -> Record:
        """Return this node's record, updated with the newest decided term in any slot."""
        own_record = scan.me
        if own_record.decided_term < self._base_term:
            own_record = msgspec.structs.replace(own_record, decided_term=self._base_term, holder=LeaseHolder())
        for record in scan.slots:
            if (
                isinstance(record, Record)
                and record.decided_term >= own_record.decided_term
                and _term_order(record) > _term_order(own_record)
            ):
                own_record = msgspec.structs.replace(own_record, decided_term=record.decided_term, holder=record.holder)
        return own_record

    def _observe_holder(self, own_record: Record, scan: Look) -> None:
        """Track since when the holder has made no new claim, measured from the end of a read."""
        holder = scan.slots[own_record.holder.slot] if own_record.holder.slot < len(scan.slots) else None
        if isinstance(holder, Fault):
            return
        claim = (own_record.decided_term, holder.renewal if holder is not None else 0)
        if claim != self._last_claim:
            self._last_claim, self._last_claim_seen_at = claim, scan.done

    def _availability(self, own_record: Record, scan: Look, request: Question) -> tuple[bool, Sentence]:
        """Return whether a ballot for the next term may begin, and the reason."""
        slot = own_record.holder.slot
        name = self._node_name(slot)
        if slot == NO_SLOT:
            return True, say("disk.nobody-holds")
        if slot >= len(scan.slots):
            return False, say("disk.held-without-slot", node=name, term=own_record.decided_term)
        holder = scan.slots[slot]
        if isinstance(holder, Fault):
            return False, say("disk.held-with-fault", node=name, term=own_record.decided_term, fault=holder.what)
        if holder.released_term >= own_record.decided_term:
            return True, say("disk.given-back", node=name)  # The holder has released the lease.
        if holder.boot != own_record.holder.boot:
            return True, say("disk.held-by-former-boot", node=name)
        lease_ms = max(holder.lease_ms, request.lease_ms)
        wait_ns = drift_adjusted_ms(lease_ms + holder.margin_ms, self.drift_ppm) * MILLISECOND
        silent_ns = scan.issued - self._last_claim_seen_at
        if silent_ns >= wait_ns:
            # The holder's lease has expired.
            return True, say("disk.lapsed", node=name, silent_ms=silent_ns // MILLISECOND)
        remaining_ms = (wait_ns - silent_ns) // MILLISECOND + 1
        return False, say("disk.held-until", node=name, term=own_record.decided_term, rest_ms=remaining_ms)

    def _is_outbid(self, own_record: Record, scan: Look) -> bool:
        """Return whether another node has a higher ballot for the same term.

        A ballot that was abandoned before it accepted a value does not count.
        """
        return any(
            record.accepted_ballot > own_record.ballot
            or (
                record.ballot > own_record.ballot
                and not (record.is_ballot_abandoned and record.accepted_ballot < record.ballot)
            )
            for record in self._records(scan)
            if record.ballot_term == own_record.ballot_term
        )

    def _back_off(self, own_record: Record, scan: Look) -> LeaseStep:
        self._stage = LeaseStage.IDLE
        self._ballot_wait_count += 1
        self._backoff_until = scan.done + self._slot * self._ballot_wait_count * _BACKOFF_NS
        return LeaseStep(
            me=msgspec.structs.replace(own_record, is_ballot_abandoned=True),
            again=True,
            # "disk.another-stands": another node has begun a ballot.
            waits=say("disk.another-stands"),
        )

    def _is_holder(self, own_record: Record) -> bool:
        return (
            own_record.holder.slot == self._slot
            and own_record.holder.boot == self._boot
            and own_record.released_term < own_record.decided_term
        )

    def _slot_problem(self, slots: Sequence[Record | Fault]) -> LocalizedText:
        for slot, record in enumerate(slots):
            if isinstance(record, Fault) and slot != self._slot:
                return say("disk.slot", node=self._node_name(slot), fault=record.what)
        return ""

    def _status_answer(self, own_record: Record, scan: Look, request: Question) -> ArbiterAnswer:
        """Return the answer to a `LOOK` request, which only asks who holds the lease."""
        if self._is_holder(own_record):
            return self._answer(
                own_record,
                request,
                Verdict.HELD,
                say("disk.held", node=self._node_name(self._slot), term=own_record.decided_term),
            )
        is_free, reason = self._availability(own_record, scan, request)
        if is_free and 0 < request.lineage < own_record.holder.lineage:
            # Otherwise nobody would learn before a failover that the lease will be refused.
            return self._answer(own_record, request, Verdict.STALE, self._stale_reason(own_record, request))
        return self._answer(own_record, request, Verdict.FREE if is_free else Verdict.HELD, reason)

    def _finish_request(self, own_record: Record, answer: ArbiterAnswer) -> LeaseStep:
        """Return a step that delivers the answer and abandons any ballot that was started for it."""
        self._stage = LeaseStage.IDLE
        if own_record.is_ballot_abandoned:
            return LeaseStep(me=own_record, answer=answer)
        return LeaseStep(me=msgspec.structs.replace(own_record, is_ballot_abandoned=True), again=True, answer=answer)

    def _answer(
        self, own_record: Record, request: Question, verdict: Verdict, detail: LocalizedText, token: int = 0
    ) -> ArbiterAnswer:
        return ArbiterAnswer(
            arbiter=request.arbiter,
            key=request.key,
            verdict=verdict,
            token=token,
            holder=self._node_name(own_record.holder.slot) if own_record.holder.slot != NO_SLOT else "",
            epoch=own_record.holder.epoch,
            lineage=own_record.holder.lineage,
            detail=in_words(detail),
        )

    def _stale_reason(self, own_record: Record, request: Question) -> Sentence:
        return say(
            "disk.stale",
            node=self._node_name(own_record.holder.slot),
            epoch=own_record.holder.epoch,
            lineage=own_record.holder.lineage,
            asked_epoch=request.epoch,
            asked_lineage=request.lineage,
        )

    def _node_name(self, slot: int) -> str:
        return self._names[slot] if slot < len(self._names) else f"slot {slot}"


def _term_order(record: Record) -> tuple[int, int, int]:
    return record.decided_term, record.holder.lineage, record.holder.epoch
