"""The watchdog is the fence device of a node that has no other, and its times reset no healthy node."""

from unittest import mock

import msgspec
import pytest

from quorate.core.arbitration.machine import Arbitration
from quorate.core.fencing import own_fencing
from quorate.core.fencing.watchdog_fencing import SelfFenceWaits
from quorate.core.manager import leave_consent
from quorate.core.manager.feeder_terms import FeederLink
from quorate.core.manager.watchdog_waits import WatchdogWaits
from quorate.core.messaging.rounds import ViewChangeProtocol
from quorate.core.promises import choice
from quorate.core.promises.times import derive_times
from quorate.model.arbiters import Arbiter
from quorate.model.ids import MILLISECOND
from quorate.simulation.ground_truth import RunningService
from tests.campaigns.scheduler_mutants import without_rule
from tests.simulation.regressions import assert_catches
from tests.simulation.watchdog_cluster import LOCK, WatchdogCluster

SHAPES = [pytest.param(3, "", id="three"), pytest.param(2, LOCK, id="pair")]


def fail_a_stop(size, settings):
    site = WatchdogCluster(size, settings=settings)
    site.set_result("n1", "stop", rc=1)
    site.crm("resource move db n2")
    site.wait(13)
    return site


@pytest.mark.parametrize(("size", "settings"), SHAPES)
def test_a_failed_stop_resets_the_node(size, settings):
    def scenario():
        site = fail_a_stop(size, settings)
        assert (site.reset, site.owners("db")) == (["n1"], ["n2"]), "no failover"

    assert_catches(mock.patch.object(WatchdogWaits, "reset_waits_ms", lambda _: ()), scenario, "no failover")


def test_an_order_that_is_not_obeyed_proves_nothing():
    def scenario():
        with mock.patch.object(own_fencing, "relies_on_self_fencing", lambda *_: False):
            assert fail_a_stop(3, "").owners("db") == ["n1"]

    assert_catches(mock.patch.object(SelfFenceWaits, "ends_at", lambda *_: 1), scenario, "two owners")


@pytest.mark.parametrize(("size", "settings"), [*SHAPES, pytest.param(2, LOCK + "hold = true\n", id="held")])
@pytest.mark.parametrize(("target", "through"), [("n1", "n2"), ("n2", "n1")])
def test_an_administrator_fences_a_member(size, settings, target, through):
    site = WatchdogCluster(size, settings=settings)
    site.nodes[target].boot = lambda: None
    site.crm(f"-F node fence {target}", through)
    site.wait(2)
    assert site.reset == [target] and len(site.owners("db")) == 1


def test_a_node_that_dies_between_two_heartbeats_costs_no_other_node_its_quorum():
    def scenario():
        for pause_s in (0, 0.08, 0.16):
            site = WatchdogCluster()
            site.on_report = forbid_quorum_loss
            site.wait(pause_s)
            site.crm("-F node fence n2", "n1")

    def forbid_quorum_loss(node, report):
        assert report.code != "quorum-lost", "quorum was lost"

    assert_catches(
        mock.patch.object(ViewChangeProtocol, "_detection_skew_ns", lambda _: 0), scenario, "quorum was lost"
    )


def lose_a_remote_node(is_enabled):
    site = WatchdogCluster(options={"stonith-enabled": is_enabled})
    far = site.cluster.add_remote("far")
    far.boot()
    site.crm("-F configure primitive far ocf:pacemaker:remote op monitor interval=5s timeout=5s op start timeout=5s")
    site.crm("configure location away db 500: far")
    site.wait(5)
    assert site.owners("db") == ["far"]
    far.power_off()
    site.wait(60)
    assert site.owners("db") == [], "assumed off"
    site.crm("-F node clearstate far")
    site.wait(20)
    assert (site.owners("db"), site.reset) == (["n1"], [])


def test_a_lost_remote_node_is_waited_for():
    lose_a_remote_node("true")


def test_a_lost_remote_node_is_waited_for_although_fencing_is_disabled():
    assert_catches(without_rule("unreachable_remote"), lambda: lose_a_remote_node("false"), "assumed off")


def test_a_node_is_bound_while_its_first_probe_runs():
    def scenario():
        site = WatchdogCluster()
        site.nodes["n3"].machine.services["web"] = RunningService(started_at=0, agent="Service", parameters={})
        site.set_result("n3", "monitor", seconds=15)
        site.crm("-F configure primitive web ocf:simulated:Service")
        site.wait(1)
        site.cut("n3")
        site.wait(14)
        assert site.reset == ["n3"] and site.owners("web")

    assert_catches(mock.patch.object(FeederLink, "_expect_probes"), scenario, "two owners")


def test_an_idle_node_is_not_reset_after_its_probes():
    site = WatchdogCluster()
    site.cut("n3")
    site.wait(15)
    assert not site.reset


def lose_the_holder(size, settings):
    site = WatchdogCluster(size, settings=settings)
    for name in site.nodes:
        site.set_result(name, "stop", seconds=15)
        site.add_service(f"on-{name}", name)
    if size == 4:
        site.nodes["n4"].power_off()
    site.wait(20)
    (arbiter,) = site.cluster.arbiters.models.values()
    holder = arbiter.holder
    site.stopped.clear()
    site.nodes[holder].power_off()
    site.wait(35)
    assert not site.reset, "a survivor was reset"
    assert {node for node, _ in site.stopped} <= {holder}, "a survivor stopped its service"
    assert site.owners("db")


@pytest.mark.parametrize(("size", "settings"), [(2, LOCK + "hold = true\n"), (4, LOCK)], ids=["held", "four"])
def test_the_survivors_of_a_holder_outlast_its_lease(size, settings):
    mutant = mock.patch.object(Arbiter, "handover_ms", lambda *_: 0)
    assert_catches(mutant, lambda: lose_the_holder(size, settings), "a survivor was reset")


def test_the_survivor_of_a_holder_keeps_its_services():
    mutant = mock.patch.object(Arbitration, "_await_handovers")
    assert_catches(mutant, lambda: lose_the_holder(2, LOCK + "hold = true\n"), "a survivor stopped")


@pytest.mark.parametrize(("token_ms", "settings"), [(5_000, "timeout_ms = 6000\n"), (10_000, "")])
def test_a_short_failover_time_does_not_shorten_the_watchdog(token_ms, settings):
    def scenario():
        site = WatchdogCluster(token_ms=token_ms, settings=settings, options={"failover-time": "7s"})
        site.nodes["n1"].pause(token_ms * 7 // 10 * MILLISECOND, with_watchdog=False)
        site.wait(20)
        assert not site.reset, "a healthy node was reset"
        assert "lengthened for" in site.crm("status")

    def derive_tight_times(timing, **inputs):
        times = derive_times(timing, **inputs)
        return msgspec.structs.replace(times, shortest_off_ms=times.lowest_off_ms, watchdog_ms=2_000)

    assert_catches(mock.patch.object(choice, "derive_times", derive_tight_times), scenario, "a healthy node was reset")


def test_a_failed_stop_during_the_stop_of_all_nodes_resets_only_its_node():
    def scenario():
        site = WatchdogCluster()
        site.add_service("web", "n2")
        site.set_result("n2", "stop", seconds=12)
        site.set_result("n1", "stop", rc=1, seconds=1)
        site.nodes["n1"].boot = lambda: None
        for node in site.nodes.values():
            node.ask_to_stop()
        site.wait(30)
        assert site.reset == ["n1"], "a healthy node was reset"
        assert site.nodes["n2"].has_departed and site.nodes["n3"].has_departed

    assert_catches(mock.patch.object(leave_consent, "get_attribute", lambda *_: None), scenario, "a healthy node")


def test_other_services_fail_over_while_a_remote_node_is_waited_for():
    site = WatchdogCluster(options={"stonith-enabled": "false"})
    far = site.cluster.add_remote("far")
    far.boot()
    site.crm("-F configure primitive far ocf:pacemaker:remote op monitor interval=2s timeout=2s op start timeout=2s")
    site.wait(3)
    site.add_service("web", "far")
    far.power_off()
    site.wait(20)
    site.nodes["n1"].power_off()
    site.wait(15)
    assert site.owners("db") and not site.owners("web")
    far.boot()
    site.wait(5)
    site.crm("resource cleanup far")
    site.wait(10)
    assert site.owners("web")


def test_a_replaced_configuration_keeps_the_watchdog_as_its_device(tmp_path):
    site = WatchdogCluster()
    (tmp_path / "new").write_text("primitive db ocf:simulated:Service\n")
    output = site.crm(f"-F configure load replace {tmp_path}/new")
    assert "no fence device" not in output
