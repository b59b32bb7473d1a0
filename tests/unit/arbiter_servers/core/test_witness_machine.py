"""Tests of the witness's decisions: which partition continues, which nodes are powered off, and on whose request."""

from __future__ import annotations

import itertools

import pytest

from quorate.arbiter_servers.core.witness import (
    RECENT_POWER_OFF_NS,
    NodeState,
    Partition,
    PowerOffOrder,
    Witness,
    rank_partitions,
)
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.words import in_words
from tests.messages import has_message

SETTLE, SILENT = 600 * MILLISECOND, 3 * SECOND
ONE, TWO = Partition(holder="n1", members=("n1",)), Partition(holder="n2", members=("n2",))


def witness(*nodes: str, cuts: bool = True) -> Witness:
    nodes = nodes or ("n1", "n2")
    doubt_ns = dict.fromkeys(nodes, 60 * SECOND)
    return Witness(nodes, settle_ns=SETTLE, stale_after_ns=SILENT, doubt_ns=doubt_ns, powers_off_losers=cuts)


def state(
    node: str, *members: str, serves: int = 0, faulty: int = 0, leaving: bool = False, boot: str = "b1"
) -> NodeState:
    return NodeState(
        node=node, boot_id=boot, members=members or (node,), resource_count=serves, faulty_links=faulty, leaving=leaving
    )


def together(one: Witness, at: int = 0) -> None:
    """Record reports in which both nodes see each other and n1 runs services."""
    one.record_report(state("n1", "n1", "n2", serves=3), at)
    one.record_report(state("n2", "n1", "n2"), at)


@pytest.mark.parametrize(
    ("states", "sides", "winner"),
    [
        ([], [("n1",), ("n2",)], "n1"),  # nothing is known: the choice is deterministic
        ([state("n2", serves=1)], [("n1",), ("n2",)], "n2"),  # n2 runs services
        # n2 runs services, but its NIC is down.
        ([state("n2", serves=1, faulty=1), state("n1")], [("n1",), ("n2",)], "n1"),
        ([state("n1", serves=5)], [("n1",), ("n2", "n3")], "n2"),  # node count outranks services
        (
            [state("n1", serves=9), state("n2", serves=1)],
            [("n1",), ("n2",)],
            "n1",
        ),  # the number of services does not matter
    ],
)
def test_the_better_partition_wins_in_any_request_order(
    states: list[NodeState], sides: list[tuple[str, ...]], winner: str
) -> None:
    fresh = {report.node: report for report in states}
    partitions = [Partition(holder=members[0], members=members) for members in sides]
    for order in itertools.permutations(partitions):
        assert rank_partitions(order, fresh)[0].holder == winner


def test_a_partition_without_a_rival_wins_at_once() -> None:
    one = witness()
    one.record_report(state("n1", "n1"), 0)
    one.enter_contest(ONE, 1)
    assert one.contest_result("n1", 1).wins is True


def test_a_contest_waits_for_the_other_partition_and_the_serving_one_wins() -> None:
    one = witness()
    together(one)
    one.enter_contest(TWO, SECOND)
    waiting = one.contest_result("n2", SECOND)
    assert waiting.wins is None and waiting.deadline == SECOND + SETTLE
    one.enter_contest(ONE, SECOND + 1)
    assert one.contest_result("n1", SECOND + 1).wins is True
    refused = one.contest_result("n2", SECOND + 1)
    assert refused.wins is False and has_message(in_words(refused.reason), "witness.preferred", holder="n1")
    one.enter_contest(TWO, SECOND + SETTLE)  # an immediate retry is still refused
    assert one.contest_result("n2", SECOND + SETTLE).wins is False


def test_the_wait_for_a_better_partition_times_out() -> None:
    one = witness()
    together(one)
    one.enter_contest(TWO, SECOND)
    assert one.contest_result("n2", SECOND + SETTLE - 1).wins is None
    assert one.contest_result("n2", SECOND + SETTLE).wins is True


def test_a_silent_or_leaving_node_is_no_rival() -> None:
    for report, now in ((state("n1", "n1", "n2", serves=1), SILENT + 1), (state("n1", leaving=True), 1)):
        one = witness()
        one.record_report(report, 0)
        one.enter_contest(TWO, now)
        assert one.contest_result("n2", now).wins is True


def test_a_winner_that_does_not_take_the_grant_blocks_nobody_for_long() -> None:
    one = witness()
    together(one)
    one.enter_contest(ONE, SECOND)
    one.enter_contest(TWO, SECOND)
    assert one.contest_result("n1", SECOND).wins is True
    later = SECOND + SETTLE + 1
    one.enter_contest(TWO, later)
    assert one.contest_result("n2", later).wins is None  # a new contest
    assert one.contest_result("n2", later + SETTLE).wins is True


def test_the_losers_power_is_cut_once_for_each_boot() -> None:
    one = witness()
    together(one)
    one.record_report(state("n2", "n2"), 9 * SECOND)
    (cut,) = one.on_granted(ONE, 20 * SECOND, 10 * SECOND)
    assert (cut.node, cut.boot_id) == ("n2", "b1") and has_message(in_words(cut.reason), "witness.is-alone")
    assert one.on_granted(ONE, 21 * SECOND, 11 * SECOND) == ()  # in progress
    one.on_power_off_finished("n2", "b1", False, 12 * SECOND)
    assert [c.node for c in one.on_granted(ONE, 22 * SECOND, 12 * SECOND)] == ["n2"]  # the fence device failed: retry
    one.on_power_off_finished("n2", "b1", True, 13 * SECOND)
    assert one.on_granted(ONE, 23 * SECOND, 13 * SECOND) == ()
    one.record_report(state("n2", "n2", boot="b2"), 60 * SECOND)  # it boots, and is alone at first
    assert one.on_granted(ONE, 70 * SECOND, 61 * SECOND) == ()
    one.record_report(state("n2", "n1", "n2", boot="b2"), 62 * SECOND)
    assert one.on_granted(ONE, 80 * SECOND, 63 * SECOND) == ()  # it may be joining n1
    assert [c.boot_id for c in one.on_granted(ONE, 80 * SECOND, 66 * SECOND)] == ["b2"]  # it has not reported since


@pytest.mark.parametrize(
    "last",
    [None, state("n2", "n2"), state("n2", leaving=True)],
    ids=["never heard", "never a member in this boot", "left cleanly"],
)
def test_who_was_not_in_the_cluster_is_not_cut(last: NodeState | None) -> None:
    one = witness()
    if last is not None:
        one.record_report(last, 0)
    assert one.on_granted(ONE, 20 * SECOND, 10 * SECOND) == ()


def test_a_node_that_left_cleanly_after_being_a_member_is_not_cut() -> None:
    one = witness()
    together(one)
    one.record_report(state("n2", leaving=True), SECOND)
    assert one.on_granted(ONE, 20 * SECOND, 2 * SECOND) == ()
    one.record_report(state("n2"), 3 * SECOND)  # it restarts, and is alone at first
    assert one.on_granted(ONE, 20 * SECOND, 4 * SECOND) == ()
    together(one, 5 * SECOND)
    one.record_report(state("n2"), 6 * SECOND)
    assert [cut.node for cut in one.on_granted(ONE, 20 * SECOND, 7 * SECOND)] == ["n2"]


def test_a_node_that_is_joining_the_partition_is_not_powered_off() -> None:
    """The node's manager restarted, and the others request the grant before it has the cluster state."""
    one = witness("n1", "n2", "n3")
    for name in ("n1", "n2", "n3"):
        one.record_report(state(name, "n1", "n2", "n3", serves=1), 0)
    side = Partition(holder="n1", members=("n1", "n2"))
    assert one.on_granted(side, 9 * SECOND, SECOND) == ()
    one.record_report(state("n3", "n3", serves=1), SECOND)
    assert [cut.node for cut in one.on_granted(side, 9 * SECOND, SECOND)] == ["n3"]


def test_with_cutting_disabled_nodes_are_powered_off_only_on_request() -> None:
    one = witness(cuts=False)
    together(one)
    assert one.on_granted(ONE, 20 * SECOND, SECOND) == ()
    assert one.power_off_permission("n1", "n2", 2 * SECOND, is_startup_wait_over=True).is_allowed


def test_of_two_that_shoot_at_each_other_one_is_refused() -> None:
    one = witness()
    together(one)
    one.on_granted(ONE, 20 * SECOND, SECOND)
    assert one.power_off_permission("n1", "n2", 2 * SECOND, is_startup_wait_over=True).is_allowed
    refused = one.power_off_permission("n2", "n1", 2 * SECOND, is_startup_wait_over=True)
    assert not refused.is_allowed and has_message(in_words(refused.reason), "witness.not-of-side", holder="n1")


def test_power_off_permissions_while_nobody_holds_the_grant() -> None:
    three = witness("n1", "n2", "n3")
    three.record_report(state("n1", "n1", "n2", "n3"), 0)
    # A member that misbehaves.
    assert three.power_off_permission("n1", "n2", 1, is_startup_wait_over=True).is_allowed
    # An unknown grant may still be valid.
    assert not three.power_off_permission("n1", "n2", 1, is_startup_wait_over=False).is_allowed
    three.record_report(state("n1", "n1", "n3"), 1)
    assert three.power_off_permission("n1", "n2", 2, is_startup_wait_over=True).is_allowed  # two of three
    three.record_report(state("n1", "n1"), 2)
    assert has_message(
        in_words(three.power_off_permission("n1", "n2", 3, is_startup_wait_over=True).reason), "witness.no-grant"
    )
    assert has_message(
        in_words(three.power_off_permission("n1", "n2", SILENT + 3, is_startup_wait_over=True).reason),
        "witness.side-unknown",
    )
    assert not three.power_off_permission("n1", "n1", 3, is_startup_wait_over=True).is_allowed


def test_a_grant_that_has_run_out_allows_nothing() -> None:
    one = witness()
    one.record_report(state("n1", "n1"), 9 * SECOND)
    one.on_granted(ONE, 10 * SECOND, 0)
    assert not one.power_off_permission("n1", "n2", 10 * SECOND, is_startup_wait_over=True).is_allowed


def test_a_node_is_shown_as_off_until_it_is_seen() -> None:
    one = witness()
    together(one)
    one.on_power_off_finished("n2", "b1", True, 2 * SECOND)
    assert one.is_powered_off("n2", 3 * SECOND) and not one.is_powered_off("n2", 3 * SECOND + RECENT_POWER_OFF_NS)
    for report in (state("n2", "n2", boot="b2"), state("n1", "n1", "n2")):
        one.on_power_off_finished("n2", "", True, 4 * SECOND)
        assert one.is_powered_off("n2", 5 * SECOND)
        one.record_report(report, 5 * SECOND)
        assert not one.is_powered_off("n2", 5 * SECOND)


def test_every_situation_of_two_nodes_has_one_winner_and_never_two_permissions() -> None:
    """For every combination of reports (or none) and every request order, exactly one node may continue and fence."""
    words = [None, ("n1", "n2"), ("own",)]
    count = 0
    for first, second, order, serves in itertools.product(words, words, (("n1", "n2"), ("n2", "n1")), (0, 1)):
        one = witness()
        for node, word in (("n1", first), ("n2", second)):
            if word is not None:
                members = (node,) if word == ("own",) else word
                one.record_report(state(node, *members, serves=serves if node == "n2" else 0), 0)
        for holder in order:
            one.enter_contest(ONE if holder == "n1" else TWO, 1)
        winners = [holder for holder in order if one.contest_result(holder, 1 + SETTLE).wins]
        assert len(winners) == 1
        assert winners[0] == ("n2" if serves and second is not None else "n1")
        side = ONE if winners[0] == "n1" else TWO
        cuts: tuple[PowerOffOrder, ...] = one.on_granted(side, 20 * SECOND, 2 * SECOND)
        assert {cut.node for cut in cuts} <= {"n1", "n2"} - {winners[0]}
        allowed = [
            n
            for n, other in (("n1", "n2"), ("n2", "n1"))
            if one.power_off_permission(n, other, 3 * SECOND, is_startup_wait_over=True).is_allowed
        ]
        assert allowed == [winners[0]]
        count += 1
    assert count == 36
