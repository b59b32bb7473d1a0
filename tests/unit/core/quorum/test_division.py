"""Tests for which clusters would run services twice after a split if there were no fencing. The same rule covers every
number of nodes.
"""

from __future__ import annotations

from typing import Any

import pytest

from quorate.core.quorum.rights import POLICIES, Electorate, can_any_partition_take_over, partitions_may_overlap


def electorate(size: int, **more: Any) -> Electorate:
    return Electorate(votes={f"n{i + 1}": 1 for i in range(size)}, wait_for_all=True, **more)


@pytest.mark.parametrize("size", [2, 3, 4, 5, 32])
@pytest.mark.parametrize("policy", POLICIES)
def test_a_majority_takes_over_and_some_policies_let_the_others_go_on(size: int, policy: str) -> None:
    has_majority = size > 2  # with two nodes, neither partition has one
    goes_on = policy in ("ignore", "freeze", "demote")
    assert partitions_may_overlap(electorate(size), policy) is (policy == "ignore" or (has_majority and goes_on))
    assert can_any_partition_take_over(electorate(size), policy) is (policy == "ignore" or has_majority)


@pytest.mark.parametrize(
    ("size", "more", "policy", "expected"),
    [
        (2, {"two_node": True}, "stop", True),
        (3, {"two_node": True}, "stop", False),
        (2, {"arbiter_votes": 1}, "stop", False),
        (2, {"arbiter_votes": 1}, "freeze", True),
        (2, {"arbiter_votes": 1}, "ignore", True),
        (4, {"arbiter_votes": 1}, "stop", False),
        (4, {"tie_breakers": ("n1",)}, "stop", False),
        (4, {"tie_breakers": ("n1",)}, "demote", True),
        (5, {"last_man_standing": True, "voters": ("n1", "n2", "n3")}, "stop", False),
        (5, {"last_man_standing": True, "voters": ("n1", "n2")}, "freeze", True),
        (1, {}, "ignore", False),
    ],
)
def test_settings_that_share_or_decide_quorum(size: int, more: dict[str, Any], policy: str, expected: bool) -> None:
    assert partitions_may_overlap(electorate(size, **more), policy) is expected
