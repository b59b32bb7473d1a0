"""A node that was renamed while stopped returns with its own disk, and therefore under its old name."""

from __future__ import annotations

import pytest

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings import changes
from quorate.simulation.world import World
from tests.campaigns.life.cluster import AdministeredCluster
from tests.campaigns.life.run import LOCK_ARBITER


@pytest.mark.parametrize("alone_ms", [0, 1_300, 1_600, 4_000])
def test_a_renamed_node_is_not_fenced_when_it_joins(alone_ms: int) -> None:
    """On Corosync a starting node is always alone for a moment, and then has a history under a name that no
    node has.
    """
    world = World(1)
    cluster = AdministeredCluster(world, ["n1", "n2"], (LOCK_ARBITER,))
    world.run_until(80 * SECOND)
    renamed = cluster.nodes["n2"]
    boot = renamed.machine.boot_count
    renamed.ask_to_stop()
    world.run_until(world.now + 20 * SECOND)
    present = cluster.query_settings("n1")
    assert present is not None
    answer = cluster.request_settings("n1", changes.rename_node(present, "n2", "m2"))
    assert answer is not None and answer.rc == 0

    cluster.network.partition((1,), (2,))
    cluster.on_network_changed()
    renamed.start_software()
    world.run_until(world.now + alone_ms * MILLISECOND)
    cluster.network.heal()
    cluster.on_network_changed()
    world.run_until(world.now + 10 * SECOND)

    manager = cluster.nodes["n1"].manager
    assert manager is not None and "n2" in manager.situation.online and not manager.state.fences
    assert renamed.machine.is_on and renamed.machine.boot_count == boot
    assert [node_state.get("uname") for node_state in manager.state.cib.status.iterfind("node_state[@id='2']")] == [
        "m2"
    ]
