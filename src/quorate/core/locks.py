"""The lock service's decisions. Who has which lock: one request, one instant, one answer and the lock's new state. Pure.

Decided here: when a lease is granted, extended, refused, released or taken over; which token a grant bears; what an older
configuration may not do any more; what holds after a restart. Not decided here: who may ask, and how it gets
to the disk before the answer leaves. The service is `quorate.arbiter_servers.lock_service`.

Rules:
* A lease is out until its time has run from the instant of the decision; meanwhile only its owner may extend it. It is
  never made shorter, whatever is asked for.
* Who acquires gets a new token, higher than any before it, for any lock; an owner that acquires again, too: its release of the
  former lease may still be on the way, and must not end this one.
* (lineage, epoch) of a lock only grows; who comes with less is refused (`STALE`), before all else. None given is the least.
* After a restart no stored instant means anything: every lease on the disk is taken for just granted, and nothing new is
  granted until the longest of them has run out. Owners may renew meanwhile, and acquire again.
* In doubt, which is while the disk may hold an old state, the recorded owner may have lost its lock since: it gets more time only
  if it shows the token of the lease that it still has.
* Time does not go back: an earlier instant than one seen counts as that one.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable

import msgspec

from quorate.model.arbiters import Operation

NS_PER_MS = 1_000_000
LOCKS_MAX_DEFAULT = 1_000


class Lock(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one lock. `owner` is the owner of the newest lease, also when it has run out. `lease_ms` is its length, counted from
    when it was last granted or extended, long enough to cover all of it; 0: released, or never granted. `expires_at` is in BOOTTIME ns, and
    holds for this run of the service only."""

    name: str
    owner: str = ""
    token: int = 0
    lease_ms: int = 0
    epoch: int = 0
    lineage: int = 0
    expires_at: int = 0

    def is_out(self, now: int) -> bool:
        return self.lease_ms > 0 and now < self.expires_at


class LockRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request about one lock. `token` is that of the lease that is renewed or released. To acquire, it is that of the lease that the
    owner still has by its own clock, or 0."""

    lock: str
    operation: Operation
    owner: str
    ttl_ms: int = 0
    token: int = 0
    epoch: int = 0
    lineage: int = 0


class LockOutcome(enum.Enum):
    GRANTED = "granted"  # yours, for what was asked, from the moment in which you asked
    RELEASED = "released"  # it was yours and is free now
    FREE = "free"  # nobody has it (to look, and to release what is free already)
    HELD = "held"  # another has it
    LOST = "lost"  # to renew and release: it is no longer what this token was given for; acquire anew
    STALE = "stale"  # somebody with a newer configuration has been here
    SETTLING = "settling"  # the service has restarted: leases that it no longer knows the end of may be out
    FULL = "full"  # no room for another lock


class LockReply(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to a request about a lock. `lock` is its state after the request. `wait_ms` is the time after which it may be worth asking
    again, as far as is known; 0: unknown."""

    outcome: LockOutcome
    lock: Lock
    wait_ms: int = 0


class LockContext(msgspec.Struct, frozen=True, kw_only=True):
    """What a decision needs to know beside the lock. `last_token`: the highest ever given. `is_in_doubt`: what is recorded may be
    old."""

    now: int
    last_token: int
    settled_at: int
    is_in_doubt: bool = False


def decide(lock: Lock, request: LockRequest, at: LockContext) -> LockReply:
    """The answer; its lock is the new state (the same object when nothing changed)."""
    if request.operation is Operation.ACQUIRE:
        return _acquire(lock, request, at)
    if request.operation is Operation.RENEW:
        return _renew(lock, request, at)
    if request.operation is Operation.RELEASE:
        return _release(lock, request, at)
    if lock.is_out(at.now):
        return LockReply(outcome=LockOutcome.HELD, lock=lock, wait_ms=_left_ms(lock.expires_at, at.now))
    if at.now < at.settled_at:
        return LockReply(outcome=LockOutcome.SETTLING, lock=lock, wait_ms=_left_ms(at.settled_at, at.now))
    return LockReply(outcome=LockOutcome.FREE, lock=lock)


def is_stale(lock: Lock, request: LockRequest) -> bool:
    return (request.lineage, request.epoch) < (lock.lineage, lock.epoch)


def granted(lock: Lock, request: LockRequest, at: LockContext, *, anew: bool) -> Lock:
    """The lock with a lease for who asks, with a new token or the same."""
    expires_at = max(at.now + request.ttl_ms * NS_PER_MS, lock.expires_at)
    return msgspec.structs.replace(
        lock,
        owner=request.owner,
        token=at.last_token + 1 if anew else lock.token,
        lease_ms=max(1, _left_ms(expires_at, at.now)),
        expires_at=expires_at,
        epoch=request.epoch,
        lineage=request.lineage,
    )


def _acquire(lock: Lock, request: LockRequest, at: LockContext) -> LockReply:
    if is_stale(lock, request):
        return LockReply(outcome=LockOutcome.STALE, lock=lock)
    if lock.is_out(at.now) and (not at.is_in_doubt or _is_shown(lock, request)):
        if lock.owner != request.owner:
            return LockReply(outcome=LockOutcome.HELD, lock=lock, wait_ms=_left_ms(lock.expires_at, at.now))
    elif at.now < at.settled_at:
        return LockReply(outcome=LockOutcome.SETTLING, lock=lock, wait_ms=_left_ms(at.settled_at, at.now))
    return LockReply(outcome=LockOutcome.GRANTED, lock=granted(lock, request, at, anew=True))


def _renew(lock: Lock, request: LockRequest, at: LockContext) -> LockReply:
    if is_stale(lock, request):
        return LockReply(outcome=LockOutcome.STALE, lock=lock)
    if not _is_shown(lock, request) or not lock.is_out(at.now):
        return LockReply(outcome=LockOutcome.LOST, lock=lock)
    return LockReply(outcome=LockOutcome.GRANTED, lock=granted(lock, request, at, anew=False))


def _release(lock: Lock, request: LockRequest, at: LockContext) -> LockReply:
    if lock.lease_ms > 0 and _is_shown(lock, request):
        return LockReply(outcome=LockOutcome.RELEASED, lock=msgspec.structs.replace(lock, lease_ms=0, expires_at=0))
    if not lock.is_out(at.now):
        return LockReply(outcome=LockOutcome.FREE, lock=lock)
    return LockReply(outcome=LockOutcome.LOST, lock=lock)


def _is_shown(lock: Lock, request: LockRequest) -> bool:
    return lock.owner == request.owner and lock.token == request.token


def _left_ms(end: int, now: int) -> int:
    return max(0, -(-(end - now) // NS_PER_MS))


class LockTable:
    """All locks of one namespace of names. Bounded by `locks_max`: for another name a free lock is forgotten whose record refuses
    nobody; where there is none the answer is `FULL`."""

    def __init__(
        self,
        *,
        locks: Iterable[Lock],
        last_token: int,
        now: int,
        settle_ms: int = 0,
        locks_max: int = LOCKS_MAX_DEFAULT,
    ) -> None:
        """Make the table as it is after a start at `now`. `locks` come from the disk. `settle_ms` is above 0 where the disk may hold an old
        state, or nothing any more; after that time every lease that it does not know has run out."""
        self._locks = {
            lock.name: msgspec.structs.replace(lock, expires_at=now + lock.lease_ms * NS_PER_MS if lock.lease_ms else 0)
            for lock in locks
        }
        longest = max((lock.lease_ms for lock in self._locks.values()), default=0)
        self._now = now
        self.last_token = max([last_token, *(lock.token for lock in self._locks.values())])
        self.settled_at = now + max(longest, settle_ms) * NS_PER_MS
        self._is_old = settle_ms > 0
        self.locks_max = locks_max
        self._before: dict[str, Lock] = {}  # what has changed, as it was

    def moment(self, now: int) -> LockContext:
        self._now = max(self._now, now)
        is_in_doubt = self._is_old and self._now < self.settled_at
        return LockContext(
            now=self._now, last_token=self.last_token, settled_at=self.settled_at, is_in_doubt=is_in_doubt
        )

    def lock(self, name: str) -> Lock:
        """The lock as it is recorded. If nothing is recorded, it has no owner."""
        return self._locks.get(name) or Lock(name=name)

    def handle(self, request: LockRequest, now: int) -> LockReply:
        reply = decide(self.lock(request.lock), request, self.moment(now))
        if self.put(reply.lock):
            return reply
        return LockReply(outcome=LockOutcome.FULL, lock=Lock(name=request.lock))

    def put(self, lock: Lock) -> bool:
        """Takes what was decided. False: there is no room for it."""
        before = self.lock(lock.name)
        if lock == before:
            return True
        if not before.owner and len(self._locks) >= self.locks_max and not self._forgets_one():
            return False
        self._before.setdefault(lock.name, before)
        self._locks[lock.name] = lock
        self.last_token = max(self.last_token, lock.token)
        return True

    def _forgets_one(self) -> bool:
        """Tokens come from one counter, so its next ones are higher all the same."""
        if self._now < self.settled_at:
            return False
        for lock in self._locks.values():
            if not lock.is_out(self._now) and not lock.epoch and not lock.lineage:
                self._before.setdefault(lock.name, lock)
                del self._locks[lock.name]
                return True
        return False

    def take_changes(self) -> list[Lock]:
        """Locks that have changed since this was last asked, each as it was before: for `undo`."""
        changed, self._before = self._before, {}
        return list(changed.values())

    def undo(self, before: Iterable[Lock]) -> None:
        """What was decided did not get to the disk. Tokens that were given are not given again."""
        for lock in before:
            if lock.owner:
                self._locks[lock.name] = lock
            else:
                self._locks.pop(lock.name, None)

    def out(self, now: int) -> int:
        """How many leases are out."""
        at = max(now, self._now)
        return sum(lock.is_out(at) for lock in self._locks.values())

    def __len__(self) -> int:
        return len(self._locks)


# The plain interface's decisions: `/lock`, `/unlock`, `/updatelock` with the fixed answers that small scripts expect. Pure.
# It has locks of its own (another table), whose owner is a client's address or configured name and whose lease has one length for all.
# Differences to the above: there is no token to show, so its owner may also update a lease that has run out, as long as nobody else has
# taken it, and gets nothing while what is recorded is in doubt; and the taker of a lease that ran out is told so. It never arbitrates for
# a cluster: there is no epoch by which an old side could be refused.

LEASE_MS_DEFAULT = 8_000


class Wish(enum.Enum):
    LOCK = "lock"
    UNLOCK = "unlock"
    UPDATE = "updatelock"


class PlainAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """What the script gets: HTTP status and text."""

    status: int
    text: str


OK = PlainAnswer(status=200, text="ok")
UPDATED = PlainAnswer(status=200, text="ok,update")
GRABBED = PlainAnswer(status=200, text="ok,grab lock")
UNLOCKED = PlainAnswer(status=200, text="ok,unlock")
HELD_BY_OTHER = PlainAnswer(status=403, text="lock is hold by other")
NOT_HELD = PlainAnswer(status=403, text="lock is not held")
NO_ROOM = PlainAnswer(status=503, text="no room for another lock")


def _decide_plain(lock: Lock, wish: Wish, client: str, lease_ms: int, at: LockContext) -> tuple[PlainAnswer, Lock]:
    """The word and the lock's new state (the same object when nothing changed)."""
    is_recorded = lock.lease_ms > 0  # not released
    is_mine = is_recorded and lock.owner == client
    ask = LockRequest(lock=lock.name, operation=Operation.ACQUIRE, owner=client, ttl_ms=lease_ms)
    if wish is Wish.UNLOCK:
        if is_mine:
            return UNLOCKED, msgspec.structs.replace(lock, lease_ms=0, expires_at=0)
        return (HELD_BY_OTHER, lock) if is_recorded else (UNLOCKED, lock)
    if is_mine and not at.is_in_doubt:
        return UPDATED, granted(lock, ask, at, anew=False)
    if wish is Wish.UPDATE:
        return (HELD_BY_OTHER if is_recorded else NOT_HELD), lock
    if lock.is_out(at.now) or at.now < at.settled_at:
        return HELD_BY_OTHER, lock
    return (GRABBED if is_recorded else OK), granted(lock, ask, at, anew=True)


def handle_plain(table: LockTable, name: str, wish: Wish, client: str, lease_ms: int, now: int) -> PlainAnswer:
    """One request on a table."""
    word, lock = _decide_plain(table.lock(name), wish, client, lease_ms, table.moment(now))
    return word if table.put(lock) else NO_ROOM
