"""The simulated clients of the store on one node.

They write, read, claim names (named locks), and keep a lease alive as a database primary does. They also check the
replies that they get.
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

from .parts import Node, Pair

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

    def __init__(self, node: Node, pair: Pair, luck: random.Random) -> None:
        self.node, self._pair, self._luck, self._world = node, pair, luck, pair.world
        self._number = 0
        self._open: dict[int, Question] = {}
        self.believes: dict[str, str] = {}  # the claims that were granted to this node -> its boot at that time
        self._seen = 0  # the last revision that this node has returned
        self._lease = 0
        self._gone: set[int] = set()
        self.count = 0  # the number of acknowledged changes
        self.refused = 0

    def begin(self) -> None:
        """Start with a new store process. The outcome of the requests to the previous process is unknown."""
        self._open.clear()
        self._lease = 0
        self.believes = {name: boot for name, boot in self.believes.items() if boot == self.node.boot}
        self._go_on(self.node.life)
        self._renew(self.node.life)

    def _go_on(self, life: int) -> None:
        if self.node.life != life:
            return
        draw = self._luck.random()
        if draw < 0.45:
            key = b"k%d" % self._luck.randrange(3)
            self._ask(rq.Do(Transaction((), (Put(key, b"%s-%d" % (self.node.boot.encode(), self._number)),))))
        elif draw < 0.7:
            self._ask(rq.Read(b"k", b"l", is_fresh=self._luck.random() < 0.7))
        elif draw < 0.9:
            self._ask(rq.Claim(self._luck.choice(NAMES)))
        elif self.believes:
            name = self._luck.choice(sorted(self.believes))
            del self.believes[name]
            self._ask(rq.Release(name))
        self._world.after(self._luck.randint(20, 700) * MILLISECOND, lambda: self._go_on(life))

    def hurry(self, times: int) -> None:
        """Send a burst of writes."""
        for _ in range(times if self.node.is_running else 0):
            self._ask(rq.Do(Transaction((), (Put(b"k0", b"%s-%d" % (self.node.boot.encode(), self._number)),))))

    def restore(self) -> None:
        """Restore a backup in three parts."""
        number = self._luck.randrange(1 << 40)
        for place in range(3 if self.node.is_running else 0):
            rows = ((b"k%d" % place, b"restored-%d" % number),)
            self._ask(rq.Restore(Refill(number, rows, place, is_last=place == 2)))

    def forget_lease(self) -> None:
        """Forget the lease, so that the client requests a new one."""
        self._lease = 0

    def _renew(self, life: int) -> None:
        """Renew the lease periodically. Sometimes the renewal comes too late, and the client then requests a new lease."""
        if self.node.life != life:
            return
        self._ask(rq.Renew(self._lease) if self._lease else rq.Grant(TTL_MS))
        pause = 9 * SECOND if self._luck.random() < 0.06 else SECOND
        self._world.after(pause + self._luck.randint(0, 900) * MILLISECOND, lambda: self._renew(life))

    def _ask(self, request: rq.Request) -> None:
        self._number += 1
        self._open[self._number] = Question(request, self._pair.checks.answered, self._world.now)
        self.node.happens(ev.Asked(self._number, request))

    def answered(self, effect: fx.Answer) -> None:
        question = self._open.pop(effect.number, None)
        if question is None:
            return
        answer, request, checks = effect.answer, question.request, self._pair.checks
        if isinstance(answer, rq.Unavailable):
            self.refused += 1
            self._refused(request, answer)
            return
        match answer:
            case rq.TransactionDone() | rq.Found():
                is_fresh = isinstance(answer, rq.TransactionDone) or (isinstance(request, rq.Read) and request.is_fresh)
                if is_fresh and answer.revision < question.floor:
                    raise Violation(
                        "stale", f"{self.node.name} answers from revision {answer.revision} after {question.floor}"
                    )
                if answer.revision < self._seen:
                    raise Violation(
                        "backwards", f"{self.node.name} answers from revision {answer.revision} after {self._seen}"
                    )
                self._seen = answer.revision
                checks.answered = max(checks.answered, answer.revision)
                if isinstance(answer, rq.TransactionDone):
                    self._acknowledged()
            case rq.Claimed(is_mine=True) if isinstance(request, rq.Claim):
                if not any(each.request == rq.Release(request.name) for each in self._open.values()):
                    self._claimed(request.name)
            case rq.Claimed():
                self._acknowledged()
            case rq.Granted():
                self._granted(request, answer, question.at)

    def _acknowledged(self) -> None:
        self.count += 1
        assert self.node.store is not None
        self._pair.checks.acknowledged = max(self._pair.checks.acknowledged, self.node.store.log.count)

    def _claimed(self, name: str) -> None:
        other = self._pair.clients[self.node.peer.name]
        if other.believes.get(name) == self.node.peer.boot and self.node.peer.is_on:
            raise Violation("two-holders", f"{self.node.name} gets the claim {name}, which {self.node.peer.name} has")
        self.believes[name] = self.node.boot

    def _granted(self, request: rq.Request, answer: rq.Granted, asked_at: int) -> None:
        checks = self._pair.checks
        if answer.ttl_ms < 0:
            if self._world.now < checks.ends.get(answer.lease, 0):
                raise Violation("lease-ended", f"{self.node.name} does not renew the lease {answer.lease} in its time")
            self._gone.add(answer.lease)
            self._lease = 0
            return
        if answer.lease in self._gone:
            raise Violation("lease-returns", f"{self.node.name} renews the lease {answer.lease}, which was gone")
        checks.ends[answer.lease] = self._world.now + answer.ttl_ms * MILLISECOND
        if isinstance(request, rq.Grant):
            self._lease = answer.lease
            checks.owners[answer.lease] = (self.node, self.node.boot)
            key = b"leader/%s/%d" % (self.node.name.encode(), answer.lease)
            checks.lease_of[key] = answer.lease
            self._ask(rq.Do(Transaction((Compare(key, "created", 0),), (Put(key, b"", answer.lease),))))

    def _refused(self, request: rq.Request, answer: rq.Unavailable) -> None:
        is_calm = not self.node.has_trouble and self._world.now - self.node.troubled_at > STEADY_NS
        if isinstance(request, rq.Renew) and answer.code != "lease-ending" and is_calm:
            raise Violation(
                "renewal-refused",
                f"{self.node.name} does not renew a lease ({answer.code}), though only its peer was lost",
            )
