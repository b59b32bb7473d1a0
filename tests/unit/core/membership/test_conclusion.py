"""Tests for computing the new view from the states of its members."""

from __future__ import annotations

from quorate.core.membership.conclusion import MARKS_PER_NODE, conclude_round, is_in_largest_cut, pack_marks
from quorate.model.engine.wire import NO_VIEW_KEY, InstallView, StatePacket, ViewCut, ViewKey

ROUND = (9, 1)


def state(
    view: ViewKey = (5, 1),
    received: int = 0,
    beyond: tuple[tuple[int, int, int, int], ...] = (),
    marks: tuple[tuple[int, int, int, int], ...] = (),
    manager: int = 1,
    before: int = 1,
    run: int = 100,
) -> StatePacket:
    return StatePacket(ROUND, run, view, received, beyond, marks, manager, before)


def test_the_cut_is_the_highest_number_the_members_hold_together() -> None:
    install = conclude_round(
        ROUND,
        {
            1: state(received=10),
            2: state(received=8, beyond=((11, 2, 100, 0), (12, 2, 100, 0))),
            3: state(received=9, beyond=((14, 3, 100, 0),)),
        },
    )
    (section,) = install.cuts
    assert section.last_block == 12
    assert section.sources == ((1, 10, ()), (2, 8, (11, 12)), (3, 9, ()))
    assert section.transitional == (1, 2, 3)


def test_each_old_view_has_its_own_section_and_newcomers_none() -> None:
    install = conclude_round(ROUND, {1: state((5, 1), 3), 2: state((6, 2), 7), 3: state(NO_VIEW_KEY)})
    assert [(s.view, s.last_block, s.transitional) for s in install.cuts] == [((5, 1), 3, (1,)), ((6, 2), 7, (2,))]


def test_marks_are_merged_over_all_views_and_up_to_the_cut_only() -> None:
    install = conclude_round(
        ROUND,
        {
            1: state((5, 1), 3, marks=((1, 100, 4, 5), (2, 100, 9, 5))),
            2: state((6, 2), 1, beyond=((2, 1, 100, 7), (4, 1, 100, 8)), marks=((1, 100, 2, 6),)),
        },
    )
    assert install.submission_marks == ((1, 100, 7, 6), (2, 100, 9, 5))


def test_a_node_with_no_manager_or_a_new_one_is_not_transitional() -> None:
    install = conclude_round(ROUND, {1: state(), 2: state(manager=0), 3: state(manager=8)})
    assert install.members == ((1, 100, 1), (2, 100, 0), (3, 100, 8))
    assert install.cuts[0].transitional == (1,)


def test_marks_of_dead_runs_are_bounded() -> None:
    marks = {(1, run): (run, run) for run in range(20)}
    packed = pack_marks(marks, {(1, 3)})
    assert len(packed) == MARKS_PER_NODE
    assert [entry[1] for entry in packed] == [3, 19, 18, 17]


def test_a_member_of_the_largest_section_keeps_its_age() -> None:
    """This includes a node that agreed to that view but did not see it begin. The older view wins a tie."""
    from_older = ViewCut((5, 1), 0, ((3, 0, ()),), ())
    from_newer = ViewCut((6, 1), 0, ((1, 0, ()), (2, 0, ())), ())
    install = InstallView((7, 1), (), (from_older, from_newer), ())
    assert is_in_largest_cut(install, [(6, 1)]) and not is_in_largest_cut(install, [(5, 1)])
    assert is_in_largest_cut(install, [(5, 1), (6, 1)])
    alone = ViewCut((6, 1), 0, ((1, 0, ()),), ())
    even = InstallView((7, 1), (), (from_older, alone), ())
    assert is_in_largest_cut(even, [(5, 1)]) and not is_in_largest_cut(even, [(6, 1)])
    assert not is_in_largest_cut(InstallView((7, 1), (), (), ()), [NO_VIEW_KEY])
