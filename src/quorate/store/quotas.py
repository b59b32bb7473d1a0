"""Enforces the key-value store's per-user limits, before a request reaches its replicated log.

The limits come from the authorization table (`access.STORE`). Each has three values: `root`, `each` for a single
non-root user, and `others` for all non-root users together. Root is bound only by the limits of the whole store, and
the non-root users together cannot exhaust those.

A claim is a named lock. If a command runs under it, the claim's `holder` identifies that command. A new store process
does not know which users own the existing leases and claims, so these count only towards the total.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.model.access import table as access
from quorate.model.ids import SECOND
from quorate.model.store import requests
from quorate.model.store.entries import Put, Transaction
from quorate.model.store.requests import RefusedReply, UnavailableReply
from quorate.store.core import claims
from quorate.store.core.machine import Store

_STORE_LIMITS = access.STORE.limits
_ROW_OVERHEAD_BYTES = 64  # the overhead that the table counts for a row, besides its key and value
_CLAIM_OVERHEAD_BYTES = 512  # an upper bound on the size of a claim's row, besides its name and holder
# The requests that count as changes for the rate limit.
_CHANGE_REQUESTS = (
    requests.TransactionRequest
    | requests.ClaimRequest
    | requests.ReleaseClaimRequest
    | requests.RevokeLeaseRequest
    | requests.RestoreRequest
)


class _TokenBucket:
    """A token bucket that holds one second's worth of tokens."""

    def __init__(self, per_second: int, now: int) -> None:
        self._per_second, self._filled_at = per_second, now
        self.tokens = float(per_second)

    def refill(self, now: int) -> float:
        self.tokens = min(self._per_second, self.tokens + (now - self._filled_at) * self._per_second / SECOND)
        self._filled_at = now
        return self.tokens


class _Growth(msgspec.Struct, frozen=True):
    """The most that a change can add to the store."""

    keys: int = 0
    bytes: int = 0
    leases: int = 0
    claims: int = 0


class UserQuotas:
    """Counts what the users other than root hold in the store. A request is tracked by its number until it is answered."""

    def __init__(self, store: Store, now: int) -> None:
        self._store = store
        self._shared_budget = _TokenBucket(_STORE_LIMITS[access.CHANGES].others, now)
        self._budgets: dict[int, _TokenBucket] = {}
        # request number -> (uid, request, its growth)
        self._pending_requests: dict[int, tuple[int, requests.StoreRequest, _Growth]] = {}
        self._lease_owners: dict[int, int] = {}
        self._claim_owners: dict[str, tuple[int, str]] = {}  # claim name -> (uid, holder)

    def refusal(self, uid: int, request: requests.StoreRequest, now: int) -> RefusedReply | UnavailableReply | None:
        """Return the refusal if a request exceeds the user's quota, or None."""
        if not uid or self._is_renewal(request):
            return None
        takes_lease = isinstance(request, requests.GrantLeaseRequest) or (
            isinstance(request, requests.ClaimRequest) and request.ttl_ms
        )
        if takes_lease and not self._has_room_for_lease(uid):
            return RefusedReply(code="many-leases")
        if not isinstance(request, _CHANGE_REQUESTS):
            return None
        self._budgets = {  # Drop the buckets that are full again.
            user: budget
            for user, budget in self._budgets.items()
            if budget.refill(now) < _STORE_LIMITS[access.CHANGES].each
        }
        budget = self._budgets.setdefault(uid, _TokenBucket(_STORE_LIMITS[access.CHANGES].each, now))
        pending_change_uids = [
            user
            for user, pending_request, _ in self._pending_requests.values()
            if isinstance(pending_request, _CHANGE_REQUESTS)
        ]
        if min(budget.tokens, self._shared_budget.refill(now)) < 1:
            return UnavailableReply("too-many")
        # `OPEN_CHANGES` limits the changes that are not answered yet.
        if not _STORE_LIMITS[access.OPEN_CHANGES].has_room(pending_change_uids.count(uid), len(pending_change_uids)):
            return UnavailableReply("too-many")
        return self._growth_refusal(uid, self._growth(request))

    def on_request(self, number: int, uid: int, request: requests.StoreRequest, now: int) -> None:
        """Count a request that is passed to the store's state machine."""
        if not uid or not isinstance(request, _CHANGE_REQUESTS | requests.GrantLeaseRequest):
            return
        if isinstance(request, _CHANGE_REQUESTS) and not self._is_renewal(request) and not self._store.closed_reason:
            self._budgets.setdefault(uid, _TokenBucket(_STORE_LIMITS[access.CHANGES].each, now)).tokens -= 1
            self._shared_budget.tokens -= 1
        self._pending_requests[number] = uid, request, self._growth(request)

    def on_answered(self, number: int, answer: requests.StoreReply) -> None:
        if number not in self._pending_requests:
            return
        uid, request, growth = self._pending_requests.pop(number)
        if isinstance(request, requests.GrantLeaseRequest) and isinstance(answer, requests.LeaseReply):
            self._lease_owners[answer.lease] = uid
        elif (
            isinstance(request, requests.ClaimRequest)
            and (row := self._store.log.table.rows.get(claims.claim_key(request.name))) is not None
        ):
            if isinstance(answer, requests.ClaimStatus) and answer.is_held_by_requester:
                if growth.claims or request.holder:
                    self._claim_owners[request.name] = uid, request.holder
                if request.ttl_ms:
                    self._lease_owners[row.lease] = uid

    def is_own_command(self, uid: int, request: object) -> bool:
        """Return whether a request renews or releases a claim under which a command of this user runs."""
        if not isinstance(request, requests.ClaimRequest | requests.ReleaseClaimRequest) or not request.holder:
            return False
        return (
            self._claim_owners.get(request.name) == (uid, request.holder)
            and self._holder_of(request.name) == request.holder
        )

    def _holder_of(self, name: str) -> str | None:
        """Return the holder of a claim on this node, or None if this node does not have the claim."""
        table = self._store.log.table
        row = table.rows.get(claims.claim_key(name))
        return claims.holder_of(row).name if row is not None and row.lease in self._store.leases.tracked_by_id else None

    def _is_renewal(self, request: requests.StoreRequest) -> bool:
        """Return whether a request only repeats an existing claim, which changes nothing.

        The process that watches over a command under a claim sends such a request once a second.
        """
        if not isinstance(request, requests.ClaimRequest) or request.ttl_ms:
            return False
        pending_claim_names = (
            pending_request.name
            for _, pending_request, _ in self._pending_requests.values()
            if isinstance(pending_request, requests.ClaimRequest | requests.ReleaseClaimRequest)
        )
        if request.name in pending_claim_names or self._holder_of(request.name) != request.holder:
            return False
        return (
            self._store.leases.tracked_by_id[
                self._store.log.table.rows[claims.claim_key(request.name)].lease
            ].lease.ttl_ms
            == 0
        )

    def _has_room_for_lease(self, uid: int) -> bool:
        tracked_leases = self._store.leases.tracked_by_id
        self._lease_owners = {lease: user for lease, user in self._lease_owners.items() if lease in tracked_leases}
        user_lease_count = sum(user == uid for user in self._lease_owners.values())
        return _STORE_LIMITS[access.LEASES].has_room(user_lease_count, len(tracked_leases))

    def _growth(self, request: requests.StoreRequest) -> _Growth:
        table = self._store.log.table
        if isinstance(request, requests.ClaimRequest):
            is_new = claims.claim_key(request.name) not in table.rows
            size = _CLAIM_OVERHEAD_BYTES + len(request.name.encode()) + len(request.holder.encode())
            return _Growth(keys=int(is_new), bytes=size * is_new, leases=int(bool(request.ttl_ms)), claims=int(is_new))
        puts = list(_iter_puts(request.transaction)) if isinstance(request, requests.TransactionRequest) else []
        rows = table.rows
        sizes = (
            len(put.value) + (-len(rows[put.key].value) if put.key in rows else _ROW_OVERHEAD_BYTES + len(put.key))
            for put in puts
        )
        return _Growth(
            keys=len({put.key for put in puts if put.key not in table.rows}),
            bytes=sum(max(0, size) for size in sizes),
            leases=len({put.lease for put in puts if put.lease and put.lease not in table.leases}),
        )

    def _growth_refusal(self, uid: int, growth: _Growth) -> RefusedReply | None:
        table = self._store.log.table
        growths = [growth, *(pending_growth for _, _, pending_growth in self._pending_requests.values())]
        if (
            growth.keys
            and len(table.rows) + sum(pending_growth.keys for pending_growth in growths)
            > _STORE_LIMITS[access.KEYS].others
        ):
            return RefusedReply(code="full")
        if (
            growth.bytes
            and table.size + sum(pending_growth.bytes for pending_growth in growths)
            > _STORE_LIMITS[access.BYTES].others
        ):
            return RefusedReply(code="full")
        if (
            growth.leases
            and len(table.leases) + sum(pending_growth.leases for pending_growth in growths)
            > _STORE_LIMITS[access.LEASES].others
        ):
            return RefusedReply(code="many-leases")
        if growth.claims:
            self._claim_owners = {
                name: owner for name, owner in self._claim_owners.items() if claims.claim_key(name) in table.rows
            }
            user_claim_count = sum(user == uid for user, _ in self._claim_owners.values())
            user_claim_count += sum(
                pending_growth.claims for user, _, pending_growth in self._pending_requests.values() if user == uid
            )
            if not _STORE_LIMITS[access.CLAIMS].has_room(
                user_claim_count,
                self._store.clients.claim_count + sum(pending_growth.claims for pending_growth in growths) - 1,
            ):
                return RefusedReply(code="many-claims")
        return None


def _iter_puts(transaction: Transaction) -> Iterator[Put]:
    """Yield the puts of all branches, without recursion: the depth has not been checked yet."""
    stack = [transaction]
    while stack:
        nested_transaction = stack.pop()
        for step in (*nested_transaction.then, *nested_transaction.otherwise):
            if isinstance(step, Transaction):
                stack.append(step)
            elif isinstance(step, Put):
                yield step
