"""A long token lets faults overlap. That must neither cost a healthy node its services nor give one two owners."""

from unittest import mock

import pytest

from quorate.core.manager.silences import SilenceTracker
from quorate.core.messaging.rounds import ViewChangeProtocol
from quorate.model.ids import SECOND
from tests.simulation.regressions import assert_catches, without_forwarding
from tests.simulation.watchdog_cluster import WatchdogCluster

TOKEN_MS = 6_500


def cut_one_way(cluster, sources, targets):
    for source in sources:
        for target in targets:
            cluster.cluster.network.cut(cluster.nodes[source].id, cluster.nodes[target].id)


def test_a_view_change_that_waits_for_one_node_after_another_resets_nobody():
    def scenario():
        cluster = WatchdogCluster(5, token_ms=TOKEN_MS)
        for name in ("n5", "n4"):
            cluster.nodes[name].power_off()
            cluster.wait(6)
        cluster.nodes["n3"].pause(6 * SECOND, with_watchdog=False)
        cluster.wait(10)
        assert (cluster.reset, cluster.stopped) == ([], []), "outage"

    assert_catches(mock.patch.object(ViewChangeProtocol, "renews_while_frozen", False), scenario, "outage")


@without_forwarding
def test_a_view_change_does_not_renew_the_node_that_it_drops():
    def scenario():
        cluster = WatchdogCluster(5, token_ms=TOKEN_MS)
        cut_one_way(cluster, ["n5"], ["n1", "n2"])
        cluster.wait(6)
        cluster.nodes["n4"].pause(6 * SECOND, with_watchdog=False)
        cluster.wait(5)
        dropped_node = cluster.nodes["n5"]
        renewed_at = dict(dropped_node.renewals().peers)[cluster.nodes["n3"].id]
        assert dropped_node.now - renewed_at > 3 * SECOND, "renewed"

    assert_catches(mock.patch.object(ViewChangeProtocol, "may_echo", lambda *_: True), scenario, "renewed")


def test_a_node_that_has_survived_a_pause_lets_a_deaf_member_go():
    def scenario():
        cluster = WatchdogCluster(token_ms=TOKEN_MS)
        cluster.nodes["n2"].pause(4 * SECOND, with_watchdog=False)
        cluster.wait(6)
        cut_one_way(cluster, ["n1", "n2"], ["n3"])
        cluster.wait(15)
        assert (cluster.reset, cluster.stopped) == ([], []), "outage"

    assert_catches(mock.patch.object(ViewChangeProtocol, "_has_survived_pause", lambda _: False), scenario, "outage")


def test_the_wait_covers_an_idle_node_that_was_given_work_while_nobody_heard_it():
    def scenario():
        cluster = WatchdogCluster(token_ms=TOKEN_MS, options={"failover-time": "30s"})
        cluster.crm("-F configure location unprobed /app/ resource-discovery=never -inf: n3")
        cluster.add_service("app", "n1")
        cluster.crm("-F configure primitive web ocf:simulated:Service op stop timeout=100s")
        cluster.crm("configure location banned web rule -inf: defined #uname")
        cluster.crm("configure location wanted web inf: n3")
        cluster.wait(2)
        cluster.set_result("n3", "stop", seconds=90)
        cluster.cluster.agents.duration_override = lambda node, effect: (
            SECOND if (node, effect.resource) == ("n3", "app") else SECOND // 20
        )
        cut_one_way(cluster, ["n3"], ["n1", "n2"])
        cluster.wait(5.2)
        cluster.crm("configure delete unprobed banned")
        cluster.wait(1)
        assert cluster.owners("web") == ["n3"]
        cluster.wait(32)
        assert cluster.owners("web") in (["n1"], ["n2"])

    assert_catches(mock.patch.object(SilenceTracker, "_track_actions", lambda *_: None), scenario, "two owners")


def lose_the_coordinator_while_it_announces(size, uninformed_names, second_victim=None):
    cluster = WatchdogCluster(size, token_ms=TOKEN_MS)
    cluster.add_service("app", "n2")
    coordinator, on_install = cluster.nodes["n1"], ViewChangeProtocol.on_install
    uninformed_ids = [cluster.nodes[name].id for name in uninformed_names]
    newcomer = cluster.nodes[f"n{size}"]
    newcomer.ask_to_stop()
    cluster.wait(5)
    newcomer.power_off()

    def lose_announcement(protocol, peer, packet, now):
        if peer == coordinator.id and protocol._own_id in uninformed_ids:
            cluster.cluster.world.after(1, coordinator.power_off)
        else:
            on_install(protocol, peer, packet, now)

    with mock.patch.object(ViewChangeProtocol, "on_install", lose_announcement):
        newcomer.boot()
        if second_victim:
            cluster.wait(6)
            assert not coordinator.machine.is_on
            cluster.nodes[second_victim].power_off()
        cluster.wait(20)
    assert not coordinator.machine.is_on
    assert (cluster.reset, cluster.stopped, cluster.owners("app")) == ([], [], ["n2"]), "outage"


@pytest.mark.parametrize(("size", "uninformed_names"), [(3, ["n2"]), (5, ["n3", "n4"])])
def test_a_coordinator_that_dies_while_it_announces_a_view_resets_nobody(size, uninformed_names):
    lose_the_coordinator_while_it_announces(size, uninformed_names)


def test_a_half_announced_view_and_a_second_death_reset_nobody():
    mutant = mock.patch.object(ViewChangeProtocol, "relay_install", lambda *_: None)
    assert_catches(mutant, lambda: lose_the_coordinator_while_it_announces(5, ["n3", "n4"], "n5"), "outage")
