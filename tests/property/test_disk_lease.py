"""Test that the lease of a quorum disk never has two holders.

Reads and writes happen in any order and may be late, torn or lost. Nodes may pause or restart at any point, and their
clocks drift up to the declared limit.

The disk is a byte array. Writes go through the real codec, and a torn write stores only half a block. As in the core, a
node relies on a grant from the time of its request, for the lease minus the drift.
"""

from __future__ import annotations

import random

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from quorate.core.arbitration import disk_format as form
from quorate.core.arbitration import disk_lease
from quorate.core.arbitration.disk import (
    DiskDone,
    DiskNode,
    DiskOpened,
    DiskReply,
    Event,
    QuestionReceived,
    ReadSlots,
    Setup,
    TimerFired,
    Write,
)
from quorate.core.arbitration.disk_format import Fault, Header, Record
from quorate.model.arbiters import Operation, Question, Verdict
from quorate.model.ids import MILLISECOND
from tests.examples import at_least

LEASE_MS = 4_000
DRIFT_PPM = 10_000
BLOCK = 512


class Node(msgspec.Struct):
    """A simulated node. `rate` is the number of nanoseconds that its clock advances per million true nanoseconds."""

    slot: int
    rate: int
    machine: DiskNode
    boot: int = 1
    timers: dict[str, int] = msgspec.field(default_factory=dict)
    pending: Write | ReadSlots | None = None
    asked_at: dict[int, int] = msgspec.field(default_factory=dict)
    believes_until: int = -1  # by its own clock
    token: int = 0
    epoch: int = 1


class World:
    """The disk and its nodes. True time is in nanoseconds, and each node's clock drifts within the declared limit."""

    def __init__(self, count: int, rates: list[int]) -> None:
        self.true = 0
        self.header = Header(
            disk=b"d" * 16,
            key=b"o" * 32,
            block_bytes=BLOCK,
            cluster="c",
            created_at=0,
            base_term=1000,
            nodes=tuple(range(1, count + 1)),
        )
        self.disk = bytearray(form.disk_bytes(BLOCK))
        for slot in range(count):
            blank = Record(node_id=slot + 1, boot=form.NO_BOOT)
            for copy in (0, 1):
                self._put(slot, copy, form.encode_record(blank, slot, self.header))
        self.nodes = [Node(slot=slot, rate=rates[slot], machine=self._machine(slot, 1)) for slot in range(count)]
        self.grants: list[tuple[int, int, int]] = []  # (token, slot, boot)
        self.key = 0
        for node in self.nodes:
            self.give(node, DiskOpened())

    def _machine(self, slot: int, boot: int) -> DiskNode:
        names = tuple(f"n{node}" for node in self.header.nodes)
        return DiskNode(
            Setup(
                arbiter="disk",
                header=self.header,
                slot=slot,
                boot=self._boot(slot, boot),
                names=names,
                interval_ms=500,
                timeout_ms=3_000,
                watch_ms=3_000,
                drift_ppm=DRIFT_PPM,
            )
        )

    def _boot(self, slot: int, boot: int) -> bytes:
        return form.boot_digest(f"{slot}-{boot}")

    def _put(self, slot: int, copy: int, data: bytes) -> None:
        at = form.record_at(BLOCK, slot, copy)
        self.disk[at : at + len(data)] = data

    def clock(self, node: Node, true: int | None = None) -> int:
        return (self.true if true is None else true) * node.rate // 1_000_000

    def give(self, node: Node, event: Event) -> None:
        for effect in node.machine.handle(event, self.clock(node)):
            if isinstance(effect, Write | ReadSlots):
                assert node.pending is None, "two operations at one time"
                node.pending = effect
            elif isinstance(effect, DiskReply):
                self.replied(node, effect)
            elif type(effect).__name__ == "Alarm":
                node.timers[effect.name] = effect.at

    def replied(self, node: Node, reply: DiskReply) -> None:
        asked_at = node.asked_at.pop(reply.client)
        if reply.answer.verdict is Verdict.GRANTED:
            believed = asked_at + LEASE_MS * MILLISECOND * (1_000_000 - DRIFT_PPM) // 1_000_000
            node.believes_until = max(node.believes_until, believed)
            node.token = reply.answer.token
            self.grants.append((reply.answer.token, node.slot, node.boot))
        elif reply.answer.verdict is Verdict.FREE:
            node.believes_until = -1

    def ask(self, number: int, operation: Operation) -> None:
        node = self.nodes[number]
        self.key += 1
        if operation is Operation.RELEASE:
            node.believes_until = -1  # a node stops its services before it releases
        node.asked_at[self.key] = self.clock(node)
        question = Question(
            arbiter="disk",
            key=self.key,
            operation=operation,
            cluster="c",
            holder=f"n{node.slot + 1}",
            epoch=node.epoch,
            lineage=1,
            lease_ms=LEASE_MS,
        )
        self.give(node, QuestionReceived(client=self.key, question=question))

    def land(self, number: int, how: str) -> None:
        """Finish the pending operation.

        `how` is "whole" (success), "torn" (half written, reported as failed), "lost" (not written, reported as failed)
        or "late" (written, but reported as failed).
        """
        node = self.nodes[number]
        pending, node.pending = node.pending, None
        if pending is None:
            return
        if isinstance(pending, Write):
            data = form.encode_record(pending.record, node.slot, self.header)
            if how == "torn":
                at = form.record_at(BLOCK, node.slot, pending.copy)
                data = data[:256] + bytes(self.disk[at + 256 : at + BLOCK])
            if how != "lost":
                self._put(node.slot, pending.copy, data)
            self.give(node, DiskDone(key=pending.key, error="" if how == "whole" else "input/output error"))
        elif how == "whole":
            self.give(node, DiskDone(key=pending.key, slots=self.slots()))
        else:
            self.give(node, DiskDone(key=pending.key, error="input/output error"))

    def slots(self) -> tuple[Record | Fault, ...]:
        records = []
        for slot, node in enumerate(self.header.nodes):
            copies = [bytes(self.disk[form.record_at(BLOCK, slot, c) :][:BLOCK]) for c in (0, 1)]
            records.append(form.read_record(copies, slot, node, self.header))
        return tuple(records)

    def restart(self, number: int, new_boot: bool) -> None:
        """Restart the disk process and drop its pending operation. After a new boot the node also holds nothing."""
        node = self.nodes[number]
        node.pending = None
        node.asked_at.clear()
        node.timers.clear()
        if new_boot:
            node.boot += 1
            node.believes_until = -1
        node.machine = self._machine(number, node.boot)
        self.give(node, DiskOpened())

    def advance(self, duration: int) -> None:
        """Advance time and fire due timers, even on a node that has an operation in flight."""
        self.true += duration
        for node in self.nodes:
            for name, at in sorted(node.timers.items(), key=lambda item: item[1]):
                if at <= self.clock(node) and node.timers.get(name) == at:
                    del node.timers[name]
                    self.give(node, TimerFired(name=name))

    def holders(self) -> list[int]:
        return [node.slot for node in self.nodes if self.clock(node) < node.believes_until]

    def check(self) -> None:
        assert len(self.holders()) <= 1, f"two holders: {self.holders()}"
        owners: dict[int, tuple[int, int]] = {}
        for token, slot, boot in self.grants:
            assert owners.setdefault(token, (slot, boot)) == (slot, boot), f"one token, two owners: {self.grants}"

    def settle(self, number: int, paused: int = -1) -> None:
        """Run without faults while one node requests the lease, which it must get in bounded time. `paused`
        is frozen.
        """
        for _ in range(120):
            for other, node in enumerate(self.nodes):
                for _ in range(3):
                    if node.pending is not None and other != paused:
                        self.land(other, "whole")
            self.advance(100 * MILLISECOND)
            self.check()
            node = self.nodes[number]
            if not node.asked_at:
                if self.clock(node) < node.believes_until:
                    return
                self.ask(number, Operation.ACQUIRE)
        raise AssertionError("nobody asks but one, the disk works, and it is not granted")


OPERATIONS = st.sampled_from([Operation.ACQUIRE, Operation.ACQUIRE, Operation.RENEW, Operation.RELEASE, Operation.LOOK])
NUMBER = st.integers(0, 2)
STEPS = st.one_of(
    st.tuples(st.just("ask"), NUMBER, OPERATIONS),
    st.tuples(st.just("land"), NUMBER, st.just("whole")),
    st.tuples(st.just("land"), NUMBER, st.just("whole")),
    st.tuples(st.just("land"), NUMBER, st.just("whole")),
    st.tuples(st.just("land"), NUMBER, st.sampled_from(["torn", "lost", "late"])),
    st.tuples(st.just("pass"), NUMBER, st.sampled_from([1, 20, 60, 500, 2_500, 4_100, 9_000])),
    st.tuples(st.just("rush"), NUMBER, st.integers(1, 12)),
    st.tuples(st.just("restart"), NUMBER, st.booleans()),
)
RATES = st.lists(st.sampled_from([990_000, 1_000_000, 1_010_000]), min_size=3, max_size=3)


def run(count: int, rates: list[int], steps: list[tuple[str, int, object]]) -> World:
    world = World(count, rates)
    for what, number, argument in steps:
        number %= count
        if what == "ask":
            world.ask(number, argument)  # type: ignore[arg-type]
        elif what == "land":
            world.land(number, str(argument))
        elif what == "pass":
            world.advance(int(argument) * MILLISECOND)  # type: ignore[call-overload]
        elif what == "rush":
            for _ in range(int(argument)):  # type: ignore[call-overload]
                world.land(number, "whole")
                world.advance(MILLISECOND)
        else:
            world.restart(number, bool(argument))
        world.check()
    return world


@at_least(120)
@given(st.integers(2, 3), RATES, st.lists(STEPS, max_size=120))
def test_never_two_holders(count: int, rates: list[int], steps: list[tuple[str, int, object]]) -> None:
    world = run(count, rates, steps)
    world.settle(0)
    assert world.holders() == [0]


@at_least(100)
@given(RATES, st.lists(st.tuples(st.integers(0, 1), st.integers(1, 3)), min_size=20, max_size=80), st.booleans())
def test_two_nodes_acquire_at_once(rates: list[int], turns: list[tuple[int, int]], lapsed: bool) -> None:
    """Their operations interleave in any order. They never both hold the lease, and in the end one does."""
    world = World(2, rates)
    for number in (0, 1):
        while world.nodes[number].pending is not None:
            world.land(number, "whole")
    if lapsed:
        world.settle(0)
        world.advance(9_000 * MILLISECOND)
    world.ask(0, Operation.ACQUIRE)
    world.ask(1, Operation.ACQUIRE)
    for number, times in turns:
        for _ in range(times):
            world.land(number, "whole")
        world.advance(7 * MILLISECOND)
        world.check()
    assert len({slot for token, slot, _ in world.grants if token == max(world.grants)[0]} if world.grants else {0}) == 1
    world.settle(1)
    assert world.holders() == [1]


def test_a_contender_that_pauses_between_read_and_write_is_too_late() -> None:
    """The contender has read that the lease expired. The holder renews it during the pause, so the ballot must fail."""
    world = World(2, [1_000_000] * 3)
    world.settle(0)
    for _ in range(20):
        world.advance(500 * MILLISECOND)
        world.land(1, "whole")
        world.land(1, "whole")
    world.ask(1, Operation.ACQUIRE)
    while not (isinstance(world.nodes[1].pending, Write) and world.nodes[1].pending.record.ballot_term > 1001):
        world.land(1, "whole")
    world.settle(0, paused=1)  # the holder can renew, because nobody has started the next term on the disk
    assert world.nodes[0].token == 1001
    for _ in range(8):
        world.land(1, "whole")
        world.check()
    assert world.holders() == [0]
    assert [slot for _, slot, _ in world.grants].count(1) == 0


def seeds_find(count: int = 400) -> bool:
    """Return whether random steps on two nodes with maximal clock drift produce two holders."""
    for seed in range(count):
        rng = random.Random(seed)
        steps: list[tuple[str, int, object]] = []
        for _ in range(150):
            kind = rng.choices(["ask", "land", "pass", "rush"], [3, 6, 2, 2])[0]
            argument: object = {
                "ask": Operation.ACQUIRE,
                "land": "whole",
                "pass": rng.choice([1, 20, 60, 500, 4_100, 9_000]),
                "rush": rng.randrange(1, 12),
            }[kind]
            steps.append((kind, rng.randrange(2), argument))
        try:
            run(2, [1_010_000, 990_000, 1_000_000], steps)
        except AssertionError:
            return True
    return False


def unchallenged(self: disk_lease.Lease, me: Record, look: disk_lease.Look, question: Question) -> disk_lease.LeaseStep:
    self._stage = disk_lease.LeaseStage.IDLE
    return self._finish_request(me, self._answer(me, question, Verdict.GRANTED, "", token=me.decided_term))


BUGS = {
    "a claim does not look for a ballot": ("_on_claim_written", unchallenged),
    "a ballot does not look for a higher one": ("_is_outbid", lambda self, me, look: False),
    "a ballot does not look for a newer claim": (
        "_start_ballot",
        lambda self, me, look, is_holder: STAND(self, me, look, is_holder=True),
    ),
}
STAND = disk_lease.Lease._start_ballot


@pytest.mark.parametrize("bug", BUGS)
def test_the_checks_find_each_mutant(bug: str, monkeypatch: pytest.MonkeyPatch) -> None:
    name, replacement = BUGS[bug]
    monkeypatch.setattr(disk_lease.Lease, name, replacement)
    assert seeds_find()


def test_the_same_steps_find_nothing_in_the_real_algorithm() -> None:
    assert not seeds_find(60)


def test_a_slow_holder_and_a_fast_contender(monkeypatch: pytest.MonkeyPatch) -> None:
    """At maximal drift, the contender waits until the holder has given up. Without the drift allowance it does not."""

    def taken_over() -> int:
        world = World(2, [990_000, 1_010_000])
        for number in (1, 0):
            while world.nodes[number].pending is not None:
                world.land(number, "whole")
        world.settle(0)
        world.ask(0, Operation.RENEW)
        world.ask(1, Operation.LOOK)
        for number in (0, 0, 0, 0, 1, 1, 1, 1):  # claimed and seen in the same instant
            world.land(number, "whole")
        while world.holders() != [1]:
            world.advance(10 * MILLISECOND)
            if not world.nodes[1].asked_at:
                world.ask(1, Operation.ACQUIRE)
            for _ in range(10):
                world.land(1, "whole")
            world.check()
        return world.true

    assert taken_over() > 0
    monkeypatch.setattr(disk_lease, "drift_adjusted_ms", lambda duration_ms, drift_ppm: duration_ms)
    with pytest.raises(AssertionError, match="two holders"):
        taken_over()


def test_the_wait_is_stretched_by_the_drift_of_both_clocks() -> None:
    assert disk_lease.drift_adjusted_ms(10_000, 10_000) == 10_203  # 10 s on a clock 1 % slow, counted by one 1 % fast
