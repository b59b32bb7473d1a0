"""Watchdogs with the token of a new cluster: what is survived, and from when the wait for a lost node counts."""

from unittest import mock

import pytest

from quorate.core.manager.silences import SilenceTracker
from quorate.model.ids import SECOND
from tests.simulation.regressions import assert_catches, without_forwarding
from tests.simulation.watchdog_cluster import LOCK, WatchdogCluster

TOKEN_MS = 6_500


def make_cluster(size=3, **arguments):
    cluster = WatchdogCluster(size, token_ms=TOKEN_MS, settings=LOCK if size == 2 else "", **arguments)
    cluster.set_result("n1", "stop", seconds=19)
    return cluster


def await_failover(cluster):
    """Return after how many seconds another node runs the service."""
    world = cluster.cluster.world
    began_at = world.now
    while cluster.owners("db") in ([], ["n1"]):
        assert world.now < began_at + 60 * SECOND, "no failover"
        cluster.wait(0.1)
    return (world.now - began_at) / SECOND


@pytest.mark.parametrize("size", [2, 3])
def test_a_cut_of_almost_six_seconds_costs_nothing(size):
    cluster = make_cluster(size)
    cluster.cut("n1")
    cluster.wait(5.8)
    cluster.cluster.network.heal()
    cluster.wait(25)
    assert (cluster.reset, cluster.stopped, cluster.owners("db")) == ([], [], ["n1"])


@pytest.mark.parametrize(("size", "time", "seconds"), [(3, "auto", 11), (3, "20s", 20), (2, "auto", 22)])
def test_the_failover_takes_the_documented_time(size, time, seconds):
    cluster = make_cluster(size, options={"failover-time": time})
    cluster.cut("n1")
    if size == 2:
        cluster.nodes["n1"].power_off()
    assert seconds - 1.5 < await_failover(cluster) < seconds + 1


def test_the_survivor_of_a_pair_outlasts_a_pause_just_before_it_asks_the_arbiter():
    cluster = make_cluster(2)
    cluster.nodes["n2"].power_off()
    cluster.wait(6.3)
    cluster.nodes["n1"].pause(5 * SECOND, with_watchdog=False)
    cluster.wait(25)
    assert (cluster.reset, cluster.owners("db")) == ([], ["n1"])


def test_an_ordered_reset_takes_no_longer_than_a_cut():
    cluster = make_cluster()
    cluster.set_result("n1", "stop", rc=1)
    with mock.patch.object(cluster.nodes["n1"], "boot"):
        cluster.crm("resource move db n2")
        assert 10 < await_failover(cluster) < 11


def test_the_wait_counts_from_the_last_heartbeat_with_fencing_disabled_too():
    cluster = make_cluster(options={"stonith-enabled": "false"})
    cluster.cut("n1")
    assert 9.5 < await_failover(cluster) < 11


def test_a_script_that_asks_for_ten_seconds_works_and_the_status_names_the_token():
    cluster = make_cluster()
    cluster.crm("configure property failover-time=10s")
    cluster.wait(2)
    assert "lower token_ms" in cluster.crm("status")


@without_forwarding
def test_the_wait_counts_from_the_member_that_heard_the_node_last():
    def cut_one_after_the_other():
        cluster = make_cluster(options={"failover-time": "25s"})
        cluster.cluster.network.cut(cluster.nodes["n1"].id, cluster.nodes["n2"].id)
        cluster.wait(5)
        cluster.cut("n1")
        await_failover(cluster)

    observations = SilenceTracker._observations
    mutant = mock.patch.object(SilenceTracker, "_observations", lambda *arguments: [min(observations(*arguments))])
    assert_catches(mutant, cut_one_after_the_other, "two owners")


def test_a_member_that_states_nothing_may_have_heard_the_node_until_the_view_changed():
    cluster = make_cluster()
    state_silences = SilenceTracker._state_silences
    with mock.patch.object(
        SilenceTracker,
        "_state_silences",
        lambda part, now: () if part._cluster.node == "n3" else state_silences(part, now),
    ):
        cluster.cut("n1")
        assert await_failover(cluster) > TOKEN_MS / 1_000 + 9.5


def test_the_usual_timeout_of_diskless_sbd_is_met_without_a_warning():
    cluster = make_cluster(options={"stonith-watchdog-timeout": "10s", "have-watchdog": "true"})
    assert "(set by stonith-watchdog-timeout)" in cluster.crm("status")
    cluster.cut("n1")
    assert await_failover(cluster) < TOKEN_MS / 1_000 + 10
