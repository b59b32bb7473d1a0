"""Tests for a node whose cluster software is stopped and started again while the machine stays up."""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.model.settings.changes import remove_node
from quorate.simulation.world import World
from tests.campaigns.life.cluster import AdministeredCluster
from tests.simulation.virtual_time import advance_until

from .settings_helpers import Life


def test_a_service_stopped_at_shutdown_does_not_count_as_running_at_the_next_start() -> None:
    """Otherwise a node that finds no quorum reboots because of a service that it is not running."""
    life = AdministeredCluster(World(1), ["n1", "n2"])
    assert life.wait_until_idle()
    owner = life.nodes[life.owners("vip")[0]]
    owner.ask_to_stop()
    assert life.wait(lambda: owner.has_departed, 30 * SECOND)
    assert not owner.machine.services
    owner.start_software()
    assert life.wait(lambda: owner.manager is not None, 5 * SECOND)
    assert owner.manager is not None and owner.manager.executor.active_services() == ()


def test_a_node_that_was_removed_is_not_started_again() -> None:
    """On a real node, `kept_settings.with_agreed` refuses the start."""
    life = Life("n1", "n2", "n3")
    gone = life.nodes["n3"]
    gone.ask_to_stop()
    advance_until(
        life,
        lambda: (
            gone.has_departed and not any(member.is_member for member in life.tell("n1").nodes if member.node == "n3")
        ),
    )
    reply = life.tell("n1", remove_node(life.holds(), "n3"))
    assert reply.rc == 0 and reply.agreed is not None
    gone.machine.disk.settings = reply.agreed  # as if it had been online when that was agreed
    gone.start_software()
    life.world.run_until(life.world.now + 5 * SECOND)
    assert gone.manager is None and gone.has_departed
    gone.power_off()
    gone.boot()
    life.world.run_until(life.world.now + 5 * SECOND)
    assert gone.manager is None and gone.has_departed
