"""Settings that change under running engines, in virtual time: told in any order, seconds apart, on wires that lose packets."""

from __future__ import annotations

import os

import pytest

from quorate.model.ids import SECOND
from quorate.simulation.campaigns.group.changes import ChangingCluster, make_settings, run_changes

SEEDS = int(os.environ.get("QUORATE_GROUP_SEEDS", "1"))


@pytest.mark.parametrize("seed", range(5, 5 + SEEDS))
def test_nobody_who_stays_is_lost(seed: int) -> None:
    run = run_changes(seed, changes=3)
    assert run.violation is None, run.violation + "\n" + "\n".join(run.trace[-60:])
    assert run.changes and run.deliveries


def test_a_node_that_missed_a_change_of_the_token_comes_back() -> None:
    """It still counts by the former one: the others keep to its pace until it has been told."""
    cluster = ChangingCluster("missed", make_settings((1, 2, 3), {0: "blue"}, 300))
    cluster.run_until_common_view(5)
    cluster.stop(3)
    cluster.run_until_common_view(5)
    former, cluster.agreed = cluster.agreed, make_settings((1, 2, 3), {0: "blue"}, 10_000, 2)
    cluster.change(cluster.agreed, {})
    cluster.run(15)
    assert cluster.is_settled()
    newest, cluster.agreed = cluster.agreed, former
    cluster.start(3)
    cluster.run_until_common_view(20)
    cluster.run(5)
    assert cluster.has_common_view()
    cluster.change(newest, {})
    cluster.run(15)
    assert cluster.is_settled() and cluster.has_common_view()
    assert all(
        node.engine is not None and node.engine.configuration.heartbeat_interval_ns == SECOND
        for node in cluster.nodes.values()
    )


def test_who_has_not_got_the_settings_holds_them_up_and_is_named() -> None:
    cluster = ChangingCluster("late", make_settings((1, 2, 3), {0: "blue"}, 500))
    cluster.run_until_common_view(5)
    cluster.change(make_settings((1, 2, 3), {0: "green"}, 500, 2), {3: 30 * SECOND})
    cluster.run(20)
    assert cluster.has_common_view() and not cluster.is_settled()
    assert cluster.nodes[1].reports["settings-late"] == 1
    cluster.run(15)
    assert cluster.has_common_view() and cluster.is_settled()
