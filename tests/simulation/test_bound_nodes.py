"""With watchdogs, a node is reset if a service may arrive on it, but not for what it finds before its first quorum."""

from pathlib import Path
from unittest import mock

import pytest

from quorate.core.manager.feeder_terms import FeederLink
from quorate.core.replication.entry_log import EntryLog
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.observers import Observer
from quorate.simulation.world import World
from tests.build import cib_xml
from tests.campaigns.daily.configuration import format_primitive
from tests.campaigns.shell import run_crm
from tests.simulation.regressions import assert_catches
from tests.unit.tools.served_cluster import format_settings

NODES = ("n1", "n2", "n3")


class Hosts(Observer):
    """Three nodes with watchdogs and no fence device. The guest `vm` runs on n1."""

    def __init__(self, seed=1):
        text = format_settings(Path("/unused"), NODES) + '[watchdog]\ndevice = "/dev/watchdog"\n'
        configuration = cib_xml(
            format_primitive("vm", "Guest", meta={"allow-migrate": "true"}),
            '<rsc_location id="home" rsc="vm" node="n1" score="50"/>',
            options={"stonith-enabled": "false", "failover-time": "auto"},
        )
        settings = Settings.parse(text, "quorate.toml")
        self.cluster = SimulatedCluster.from_settings(World(seed), settings, configuration.encode(), HeartbeatEngines)
        self.cluster.observers[:] = [self]
        self.reset = []
        for node in self.cluster.nodes.values():
            node.boot()
        self.wait(10)
        assert self.cluster.owners("vm") == ["n1"]

    def on_self_fenced(self, node, cause):
        self.reset.append(node)

    def on_service_started(self, node, resource):
        assert len(self.cluster.owners(resource)) == 1, "two owners"

    def wait(self, seconds):
        self.cluster.world.run_until(self.cluster.world.now + round(seconds * SECOND))

    def cut(self, name):
        ids = {node.id for node in self.cluster.nodes.values()}
        self.cluster.network.partition([self.cluster.nodes[name].id], sorted(ids - {self.cluster.nodes[name].id}))
        self.cluster.on_network_changed()

    def migrate(self):
        assert run_crm(self.cluster, "n1", "configure location there vm 100: n2")[0] == 0


def check_cut_of_target(after_ms, *, kills_manager=False, may_be_reset=("n2",), seed=1):
    """Cut n2 off this long after the command that moves the guest there, and check that n1 takes it back."""
    hosts = Hosts(seed)
    hosts.cluster.world.after(after_ms * MILLISECOND, lambda: hosts.cut("n2"))
    if kills_manager:
        hosts.cluster.world.after(after_ms * MILLISECOND, hosts.cluster.nodes["n2"].kill_manager)
    hosts.migrate()
    hosts.wait(30)
    assert hosts.cluster.owners("vm") == ["n1"]
    assert set(hosts.reset) <= set(may_be_reset)


def test_the_target_of_a_migration_is_bound_before_the_guest_arrives():
    assert_catches(mock.patch.object(FeederLink, "_expect_arrival"), lambda: check_cut_of_target(300), "two owners")


def test_a_target_that_is_cut_off_stays_bound():
    mutant = mock.patch.object(FeederLink, "_knows_outcome_of_migrations", lambda _: True)
    assert_catches(mutant, lambda: check_cut_of_target(300, kills_manager=True), "two owners")


def test_no_migration_begins_before_its_target_knows_of_it():
    mutant = mock.patch.object(EntryLog, "_awaits_migration_target", lambda *_: False)
    assert_catches(mutant, lambda: check_cut_of_target(0), "two owners")


def test_a_target_that_stops_the_guest_after_its_arrival_is_not_reset():
    check_cut_of_target(6_000, may_be_reset=())


@pytest.mark.soak
@pytest.mark.parametrize("kills_manager", [False, True])
@pytest.mark.parametrize("after_ms", [*range(0, 100, 5), *range(100, 4_000, 200)])
def test_a_cut_at_any_moment_of_a_migration_gives_one_owner(after_ms, kills_manager):
    check_cut_of_target(after_ms, kills_manager=kills_manager, seed=after_ms)


def test_a_node_whose_agent_fails_before_its_first_quorum_is_not_reset():
    def scenario():
        hosts = Hosts()
        # The simulator's agent of this name fails every probe and stop.
        command = "-F configure primitive data ocf:simulated:remote meta target-role=Stopped"
        assert run_crm(hosts.cluster, "n1", command)[0] == 0
        for node in hosts.cluster.nodes.values():
            node.power_off()
        hosts.cluster.nodes["n1"].boot()
        hosts.wait(90)
        assert not hosts.reset, "a node was reset"

    mutant = mock.patch.object(FeederLink, "_binding_requests", lambda link: link._executor.activating_requests())
    assert_catches(mutant, scenario, "a node was reset")
