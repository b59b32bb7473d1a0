"""Tests for a grant that is held permanently (`hold`), with several members, their log and one exclusive
arbiter.

The DC of a partition is its first member, and is never the member that runs the services at the start.
"""

from __future__ import annotations

from collections import deque

from quorate.core import effects as fx
from quorate.core.arbitration.facts import ArbitrationFacts
from quorate.core.arbitration.machine import Arbitration
from quorate.core.lost_nodes.node import LostNode
from quorate.core.quorum.rights import Electorate
from quorate.model.arbiters import Arbiter, Operation
from quorate.model.entries import ArbiterGrant
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.arbiters import ArbiterModel

LOCK = Arbiter(name="lock", kind="lock", always_holds_grant=True)
SETTLED_MS = 3 * LOCK.interval_ms


class Cluster:
    """A cluster with one arbiter. All members know that `serving` is the one that runs the services."""

    def __init__(self, *names: str, serving: str) -> None:
        self.now = 1_000 * SECOND
        self.names = names
        self.serving = serving
        self.model = ArbiterModel(arbiter=LOCK)
        self.electorate = Electorate(votes=dict.fromkeys(names, 1), arbiter_votes=1)
        self.sides: dict[str, tuple[str, ...]] = {}
        self.epoch = 0
        self.timers: dict[str, int] = {}
        self.asked: list[tuple[str, Operation]] = []
        self.least: dict[str, int] = {}  # the fewest arbiter votes that each member counted since this was cleared
        self.released_early = 0
        self.deaf: set[str] = set()  # members that the log does not reach, unnoticed so far
        self.machines = {name: self._machine(name) for name in names}
        self.view(names)

    def _machine(self, name: str) -> Arbitration:
        return Arbitration(
            node=name,
            cluster="c",
            arbiters=(LOCK,),
            token_ms=1000,
            electorate=self.electorate,
            epoch_and_lineage=lambda: (self.epoch, 1),
            is_active_member=lambda: self.serving == name,
            all_members_have_entry=lambda index: not self.deaf.intersection(self.sides[name]),
        )

    def view(self, *sides: tuple[str, ...]) -> None:
        self.epoch += 1
        self.sides = {name: partition for partition in sides for name in partition}
        for name in self.sides:
            self._carry_out(name, self.machines[name].on_view_changed(self.now))
        for name, partition in self.sides.items():
            facts = ArbitrationFacts(
                synced=True,
                is_dc=partition[0] == name,
                votes=len(partition),
                max_member_votes=1,
                has_all_voters=len(partition) == len(self.names),
                members=partition,
                lost_nodes=tuple(LostNode(name=other, boot_id="b") for other in self.names if other not in partition),
            )
            self._carry_out(name, self.machines[name].update_facts(facts, self.now))

    def restart(self, name: str) -> None:
        """Restart the manager of a node, which loses all its state."""
        self.machines[name] = self._machine(name)
        self.timers.pop(name, None)
        self.view(*dict.fromkeys(self.sides.values()))

    def leave(self, name: str) -> None:
        self._carry_out(name, self.machines[name].leave(self.now))
        self.timers.pop(name, None)
        self.view(tuple(peer for peer in self.sides[name] if peer != name))

    def _carry_out(self, name: str, effects: list[fx.Effect]) -> None:
        todo = deque((name, effect) for effect in effects)
        while todo:
            by, effect = todo.popleft()
            machine = self.machines[by]
            match effect:
                case fx.AskArbiter(question=question):
                    self.asked.append((by, question.operation))
                    if question.operation is Operation.RELEASE:
                        self.released_early += any(self.counted(member) for member in self.sides[by])
                    answer = self.model.answer(question, by, self.now)
                    todo.extend((by, each) for each in machine.on_answer(answer, self.now))
                case fx.SubmitEntry(entry=entry):
                    assert isinstance(entry, ArbiterGrant)
                    for member in self.sides[by]:
                        if member not in self.deaf:
                            produced = self.machines[member].on_entry_applied(
                                entry, self.now, is_from_this_node=member == by, index=1
                            )
                            todo.extend((member, each) for each in produced)
                case fx.SetTimer(at=at):
                    self.timers[by] = at
        for each in self.sides:
            self.least[each] = min(self.least.get(each, 1), self.counted(each))

    def wait(self, ms: int) -> None:
        end = self.now + ms * MILLISECOND
        while self.timers and min(self.timers.values()) <= end:
            name = min(self.timers, key=lambda each: self.timers[each])
            self.now = max(self.now, self.timers.pop(name))
            self.machines[name].expire(self.now)
            self._carry_out(name, self.machines[name].on_timer(self.now))
        self.now = end

    @property
    def holder(self) -> str:
        return self.model.holder if self.model.is_held_by(self.model.holder, self.now) else ""

    def counted(self, name: str) -> int:
        """Return the votes of the arbiter as this member counts them."""
        return self.machines[name].status(self.now).granted_votes


def test_the_serving_member_holds_the_grant_and_all_count_it() -> None:
    cluster = Cluster("n1", "n2", serving="n2")
    cluster.wait(SETTLED_MS)
    assert cluster.holder == "n2"
    assert {name: cluster.counted(name) for name in cluster.names} == {"n1": 1, "n2": 1}
    assert ("n1", Operation.ACQUIRE) not in cluster.asked


def test_it_follows_the_service_and_is_given_back_when_nobody_counts_it_any_more() -> None:
    cluster = Cluster("n1", "n2", serving="n2")
    cluster.wait(SETTLED_MS)
    for serving in ("n1", "n2"):
        cluster.serving = serving
        cluster.wait(SETTLED_MS)
        assert cluster.holder == serving
        assert cluster.counted("n1") == cluster.counted("n2") == 1
    assert cluster.asked.count(("n1", Operation.RELEASE)) == cluster.asked.count(("n2", Operation.RELEASE)) == 1
    assert cluster.released_early == 0


def test_the_grant_is_not_released_while_a_member_has_missed_its_withdrawal() -> None:
    cluster = Cluster("n1", "n2", serving="n2")
    cluster.wait(SETTLED_MS)
    cluster.deaf, cluster.serving = {"n1"}, "n1"
    cluster.wait(SETTLED_MS)
    assert cluster.counted("n1") == 1 and cluster.counted("n2") == 0
    assert cluster.asked.count(("n2", Operation.RELEASE)) == 0
    cluster.view(("n2",), ("n1",))  # noticed at last; n1 may be late
    cluster.machines["n2"]._arbiter_set.electorate = Electorate(
        votes=dict.fromkeys("abcdefg", 1), arbiter_votes=1
    )  # n2 does not need the grant
    cluster.wait(1_900)  # two token timeouts are 2 s
    assert cluster.asked.count(("n2", Operation.RELEASE)) == 0
    cluster.wait(2_000)
    assert cluster.asked.count(("n2", Operation.RELEASE)) == 1


def test_after_a_split_the_serving_partition_has_the_grant_at_once_and_the_other_is_refused() -> None:
    cluster = Cluster("n1", "n2", serving="n2")
    cluster.wait(SETTLED_MS)
    cluster.view(("n1",), ("n2",))
    assert (cluster.counted("n1"), cluster.counted("n2")) == (0, 1)
    cluster.least.clear()
    cluster.wait(10 * LOCK.lease_ms)
    assert cluster.holder == "n2" and cluster.counted("n1") == 0 and cluster.least["n2"] == 1


def test_two_nodes_that_both_think_they_serve_do_not_both_get_the_grant() -> None:
    cluster = Cluster("n1", "n2", serving="n2")
    cluster.wait(SETTLED_MS)
    cluster.machines["n1"].partition._is_active_member = lambda: True
    cluster.least.clear()
    cluster.wait(10 * LOCK.lease_ms)
    assert cluster.holder == "n2" and cluster.least == {"n1": 1, "n2": 1}, (
        "the refusal of one ends nothing of the other's"
    )


def test_a_holder_that_is_not_the_dc_of_its_side_goes_on() -> None:
    """The partition shrinks to three of four nodes, then two. It needs the arbiter's vote, so the grant must be held
    without a gap.
    """
    cluster = Cluster("n1", "n2", "n3", "n4", serving="n3")
    cluster.wait(SETTLED_MS)
    for sides in ((("n1", "n2", "n3"), ("n4",)), (("n1", "n3"), ("n2", "n4"))):
        cluster.view(*sides)
        cluster.least.clear()
        cluster.serving = "n1"  # the service moves within its partition
        cluster.wait(10 * LOCK.lease_ms)
        assert cluster.holder == "n3" and cluster.least["n1"] == cluster.least["n3"] == 1
        assert cluster.counted("n4") == 0


def test_the_partition_without_the_holder_gets_the_grant_when_it_has_expired() -> None:
    cluster = Cluster("n1", "n2", "n3", serving="n3")
    cluster.wait(SETTLED_MS)
    cluster.view(("n1", "n2"))
    cluster.timers.pop("n3")  # it has no power
    assert cluster.counted("n1") == cluster.counted("n2") == 0
    cluster.wait(LOCK.lease_ms + SETTLED_MS)
    assert cluster.holder == "n1" and cluster.counted("n2") == 1


def test_a_restarted_manager_resumes_the_grant_that_its_node_holds() -> None:
    cluster = Cluster("n1", "n2", serving="n2")
    cluster.wait(SETTLED_MS)
    token = cluster.model.token
    cluster.restart("n2")
    cluster.wait(SETTLED_MS)
    assert (cluster.holder, cluster.model.token, cluster.counted("n1")) == (
        "n2",
        token + 1,
        1,
    )  # each acquisition gives a new token


def test_a_forgotten_holder_in_the_same_partition_does_not_block_the_grant_forever() -> None:
    """The holder restarts while a node is offline. The DC asks for the grant, and gets it when the old lease has
    expired.
    """
    cluster = Cluster("n1", "n2", "n3", serving="n2")
    cluster.wait(SETTLED_MS)
    cluster.view(("n1", "n2"))
    cluster.timers.pop("n3")
    assert cluster.holder == "n2"
    cluster.restart("n2")
    cluster.wait(LOCK.lease_ms + SETTLED_MS)
    assert cluster.holder == "n1" and cluster.counted("n2") == 1


def test_a_leaving_holder_hands_the_grant_to_the_others() -> None:
    cluster = Cluster("n1", "n2", "n3", serving="n3")
    cluster.wait(SETTLED_MS)
    cluster.leave("n3")
    assert cluster.holder == "n1" and cluster.counted("n1") == cluster.counted("n2") == 1


def test_a_grant_in_transit_to_the_log_is_not_mistaken_for_the_withdrawn_one() -> None:
    cluster = Cluster("n1", "n2", serving="n2")
    cluster.wait(SETTLED_MS)
    holder = cluster.machines["n2"]
    (line,) = holder.states
    assert holder.partition.is_counted_elsewhere(line, cluster.now)
    line.withdrawal_index = 1
    assert not holder.partition.is_counted_elsewhere(line, cluster.now)
    line.grant_expiry_by_request[99] = cluster.now + SECOND
    assert holder.partition.is_counted_elsewhere(line, cluster.now)
