"""Test that a planned stop resets nobody if the manager of the leaving node crashes."""

from unittest import mock

from quorate.core.manager.departure import NodeDeparture
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import KillEngine
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches
from tests.simulation.watchdog_cluster import WatchdogCluster


def restart_manager(site, name):
    """Kill the manager, and return before its successor has a view."""
    site.nodes[name].kill_manager()
    while site.nodes[name].manager is None:
        site.wait(0.00002)


def interrupt_the_stop_that_ends_quorum():
    site = WatchdogCluster()
    site.set_result("n1", "stop", seconds=12)
    for name in ("n3", "n2"):
        site.nodes[name].ask_to_stop()
        site.wait(1)
    restart_manager(site, "n2")
    return site


def test_a_restarted_manager_rejoins_before_it_obeys_the_repeated_signal():
    def scenario():
        site = interrupt_the_stop_that_ends_quorum()
        site.nodes["n2"].ask_to_stop()  # as the supervisor does
        site.wait(20)
        assert not site.reset, "a node was reset"
        assert site.nodes["n2"].has_departed and not site.owners("db")

    assert_catches(mock.patch.object(NodeDeparture, "_is_rejoining", lambda _: False), scenario, "a node was reset")


def test_a_stop_that_is_not_repeated_leaves_a_working_cluster():
    site = interrupt_the_stop_that_ends_quorum()
    site.wait(15)
    assert not site.reset and site.owners("db")


def test_a_restarted_manager_that_gets_no_view_leaves_alone():
    site = WatchdogCluster()
    node = site.nodes["n3"]
    restart_manager(site, "n3")
    node.stop_process("engine", 60 * SECOND)
    node.ask_to_stop()
    site.wait(4)
    assert not node.has_departed
    site.wait(2)
    assert node.has_departed


def test_a_stop_waits_for_an_engine_that_is_restarting():
    def scenario():
        cluster = form_cluster("primitive", "device", "three")
        KillEngine(node="n3").inject(cluster)
        cluster.wait(SECOND // 100)
        cluster.nodes["n3"].ask_to_stop()
        cluster.wait(20 * SECOND)
        assert cluster.nodes["n3"].has_departed, "it was fenced"

    assert_catches(mock.patch.object(NodeDeparture, "_is_rejoining", lambda _: False), scenario, "fence")
