"""Tracks the requests that this node's clients send to the two-node key-value store, and decides when they are
answered. The store's state machine (`machine`) drives this module.

Terms:
- claim: a named lock that at most one node holds (`claims`).
- lease: as in etcd, keys that are attached to a lease are deleted when the lease ends.
- change: a write. It is proposed (sent to both nodes), logged when it is delivered, and committed once it is saved.
- view: one membership of the store's process group.

A request that needs no write is answered from committed values. A linearizable read first waits for the entries that the
other node may have committed. A change waits for at most `REQUEST_TIMEOUT_NS`; after
that, its outcome is reported as unknown. A change that has not been sent to the other node yet is refused once that
node has been absent for `PEER_GRACE_NS`.

The reasons in `UnavailableReply` and `RefusedReply` are message codes (`model/words/english/store`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Protocol

import msgspec

from quorate.model.encoding.blake2 import blake2b
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store.entries import (
    LEASES_MAX,
    REQUEST_BYTES_MAX,
    KeyValue,
    Lease,
    LeasesEnded,
    StoreEntry,
    TransactionEntry,
    encode,
    is_too_complex,
)
from quorate.model.store.requests import (
    ClaimList,
    ClaimRequest,
    ClaimStatus,
    GrantLeaseRequest,
    LeaseReply,
    ListClaimsRequest,
    ReadRequest,
    ReadResult,
    RefusedReply,
    ReleaseClaimRequest,
    RenewLeaseRequest,
    RestoreRequest,
    RevokeLeaseRequest,
    StoreReply,
    TransactionDone,
    TransactionRequest,
    UnavailableReply,
)

from . import claims
from .effects import AnswerClient
from .events import ClientRequest
from .leases import LeaseTracker
from .log import StoreLog
from .table import leases_of

REQUEST_TIMEOUT_NS = 3 * SECOND
# How long changes wait for an absent peer, whose process may just be restarting.
PEER_GRACE_NS = 500 * MILLISECOND
PENDING_CHANGES_MAX = 200
CHANGES_PER_SECOND_MAX = 100  # The rate limit for changes.


class PendingChange(msgspec.Struct):
    """A change that is not committed yet."""

    request_number: int = msgspec.field(name="client")  # 0 if no client is waiting for the change.
    entry: StoreEntry
    requested_at: int = msgspec.field(name="since")
    request: ClaimRequest | ReleaseClaimRequest | RevokeLeaseRequest | None = msgspec.field(
        default=None, name="about"
    )  # The original request, if the reply depends on it.
    is_answered: bool = False

    @property
    def ending_claim(self) -> str | None:
        """The name of the claim that this change releases or gives a TTL, or None."""
        request = self.request
        if isinstance(request, ReleaseClaimRequest) or (isinstance(request, ClaimRequest) and request.ttl_ms):
            return request.name
        return None

    @property
    def may_win_key(self) -> bool:
        """Whether this change may take a leader key: it attaches a lease on a condition."""
        entry = self.entry
        return (
            self.request is None
            and isinstance(entry, TransactionEntry)
            and bool(entry.leases and entry.transaction.compare)
        )

    @property
    def leases(self) -> tuple[Lease, ...]:
        """The leases to which this change attaches keys."""
        return self.entry.leases if isinstance(self.entry, TransactionEntry) else ()


class Availability(Protocol):
    """The kinds of request that the state machine can answer now.

    `is_readable` means that reads can be answered, and `is_renewable` that leases can be granted and renewed.
    `closed_reason` is the reason why no request can be answered, or "" if requests can be answered now or shortly.
    """

    @property
    def is_readable(self) -> bool: ...
    @property
    def is_renewable(self) -> bool: ...
    @property
    def closed_reason(self) -> str: ...


class StoreClients:
    """Keeps the requests of this node's clients until they are answered.

    A change moves from `queued_changes` to `proposed_changes` to `logged_changes`. `seed` is a random number from which
    lease IDs are derived.
    """

    def __init__(self, node: str, boot: str, log: StoreLog, leases: LeaseTracker, seed: int) -> None:
        self._node, self._boot, self._log, self._leases = node, boot, log, leases
        self._seed, self._grant_count = seed, 0
        self._no_ttl_lease_id = 0  # The lease that this node's claims without a TTL share.
        self.queued_changes: deque[PendingChange] = deque()  # Not proposed yet.
        self.proposed_changes: dict[int, PendingChange] = {}  # Proposed but not delivered yet, by proposal number.
        self.logged_changes: dict[int, PendingChange] = {}  # In the log but not committed yet, by log position.
        # (required commit count, request number, request, arrival time)
        self._reads: list[tuple[int, int, ReadRequest | ListClaimsRequest, int]] = []
        self.claims_in_doubt: set[str] = set()  # Claims that an abandoned change may still end.
        self._tokens, self._tokens_refilled_at = float(CHANGES_PER_SECOND_MAX), 0  # A token bucket for the rate limit.

    @property
    def claim_count(self) -> int:
        """The number of claims that are held."""
        return len(self._log.table.read_range(claims.CLAIM_KEY_PREFIX, claims.CLAIM_KEY_RANGE_END))

    def on_request(self, event: ClientRequest, now: int, availability: Availability) -> Iterator[AnswerClient]:
        """Answer a client's request at once, or queue it."""
        request, request_number = event.request, event.request_number
        can_answer = (
            availability.is_renewable
            if isinstance(request, RenewLeaseRequest | GrantLeaseRequest)
            else availability.is_readable or not isinstance(request, ReadRequest | ListClaimsRequest)
        )
        if availability.closed_reason or not can_answer:
            yield AnswerClient(request_number, UnavailableReply(availability.closed_reason or "starting"))
            return
        match request:
            case RenewLeaseRequest():
                yield AnswerClient(request_number, self._renew(request.lease))
            case GrantLeaseRequest() if len(self._leases.tracked_by_id) >= LEASES_MAX:
                yield AnswerClient(request_number, RefusedReply(code="many-leases"))
            case GrantLeaseRequest():
                yield AnswerClient(request_number, self._grant(request.ttl_ms))
            case ReadRequest() | ListClaimsRequest() if self._log.committed_count >= self._log.offered_count or (
                isinstance(request, ReadRequest) and not request.is_linearizable
            ):
                yield AnswerClient(request_number, self._read(request))
            case ReadRequest() | ListClaimsRequest():
                self._reads.append((self._log.offered_count, request_number, request, now))
            case ClaimRequest() if (
                request.ttl_ms == 0 and availability.is_readable and self._holds_without_ttl(request)
            ):
                yield AnswerClient(request_number, ClaimStatus(request.name, self._node, is_held_by_requester=True))
            case (
                TransactionRequest() | ClaimRequest() | ReleaseClaimRequest() | RevokeLeaseRequest() | RestoreRequest()
            ):
                result = self._build_change(request, request_number, now)
                if isinstance(result, PendingChange):
                    self.queued_changes.append(result)
                else:
                    yield AnswerClient(request_number, result)

    def _renew(self, lease_id: int) -> StoreReply:
        if self._is_peers_lease(lease_id):
            return RefusedReply(code="no-such-lease-here")
        tracked_lease = self._leases.renew(lease_id)
        # A TTL of -1 reports that the lease no longer exists.
        if tracked_lease is None or tracked_lease.has_ended:
            return LeaseReply(lease_id, -1)
        return (
            UnavailableReply("lease-ending")
            if tracked_lease.is_ending
            else LeaseReply(lease_id, tracked_lease.lease.ttl_ms)
        )

    def _is_peers_lease(self, lease_id: int) -> bool:
        """Return whether the other node granted this lease. This node knows such a lease only while a key uses it."""
        if lease_id in self._leases.tracked_by_id:
            return False
        entries = (entry for entry in self._log.uncommitted_entries() if isinstance(entry, TransactionEntry))
        leases = (self._log.table.leases.get(lease_id), *(lease for entry in entries for lease in entry.leases))
        return any(lease is not None and lease.number == lease_id and lease.node != self._node for lease in leases)

    def _grant(self, ttl_ms: int) -> LeaseReply:
        """Grant a new lease, which only this node knows until a change uses it.

        Anyone who knows a lease's ID can revoke it, so an ID must not be predictable from other IDs.
        """
        self._grant_count += 1
        lease_id = int.from_bytes(blake2b(b"%d %d" % (self._seed, self._grant_count), 8)) >> 2
        self._leases.add(Lease(lease_id, ttl_ms, self._node, self._boot))
        return LeaseReply(lease_id, ttl_ms)

    def _read(self, request: ReadRequest | ListClaimsRequest) -> StoreReply:
        table = self._log.table
        if isinstance(request, ReadRequest):
            return ReadResult(revision=table.revision, rows=table.read_range(request.key, request.end))
        start, end = (
            (claims.claim_key(request.name), b"")
            if request.name
            else (claims.CLAIM_KEY_PREFIX, claims.CLAIM_KEY_RANGE_END)
        )
        rows = table.read_range(start, end)
        replies = [
            claims.claim_reply(
                key[len(claims.CLAIM_KEY_PREFIX) :].decode(errors="replace"),
                row,
                is_mine=self._is_held_by_this_boot(row),
            )
            for key, row in rows
        ]
        return ClaimList(tuple(replies))

    def _is_held_by_this_boot(self, row: KeyValue) -> bool:
        holder = claims.holder_of(row)
        return (holder.node, holder.boot) == (self._node, self._boot)

    def _holder_value(self, request: ClaimRequest | ReleaseClaimRequest) -> bytes:
        """Return the value that the claim has when the requester holds it."""
        row = self._log.table.rows.get(claims.claim_key(request.name))
        if request.holder is None and row is not None and self._is_held_by_this_boot(row):
            return row.value
        return claims.encode_holder(claims.ClaimHolder(self._node, self._boot, request.holder or ""))

    def _peer_holder_value(self, request: ReleaseClaimRequest) -> bytes:
        """Return the value of the claim if another node holds it, and otherwise nothing."""
        row = self._log.table.rows.get(claims.claim_key(request.name))
        return row.value if row is not None and claims.holder_of(row).node != self._node else b""

    def _holds_without_ttl(self, request: ClaimRequest) -> bool:
        """Return whether the requester already holds this claim without a TTL.

        Such a claim cannot expire, and only this node can release it. The request can therefore be answered without a
        write.
        """
        name, row = request.name, self._log.table.rows.get(claims.claim_key(request.name))
        lease = (
            self._leases.tracked_by_id.get(row.lease)
            if row is not None and row.value == self._holder_value(request)
            else None
        )
        return lease is not None and not lease.is_ending and lease.lease.ttl_ms == 0 and not self._may_end(name)

    def _may_end(self, name: str) -> bool:
        return name in self.claims_in_doubt or any(change.ending_claim == name for change in self.pending_changes())

    def pending_changes(self) -> Iterator[PendingChange]:
        yield from self.queued_changes
        yield from self.proposed_changes.values()
        yield from self.logged_changes.values()

    def ending_leases(self) -> set[int]:
        """Return the IDs of the leases that a pending change will end."""
        return {
            number
            for change in self.pending_changes()
            if isinstance(change.entry, LeasesEnded)
            for number in change.entry.numbers
        }

    def logged_lease_ids(self) -> set[int]:
        """Return the IDs of the leases that this node's logged changes use."""
        return {lease.number for change in self.logged_changes.values() for lease in change.leases}

    def _build_change(
        self,
        request: TransactionRequest | ClaimRequest | ReleaseClaimRequest | RevokeLeaseRequest | RestoreRequest,
        request_number: int,
        now: int,
    ) -> PendingChange | StoreReply:
        """Validate and rate-limit a write request. Return the change to queue, or the reply that refuses it."""
        self._tokens = min(
            CHANGES_PER_SECOND_MAX, self._tokens + (now - self._tokens_refilled_at) * CHANGES_PER_SECOND_MAX / SECOND
        )
        self._tokens_refilled_at = now
        if self._tokens < 1 or sum(1 for _ in self.pending_changes()) >= PENDING_CHANGES_MAX:
            return UnavailableReply("too-many")
        match request:
            case RevokeLeaseRequest() if self._is_peers_lease(request.lease):
                return RefusedReply(code="no-such-lease-here")
            case RevokeLeaseRequest():
                if (tracked := self._leases.tracked_by_id.get(request.lease)) is None or tracked.has_ended:
                    return RefusedReply(code="no-lease")
                self._leases.mark_ending(request.lease)
                entry: StoreEntry = LeasesEnded((request.lease,))
            case TransactionRequest() if is_too_complex(request.transaction):
                return RefusedReply(code="too-complex")
            case TransactionRequest():
                entry = TransactionEntry(request.transaction)
            case RestoreRequest():
                entry = request.part
            case ReleaseClaimRequest(holder=None, is_forced=True) if value := self._peer_holder_value(request):
                entry = TransactionEntry(claims.release_transaction(request.name, value))
            case ReleaseClaimRequest():
                entry = TransactionEntry(claims.release_transaction(request.name, self._holder_value(request)))
            case ClaimRequest():
                lease = self._grant(request.ttl_ms).lease if request.ttl_ms else self._no_ttl_lease()
                entry = TransactionEntry(claims.acquire_transaction(request.name, self._holder_value(request), lease))
        if isinstance(entry, TransactionEntry):
            used_leases = [self._leases.tracked_by_id.get(number) for number in sorted(leases_of(entry.transaction))]
            if any(used_lease is None or used_lease.is_ending for used_lease in used_leases):
                return RefusedReply(code="no-lease")
            entry = TransactionEntry(
                entry.transaction, tuple(used_lease.lease for used_lease in used_leases if used_lease is not None)
            )
        if len(encode(entry)) > REQUEST_BYTES_MAX:
            return RefusedReply(code="too-large")
        self._tokens -= 1
        return PendingChange(
            request_number, entry, now, None if isinstance(request, TransactionRequest | RestoreRequest) else request
        )

    def _no_ttl_lease(self) -> int:
        """Return the ID of the lease that this node's claims without a TTL share. Grant that lease if it does not
        exist.
        """
        if self._no_ttl_lease_id not in self._leases.tracked_by_id:
            leases_without_ttl = [
                tracked
                for tracked in self._leases.tracked_by_id.values()
                if not tracked.lease.ttl_ms and not tracked.is_ending
            ]
            self._no_ttl_lease_id = leases_without_ttl[0].lease.number if leases_without_ttl else self._grant(0).lease
        return self._no_ttl_lease_id

    def on_committed(self, position: int, result: TransactionDone | RefusedReply) -> Iterator[AnswerClient]:
        """Answer the client whose entry at this log position has been committed."""
        change = self.logged_changes.pop(position, None)
        if change is not None:
            self._drop_unused_lease(change)
        if change is None or change.is_answered or not change.request_number:
            return
        is_claim = isinstance(change.request, ClaimRequest | ReleaseClaimRequest) and isinstance(
            result, TransactionDone
        )
        yield AnswerClient(change.request_number, self._claim_reply(change.request) if is_claim else result)  # type: ignore[arg-type]

    def _drop_unused_lease(self, change: PendingChange) -> None:
        """Drop the lease that was granted only for this claim, if the table does not use it."""
        if (
            isinstance(change.request, ClaimRequest)
            and change.request.ttl_ms
            and isinstance(change.entry, TransactionEntry)
        ):
            for lease in change.entry.leases:
                if lease.number not in self._log.table.leases:
                    self._leases.drop(lease.number)

    def _claim_reply(self, request: ClaimRequest | ReleaseClaimRequest) -> ClaimStatus:
        row = self._log.table.rows.get(claims.claim_key(request.name))
        return claims.claim_reply(
            request.name, row, is_mine=row is not None and row.value == self._holder_value(request)
        )

    def answer_due_requests(self, now: int, reason: str, lost_since: int | None) -> Iterator[AnswerClient]:
        """Answer the reads that can be served now, and fail the requests that have timed out.

        `reason` explains why nothing can be changed now. `lost_since` is the time at which the other node was lost, or
        None.
        """
        due_reads = [read for read in self._reads if read[0] <= self._log.committed_count]
        for _, request_number, request, _ in due_reads:
            yield AnswerClient(request_number, self._read(request))
        overdue_reads = [read for read in self._reads if read not in due_reads and now - read[3] >= REQUEST_TIMEOUT_NS]
        for _, request_number, _, _ in overdue_reads:
            yield AnswerClient(request_number, UnavailableReply(reason or "slow"))
        self._reads = [read for read in self._reads if read not in due_reads and read not in overdue_reads]
        is_grace_over = lost_since is not None and now - lost_since >= PEER_GRACE_NS
        while self.queued_changes and (
            is_grace_over or now - self.queued_changes[0].requested_at >= REQUEST_TIMEOUT_NS
        ):
            dropped_change = self.queued_changes.popleft()
            self._drop_unused_lease(dropped_change)
            if isinstance(dropped_change.entry, LeasesEnded):
                for lease in {*dropped_change.entry.numbers} - self.ending_leases():
                    self._leases.cancel_ending(lease)
            if dropped_change.request_number:
                yield AnswerClient(dropped_change.request_number, UnavailableReply(reason or "slow"))
        for change in (*self.proposed_changes.values(), *self.logged_changes.values()):
            if change.request_number and not change.is_answered and now - change.requested_at >= REQUEST_TIMEOUT_NS:
                change.is_answered = True
                yield AnswerClient(change.request_number, UnavailableReply(reason or "slow", may_take_effect=True))

    def abandon_proposal(self, number: int, now: int) -> Iterator[AnswerClient]:
        """Give up on a proposed change whose outcome is unknown.

        A change that ends a lease is queued again, because the other node will not end that lease.
        """
        change = self.proposed_changes.pop(number, None)
        if change is None:
            return
        if isinstance(change.entry, LeasesEnded):
            self.queued_changes.append(PendingChange(0, change.entry, now))
        yield from self._abandon(change)

    def _abandon(self, change: PendingChange) -> Iterator[AnswerClient]:
        """Fail a change that may still take effect when the store opens again."""
        if change.ending_claim is not None:
            self.claims_in_doubt.add(change.ending_claim)
        if change.request_number and not change.is_answered:
            yield AnswerClient(change.request_number, UnavailableReply("lost", may_take_effect=True))

    def drop_internal_changes(self) -> None:
        """Drop the queued lease expiries that no client requested.

        This is called when the membership changes. The state machine then decides again which leases must end.
        """
        self.queued_changes = deque(change for change in self.queued_changes if change.request_number)

    def refuse_changes_with_ended_leases(self) -> Iterator[AnswerClient]:
        """Refuse the queued changes whose lease has ended while they waited. Their keys would vanish at once."""
        ended_ids = set(self._leases.ended_leases())
        changes, self.queued_changes = self.queued_changes, deque()
        for change in changes:
            if any(lease.number in ended_ids for lease in change.leases):
                yield AnswerClient(change.request_number, RefusedReply(code="no-lease"))
            else:
                self.queued_changes.append(change)

    def abandon_logged_changes(self) -> Iterator[AnswerClient]:
        """Fail the logged changes with an unknown outcome, because the other node's log has replaced the local log."""
        logged_changes, self.logged_changes = self.logged_changes, {}
        for change in logged_changes.values():
            yield from self._abandon(change)
