"""Sites at which an assumption about arbiters or promises is false, with the times of a new cluster."""

from unittest import mock

import pytest

from quorate.core.arbitration.machine import Arbitration
from quorate.migration.core.sbd import arbiter_options
from quorate.model.arbiters import Arbiter, Verdict
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from tests.simulation.regressions import assert_catches
from tests.simulation.watchdog_cluster import LOCK, WatchdogCluster

DISK = '[[arbiters]]\nname = "disk"\nkind = "disk"\noptions.device = "/dev/shared"\n'
GATEWAY = '[[arbiters]]\nname = "gateway"\nkind = "reference"\noptions.addresses = "192.0.2.1"\n'
MULTIPATH = f"timeout_ms = 30000\n{DISK}lease_ms = {arbiter_options('', 30)['lease_ms']}\n"


def make_cluster(size, settings="", **arguments):
    cluster = WatchdogCluster(size, token_ms=TOKEN_MS_DEFAULT, settings=settings, **arguments)
    return cluster, cluster.cluster.arbiters.models


def check_failover_from_vetoed_node(options="", verdict=Verdict.OBJECTS, stop_s=0.1):
    cluster, arbiters = make_cluster(2, DISK + options + GATEWAY)
    cluster.set_result("n1", "stop", seconds=stop_s)
    arbiters["gateway"].verdicts["n1"] = verdict
    cluster.cut("n1")
    cluster.wait(55)
    assert cluster.owners("db") == ["n2"], "no failover"


@pytest.mark.parametrize(
    "arguments", [("hold = true\n",), ("", Verdict.SILENT), ("", Verdict.OBJECTS, 100)], ids=["held", "silent", "slow"]
)
def test_a_vetoed_node_leaves_the_disk_to_its_peer(arguments):
    check_failover_from_vetoed_node(*arguments)


def test_a_vetoed_node_that_kept_its_grant_would_block_the_failover():
    mutant = mock.patch.object(Arbitration, "_note_veto", lambda *_: None)
    assert_catches(mutant, check_failover_from_vetoed_node, "no failover")


def test_a_survivor_that_has_lost_the_gateway_too_serves_again_when_it_answers():
    cluster, arbiters = make_cluster(2, DISK + GATEWAY)
    arbiters["gateway"].is_down = True
    cluster.nodes["n2"].power_off()
    cluster.wait(30)
    assert cluster.owners("db") == []
    arbiters["gateway"].heal()
    cluster.wait(20)
    assert (cluster.owners("db"), cluster.reset) == (["n1"], [])


@pytest.mark.parametrize(("time", "reset"), [("auto", ["n1"]), ("clean-stop", [])])
def test_a_vetoed_node_has_the_failover_time_to_stop(time, reset):
    cluster, arbiters = make_cluster(2, DISK + GATEWAY, options={"failover-time": time})
    cluster.set_result("n1", "stop", seconds=19)
    arbiters["gateway"].verdicts["n1"] = Verdict.OBJECTS
    cluster.cut("n1")
    cluster.wait(60)
    assert (cluster.owners("db"), cluster.reset) == (["n2"], reset)


@pytest.mark.parametrize(("time", "reset"), [("auto", ["n1"]), ("70s", [])])
def test_a_stopped_peer_can_get_the_vote_that_the_last_node_has_lost(time, reset):
    """So the last node must keep its promise. SBD with qdevice waits 70 s, which leaves time for the stop."""
    cluster, arbiters = make_cluster(2, LOCK, options={"failover-time": time})
    cluster.set_result("n1", "stop", seconds=19)
    cluster.nodes["n2"].ask_to_stop()
    cluster.wait(15)
    cluster.nodes["n2"].power_off()
    arbiters["office"].cut_off_nodes.add("n1")
    cluster.cut("n1")
    cluster.nodes["n2"].boot()
    cluster.wait(25 if reset else 80)
    assert (cluster.owners("db"), cluster.reset) == (["n2"], reset)


def test_an_idle_node_that_gets_a_start_unheard_is_reset_before_the_failover():
    cluster, _ = make_cluster(3)
    cluster.set_result("n1", "stop", seconds=1)
    cluster.set_result("n3", "stop", seconds=19)
    cluster.crm("resource move db n3")
    for peer in ("n1", "n2"):
        cluster.cluster.network.cut(cluster.nodes["n3"].id, cluster.nodes[peer].id)
    cluster.wait(3)
    assert cluster.owners("db") == ["n3"]
    cluster.wait(17)
    assert (cluster.owners("db"), cluster.reset) == (["n1"], ["n3"])


def test_the_survivor_outlasts_a_path_failover_that_begins_with_the_loss_of_its_peer():
    def lose_room():
        cluster, arbiters = make_cluster(2, MULTIPATH)
        cluster.nodes["n2"].power_off()
        arbiters["disk"].is_down = True
        cluster.wait(27)
        arbiters["disk"].heal()
        cluster.wait(15)
        assert (cluster.stopped, cluster.reset) == ([], []), "an outage"

    mutant = mock.patch.object(Arbiter, "first_answer_wait_ms", lambda arbiter, _: 2 * arbiter.timeout_ms)
    assert_catches(mutant, lose_room, "an outage")


@pytest.mark.parametrize("time", ["auto", "clean-stop", "compatible"])
def test_a_node_that_waits_for_its_disk_in_vain_is_off_before_the_failover(time):
    cluster, arbiters = make_cluster(2, MULTIPATH, options={"failover-time": time})
    cluster.set_result("n1", "stop", seconds=19)
    arbiters["disk"].cut_off_nodes.add("n1")
    cluster.cut("n1")
    cluster.wait(110)
    assert (cluster.owners("db"), cluster.reset) == (["n2"], ["n1"] if time == "auto" else [])


@pytest.mark.parametrize(("timeout", "owner"), [("0", []), ("10s", ["n2"])])
def test_a_node_that_dies_in_maintenance_is_fenced_only_with_the_timeout_of_sbd(timeout, owner):
    cluster, _ = make_cluster(3, options={"stonith-watchdog-timeout": timeout, "have-watchdog": "true"})
    cluster.crm("configure property maintenance-mode=true")
    cluster.wait(3)
    cluster.nodes["n1"].power_off()
    cluster.wait(10)
    cluster.crm("configure property maintenance-mode=false")
    cluster.wait(30)
    assert cluster.owners("db") == owner


def test_one_vote_of_a_dead_arbiter_costs_two_of_three_nodes_their_quorum():
    cluster, arbiters = make_cluster(3, DISK)
    arbiters["disk"].is_down = True
    cluster.nodes["n3"].power_off()
    cluster.wait(20)
    assert (cluster.owners("db"), cluster.reset) == ([], [])


@pytest.mark.parametrize(("option", "owner"), [("", []), ("last_man_standing = true\n", ["n1"])])
def test_half_of_the_nodes_outlive_the_tie_breaker_only_with_last_man_standing(option, owner):
    cluster, _ = make_cluster(4, f'[quorum]\nauto_tie_breaker = true\nauto_tie_breaker_node = "highest"\n{option}')
    for node in ("n4", "n2"):
        cluster.nodes[node].power_off()
        cluster.wait(35)
    assert (cluster.owners("db"), cluster.reset) == (owner, [])
