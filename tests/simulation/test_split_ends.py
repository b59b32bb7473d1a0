"""Test how a partition ends in whole simulated nodes whose links have failed repeatedly."""

from __future__ import annotations

import pytest

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.world import World
from tests.build import cib_xml, settings
from tests.campaigns.daily.configuration import (
    format_primitive,
)

UNFENCED = {"stonith-enabled": "false", "two-nodes-without-defence": "accepted"}
SERVICE = format_primitive("web", "Service")
HARMLESS = format_primitive("web", "Service", meta={"overlap": "harmless"})
DEVICE = '<primitive id="power" class="stonith" type="fence_sim"/>'


def formed(resources: str, options: dict[str, str], nodes: int = 2) -> SimulatedCluster:
    cib = cib_xml(resources, options=options, nodes=nodes).encode()
    quorum = "[quorum]\ntwo_node = true\n" if nodes == 2 else ""
    cluster = SimulatedCluster.from_settings(World(1), settings(quorum, nodes=nodes), cib, HeartbeatEngines)
    for node in cluster.nodes.values():
        node.boot()
    run(cluster, 10)
    assert len(cluster.owners("web")) == 1
    return cluster


def run(cluster: SimulatedCluster, seconds: float) -> None:
    cluster.world.run_until(cluster.world.now + int(seconds * SECOND))


def cut(cluster: SimulatedCluster) -> None:
    cluster.network.partition([1], range(2, len(cluster.nodes) + 1))
    run(cluster, 6)


def heal(cluster: SimulatedCluster) -> float:
    """Heal the network, and return the seconds until all nodes are in one view."""
    cluster.network.heal()
    healed_at = cluster.world.now
    while any(len(node.manager.situation.online) < len(cluster.nodes) for node in cluster.nodes.values()):
        assert cluster.world.now < healed_at + 40 * SECOND
        cluster.world.run_until(cluster.world.now + 100 * MILLISECOND)
    return (cluster.world.now - healed_at) / SECOND


def flap(cluster: SimulatedCluster) -> None:
    """Cut n1 off three times."""
    for _ in range(3):
        cut(cluster)
        heal(cluster)
        run(cluster, 3)


@pytest.mark.parametrize(
    ("resources", "options", "nodes"),
    [
        (SERVICE, UNFENCED, 2),
        (HARMLESS, {}, 2),
        (HARMLESS, {}, 3),
        (SERVICE, UNFENCED | {"no-quorum-policy": "freeze"}, 3),
    ],
    ids=["no fencing", "harmless", "harmless minority", "frozen minority"],
)
def test_two_owners_do_not_wait_for_the_probation(resources: str, options: dict[str, str], nodes: int) -> None:
    cluster = formed(resources, options, nodes)
    flap(cluster)
    cut(cluster)
    assert len(cluster.owners("web")) == 2
    assert heal(cluster) < 2
    run(cluster, 2)
    assert len(cluster.owners("web")) == 1


def test_a_node_that_only_tries_to_start_a_harmless_service_does_not_wait_either() -> None:
    cluster = formed(HARMLESS, {})
    cluster.agents.failing_actions.add(("n2", "web", "start"))
    flap(cluster)
    cut(cluster)
    assert cluster.owners("web") == ["n1"]
    assert heal(cluster) < 2


@pytest.mark.parametrize(
    ("resources", "options"), [(SERVICE, UNFENCED), (HARMLESS, {})], ids=["no fencing", "harmless"]
)
def test_an_owner_that_was_paused_does_not_wait_either(resources: str, options: dict[str, str]) -> None:
    cluster = formed(resources, options)
    flap(cluster)
    (owner,) = cluster.owners("web")
    cluster.network.partition([1], [2])  # A paused virtual machine receives nothing.
    cluster.nodes[owner].pause(2200 * MILLISECOND, with_watchdog=True)
    run(cluster, 2.2)
    assert len(cluster.owners("web")) == 2
    cluster.network.heal()
    run(cluster, 4)
    assert len(cluster.owners("web")) == 1


@pytest.mark.parametrize(
    ("resources", "options", "nodes"),
    [(SERVICE, UNFENCED, 3), (SERVICE + DEVICE, {}, 2), (HARMLESS + DEVICE, {}, 2)],
    ids=["stopped minority", "fencing", "fencing and harmless"],
)
def test_protected_nodes_do_not_wait_either(resources: str, options: dict[str, str], nodes: int) -> None:
    cluster = formed(resources, options, nodes)
    cluster.fence_device.fail_probability = 1.0  # A node that is fenced comes back without any probation.
    flap(cluster)
    cut(cluster)
    assert heal(cluster) < 2
