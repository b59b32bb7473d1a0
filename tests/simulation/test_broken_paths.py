"""Test whole nodes with the default token timeout on networks that fail only in part."""

from pathlib import Path
from unittest import mock

import pytest

from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.messaging.forwarding import Forwarder
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines import heartbeat
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.world import World
from tests.build import cib_xml, device
from tests.campaigns.group.paths import run_broken_path
from tests.simulation.fence_races import LONG_TOKEN_MS
from tests.simulation.patient_cluster import SERVICE, PatientCluster
from tests.simulation.regressions import assert_catches
from tests.simulation.watchdog_cluster import WatchdogCluster
from tests.unit.tools.served_cluster import format_settings


class TwoLinkCluster(PatientCluster):
    """The nodes have the links net0 and net1, and a fenced node reboots."""

    def __init__(self, size, active="n1", token_ms=LONG_TOKEN_MS, token_min_ms=0):
        names = tuple(f"n{number}" for number in range(1, size + 1))
        addresses = ", ".join(f'{name} = "127.0.1.{name[1:]}"' for name in names)
        text = f"token_min_ms = {token_min_ms}\n" + format_settings(Path("/unused"), names, token_ms=token_ms)
        text += f'[[links]]\nname = "net1"\nkind = "udp"\naddresses = {{ {addresses} }}\n'
        configuration = cib_xml(
            SERVICE + device("bmc", "fence_sim", pcmk_host_list=" ".join(names)),
            f'<rsc_location id="home" rsc="web" node="{active}" score="50"/>',
            options={"stonith-enabled": "true"},
        )
        self.cluster = SimulatedCluster.from_settings(
            World(1), Settings.parse(text, "quorate.toml"), configuration.encode(), HeartbeatEngines
        )
        self.nodes, self.network, self.harm = self.cluster.nodes, self.cluster.network, []
        for node in self.nodes.values():
            node.boot()
        self.wait(10)
        assert self.cluster.owners("web") == [active]
        self.cluster.observers[:] = [self]

    @property
    def fenced(self):
        return [node for node, harm in self.harm if harm == "is fenced"]

    def cut_one_way(self, sender, receiver, link=None):
        self.network.cut(self.nodes[f"n{sender}"].id, self.nodes[f"n{receiver}"].id, link)

    def cut(self, node, peers, link=None):
        for peer in peers:
            self.cut_one_way(node, peer, link)
            self.cut_one_way(peer, node, link)

    def flap(self, node, peers, link=None, *, down_s):
        """Let the paths fail five times, with longer and longer breaks. They have just returned at the end."""
        for up_s in (2, 3, 5, 9, 0):
            self.cut(node, peers, link)
            self.wait(down_s)
            self.network.heal()
            self.wait(up_s)


def test_a_link_that_has_flapped_keeps_its_node_when_the_other_link_fails():
    site = TwoLinkCluster(3)
    site.flap(1, (2, 3), "net0", down_s=7)
    site.wait(2)
    site.cut(1, (2, 3), "net1")
    site.wait(10)
    assert site.harm == []


def test_a_path_that_keeps_breaking_for_less_than_the_token_costs_nothing():
    site = TwoLinkCluster(3)
    site.flap(1, (3,), down_s=5)
    site.wait(5)
    assert site.harm == []


@pytest.mark.parametrize(
    ("size", "paths"), [(3, [(1, 3), (3, 1)]), (3, [(3, 1)]), (3, [(2, 3)]), (4, [(1, 3), (2, 4)])], ids=str
)
def test_a_broken_path_and_its_repair_cost_nothing(size, paths):
    site = TwoLinkCluster(size, active="n3")
    for path in paths:
        site.cut_one_way(*path)
    site.wait(15)
    site.network.heal()
    site.wait(8)
    assert (site.harm, site.cluster.owners("web")) == ([], ["n3"])
    assert not any(node.engine.forwarder.neighbours for node in site.nodes.values())


@pytest.fixture
def real_heartbeat_rate(monkeypatch):
    """The simulator usually sends only four heartbeats in a pace, so that four missing ones are a whole short token."""
    monkeypatch.setattr(heartbeat, "ReducedHeartbeatConfiguration", EngineConfiguration)


@pytest.mark.usefixtures("real_heartbeat_rate")
@pytest.mark.parametrize("paths", [[(1, 3), (3, 1)], [(3, 1)], [(1, 3)]], ids=str)
@pytest.mark.parametrize("token_ms", [400, 1000, 1900])
def test_a_broken_path_costs_nothing_with_a_short_token(token_ms, paths):
    site = TwoLinkCluster(3, active="n3", token_ms=token_ms)
    for path in paths:
        site.cut_one_way(*path)
    site.wait(4)
    site.network.heal()
    site.wait(3)
    assert (site.harm, site.cluster.owners("web")) == ([], ["n3"])
    assert not any(node.engine.forwarder.neighbours for node in site.nodes.values())


@pytest.mark.long
def test_a_broken_path_costs_nothing_after_the_token_has_shrunk():
    site = TwoLinkCluster(3, active="n3", token_ms=1000, token_min_ms=250)
    site.wait(60)
    assert site.nodes["n1"].engine.detector.silence_timeout_ns == SECOND // 4
    site.cut_one_way(3, 1)
    site.wait(3)
    assert (site.harm, site.cluster.owners("web")) == ([], ["n3"])


@pytest.mark.usefixtures("real_heartbeat_rate")
@pytest.mark.parametrize("rule", ["is_late", "is_missed_by"])
def test_a_short_token_needs_the_early_signs_of_a_broken_path(rule):
    def scenario():
        site = TwoLinkCluster(3, active="n3", token_ms=1000)
        site.cut_one_way(3, 1)
        site.wait(3)
        assert not site.fenced, "fenced"

    assert_catches(mock.patch.object(Forwarder, rule, lambda *_: False), scenario, "fenced")


@pytest.mark.parametrize("seed", range(4))
def test_messages_and_restarts_pass_a_broken_path(seed):
    assert run_broken_path(seed).violation is None


def test_the_wait_for_a_watchdog_counts_from_the_last_forwarded_heartbeat():
    site = WatchdogCluster(token_ms=LONG_TOKEN_MS)
    site.cluster.network.cut(site.nodes["n1"].id, site.nodes["n2"].id)
    site.wait(30)
    assert (site.reset, site.stopped) == ([], [])
    events, on_event, cut_at = [], site.nodes["n2"].on_engine_event, site.nodes["n2"].now
    site.nodes["n2"].on_engine_event = lambda event: (events.append(event), on_event(event))
    site.set_result("n1", "stop", seconds=100)
    site.cut("n1")
    site.wait(30)
    ((_, heard_at, _),) = next(event.last_contacts for event in events if isinstance(event, group.ViewChanged))
    assert heard_at > cut_at - SECOND // 2
    assert site.reset == ["n1"] and site.owners("db") in (["n2"], ["n3"])


def break_path(size=3):
    """Return a cluster whose active node n3 has had no link to n1 for longer than the token."""
    site = TwoLinkCluster(size, active="n3")
    site.cut(1, (3,))
    site.wait(8)
    return site


def test_a_dead_end_of_a_broken_path_is_fenced_and_joins_again():
    site = break_path()
    site.nodes["n3"].power_off()
    site.wait(10)
    assert site.fenced == ["n3"] and site.cluster.owners("web")
    if not site.nodes["n3"].machine.is_on:
        site.nodes["n3"].boot()
    site.wait(15)
    assert (site.fenced, site.cluster.owners("web")) == (["n3"], ["n3"])


def test_another_neighbour_forwards_when_the_first_dies():
    site = break_path(4)
    site.nodes["n2"].power_off()
    site.wait(15)
    assert (site.fenced, site.cluster.owners("web")) == (["n2"], ["n3"])


def test_without_their_only_neighbour_both_ends_lose_quorum_until_it_returns():
    site = break_path()
    site.cut(2, (1, 3))
    site.wait(15)
    assert (site.fenced, site.cluster.owners("web")) == ([], [])
    site.network.heal()
    site.cut(1, (3,))
    site.wait(15)
    assert (site.fenced, site.cluster.owners("web")) == ([], ["n3"])


@pytest.mark.parametrize("name", ["n1", "n2", "n3"])
def test_an_engine_may_restart_while_a_path_is_broken(name):
    site = break_path()
    site.nodes[name].kill_engine()
    site.wait(15)
    assert (site.harm, site.cluster.owners("web")) == ([], ["n3"])


@pytest.mark.parametrize("name", ["n1", "n2", "n3"])
def test_with_a_node_that_knows_no_envelopes_a_broken_path_costs_one_end_once(name):
    site = TwoLinkCluster(3, active="n3")
    site.nodes[name].engine.forwarder._is_enabled = False
    site.wait(1)
    site.cut(1, (3,))
    site.wait(20)
    assert site.fenced == ["n3"] and site.cluster.owners("web")


def test_a_link_that_is_up_but_loses_most_packets_holds_up_no_failover():
    site = TwoLinkCluster(3)
    site.network.conditions["net0"].loss = 0.7
    site.wait(10)
    assert site.harm == []
    site.nodes["n1"].power_off()
    site.wait(10)
    assert site.fenced == ["n1"] and site.cluster.owners("web")


def test_an_outage_that_only_just_outlasts_the_token_costs_the_node():
    site = TwoLinkCluster(3)
    site.cut(1, (2, 3))
    site.wait(7)
    site.network.heal()
    site.wait(15)
    assert (site.fenced, site.cluster.owners("web")) == (["n1"], ["n1"])
