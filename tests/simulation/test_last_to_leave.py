"""The last node leaves while a service runs that is no longer configured. Only that node's disk records it."""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.world import World
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.shell import run_crm

from .started_anew_helpers import SETTINGS


def test_a_service_renamed_while_running_is_found_and_stopped_when_both_nodes_return() -> None:
    world = World(1)
    cib = format_cib(["n1", "n2"], [ConfigurationPiece(id="web", xml=format_primitive("web", "Service"))], {}, 100)
    cluster = SimulatedCluster.from_settings(world, Settings.parse(SETTINGS, "quorate.toml"), cib)

    def passes(seconds: int) -> None:
        world.run_until(world.now + seconds * SECOND)

    for node in cluster.nodes.values():
        node.boot()
    passes(20)
    (serving,) = cluster.owners("web")
    other = next(name for name in cluster.nodes if name != serving)
    for command in (f"node maintenance {serving}", "-F configure rename web shop"):
        assert run_crm(cluster, serving, command)[0] == 0
        passes(10)
    cluster.nodes[other].power_off()
    passes(3)  # it is fenced, and boots
    cluster.nodes[serving].ask_to_stop()
    passes(3)
    assert (
        cluster.nodes[serving].has_departed
        and cluster.nodes[other].manager is None
        and cluster.owners("web") == [serving]
    )
    passes(20)
    cluster.nodes[serving].start_software()
    passes(20)
    assert run_crm(cluster, other, f"node ready {serving}")[0] == 0
    passes(30)
    assert cluster.owners("web") == []
    assert len(cluster.owners("shop")) == 1
