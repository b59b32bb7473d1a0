"""Tests for choosing which nodes form a view together."""

from __future__ import annotations

from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from quorate.core.membership.neighbourhood import Connectivity, choose_clique_members
from quorate.model.engine.wire import NO_VIEW_KEY, ViewKey
from tests.examples import at_least


def hearings(
    nodes: int, edges: set[tuple[int, int]], views: dict[int, ViewKey] | None = None
) -> dict[int, Connectivity]:
    """Return the connectivity of each node, for edges that work in both directions."""
    return {
        n: Connectivity(
            frozenset(b if a == n else a for a, b in edges if n in (a, b)), (views or {}).get(n, NO_VIEW_KEY)
        )
        for n in range(1, nodes + 1)
    }


def wanted(me: int, said: dict[int, Connectivity]) -> tuple[int, ...]:
    return choose_clique_members(me, said, len(said))


def complete(*nodes: int) -> set[tuple[int, int]]:
    return set(combinations(sorted(nodes), 2))


def test_all_when_all_hear_each_other() -> None:
    connectivity = hearings(5, complete(1, 2, 3, 4, 5))
    assert wanted(3, connectivity) == (1, 2, 3, 4, 5)


def test_a_node_that_hears_nobody_wants_a_view_of_itself() -> None:
    assert wanted(1, {1: Connectivity(frozenset(), NO_VIEW_KEY)}) == (1,)


def test_one_way_hearing_does_not_count() -> None:
    connectivity = {1: Connectivity(frozenset({2}), NO_VIEW_KEY), 2: Connectivity(frozenset(), NO_VIEW_KEY)}
    assert wanted(1, connectivity) == (1,)
    assert wanted(2, connectivity) == (2,)


def test_not_grown_from_the_lowest_id() -> None:
    """Of four nodes, 1 hears only 2. The clique {2, 3, 4} exists, so the result is not {1, 2} and {3, 4}."""
    connectivity = hearings(4, complete(2, 3, 4) | {(1, 2)})
    assert [wanted(n, connectivity) for n in (1, 2, 3, 4)] == [(1,), (2, 3, 4), (2, 3, 4), (2, 3, 4)]


def test_incumbents_win_a_tie() -> None:
    ring = {(1, 2), (2, 3), (3, 4), (1, 4)}
    assert wanted(2, hearings(4, ring)) == (1, 2)
    connectivity = hearings(4, ring, {2: (7, 2), 3: (7, 2)})
    assert [wanted(n, connectivity) for n in (1, 2, 3, 4)] == [(1, 4), (2, 3), (2, 3), (1, 4)]


def test_a_node_back_from_a_pause_yields_a_tie() -> None:
    connectivity = hearings(3, {(1, 2), (1, 3)})
    connectivity[2] = Connectivity(connectivity[2].heard_nodes, NO_VIEW_KEY, is_rejoining=True)
    assert wanted(1, connectivity) == (1, 3)


def test_newcomers_take_nobodys_place_in_a_majority() -> None:
    """Nodes 1, 2 and 3 are in a view. Nodes 4 and 5 return, and 1 does not hear them. A view of four would be larger,
    but 1 did nothing wrong.
    """
    edges = complete(1, 2, 3) | complete(2, 3, 4, 5)
    together = {1: (7, 1), 2: (7, 1), 3: (7, 1)}
    assert wanted(2, hearings(5, edges, together)) == (1, 2, 3)
    assert wanted(4, hearings(5, edges, together)) == (4, 5)
    assert wanted(2, hearings(5, edges, together | {4: (8, 4), 5: (8, 4)})) == (1, 2, 3)


def test_a_partition_without_a_majority_yields_to_a_larger_one() -> None:
    edges = complete(1, 2) | complete(2, 3, 4, 5)
    connectivity = hearings(5, edges, {1: (7, 1), 2: (7, 1)})
    assert [wanted(n, connectivity) for n in (1, 2, 3)] == [(1,), (2, 3, 4, 5), (2, 3, 4, 5)]


def test_nodes_back_from_a_pause_do_not_count_as_an_incumbent_majority() -> None:
    edges = complete(1, 2, 3) | complete(2, 3, 4, 5)
    connectivity = hearings(5, edges, {1: (7, 1), 2: (7, 1), 3: (7, 1), 4: (8, 4), 5: (8, 4)})
    for node in (1, 2, 3):
        connectivity[node] = Connectivity(connectivity[node].heard_nodes, connectivity[node].view, is_rejoining=True)
    assert wanted(2, connectivity) == (2, 3, 4, 5)


def test_the_oldest_wins_a_tie() -> None:
    """Node 3 is healthy. Nodes 1 and 2 have restarted, and 1 and 3 do not hear each other yet."""
    connectivity = hearings(3, {(1, 2), (2, 3)}, {1: (9, 1), 3: (8, 3)})
    assert wanted(2, connectivity) == (1, 2)
    connectivity[1] = Connectivity(connectivity[1].heard_nodes, connectivity[1].view, member_since=9)
    connectivity[3] = Connectivity(connectivity[3].heard_nodes, connectivity[3].view, member_since=4)
    assert [wanted(n, connectivity) for n in (1, 2, 3)] == [(1,), (2, 3), (2, 3)]


@pytest.mark.parametrize("nodes", [16, 32])
def test_bounded_for_many_nodes(nodes: int) -> None:
    """Each node hears all but one, which gives 2^(n/2) maximal cliques. The result is a clique, and is found
    quickly.
    """
    edges = {(a, b) for a, b in combinations(range(1, nodes + 1), 2) if not (a % 2 and b == a + 1)}
    members = wanted(1, hearings(nodes, edges))
    assert len(members) == nodes // 2


@at_least(100, deadline=None)
@given(st.integers(2, 7), st.data())
def test_choices_agree_and_partition_the_nodes(nodes: int, data: st.DataObject) -> None:
    """All members of a group choose the same group, no node is in two groups, and no clique is larger than the largest
    group.
    """
    pairs = list(combinations(range(1, nodes + 1), 2))
    edges = set(data.draw(st.lists(st.sampled_from(pairs), unique=True)))
    connectivity = hearings(nodes, edges)
    groups = {n: wanted(n, connectivity) for n in connectivity}
    for n, members in groups.items():
        assert n in members
        assert all(groups[m] == members for m in members)
        assert set(combinations(members, 2)) <= edges
    largest = max(
        len(some)
        for size in range(1, nodes + 1)
        for some in combinations(connectivity, size)
        if set(combinations(some, 2)) <= edges
    )
    assert max(map(len, groups.values())) == largest


@at_least(100, deadline=None)
@given(st.integers(2, 6), st.data())
def test_choices_agree_whatever_the_nodes_say_of_themselves(nodes: int, data: st.DataObject) -> None:
    pairs = list(combinations(range(1, nodes + 1), 2))
    edges = set(data.draw(st.lists(st.sampled_from(pairs), unique=True)))
    views = st.sampled_from(((0, 0), (5, 1), (6, 2)))
    connectivity = {
        n: Connectivity(plain.heard_nodes, data.draw(views), data.draw(st.booleans()), data.draw(st.integers(0, 3)))
        for n, plain in hearings(nodes, edges).items()
    }
    groups = {n: wanted(n, connectivity) for n in connectivity}
    for n, members in groups.items():
        assert n in members and set(combinations(members, 2)) <= edges
        assert all(groups[m] == members for m in members)
