"""Tests that reading the views of the manager's parts changes nothing while a service fails over."""

from tests.unit.core.manager.views_helpers import read_views

from .schedules import Schedule


def test_no_view_changes_a_manager_during_a_failover() -> None:
    schedule = Schedule("lock-held", 2)
    world, manager = schedule.cluster.world, schedule.cluster.nodes["n2"].manager
    schedule.cluster.nodes["n1"].power_off()
    for _ in range(4):
        read_views(manager, world.now)
        schedule.wait(1.5)
    schedule.wait_for_failover()
    read_views(manager, world.now)
    assert manager.incidents.list_incidents(world.now, is_complete=True)
