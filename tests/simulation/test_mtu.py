"""Paths that silently drop large packets, in virtual time."""

from __future__ import annotations

import os

import pytest

from quorate.core.membership.path_mtu import SMALLER_SIZES
from quorate.core.messaging.mtu_probes import _build_probe
from quorate.model.engine import group, wire
from quorate.model.ids import NodeId
from tests.campaigns.group.cluster import GroupCluster
from tests.campaigns.group.mtu import run_mtu

from .group_helpers import diagnoses, listened, settle_ms, together

SEEDS = int(os.environ.get("QUORATE_GROUP_SEEDS", "4"))


@pytest.mark.parametrize("seed", range(SEEDS))
def test_a_small_mtu_costs_no_node_and_is_reported_until_it_heals(seed: int) -> None:
    run = run_mtu(seed)
    assert run.violation is None, run.violation + "\n" + "\n".join(run.trace[-60:])
    assert run.delivery_count


@pytest.mark.parametrize("search", [1, 70_000])
def test_a_probe_has_exactly_the_size_that_it_tests(search: int) -> None:
    for size in (1400, *SMALLER_SIZES):
        assert wire.datagram_size(_build_probe(search, size)) == size


def test_a_second_drop_of_the_mtu_is_followed_at_once() -> None:
    cluster = together(2)
    views = cluster.checker.view_count
    for mtu in (1300, 600, 300):
        cluster.network.drop_large_datagrams(1, 2, mtu)
        cluster.managers[1].submit(60_000)
        assert settle_ms(cluster) < 1000
    assert cluster.checker.view_count == views


def test_a_small_mtu_together_with_ordinary_loss_costs_no_node() -> None:
    cluster = together(3)
    views = cluster.checker.view_count
    cluster.network.conditions["lan"].loss = 0.02
    cluster.network.drop_large_datagrams(1, 2, 1000)
    cluster.network.drop_large_datagrams(2, 1, 1000)
    cluster.managers[2].submit(100_000)
    settle_ms(cluster)
    assert cluster.checker.view_count == views


def test_ordinary_loss_of_large_messages_is_not_reported_as_a_small_mtu() -> None:
    cluster = together(2)
    events = listened(cluster, 1)
    cluster.network.conditions["lan"].loss = 0.15
    for _ in range(20):
        cluster.managers[1].submit(20_000)
        cluster.run(1)
    engine = cluster.nodes[1].engine
    assert engine is not None and engine.detector.peers[NodeId(2)].links["lan"].mtu.search_number, (
        "the loss has started searches"
    )
    assert all(code != "small-mtu" for code, _, _ in diagnoses(events))


def test_a_peer_that_cannot_reassemble_gets_no_fragments_and_the_path_is_reported() -> None:
    cluster = GroupCluster("old-peer", 2)
    cluster.nodes[2].install_release((1, 1))
    cluster.start()
    settle_ms(cluster)
    events = listened(cluster, 1)
    cluster.network.drop_large_datagrams(1, 2, 1300)
    cluster.run(12)
    engine = cluster.nodes[1].engine
    assert engine is not None and engine.detector.datagram_bytes(NodeId(2), "lan") == 0
    assert [event.fields for event in events if isinstance(event, group.Diagnosis)] == [{"bytes": "1400"}]
