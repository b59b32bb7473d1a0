"""`quorate explain --incident` on recordings of simulated clusters: the first cause, what followed, and how long a service was away."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.analysis.replay.terminal import format_date_time
from quorate.cli.explain import format_incident
from quorate.cli.main import quorate
from quorate.core.events import ServiceStopHint
from quorate.model.ids import SECOND
from quorate.simulation.campaigns.random_faults.cluster import PlannedCluster
from quorate.simulation.campaigns.random_faults.plan import SeedPlan
from quorate.simulation.node import WALL_EPOCH

from .taped import Tapes

LOST_S = 120


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A service dies and cannot be stopped, so its node is fenced. Later another node loses its power."""
    tapes = Tapes(every=200)
    cluster = PlannedCluster(
        3,
        SeedPlan(node_count=3, fault_phase_ns=0, fault_kinds=(), two_node=False, no_quorum_policy="stop"),
        make_manager=tapes.make,
    )
    cluster.form()
    cluster.world.run_until(40 * SECOND)
    node = next(node for node in cluster.nodes.values() if "service1" in node.machine.services)
    cluster.agent_faults.fail_probability = 1.0
    cluster.crash_service(node.name, "service1")
    while node.machine.is_on:
        assert cluster.world.now < 100 * SECOND
        cluster.world.run_until(cluster.world.now + SECOND // 10)
    cluster.agent_faults.fail_probability = 0.0
    cluster.world.run_until(LOST_S * SECOND)
    victim = next(each for each in cluster.nodes.values() if each is not node and each.machine.services)
    victim.is_unplugged = True
    victim.power_off()
    cluster.world.run_until((LOST_S + 40) * SECOND)
    directory = tmp_path_factory.mktemp("report")
    tapes.write(directory)
    return directory


def test_the_chain_begins_with_the_first_cause_and_ends_with_what_was_done(report: Path):
    told = "\n".join(format_incident(report, format_date_time((WALL_EPOCH + 50) * SECOND), "service1", None))
    steps = [
        "monitor of service1 on",
        "FAILED after 0.1 s: not running",
        "stop of service",
        "is to be fenced",
        "IS FENCED",
        "service1 started",
        "Unavailable: service1 for",
        "In short: monitor of service1",
        "was fenced",
    ]
    places = [told.find(step) for step in steps]
    assert -1 not in places and places == sorted(places), told
    assert "was lost" not in told  # it was silent because it was fenced


def test_without_a_time_it_is_the_last_one(report: Path):
    told = "\n".join(format_incident(report, "last", None, None))
    assert "IS LOST" in told and "was heard for the last time" in told and "monitor of service1" not in told


def test_another_member_tells_the_same(report: Path):
    survivors = [
        node for node in ("n1", "n2", "n3") if "IS FENCED" in "\n".join(format_incident(report, "last", None, node))
    ]
    assert len(survivors) >= 2


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["--incident", "--recording", "{0}", "nobody"], "has no incident that concerns nobody"),
        (["--incident", "soon", "--recording", "{0}"], "is not a valid time"),
        (["--incident", "--recording", "{0}", "--node", "n9"], "there is no recording of n9"),
        (["--incident", "--recording", "{0}/nowhere"], "No such file"),
        (["--recording", "{0}", "x"], "--recording needs --incident"),
    ],
)
def test_a_mistake_gets_one_sentence(report: Path, arguments: list[str], said: str):
    done = CliRunner().invoke(quorate, ["explain", *(each.format(report) for each in arguments)])
    assert done.exit_code not in (0, 1)
    assert said in done.output


def test_a_node_that_has_booted_says_how_long_it_was_away(report: Path):
    told = "\n".join(
        line
        for node in ("n1", "n2", "n3")
        for line in format_incident(report, format_date_time((WALL_EPOCH + 50) * SECOND), None, node)
    )
    (seconds,) = re.findall(r"has no record of the last ([\d.]+) s", told)
    assert float(seconds) > 1


def test_a_node_that_ran_on_is_not_called_fenced(tmp_path: Path):
    tapes = Tapes(every=200)
    cluster = PlannedCluster(
        3,
        SeedPlan(node_count=3, fault_phase_ns=0, fault_kinds=(), two_node=False, no_quorum_policy="stop"),
        make_manager=tapes.make,
    )
    cluster.form()
    cluster.world.run_until(40 * SECOND)
    cluster.fence_device.lie_probability = 1.0
    cluster.allow_fencing("n3")
    cluster.network.partition((1, 2), (3,))
    cluster.world.run_until(55 * SECOND)
    cluster.network.heal()
    cluster.world.run_until(100 * SECOND)
    tapes.write(tmp_path)
    told = "\n".join(format_incident(tmp_path, format_date_time((WALL_EPOCH + 42) * SECOND), None, "n1"))
    assert (
        "REPORTED THAT n3 IS OFF, BUT n3 KEPT RUNNING" in told
        and "reported that n3 was off, but it kept running" in told
    ), told
    assert "IS FENCED" not in told and "was fenced" not in told, told


def test_every_node_begins_with_the_event_that_was_true(tmp_path: Path):
    tapes = Tapes(every=200)
    cluster = PlannedCluster(
        3,
        SeedPlan(node_count=3, fault_phase_ns=0, fault_kinds=(), two_node=False, no_quorum_policy="stop"),
        make_manager=tapes.make,
    )
    cluster.form()
    cluster.world.run_until(40 * SECOND)
    node = next(node for node in cluster.nodes.values() if "service1" in node.machine.services)
    news = ServiceStopHint(subject_kind="service", name="service1")
    node.deliver(news)  # The service runs on.
    cluster.world.run_until(43 * SECOND)
    cluster.crash_service(node.name, "service1")
    node.deliver(news)
    cluster.world.run_until(80 * SECOND)
    tapes.write(tmp_path)
    for teller in cluster.nodes:
        lines = list(format_incident(tmp_path, "last", None, teller))
        assert format_date_time((WALL_EPOCH + 43) * SECOND) in lines[0] and lines[2].endswith(
            f"a process of service1 ended on {node.name}"
        ), lines
        assert not any("Two times" in line for line in lines), lines
