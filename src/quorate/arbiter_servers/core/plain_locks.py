"""Decision logic of the lock service's plain HTTP interface: `/lock`, `/unlock` and `/updatelock`, with the fixed
replies that small scripts expect.

It does no I/O. It has a separate lock table, in which the owner is a client's address or configured name.

It differs from the lock service's main interface in these ways:
- There is no fencing token. So an owner may also update an expired lease, as long as no other client has taken it.
- An owner cannot extend its lease while the service is unsure whether its stored lock table is up to date.
- A client that takes over an expired lease is informed of that.
- The interface cannot serve as a cluster's tie-breaker. Its requests carry no version of the cluster's state, so it
  could not refuse a partition whose state is outdated.
"""

from __future__ import annotations

import enum

import msgspec

from quorate.arbiter_servers.core.locks import Lock, LockContext, LockRequest, LockTable, grant_lease
from quorate.model.arbiters import Operation

LEASE_MS_DEFAULT = 8_000


class PlainOperation(enum.Enum):
    """An operation of the plain interface. The values are the URL paths."""

    LOCK = "lock"
    UNLOCK = "unlock"
    UPDATE = "updatelock"


class PlainAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """The HTTP status and text that a script receives."""

    status: int
    text: str


OK = PlainAnswer(status=200, text="ok")
UPDATED = PlainAnswer(status=200, text="ok,update")
GRABBED = PlainAnswer(status=200, text="ok,grab lock")  # the client has taken over an expired lease
UNLOCKED = PlainAnswer(status=200, text="ok,unlock")
HELD_BY_OTHER = PlainAnswer(status=403, text="lock is hold by other")
NOT_HELD = PlainAnswer(status=403, text="lock is not held")
NO_ROOM = PlainAnswer(status=503, text="no room for another lock")


def _decide_plain(
    lock: Lock, operation: PlainOperation, client: str, lease_ms: int, context: LockContext
) -> tuple[PlainAnswer, Lock]:
    """Return the answer and the lock's new state, which is the same object if nothing changed."""
    is_recorded = lock.lease_ms > 0  # the lock has not been released, although its lease may have expired
    is_mine = is_recorded and lock.owner == client
    request = LockRequest(lock=lock.name, operation=Operation.ACQUIRE, owner=client, ttl_ms=lease_ms)
    if operation is PlainOperation.UNLOCK:
        if is_mine:
            return UNLOCKED, msgspec.structs.replace(lock, lease_ms=0, expires_at=0)
        return (HELD_BY_OTHER, lock) if is_recorded else (UNLOCKED, lock)
    if is_mine and not context.is_in_doubt:
        return UPDATED, grant_lease(lock, request, context, new_token=False)
    if operation is PlainOperation.UPDATE:
        return (HELD_BY_OTHER if is_recorded else NOT_HELD), lock
    # `restart_wait_ends_at` is the end of the wait after a restart, before which no new lease is granted
    if lock.is_leased(context.now) or context.now < context.restart_wait_ends_at:
        return HELD_BY_OTHER, lock
    return (GRABBED if is_recorded else OK), grant_lease(lock, request, context, new_token=True)


def handle_plain(
    table: LockTable, name: str, operation: PlainOperation, client: str, lease_ms: int, now: int
) -> PlainAnswer:
    """Apply one request of the plain interface to `table`, and return the answer."""
    answer, lock = _decide_plain(table.lock(name), operation, client, lease_ms, table.context_at(now, lease_ms))
    return answer if table.put(lock) else NO_ROOM
