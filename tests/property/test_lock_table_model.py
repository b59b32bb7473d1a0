"""Test the lock table against clients that rely on their grants, each by its own clock.

Requests and answers are delayed or lost. The service crashes before or after a write and restarts with any boot clock,
and old copies of its disk are restored. No two clients may ever believe at the same instant that they hold the lock.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec
import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from quorate.arbiter_servers.core import locks as table
from quorate.arbiter_servers.core.locks import Lock, LockOutcome, LockRequest, LockTable
from quorate.model.arbiters import Operation
from quorate.model.arbiters.lease import usable_ms
from tests.examples import at_least

MS = 1_000_000
DRIFT_PPM = 10_000
CLIENTS = ("a", "b", "c")
LONGEST_MS = 8_000


class Client(msgspec.Struct):
    """A client whose clock advances `rate` milliseconds per million real ones."""

    name: str
    rate: int
    token: int = 0
    believes_until: int = 0  # by its own clock
    lineage: int = 0
    epoch: int = 0

    def clock(self, real_ms: int) -> int:
        return real_ms * self.rate // 1_000_000


class Flight(msgspec.Struct):
    client: Client
    request: LockRequest
    asked_at: int  # the client's clock
    answer: tuple[LockOutcome, int] | None = None
    is_void: bool = False  # the client no longer waits for the answer


class Locks(RuleBasedStateMachine):
    @initialize(
        rates=st.tuples(*[st.integers(1_000_000 - DRIFT_PPM // 2, 1_000_000 + DRIFT_PPM // 2)] * 4),
        base=st.integers(0, 10**9),
    )
    def begin(self, rates: tuple[int, int, int, int], base: int) -> None:
        # The declared drift is the maximum difference between two clocks.
        self.real_ms = 0
        self.clients = [Client(name=name, rate=rate) for name, rate in zip(CLIENTS, rates, strict=False)]
        self.service_rate, self.base = rates[3], base
        self.disk: dict[str, Lock] = {}
        self.backup: dict[str, Lock] = {}
        self.is_old = False
        self.disk_token = 0
        self.flights: list[Flight] = []
        self.tokens: dict[int, str] = {}
        self.newest = 0
        self.record = (0, 0)
        self.start()

    def start(self) -> None:
        settle_ms = LONGEST_MS if self.is_old else 0
        self.table = LockTable(
            locks=self.disk.values(), last_token=self.disk_token, now=self.now(), settle_ms=settle_ms
        )

    def now(self) -> int:
        return (self.base + self.real_ms) * self.service_rate  # ns, near enough

    @rule(ms=st.one_of(st.integers(0, 50), st.integers(0, 12_000)))
    def time_passes(self, ms: int) -> None:
        self.real_ms += ms

    @rule(
        who=st.integers(0, 2),
        operation=st.sampled_from(
            (Operation.ACQUIRE, Operation.ACQUIRE, Operation.RENEW, Operation.RELEASE, Operation.LOOK)
        ),
        ttl_ms=st.sampled_from((1_000, 4_000, 8_000)),
        newer=st.sampled_from((0, 0, 0, 1)),
    )
    def asks(self, who: int, operation: Operation, ttl_ms: int, newer: int) -> None:
        client = self.clients[who]
        client.epoch += newer
        has_lease = client.clock(self.real_ms) < client.believes_until or operation is Operation.RELEASE
        if operation is Operation.RELEASE:
            client.believes_until = 0  # the client stops before it releases
            for flight in self.flights:
                flight.is_void = flight.is_void or flight.client is client
        request = LockRequest(
            lock="web",
            operation=operation,
            owner=client.name,
            ttl_ms=ttl_ms,
            epoch=client.epoch,
            lineage=client.lineage,
            token=client.token if has_lease else 0,
        )
        self.flights.append(Flight(client, request, client.clock(self.real_ms)))

    @rule(which=st.integers(0, 20), is_written=st.booleans(), crashes=st.sampled_from((False, False, False, True)))
    def is_decided(self, which: int, is_written: bool, crashes: bool) -> None:
        waiting = [flight for flight in self.flights if flight.answer is None]
        if not waiting:
            return
        flight = waiting[which % len(waiting)]
        reply = self.table.handle(flight.request, self.now())
        changed = self.table.take_changes()
        if crashes or not is_written:
            if is_written:
                self.write(reply.lock)
            if crashes:
                self.flights.remove(flight)  # never answered
                self.start()
            else:
                self.table.undo(changed)
                self.flights.remove(flight)
            return
        self.write(reply.lock)
        flight.answer = (reply.outcome, reply.lock.token)
        assert (reply.lock.lineage, reply.lock.epoch) >= self.record
        self.record = (reply.lock.lineage, reply.lock.epoch)
        if reply.outcome is LockOutcome.GRANTED:
            assert self.tokens.setdefault(reply.lock.token, flight.client.name) == flight.client.name
            assert reply.lock.token >= self.newest
            self.newest = reply.lock.token

    @rule(
        who=st.integers(0, 2),
        operation=st.sampled_from((Operation.ACQUIRE, Operation.RENEW)),
        ttl_ms=st.sampled_from((1_000, 8_000)),
        ms=st.integers(0, 2_000),
    )
    def asks_and_hears_at_once(self, who: int, operation: Operation, ttl_ms: int, ms: int) -> None:
        self.asks(who, operation, ttl_ms, 0)
        flight = self.flights[-1]
        others, self.flights = self.flights[:-1], [flight]
        self.is_decided(0, True, False)
        self.hears(0, False)
        self.flights = others
        self.real_ms += ms

    def write(self, lock: Lock) -> None:
        self.is_old = self.is_old and self.now() < self.table.restart_wait_ends_at
        self.disk_token = self.table.last_token
        if lock.owner:
            if "web" in self.disk and self.disk["web"].owner != lock.owner:
                self.backup = dict(self.disk)
            self.disk["web"] = msgspec.structs.replace(lock, expires_at=0)  # clock readings are meaningless on disk

    @rule(base=st.integers(0, 10**9), is_put_back=st.booleans())
    def restarts(self, base: int, is_put_back: bool) -> None:
        """Restart the service. Restoring a backup outlasts every pending request, and tokens continue from the wall
        clock.
        """
        self.base = base
        if is_put_back:
            self.flights = [flight for flight in self.flights if flight.answer is not None]
            self.disk, self.disk_token = dict(self.backup), self.table.last_token
            self.record = (0, 0)
            self.is_old = True
        self.start()

    @rule(which=st.integers(0, 20), is_lost=st.booleans())
    def hears(self, which: int, is_lost: bool) -> None:
        answered = [flight for flight in self.flights if flight.answer is not None]
        if not answered:
            return
        flight = answered[which % len(answered)]
        self.flights.remove(flight)
        assert flight.answer is not None
        outcome, token = flight.answer
        client = flight.client
        if is_lost or flight.is_void or outcome is not LockOutcome.GRANTED or token < client.token:
            return
        client.token = token
        until = flight.asked_at + usable_ms(flight.request.ttl_ms, DRIFT_PPM)
        client.believes_until = max(client.believes_until, until)

    @invariant()
    def at_most_one_believes(self) -> None:
        believers = [client.name for client in self.clients if client.clock(self.real_ms) < client.believes_until]
        assert len(believers) <= 1, believers


TestLocks = Locks.TestCase
TestLocks.settings = at_least(100, stateful_step_count=40, deadline=None)


def _forgets_at_restart(patch: pytest.MonkeyPatch) -> None:
    original = LockTable.__init__

    def forgetful(self: LockTable, **fields: object) -> None:
        original(self, **fields)  # type: ignore[arg-type]
        self.restart_wait_ends_at = 0
        self._locks = {name: msgspec.structs.replace(lock, expires_at=0) for name, lock in self._locks.items()}

    patch.setattr(LockTable, "__init__", forgetful)


def _gives_tokens_again(patch: pytest.MonkeyPatch) -> None:
    original = table.grant_lease
    patch.setattr(
        table,
        "grant_lease",
        lambda *given, new_token: msgspec.structs.replace(
            original(*given, new_token=new_token), token=given[0].token or 1
        ),
    )


def _renews_for_anybody(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        table,
        "_renew",
        lambda lock, request, at: table.LockReply(
            outcome=LockOutcome.GRANTED, lock=table.grant_lease(lock, request, at, new_token=False)
        ),
    )


def _forgets_epochs(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(table, "is_stale", lambda lock, request: False)


def _shortens_leases(patch: pytest.MonkeyPatch) -> None:
    original = table.grant_lease
    patch.setattr(
        table,
        "grant_lease",
        lambda *given, new_token: msgspec.structs.replace(
            original(*given, new_token=new_token),
            expires_at=given[2].now + given[1].ttl_ms * MS,
            lease_ms=given[1].ttl_ms,
        ),
    )


@pytest.mark.parametrize("plant", [_forgets_at_restart, _gives_tokens_again, _renews_for_anybody, _shortens_leases])
def test_a_mutant_is_found(plant: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch):
    plant(monkeypatch)
    eager = settings(
        max_examples=2_000,
        stateful_step_count=80,
        deadline=None,
        phases=(Phase.generate,),
        database=None,
        suppress_health_check=list(HealthCheck),
        print_blob=False,
        derandomize=True,
        report_multiple_bugs=False,
    )
    with pytest.raises(AssertionError):
        run_state_machine_as_test(Locks, settings=eager)


def test_a_mutant_that_random_steps_rarely_expose_is_found_by_a_fixed_scenario(monkeypatch: pytest.MonkeyPatch):
    def older_settings_come_after_newer_ones() -> None:
        locks = Locks()
        locks.begin((1_000_000,) * 4, 0)
        for who, newer in ((0, 1), (1, 0)):
            locks.asks(who, Operation.ACQUIRE, 1_000, newer)
            locks.is_decided(0, True, False)
            locks.hears(0, False)
            locks.at_most_one_believes()
            locks.time_passes(12_000)

    older_settings_come_after_newer_ones()
    _forgets_epochs(monkeypatch)
    with pytest.raises(AssertionError):
        older_settings_come_after_newer_ones()
