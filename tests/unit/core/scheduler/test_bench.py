"""Tests that bench/scheduler.py measures what it claims to."""

from __future__ import annotations

import gc
from pathlib import Path

import pytest
from lxml import etree

from bench import scheduler, scheduler_cibs
from quorate.core.scheduler import schedule_bytes


def test_the_exponent_is_that_of_the_power_law() -> None:
    points = [(size, 0.001 * size**1.1) for size in (1600, 8000, 32000)]
    assert scheduler.exponent(points) == pytest.approx(1.1)
    assert scheduler.exponent(points[:2]) is None


def test_a_run_over_the_limit_is_stopped_and_says_so() -> None:
    runs = scheduler.Runs()
    scheduler.run(["/bin/sleep", "5"], runs, 0.05)
    assert runs.text(0.05) == "> 0.05 s"


def test_clusters_are_as_described() -> None:
    cold = scheduler_cibs.cold(3, 30)
    assert cold == scheduler_cibs.cold(3, 30)
    graph = schedule_bytes(cold, scheduler_cibs.NOW).graph
    tasks = [action.operation for synapse in graph.synapses for action in synapse.actions]
    assert tasks.count("monitor") > 90 and tasks.count("promote") >= 1
    lost = etree.fromstring(scheduler_cibs.lost(3, 30))
    assert [state.get("uname") for state in lost.iter("node_state") if state.get("crmd") == "offline"] == ["n02"]
    after = schedule_bytes(etree.tostring(lost), scheduler_cibs.NOW).graph
    assert all(action.node != "n02" for synapse in after.synapses for action in synapse.actions)
    assert 0 < len(after.synapses) < len(graph.synapses) // 2


def test_the_timed_decision_ends_with_the_whole_graph() -> None:
    cold = scheduler_cibs.cold(3, 30)
    assert scheduler.decide_as_daemon(cold).graph == schedule_bytes(cold, scheduler_cibs.NOW).graph


def test_timing_decisions_leaves_out_the_warm_up_and_keeps_the_collector_on() -> None:
    assert len(scheduler.time_decisions_ms(scheduler_cibs.cold(3, 30), 2)) == 2
    assert gc.isenabled()


def test_the_profiled_time_is_that_of_one_decision(tmp_path: Path) -> None:
    program = tmp_path / "crm_simulate"
    program.write_text('#!/bin/sh\necho "Timings:"\necho "  * Testing $2/cib.xml ... $4.50 secs"\n')
    program.chmod(0o755)
    assert scheduler.profile_peer_ms(str(program), str(tmp_path), 10) == pytest.approx(1050)


def test_the_set_keeps_its_resources_apart() -> None:
    placement = schedule_bytes(scheduler_cibs.apart(6, 5), scheduler_cibs.NOW).placement
    nodes = [assignment.node for assignment in placement.assignments.values()]
    assert len(nodes) == len(set(nodes) - {None}) == 5
