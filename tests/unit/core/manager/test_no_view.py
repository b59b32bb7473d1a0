"""When a node without a view stops what it runs."""

from __future__ import annotations

from quorate.core.manager.no_view import NO_VIEW_STOP_NS
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.simulation.campaigns.life.cluster import AdministeredCluster
from quorate.simulation.world import World


def test_an_engine_that_ends_again_and_again_gives_no_new_time() -> None:
    """The others wait for its node from the first end on."""
    life = AdministeredCluster(World(1), ["n1", "n2"])
    assert life.wait_until_idle()
    owner = life.nodes[life.owners("vip")[0]]
    owner.engine_process.is_alive = False  # nothing more comes from it
    began = life.world.now
    for _ in range(3):
        owner.on_engine_event(group.EngineDied(cause="killed"))
        life.world.run_until(life.world.now + NO_VIEW_STOP_NS // 2)
    life.world.run_until(began + NO_VIEW_STOP_NS + 2 * SECOND)
    assert "vip" not in owner.machine.services
