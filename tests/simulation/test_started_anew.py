"""Test that in a two-node cluster, a node whose software restarts waits until it sees its peer, as after a boot."""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.world import World
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive

from .started_anew_helpers import SETTINGS


def test_a_node_that_was_stopped_and_sees_nobody_serves_nothing_and_fences_nobody() -> None:
    """The node is unplugged when it restarts. The other one runs the service, where clients can reach it."""
    world = World(1)
    cib = format_cib(["n1", "n2"], [ConfigurationPiece(id="web", xml=format_primitive("web", "Service"))], {}, 100)
    cluster = SimulatedCluster.from_settings(world, Settings.parse(SETTINGS, "quorate.toml"), cib)
    for node in cluster.nodes.values():
        node.boot()
    world.run_until(20 * SECOND)
    (serving,) = cluster.owners("web")
    standby = next(name for name in cluster.nodes if name != serving)
    cluster.nodes[standby].ask_to_stop()
    world.run_until(40 * SECOND)
    assert cluster.nodes[standby].has_departed
    cluster.network.partition([1], [2])
    cluster.on_network_changed()
    cluster.nodes[standby].start_software()
    world.run_until(120 * SECOND)
    assert cluster.owners("web") == [serving]
    assert cluster.nodes[serving].machine.is_on
    cluster.network.heal()
    cluster.on_network_changed()
    world.run_until(160 * SECOND)
    assert cluster.owners("web") == [serving]
    assert {node.manager.situation.rights.quorate for node in cluster.nodes.values() if node.manager} == {True}
