"""A cluster from `quorate init --virtual-ip` sits out 2 s, and fails over no later than keepalived (docs/decisions/0983)."""

from __future__ import annotations

import statistics

import pytest

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.options import TOKEN_MS_VIRTUAL_IP
from tests.campaigns.addresses.cluster import AddressCluster
from tests.campaigns.addresses.scenarios import SCENARIOS
from tests.simulation.address_helpers import formed, inject

# These are spread evenly over the 250 ms between heartbeats, and over the second between requests to a neighbour.
PHASES_MS = range(0, 1000, 200)
CALM_S = 6  # By then the heartbeats have their lowest rate.
# keepalived takes over 3.6 s after the last advertisement, which is up to 1 s old.
KEEPALIVED_BEST_S, KEEPALIVED_MEDIAN_S, KEEPALIVED_WORST_S = 2.6, 3.1, 3.6


def form_cluster(node_count: int, link_count: int = 1, token_ms: int = TOKEN_MS_VIRTUAL_IP) -> AddressCluster:
    return formed(node_count=node_count, link_count=link_count, shares_nic=True, engine="heartbeat", token_ms=token_ms)


def await_phase(cluster: AddressCluster, phase_ms: int) -> None:
    cluster.world.run_until((cluster.world.now // SECOND + 1 + CALM_S) * SECOND + phase_ms * MILLISECOND)


def interrupt_each_node(cluster: AddressCluster, fault: str) -> None:
    for node in cluster.nodes:
        for phase_ms in PHASES_MS:
            await_phase(cluster, phase_ms)
            SCENARIOS[fault](cluster, node, 2 * SECOND).inject(cluster)
            cluster.wait(4)


def measure_failovers_s(fault: str, node_count: int, link_count: int) -> list[float]:
    outages_s = []
    for phase_ms in PHASES_MS:
        cluster = form_cluster(node_count, link_count)
        await_phase(cluster, phase_ms)
        old_holder = inject(cluster, fault, seconds=5)
        assert cluster.serving_node not in ("", old_holder)
        outages_s.append(cluster.outage_ns / SECOND)
    return outages_s


@pytest.mark.parametrize("node_count", [2, 3])
@pytest.mark.parametrize("fault", ["partition", "one-way-cut", "pause", "hang"])
def test_an_interruption_of_two_seconds_changes_nothing(fault: str, node_count: int) -> None:
    cluster = form_cluster(node_count)
    interrupt_each_node(cluster, fault)
    assert not cluster.actions
    assert "view-changed" not in cluster.report_codes


def test_a_token_without_room_for_the_age_of_the_last_heartbeat_loses_a_node() -> None:
    cluster = form_cluster(3, token_ms=2150)
    interrupt_each_node(cluster, "partition")
    assert "view-changed" in cluster.report_codes


@pytest.mark.parametrize("node_count", [2, 3])
@pytest.mark.parametrize("fault", ["power-cut", "nic-down", "pause"])
def test_the_slowest_failover_is_no_later_than_keepaliveds_fastest(fault: str, node_count: int) -> None:
    assert max(measure_failovers_s(fault, node_count, link_count=1)) <= KEEPALIVED_BEST_S


def test_a_dead_port_beside_a_second_link_is_left_no_later_than_under_keepalived() -> None:
    outages_s = measure_failovers_s("dead-port", node_count=2, link_count=2)
    assert statistics.median(outages_s) <= KEEPALIVED_MEDIAN_S
    assert max(outages_s) <= KEEPALIVED_WORST_S
