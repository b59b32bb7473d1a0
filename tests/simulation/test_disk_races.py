"""Which of two nodes gets the quorum disks' votes when cables are pulled or a disk is lost."""

from functools import partial
from unittest import mock

import pytest

from quorate.core.arbitration import requests
from quorate.core.arbitration.own_carrier import OwnCarrier
from quorate.core.events import FromEngine
from quorate.migration.core.sbd import arbiter_names, node_vote_factor
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.faults.lans import NicDown
from quorate.simulation.observers import Observer
from quorate.simulation.world import World
from tests.build import cib_xml
from tests.campaigns.daily.configuration import format_primitive
from tests.simulation.race_sites.cabling import CABLINGS
from tests.simulation.regressions import assert_catches

LINKS = ("net0", "net1")
ADDRESS = """<primitive id="address" class="ocf" provider="quorate" type="address">
<instance_attributes id="a"><nvpair id="a-ip" name="ip" value="192.0.2.10"/></instance_attributes></primitive>"""
LOCK_OPTIONS = 'options = { url = "https://lock.example.net:5480", server_ca = "/ca", token_file = "/token" }'
both_modes = pytest.mark.parametrize("options", ["", "hold = true"])


class Pair(Observer):
    """Two nodes with watchdogs and quorum disks. The service `web` runs on n1."""

    def __init__(self, options="", *, disk_count=1, address="", token_ms=1000, seed=1, kind="disk"):
        text = f'cluster = "demo"\nnode = "n1"\ntoken_ms = {token_ms}\n[watchdog]\ndevice = "/dev/watchdog"\n'
        text += "[quorum]\ntwo_node = false\n"
        for name in ("n1", "n2"):
            text += f'[[nodes]]\nname = "{name}"\nid = {name[1]}\nvotes = {node_vote_factor(2, disk_count)}\n'
        for number, name in enumerate(LINKS):
            text += f'[[links]]\nname = "{name}"\nkind = "udp"\n'
            text += f'addresses = {{ n1 = "10.0.{number}.1", n2 = "10.0.{number}.2" }}\n'
        for name in arbiter_names(disk_count):
            place = f'options.device = "/dev/{name}"' if kind == "disk" else LOCK_OPTIONS
            text += f'[[arbiters]]\nname = "{name}"\nkind = "{kind}"\n{place}\n{options}\n'
        configuration = cib_xml(
            f'<group id="all">{format_primitive("web", "Service")}{address}</group>',
            '<rsc_location id="home" rsc="all" node="n1" score="50"/>',
            options={"stonith-enabled": "false", "failover-time": "auto"},
        )
        settings = Settings.parse(text, "quorate.toml")
        self.cluster = SimulatedCluster.from_settings(World(seed), settings, configuration.encode(), HeartbeatEngines)
        self.cluster.observers[:] = [self]
        self.starts, self.reset = [], []
        for node in self.cluster.nodes.values():
            node.boot()
        self.wait(15)
        assert self.starts == ["n1"]

    def on_self_fenced(self, node, cause):
        self.reset.append(node)

    def on_service_started(self, node, resource):
        if resource == "web":
            assert self.cluster.owners(resource) == [node], "two owners"
            self.starts.append(node)

    def wait(self, seconds):
        self.cluster.world.run_until(self.cluster.world.now + round(seconds * SECOND))

    def lose_carrier(self, **links_by_node):
        for node, links in links_by_node.items():
            for link in links:
                fields = {"cause": "no carrier"}
                diagnosis = group.Diagnosis(code="send-error", peer=None, link=link, fields=fields)
                self.cluster.nodes[node].deliver(FromEngine(event=diagnosis))

    def split(self, **links_without_carrier):
        self.cluster.network.partition([1], [2])
        self.cluster.on_network_changed()
        self.lose_carrier(**links_without_carrier)

    def check_winner(self, node, within_s=24):  # With a held grant, a failover takes 22 s and a carrier 1 s.
        self.wait(within_s)
        assert self.cluster.owners("web") == [node], "wrong winner"
        assert self.starts == sorted({"n1", node}) and node not in self.reset, "the winner was disturbed"


def check_split(options, winner, **links_without_carrier):
    pair = Pair(options)
    pair.split(**links_without_carrier)
    pair.check_winner(winner)


@both_modes
def test_the_node_that_still_has_a_network_gets_the_service(options):
    """One link is a direct cable, so n2 loses a carrier too."""
    scenario = partial(check_split, options, "n2", n1=LINKS, n2=LINKS[1:])
    assert_catches(mock.patch.object(requests, "UNPLUGGED_MS", 0), scenario, "wrong winner")


@both_modes
def test_nothing_moves_if_both_nodes_lose_their_carrier(options):
    check_split(options, "n1", n1=LINKS, n2=LINKS)


@pytest.mark.parametrize("kind", ["disk", "lock"])
def test_an_unplugged_node_that_still_reaches_the_arbiter_loses(kind):
    def scenario(winner="n2", standby_dead_nics=()):
        pair = Pair(kind=kind)
        for node, dead_nics in (("n1", ("lan",)), ("n2", standby_dead_nics)):
            for event in CABLINGS["admin NIC"].events(dead_nics):
                pair.cluster.nodes[node].deliver(event)
        pair.split()
        pair.check_winner(winner)

    scenario("n1", ("lan",))
    assert_catches(mock.patch.object(requests, "UNPLUGGED_MS", 0), scenario, "wrong winner")


def test_a_carrier_that_is_back_does_not_count():
    def scenario():
        pair = Pair()
        pair.lose_carrier(n1=LINKS)
        pair.cluster.nodes["n1"].deliver(FromEngine(event=group.LinkChanged(peer=2, link="net0", up=True, cause="")))
        pair.split()
        pair.check_winner("n1")

    assert_catches(mock.patch.object(OwnCarrier, "on_link_up"), scenario, "wrong winner")


@pytest.mark.parametrize("options", ["", "hold = true", "timeout_ms = 400"])
@pytest.mark.parametrize(("dead", "survivor"), [("n1", "n2"), ("n2", "n1")])
def test_a_node_that_is_really_alone_goes_on_without_a_carrier(options, dead, survivor):
    pair = Pair(options)
    pair.cluster.nodes[dead].power_off()
    pair.lose_carrier(**{survivor: LINKS})
    pair.check_winner(survivor, within_s=40 if dead == "n1" else 15)


@both_modes
def test_nothing_moves_while_the_virtual_ip_has_a_carrier(options):
    pair = Pair(options, address=ADDRESS)
    pair.split(n1=LINKS)
    pair.check_winner("n1")


def test_the_virtual_ip_decides_if_all_heartbeats_use_direct_cables():
    pair = Pair(address=ADDRESS)
    NicDown(node="n1", network="192.0.2.0/24").inject(pair.cluster)
    pair.split(n1=LINKS, n2=LINKS)
    pair.check_winner("n2")


@pytest.mark.parametrize(("disk", "dead", "survivor"), [("sbd1", "n1", "n2"), ("sbd3", "n2", "n1")])
def test_two_of_three_disks_give_the_survivor_quorum(disk, dead, survivor):
    pair = Pair(disk_count=3)
    pair.cluster.arbiters.models[disk].is_down = True
    pair.cluster.nodes[dead].power_off()
    pair.check_winner(survivor)


def test_the_node_with_most_disks_wins_although_the_other_asks_first():
    pair = Pair(disk_count=3)
    for disk in ("sbd2", "sbd3"):
        pair.cluster.arbiters.models[disk].cut_off_nodes = {"n1"}
    pair.split()
    pair.check_winner("n2")
