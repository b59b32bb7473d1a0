"""Tests that the waits for a lost node last as long as their table says, and hold back what it says."""

from __future__ import annotations

import pytest

from quorate.core.lost_nodes import waits
from quorate.core.lost_nodes.outlook import NEVER
from quorate.core.lost_nodes.partition_waits import PartitionWaits
from quorate.core.quorum.conditions import Presence
from quorate.model.ids import SECOND

BEGIN = 1_000 * SECOND


@pytest.mark.parametrize(
    ("until", "seconds"),
    [
        pytest.param(waits.manager_grace_until(BEGIN, 10_000), 10, id="manager grace"),
        pytest.param(waits.engine_restart_until(BEGIN, 5 * SECOND, 0, BEGIN), 3, id="engine restart, one sign"),
        pytest.param(
            waits.engine_restart_until(BEGIN, 5 * SECOND, 0, BEGIN + 4 * SECOND), 5, id="engine restart, signs go on"
        ),
        pytest.param(
            waits.engine_restart_until(BEGIN, 5 * SECOND, 4 * SECOND, BEGIN), 1, id="engine restart, away before"
        ),
        pytest.param(waits.engine_change_until(BEGIN, 1_000, 0), 19, id="engine change"),
        pytest.param(waits.engine_change_until(BEGIN, 1_000, 20_000), 39, id="engine change without fencing"),
        pytest.param(waits.never_seen_until(BEGIN, 20_000), 20, id="never seen"),
        pytest.param(waits.quorum_regained_until(BEGIN, 3_000), 4, id="quorum regained"),
        pytest.param(waits.rejoin_until(BEGIN, 20_000), 20, id="rejoin"),
        pytest.param(waits.stale_request_until(BEGIN, 1_000, -1), 15, id="stale request, quick device"),
        pytest.param(waits.stale_request_until(BEGIN, 10_000, 2_000), 22, id="stale request, slow device and a delay"),
        pytest.param(waits.second_boot_until(BEGIN - 7 * SECOND, BEGIN), 12, id="boot after a stale request"),
        pytest.param(waits.promise_expiry_until(BEGIN, 0, 30_000), 30, id="lapse"),
        pytest.param(waits.promise_expiry_until(BEGIN, BEGIN + 2 * SECOND, 30_000), 32, id="lapse, granted later"),
    ],
)
def test_a_wait_lasts_as_long_as_the_table_says(until: int, seconds: int) -> None:
    assert until - BEGIN == seconds * SECOND


def test_an_engine_is_awaited_no_longer_than_a_manager_unless_its_node_must_stop_first() -> None:
    assert [waits.engine_grace_ms(*given) for given in ((10_000, 0), (2_000, 0), (10_000, 20_000))] == [
        5_000,
        2_000,
        25_000,
    ]


def test_an_operator_decision_ends_the_failover_delay_or_makes_it_indefinite() -> None:
    assert [waits.failover_delay_until(BEGIN, word, ()) for word in ("", "now", "no")] == [0, 0, NEVER]


def test_regained_quorum_holds_only_nodes_that_may_still_run_services() -> None:
    partition = PartitionWaits(3_000)

    def held(now: int) -> set[Presence]:
        return {presence for presence in Presence if partition.quorum_regained_hold("n2", presence, now)}

    assert not partition.record_permission(BEGIN, may_fence=False) and held(BEGIN) == set()
    assert partition.record_permission(BEGIN, may_fence=True)
    assert held(BEGIN + 4 * SECOND - 1) == {Presence.UNSEEN, Presence.LOST}
    assert held(BEGIN + 4 * SECOND) == set()
