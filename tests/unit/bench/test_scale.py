"""Tests of the verdicts of `make bench ONLY=scale`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from bench.results import Report
from bench.scale import Point, Results, judge, judge_steps, measure_sizes
from bench.scale_steps import Step, count_running, count_sent_packets
from quorate.lab.stacks import ClusterStack, QuorateCorosyncStack, QuorateStack, StackError


def point(nodes: int, cpu: float, failover: float = 1.3, stack: str = "quorate") -> Point:
    return Point(
        stack=stack,
        nodes=nodes,
        startup_s=3,
        failover_s=(failover,),
        dc_kills=0,
        cpu_percent=(cpu,),
        memory_mb=(100,),
        load=1,
    )


def missed(*points: Point) -> list[str]:
    return [verdict.measured for verdict in judge(points) if not verdict.is_met]


def test_a_cost_may_grow_as_fast_as_the_nodes() -> None:
    assert missed(point(2, 0.25), point(4, 0.5), point(16, 2.0)) == []


def test_one_steep_step_misses_though_the_whole_range_is_flat_enough() -> None:
    assert missed(point(2, 1.0), point(8, 1.0), point(16, 2.5)) == ["steepest step: 2.50 times from 8 to 16 nodes"]


def test_growth_is_judged_on_both_engines_but_not_for_the_peer() -> None:
    for stack, count in (("quorate on corosync", 1), ("corosync+pacemaker", 0)):
        assert len(missed(point(2, 1.0, stack=stack), point(4, 9.0, stack=stack))) == count


def test_the_aims_hold_up_to_sixteen_nodes() -> None:
    assert missed(point(16, 3.0, 1.6), point(32, 5.0, 2.5)) == []
    assert missed(point(16, 3.1, 1.7)) == ["highest: 3.10 % with 16 nodes", "highest: 1.70 s with 16 nodes"]


def test_a_size_that_fails_is_saved_as_not_measured(tmp_path: Path) -> None:
    results = Results(Report(tmp_path, "scale", "heading"))
    with results.record("2 nodes"):
        results.points.append(point(2, 1.0))
    assert results.is_met
    with results.record("4 nodes"):
        raise StackError("not online")
    assert not results.is_met
    saved = json.loads(results.report.path.with_suffix(".json").read_text())
    assert ([kept["nodes"] for kept in saved["points"]], saved["not_measured"]) == ([2], {"4 nodes": "not online"})


def test_a_stack_that_fails_gets_no_larger_size_while_the_others_do(tmp_path: Path) -> None:
    tried = []

    def measure(stack: ClusterStack, size: int) -> Point:
        tried.append((stack.name, size))
        if stack.name == QuorateCorosyncStack.name and size == 4:
            raise StackError("not online")
        return point(size, 1.0, stack=stack.name)

    results = Results(Report(tmp_path, "scale", "heading"))
    measure_sizes([QuorateStack(), QuorateCorosyncStack()], [2, 4, 8], measure, results)
    assert [name for name, size in tried if size == 8] == ["quorate"]
    assert results.report.failures == {
        "4 nodes of quorate on corosync": "not online",
        "8 nodes of quorate on corosync": "not tried, because 4 nodes have failed",
    }


def step(stack: str, *lost: str) -> Step:
    return Step(
        stack=stack, nodes=32, name="heal", seconds=3, window_s=5, cpu_s=(1, 2, 9), packets=(4, 5, 6), wrongly_lost=lost
    )


def test_only_a_healthy_node_that_quorate_loses_misses_the_target() -> None:
    assert [verdict.is_met for verdict in judge_steps([step("quorate"), step("corosync+pacemaker", "n3")])] == [True]
    [verdict] = judge_steps([step("quorate"), step("quorate", "n3")])
    assert (verdict.is_met, verdict.measured) == (False, "n3 of 32 nodes in `heal`")


def test_a_step_shows_the_median_and_the_busiest_node() -> None:
    assert step("quorate").to_cells()[3:] == ["3.0 s", "2.00 s (9.00)", "5 in all (6)", "none"]


def test_a_resource_that_runs_twice_fails_the_step() -> None:
    with pytest.raises(StackError, match="a runs on n1 and n2"):
        count_running(lambda: {"n1": {"a"}, "n2": {"a", "b"}})


def test_a_resource_that_moves_while_the_nodes_are_read_runs_once() -> None:
    readings = iter([{"n1": {"a"}, "n2": {"a", "b"}}, {"n1": set[str](), "n2": {"a", "b"}}])
    assert count_running(lambda: next(readings)) == 2


def test_only_the_packets_that_the_nics_have_sent_count() -> None:
    devices = """Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo:     900       9    0    0    0     0          0         0      900       9    0    0    0     0       0          0
  eth0:12345678     700    0    0    0     0          0         0     5000      50    0    0    0     0       0          0
  eth1:     100       1    0    0    0     0          0         0      300       3    0    0    0     0       0          0
"""
    assert count_sent_packets(devices) == 53
