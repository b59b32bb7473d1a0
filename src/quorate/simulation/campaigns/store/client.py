"""The simulated clients of the two-node replicated key-value store on one node.

They write, read, claim names (named locks), and keep a lease alive as a database primary does. They also check the
replies that they get, and raise `Violation` on a wrong one.
"""

from __future__ import annotations

import random

import msgspec

from quorate.core.store import effects as fx
from quorate.core.store import events as ev
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.store import requests as rq
from quorate.model.store.entries import Compare, Put, Refill, Transaction
from quorate.simulation.world import Violation

from .interfaces import Node, Pair

NAMES = ("backup", "report", "sync")
TTL_MS = 6000
STEADY_NS = 10 * SECOND  # for this long after a fault of its own, a node may refuse a renewal


class Question(msgspec.Struct, frozen=True):
    """A client request that awaits its reply."""

    request: rq.Request
    floor: int  # the highest revision that any client had seen when it was sent
    at: int


class Client:
    """Sends random requests to the store of one node, and checks the replies."""

    def __init__(self, node: Node, pair: Pair, rng: random.Random) -> None:
        self.node, self._pair, self._rng, self._world = node, pair, rng, pair.world
        self._number = 0
        self._open: dict[int, Question] = {}
        self.claims: dict[str, str] = {}  # the claims that were granted to this node -> its boot at that time
        self._seen = 0  # the last revision that this node has returned
        self._lease = 0
        self._expired: set[int] = set()
        self.count = 0  # the number of acknowledged changes
        self.refused = 0

    def begin(self) -> None:
        """Start with a new store process. The outcome of the requests to the previous process is unknown."""
        self._open.clear()
        self._lease = 0
        self.claims = {name: boot for name, boot in self.claims.items() if boot == self.node.boot}
        self._send_random_request(self.node.life)
        self._renew(self.node.life)

    def _send_random_request(self, life: int) -> None:
        if self.node.life != life:
            return
        draw = self._rng.random()
        if draw < 0.45:
            key = b"k%d" % self._rng.randrange(3)
            self._ask(rq.Do(Transaction((), (Put(key, b"%s-%d" % (self.node.boot.encode(), self._number)),))))
        elif draw < 0.7:
            self._ask(rq.Read(b"k", b"l", is_fresh=self._rng.random() < 0.7))
        elif draw < 0.9:
            self._ask(rq.Claim(self._rng.choice(NAMES)))
        elif self.claims:
            name = self._rng.choice(sorted(self.claims))
            del self.claims[name]
            self._ask(rq.Release(name))
        self._world.after(self._rng.randint(20, 700) * MILLISECOND, lambda: self._send_random_request(life))

    def write_burst(self, times: int) -> None:
        """Send a burst of writes."""
        for _ in range(times if self.node.is_running else 0):
            self._ask(rq.Do(Transaction((), (Put(b"k0", b"%s-%d" % (self.node.boot.encode(), self._number)),))))

    def restore(self) -> None:
        """Restore a backup in three parts."""
        number = self._rng.randrange(1 << 40)
        for part in range(3 if self.node.is_running else 0):
            rows = ((b"k%d" % part, b"restored-%d" % number),)
            self._ask(rq.Restore(Refill(number, rows, part, is_last=part == 2)))

    def forget_lease(self) -> None:
        """Forget the lease, so that the client requests a new one."""
        self._lease = 0

    def _renew(self, life: int) -> None:
        """Renew the lease periodically. Sometimes the renewal comes too late, and the client then requests a new lease."""
        if self.node.life != life:
            return
        self._ask(rq.Renew(self._lease) if self._lease else rq.Grant(TTL_MS))
        pause = 9 * SECOND if self._rng.random() < 0.06 else SECOND
        self._world.after(pause + self._rng.randint(0, 900) * MILLISECOND, lambda: self._renew(life))

    def _ask(self, request: rq.Request) -> None:
        self._number += 1
        self._open[self._number] = Question(request, self._pair.checks.highest_revision, self._world.now)
        self.node.deliver(ev.ClientRequest(self._number, request))

    def on_answer(self, effect: fx.Answer) -> None:
        pending = self._open.pop(effect.number, None)
        if pending is None:
            return
        answer, request, checks = effect.answer, pending.request, self._pair.checks
        if isinstance(answer, rq.Unavailable):
            self.refused += 1
            self._on_refused(request, answer)
            return
        match answer:
            case rq.TransactionDone() | rq.Found():
                is_fresh = isinstance(answer, rq.TransactionDone) or (isinstance(request, rq.Read) and request.is_fresh)
                if is_fresh and answer.revision < pending.floor:
                    raise Violation(
                        "stale", f"{self.node.name} answers from revision {answer.revision} after {pending.floor}"
                    )
                if answer.revision < self._seen:
                    raise Violation(
                        "backwards", f"{self.node.name} answers from revision {answer.revision} after {self._seen}"
                    )
                self._seen = answer.revision
                checks.highest_revision = max(checks.highest_revision, answer.revision)
                if isinstance(answer, rq.TransactionDone):
                    self._on_acknowledged()
            case rq.Claimed(is_mine=True) if isinstance(request, rq.Claim):
                if not any(other.request == rq.Release(request.name) for other in self._open.values()):
                    self._on_claimed(request.name)
            case rq.Claimed():
                self._on_acknowledged()
            case rq.Granted():
                self._on_granted(request, answer, pending.at)

    def _on_acknowledged(self) -> None:
        self.count += 1
        assert self.node.store is not None
        self._pair.checks.acknowledged = max(self._pair.checks.acknowledged, self.node.store.log.count)

    def _on_claimed(self, name: str) -> None:
        other = self._pair.clients[self.node.peer.name]
        if other.claims.get(name) == self.node.peer.boot and self.node.peer.is_on:
            raise Violation("two-holders", f"{self.node.name} gets the claim {name}, which {self.node.peer.name} has")
        self.claims[name] = self.node.boot

    def _on_granted(self, request: rq.Request, answer: rq.Granted, asked_at: int) -> None:
        checks = self._pair.checks
        if answer.ttl_ms < 0:
            if self._world.now < checks.lease_deadlines.get(answer.lease, 0):
                raise Violation("lease-ended", f"{self.node.name} does not renew the lease {answer.lease} before its expiry")
            self._expired.add(answer.lease)
            self._lease = 0
            return
        if answer.lease in self._expired:
            raise Violation("lease-returns", f"{self.node.name} renews the lease {answer.lease}, which was gone")
        checks.lease_deadlines[answer.lease] = self._world.now + answer.ttl_ms * MILLISECOND
        if isinstance(request, rq.Grant):
            self._lease = answer.lease
            checks.owners[answer.lease] = (self.node, self.node.boot)
            key = b"leader/%s/%d" % (self.node.name.encode(), answer.lease)
            checks.lease_of[key] = answer.lease
            self._ask(rq.Do(Transaction((Compare(key, "created", 0),), (Put(key, b"", answer.lease),))))

    def _on_refused(self, request: rq.Request, answer: rq.Unavailable) -> None:
        is_calm = not self.node.has_fault and self._world.now - self.node.last_fault_at > STEADY_NS
        if isinstance(request, rq.Renew) and answer.code != "lease-ending" and is_calm:
            raise Violation(
                "renewal-refused",
                f"{self.node.name} does not renew a lease ({answer.code}), though only its peer was lost",
            )
