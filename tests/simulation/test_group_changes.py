"""Simulate settings changes under running engines, delivered in any order and seconds apart, on lossy links."""

from __future__ import annotations

import os

import pytest

from quorate.model.ids import SECOND
from tests.campaigns.group.changes import ReconfigurableCluster, make_settings, run_settings_changes

SEEDS = int(os.environ.get("QUORATE_GROUP_SEEDS", "1"))


@pytest.mark.parametrize("seed", range(5, 5 + SEEDS))
def test_nobody_who_stays_is_lost(seed: int) -> None:
    run = run_settings_changes(seed, change_count=3)
    assert run.violation is None, run.violation + "\n" + "\n".join(run.trace[-60:])
    assert run.changes and run.delivery_count


def test_a_node_that_missed_a_change_of_the_token_comes_back() -> None:
    """The node still uses the old token timeout, so the others keep its pace until it gets the change."""
    cluster = ReconfigurableCluster("missed", make_settings((1, 2, 3), {0: "blue"}, 300))
    cluster.run_until_common_view(5)
    cluster.stop(3)
    cluster.run_until_common_view(5)
    former, cluster.newest_settings = cluster.newest_settings, make_settings((1, 2, 3), {0: "blue"}, 10_000, 2)
    cluster.change_settings(cluster.newest_settings, {})
    cluster.run(15)
    assert cluster.is_change_complete()
    newest, cluster.newest_settings = cluster.newest_settings, former
    cluster.start(3)
    cluster.run_until_common_view(20)
    cluster.run(5)
    assert cluster.has_common_view()
    cluster.change_settings(newest, {})
    cluster.run(15)
    assert cluster.is_change_complete() and cluster.has_common_view()
    assert all(
        node.engine is not None and node.engine.configuration.least_patience_ns == 10 * SECOND
        for node in cluster.nodes.values()
    )


def test_a_node_without_the_new_settings_delays_the_change_and_is_reported() -> None:
    cluster = ReconfigurableCluster("late", make_settings((1, 2, 3), {0: "blue"}, 500))
    cluster.run_until_common_view(5)
    cluster.change_settings(make_settings((1, 2, 3), {0: "green"}, 500, 2), {3: 30 * SECOND})
    cluster.run(20)
    assert cluster.has_common_view() and not cluster.is_change_complete()
    assert cluster.nodes[1].report_counts["settings-late"] == 1
    cluster.run(15)
    assert cluster.has_common_view() and cluster.is_change_complete()
