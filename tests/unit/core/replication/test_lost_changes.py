"""Tests for `core/replication/saving`: when a configuration has lost changes, and when it is merely outdated."""

from __future__ import annotations

import pytest

from quorate.core.replication.state import ReplicatedState
from quorate.model.entries import MAJORITY_STEP, Position
from quorate.model.state import history
from quorate.model.state.history import (
    LINEAGES_MAX,
    LineageProgress,
    common_ancestor,
    contains_all_changes,
    with_change,
)

from .bus import Bus, Member, change
from .machine_helpers import options, settled_down


def started_again(bus: Bus, name: str) -> Member:
    """Reboot a node whose disk holds the state that it had before."""
    before = bus.members[name]
    after = bus.boot(name, before.id, incarnation=2)
    state = after.replica.state
    state.cib, state.position, state.lineages = (
        before.replica.state.cib,
        before.replica.state.position,
        before.replica.state.lineages,
    )
    after.replica._disk_saver.promised_epoch = before.replica.promised_epoch
    return after


def codes(member: Member) -> list[str]:
    return [report.code for report in member.reports if report.code.startswith("configuration-")]


def test_of_two_nodes_that_were_alone_in_turn_one_loses_its_change_and_that_is_reported():
    bus = Bus(2, two_node=True)
    bus.views(bus.names)
    bus.submit("n1", change(1))
    bus.run()
    together = bus.members["n2"].replica.state.position
    for alone, other, number in (("n1", "n2", 2), ("n2", "n1", 3)):
        bus.views([alone])
        settled_down(bus, alone, other)
        bus.submit(alone, change(number))
        bus.run()
        assert change(number) in bus.members[alone].committed
    for name in bus.names:
        started_again(bus, name)
    bus.views(bus.names)
    loser = next(member for member in bus.members.values() if member.kept)
    (kept,) = loser.kept
    assert kept.has_lost_changes and kept.common_position == together
    assert codes(loser) == ["configuration-lost"]
    assert options(bus, "n1") == options(bus, "n2")
    assert len({"o2", "o3"} & options(bus, "n1")) == 1


def test_a_node_that_was_offline_while_others_continued_has_lost_nothing():
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1))
    bus.run()
    bus.views(["n1", "n2"])
    bus.submit("n1", change(2))
    bus.run()
    bus.views(["n1", "n2"])
    bus.submit("n1", change(3))
    bus.run()
    bus.views(bus.names)
    assert codes(bus.members["n3"]) == ["configuration-behind"]
    assert not any(member.kept for member in bus.members.values())


def test_the_lineage_of_one_that_was_alone_may_outrank_what_a_majority_had_written_meanwhile():
    """By the log positions n1 is merely behind, but the changes show that it has lost one."""
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1))
    bus.run()
    left = bus.members["n3"].replica.state
    copy, position, behind = left.cib.copy(), left.position, left.lineages
    bus.submit("n1", change(2))
    bus.run()
    left.cib, left.position, left.lineages = copy, position, behind  # it was down before the second change
    bus.views(["n3"])
    settled_down(bus, "n3", "n1")
    settled_down(bus, "n3", "n2")
    bus.submit("n3", change(3))
    bus.run()
    assert bus.members["n1"].replica.state.position < bus.members["n3"].replica.state.position
    started_again(bus, "n1")
    bus.views(["n1", "n3"])
    assert codes(bus.members["n1"]) == ["configuration-lost"]
    assert bus.members["n1"].kept[0].has_lost_changes and bus.members["n1"].kept[0].common_position == position


@pytest.mark.parametrize("is_confirmed", [False, True])
@pytest.mark.parametrize("forced_count", [1, 2, 3])
def test_forced_changes_do_not_pass_for_the_changes_that_their_node_has_missed(forced_count, is_confirmed):
    """Both have the same indexes in the same lineage."""
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1))
    bus.run()
    left = bus.members["n3"].replica.state
    copy, position, behind = left.cib.copy(), left.position, left.lineages
    bus.submit("n1", change(2))
    bus.run()
    left.cib, left.position, left.lineages = copy, position, behind  # It was down before the second change.
    bus.views(["n3"])
    for number in range(forced_count):
        bus.submit("n3", change(10 + number, forced=True))
        bus.run()
    if is_confirmed:
        settled_down(bus, "n3", "n1")
        settled_down(bus, "n3", "n2")
        bus.submit("n3", change(3))
        bus.run()
    started_again(bus, "n1")
    bus.views(["n1", "n3"])
    loser = bus.members["n3" if "o2" in options(bus, "n1") else "n1"]
    assert codes(loser) == ["configuration-lost"]
    assert loser.kept[0].has_lost_changes and loser.kept[0].common_position == position


def test_the_halves_of_a_fork_that_splits_again_are_told_apart():
    bus = Bus(5)
    bus.views(bus.names)
    bus.views(["n4", "n5"])
    bus.submit("n4", change(1, forced=True))
    bus.run()
    fourth, fifth = (bus.members[name].replica.state for name in ("n4", "n5"))
    assert fourth.lineages == fifth.lineages
    together = fourth.position
    bus.views(["n4"], ["n5"])
    bus.submit("n4", change(4, forced=True))
    bus.submit("n5", change(5, forced=True))
    bus.run()
    assert contains_all_changes(fourth.lineages, fifth.lineages) is False
    assert common_ancestor(fourth.lineages, fifth.lineages) == together


def test_nothing_is_known_of_a_lineage_whose_first_item_has_been_dropped():
    part = with_change((), Position(1, 1), "a")
    whole = history.with_fork(part, Position(1, 2), "b")
    for lineage in range(2, LINEAGES_MAX + 1):
        whole = with_change(whole, Position(lineage, 1), str(lineage))
    assert contains_all_changes(whole, part) is None


def test_a_change_that_was_in_flight_is_kept_without_an_alarm():
    """Its client was never told that it succeeded, and will retry."""
    bus = Bus(3)
    bus.views(bus.names)
    bus.submit("n1", change(1))
    bus.run()
    states = [bus.members[name].replica.state for name in ("n2", "n3")]
    before = [ReplicatedState.decode(state.encode(), state.position) for state in states]
    bus.submit("n1", change(2))
    bus.step()
    assert "o2" in options(bus, "n1")
    for state, copy in zip(states, before, strict=True):  # as if it had never reached them
        state.adopt(copy)
    bus.views(["n1"], ["n2", "n3"], settle=False)
    bus.views(["n2", "n3"])
    bus.submit("n2", change(7))
    bus.run()
    bus.views(bus.names)
    (kept,) = bus.members["n1"].kept
    assert not kept.has_lost_changes and "o2" not in options(bus, "n1")


def test_lineages_are_told_apart_by_their_first_change():
    common = with_change(with_change((), Position(MAJORITY_STEP, 1), "a"), Position(MAJORITY_STEP, 2), "b")
    assert [lineage.index for lineage in common] == [2]
    first = with_change(common, Position(MAJORITY_STEP + 1, 1), "c")
    other = with_change(common, Position(MAJORITY_STEP + 1, 1), "d")
    assert (
        contains_all_changes(first, common)
        and not contains_all_changes(first, other)
        and not contains_all_changes(common, first)
    )
    assert common_ancestor(first, other) == Position(MAJORITY_STEP, 2)
    assert contains_all_changes((), first) is None and contains_all_changes(first, ()) is None


def test_changes_older_than_all_remembered_lineages_are_not_reported():
    old = with_change((), Position(1, 1), "old")
    known = old
    for number in range(2, LINEAGES_MAX + 5):
        known = with_change(known, Position(number, 1), f"r{number}")
    assert len(known) == LINEAGES_MAX
    assert contains_all_changes(known, old) is None


@pytest.mark.parametrize(
    "reaches", [(), (LineageProgress(2_000_000, "0" * 16, 7), LineageProgress(2_000_001, "f" * 16, 1))]
)
def test_lineages_are_restored_with_the_stored_document(reaches: history.Lineages):
    document = b"<cib><status/></cib>" + history.format_lineages_comment(reaches)
    assert history.parse_lineages_comment(document) == reaches
    assert history.parse_lineages_comment(b"<cib><!-- quorate-lineages 1:x:2 --></cib>") == ()
