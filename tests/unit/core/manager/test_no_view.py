"""Tests for when a node without a view stops its services."""

from __future__ import annotations

from quorate.core.manager.no_view import NO_VIEW_STOP_NS
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.simulation.world import World
from tests.campaigns.life.cluster import AdministeredCluster


def test_an_engine_that_exits_repeatedly_does_not_extend_the_deadline() -> None:
    """The other nodes count their wait for this node from the first exit."""
    life = AdministeredCluster(World(1), ["n1", "n2"])
    assert life.wait_until_idle()
    owner = life.nodes[life.owners("vip")[0]]
    owner.engine_process.is_alive = False  # it sends no more events
    began = life.world.now
    for _ in range(3):
        owner.on_engine_event(group.EngineDied(cause="killed"))
        life.world.run_until(life.world.now + NO_VIEW_STOP_NS // 2)
    life.world.run_until(began + NO_VIEW_STOP_NS + 2 * SECOND)
    assert "vip" not in owner.machine.services
