"""The simulated administrator's day: the same seed gives the same trace, and the shell's commands work in the simulated cluster."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from quorate.analysis.shell import run_crm
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.simulation.campaigns.daily import configuration
from quorate.simulation.campaigns.daily.campaign import find_catching_seed, run_day
from quorate.simulation.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from quorate.simulation.campaigns.daily.mutants import BUGS
from quorate.simulation.campaigns.daily.run import SimulatedDay
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.world import World

QUICK_BUGS = (
    "leaver-is-empty",
    "waits-for-the-slow",
    "reload-forgets",
    "no-retry-in-turn",
    "starts-despite-doubt",
    "doubt-never-ends",
    "requires-ignored",
    "tickets-not-held",
)
ONE_DAY = """
from quorate.analysis.shell import run_crm
from quorate.simulation.campaigns.daily.campaign import run_day
from quorate.simulation.campaigns.daily.run import SimulatedDay
print([(seed, outcome.digest, outcome.event_count) for seed in (3, 8, 117) for outcome in [run_day(SimulatedDay(seed, run_crm))]])
"""


def test_the_same_seed_gives_the_same_trace_under_any_hash_seed() -> None:
    said = {
        subprocess.run(
            [sys.executable, "-c", ONE_DAY], env={**os.environ, "PYTHONHASHSEED": seed}, capture_output=True, check=True
        ).stdout
        for seed in ("1", "2")
    }
    assert len(said) == 1


@pytest.mark.parametrize("seed", range(1, 4))
def test_a_day_without_a_violation(seed: int) -> None:
    assert run_day(SimulatedDay(seed, run_crm)).violation == ""


@pytest.mark.parametrize("seed", [1, 4])
def test_nothing_is_stopped_because_an_engine_is_started_again(seed: int) -> None:
    """Its node is given a moment; what is ordered behind its services runs on elsewhere."""
    outcome = run_day(SimulatedDay(seed, run_crm, ("restart-engine",), ("chain",)))
    assert outcome.violation == "" and outcome.scenario_counts["restart-engine"]


@pytest.mark.parametrize("fault", ["disk-full", "one-way-cut"])
def test_an_administrator_works_during_a_fault_of_the_table(fault: str) -> None:
    outcome = run_day(SimulatedDay(1, run_crm, (fault, "move", "standby")))
    assert outcome.violation == "" and outcome.scenario_counts[fault]


def test_without_quorum_all_runs_on_where_the_policy_is_freeze(monkeypatch: pytest.MonkeyPatch) -> None:
    """Also what is ordered behind services of nodes that are lost."""
    monkeypatch.setattr(configuration, "NO_QUORUM_POLICIES", ("freeze",))
    outcome = run_day(SimulatedDay(1, run_crm, ("power", "cut"), ("chain",)))
    assert outcome.violation == "" and outcome.scenario_counts["cut"]


def test_a_node_in_standby_is_emptied_where_the_policy_is_freeze() -> None:
    """In this day, the node loses its quorum just after the command."""
    assert run_day(SimulatedDay(150000005, run_crm)).violation == ""


def test_replicas_follow_who_stays_promoted_of_two() -> None:
    """The operator insisted, both sides of a cut promoted, and one is demoted when they see each other again."""
    assert run_day(SimulatedDay(8, run_crm, ("without-defence",))).violation == ""


@pytest.mark.parametrize("name", QUICK_BUGS)
def test_a_planted_bug_is_caught(name: str) -> None:
    """All of them: `quorate simulate --daily --mutants`."""
    assert find_catching_seed(BUGS[name], range(1, 11), run_crm, jobs=1) is not None


SETTINGS = """
cluster = "shop"
node = "db1"
[[nodes]]
name = "db1"
id = 1
[[nodes]]
name = "db2"
id = 2
[[links]]
name = "lan"
kind = "udp"
port = 5405
addresses = { db1 = "192.0.2.1", db2 = "192.0.2.2" }
[[arbiters]]
name = "lock"
kind = "lock"
options = { url = "https://192.0.2.9:7480", token_file = "/etc/quorate/lock.token" }
"""


def test_any_quorate_toml_and_cib_come_to_the_stage() -> None:
    """Without its peer a node serves on by the word of the arbiter."""
    world = World(1)
    cib = format_cib(["db1", "db2"], [ConfigurationPiece(id="web", xml=format_primitive("web", "Service"))], {}, 100)
    cluster = SimulatedCluster.from_settings(world, Settings.parse(SETTINGS, "quorate.toml"), cib)
    for node in cluster.nodes.values():
        node.boot()
    world.run_until(20 * SECOND)
    owner = cluster.owners("web")[0]
    cluster.nodes[owner].power_off()
    world.run_until(60 * SECOND)
    assert cluster.owners("web") == ["db2" if owner == "db1" else "db1"]
    assert cluster.arbiters.grant_count


@pytest.fixture
def formed() -> SimulatedDay:
    day = SimulatedDay(1, run_crm)
    day._start_cluster()
    return day


def test_commands_of_the_shell_change_what_runs(formed: SimulatedDay) -> None:
    assert formed.crm("-F configure primitive probe ocf:simulated:Service op monitor interval=10s") == 0
    assert formed.wait_idle()
    assert len(formed.cluster.owners("probe")) == 1
    assert formed.crm("resource stop probe") == 0
    assert formed.wait_idle()
    assert formed.cluster.owners("probe") == []


def test_software_is_stopped_and_started_while_services_run(formed: SimulatedDay) -> None:
    """The machine stays on; what its manager began lives on."""
    name, node = next((name, node) for name, node in formed.cluster.nodes.items() if node.machine.services)
    before = {resource: life.started_at for resource, life in node.machine.services.items()}
    assert formed.crm("-F configure property maintenance-mode=true") == 0
    node.ask_to_stop()
    formed.world.run_until(formed.world.now + 20 * SECOND)
    assert node.has_departed and node.manager is None
    assert {resource: life.started_at for resource, life in node.machine.services.items()} == before, name
    node.start_software()
    assert formed.wait_idle()
    assert node.manager is not None
    assert {resource: life.started_at for resource, life in node.machine.services.items()} == before


@pytest.mark.parametrize("act", ["stop-that-fails", "device-fails", "dies-meanwhile", "without-defence"])
def test_troubles_with_what_keeps_nodes_apart(act: str) -> None:
    outcome = run_day(SimulatedDay(1, run_crm, (act,), ("plain", "layers")))
    assert outcome.violation == ""
    assert outcome.scenario_counts[act]


def test_a_node_that_is_missing_when_the_whole_cluster_starts_anew_is_fenced() -> None:
    """It has left cleanly, but nobody remembers that. So this is no violation."""
    day = next(
        day
        for seed in range(1, 10)
        if len((day := SimulatedDay(seed, run_crm)).node_names) == 3 and not day.cluster.remotes
    )
    day._start_cluster()
    *others, missing = day.cluster.nodes.values()
    boot = missing.machine.boot_count
    for node in day.cluster.nodes.values():
        node.ask_to_stop()
    day.world.run_until(day.world.now + 60 * SECOND)
    for node in others:
        node.start_software()
    day.world.run_until(day.world.now + 60 * SECOND)
    assert missing.machine.boot_count != boot
