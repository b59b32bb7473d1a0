"""The arithmetic and the verdicts of `make bench ONLY=workloads`."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from bench.workloads.__main__ import LOG_FILE, VERSION_FILE, Job, parse_arguments, print_report
from bench.workloads.calls import agent_time_ns, parse_calls
from bench.workloads.catalog import IN_NAMESPACES
from bench.workloads.player import RUN_FILE
from bench.workloads.steps import Measurement
from bench.workloads.table import Row, format_table
from tests.machines.nemesis.judge import SECOND
from tests.machines.parity.verdict import Verdict

CALLS = """\
1.00 n1 db stop begin
2.00 n2 db pre-promote begin
3.00 n1 db stop 0
4.00 n2 db pre-promote 0
4.00 n2 db monitor begin
5.00 n1 db start begin
6.00 n2 db monitor 7
7.00 n1 db start begin
9.00 n1 db start 0
9.50 n1 db mon"""


def measure(downtime_s: float, **harms: object) -> Measurement:
    return msgspec.structs.replace(Measurement(downtime_s=downtime_s, agents_s=downtime_s / 2), **harms)


def test_the_agents_time_counts_parallel_calls_once_and_no_monitor_or_killed_call() -> None:
    assert agent_time_ns(parse_calls(CALLS), 2 * SECOND, 8 * SECOND) == 3 * SECOND


@pytest.mark.parametrize("harm", [{"lost_writes": 1}, {"lost_nodes": 1}, {"failure": "it stays down"}])
def test_a_harm_in_one_run_outweighs_any_time(harm: dict[str, object]) -> None:
    assert Row("db", "move", [measure(1), measure(1, **harm), measure(1)], [measure(30)] * 3).verdict is Verdict.WORSE


@pytest.mark.parametrize("downtime_s", [1, 8, 30])
def test_two_runs_give_no_verdict(downtime_s: float) -> None:
    row = Row("db", "move", [measure(downtime_s)] * 2, [measure(8)] * 3)
    assert (row.verdict, row.has_failed) == (None, False)


def test_three_slow_runs_or_one_with_lost_writes_fail() -> None:
    assert Row("db", "move", [measure(30)] * 3, [measure(8)] * 3).has_failed
    assert Row("db", "move", [measure(1, lost_writes=1)], [measure(8)]).has_failed


def test_a_short_run_is_played_again_for_a_later_step_unless_it_failed(tmp_path: Path) -> None:
    job = Job("redis", "quorate", tmp_path)
    assert not job.is_played("move")
    (tmp_path / RUN_FILE).write_bytes(msgspec.json.encode({"move": measure(1)}))
    assert job.is_played("move") and not job.is_played("restart")
    (tmp_path / RUN_FILE).write_bytes(msgspec.json.encode({"move": measure(1, failure="it stays down")}))
    assert job.is_played("restart")


def test_the_mean_leaves_out_rows_without_any_downtime_or_without_a_peer() -> None:
    rows = [
        Row("db", "move", [measure(1)] * 3, [measure(8)] * 3),
        Row("db", "standby", [measure(0.7)] * 3, [measure(0)] * 3),
        Row("db", "return", [measure(0)] * 3, [measure(0)] * 3),
        Row("db", "restart", [measure(5)], []),
    ]
    lines = format_table(rows).splitlines()
    assert lines[2] == "| db | move | 1.0 s | 0.5 s | 8.0 s | 4.0 s | 0.12 | better | 3 |"
    assert lines[-2:] == [
        "1 better, 2 equal, 0 worse, 1 with fewer than 3 runs.",
        "Geometric mean of 2 ratios: 0.50. Ratios above 1: 1.",
    ]


def test_a_stack_alone_gets_all_workloads_of_the_namespace_lab() -> None:
    arguments = parse_arguments(["--only", "quorate"])
    assert (arguments.workloads, arguments.stacks) == (list(IN_NAMESPACES), ["quorate"])


def test_the_report_fails_until_a_begun_run_has_its_result(tmp_path: Path) -> None:
    directory = tmp_path / "redis/quorate-1"
    directory.mkdir(parents=True)
    (directory / LOG_FILE).write_text("")
    (directory / VERSION_FILE).write_text("1")
    assert not print_report(tmp_path, ["redis"], {"quorate": "1"})
    (directory / RUN_FILE).write_bytes(msgspec.json.encode({"move": measure(1)}))
    assert print_report(tmp_path, ["redis"], {"quorate": "1"})
