"""Tests of how `make bench` takes turns, judges its rows, and keeps its results."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from bench import size_live
from bench.comparison import GROUPS, NAMES, idle_window_seconds, run_groups
from bench.figures import Figure
from bench.patience import find_longest_pause
from bench.results import Report, Row, format_rows, load_baseline
from bench.turns import take_turns
from quorate.lab.stacks import StackError
from tests.machines.peer_stack import find_pacemaker_command


def row(ours: tuple[float, ...], theirs: tuple[float, ...], name: str = "outage", **fields: Any) -> Row:
    return Row(name=name, unit="s", ours=ours, theirs=theirs, method="How.", load=1, **fields)


def saved(report: Report) -> dict:
    return json.loads(report.path.with_suffix(".json").read_text())


def test_the_order_is_reversed_in_every_second_round() -> None:
    calls: list[str] = []

    def measure(side: str) -> int:
        calls.append(side)
        return len(calls)

    assert take_turns("ab", 3, measure, lambda: calls.append("|")) == [(2, 6, 8), (3, 5, 9)]
    assert "".join(calls) == "|ab|ba|ab"


@pytest.mark.parametrize(
    ("ours", "theirs", "baseline", "verdict"),
    [
        ((1.0, 1.21, 9.0), (2.0,) * 3, 0.5, "ok"),
        ((1.0, 1.23, 1.3), (2.0,) * 3, 0.5, "REGRESSION"),
        pytest.param((1.0,) * 3, (1.3, 1.4, 2.0), 0.5, "ok", id="a lucky peer"),
        pytest.param((0.5,) * 3, (30.0,) * 3, 0.01, "ok", id="a tiny ratio"),
        ((1.0,) * 3, (30.0,) * 3, 0.01, "REGRESSION"),
        ((9.0,) * 2, (2.0,) * 3, 0.5, "too few samples"),
        ((9.0,) * 3, (2.0,) * 3, None, "no baseline"),
    ],
)
def test_a_row_regresses_if_it_is_worse_than_its_baseline_by_more_than_noise(
    ours: tuple[float, ...], theirs: tuple[float, ...], baseline: float | None, verdict: str
) -> None:
    result = row(ours, theirs, baseline=baseline)
    assert (result.verdict(), result.has_regressed) == (verdict, verdict == "REGRESSION")


def test_an_aim_is_judged_by_the_medians_of_at_least_three_samples() -> None:
    assert row((1.2, 1.3, 9.0), (1.0, 2.0, 2.4), aim=0.65).format_aim() == "0.65: met"
    assert row((1.2, 1.31, 1.4), (1.0, 2.0, 9.0), aim=0.65).format_aim() == "0.65: missed"
    assert row((1.3,) * 3, (2.0,) * 3, aim_value=1.2).format_aim() == "1.2 s: missed"
    assert row((1.0,), (2.0,), aim=0.65).format_aim() == "0.65"


@pytest.mark.parametrize(("best", "result"), [(1.2, "missed"), (1.21, "met")])
def test_a_good_ratio_misses_if_the_peer_was_once_faster(best: float, result: str) -> None:
    assert row((1.2,) * 3, (best, 2.0, 2.4), aim=0.65, aims_below_best=True).format_aim().endswith(result)


def test_the_table_has_spread_baseline_aim_load_and_method() -> None:
    assert format_rows([row((1.0, 1.2, 1.3), (1.5, 2.0, 2.4), baseline=0.58, aim=0.5)], "Peer").splitlines()[2:] == [
        "| outage | 1.20 s (1.00 to 1.30) | 2.00 s (1.50 to 2.40) | 0.600 | 0.580 | ok | 0.5: missed | 1.0 |",
        "",
        "- **outage**. How.",
    ]


def test_each_name_is_in_one_group() -> None:
    assert sorted(name for names in GROUPS for name in names) == sorted(NAMES)


@pytest.mark.parametrize("repeat", range(1, 10))
def test_idle_windows_have_whole_monitor_intervals_and_a_minute_in_all(repeat: int) -> None:
    assert idle_window_seconds(repeat) % 10 == 0
    assert idle_window_seconds(repeat) * repeat >= 60


@pytest.mark.parametrize(("ours", "has_passed"), [(1.0, True), (1.9, False)])
def test_a_regression_fails_a_run_and_a_missed_aim_does_not(tmp_path: Path, ours: float, has_passed: bool) -> None:
    groups = {("a",): lambda names, repeat: iter([[row((ours,) * 3, (2.0,) * 3, aim=0.1)]])}
    assert run_groups(groups, ["a"], 3, Report(tmp_path, "run", "heading"), {"outage": 0.5}) is has_passed


def test_a_run_saves_its_ratios_of_three_samples_as_a_baseline(tmp_path: Path) -> None:
    rows = [row((1.0,) * 3, (2.0,) * 3, "`cibadmin`; defaults"), row((1.0,), (2.0,))]
    report = Report(tmp_path, "run", "heading")
    assert run_groups({("a",): lambda names, repeat: iter([rows])}, ["a"], 3, report, load_baseline())
    assert load_baseline(report.path.with_suffix(".toml")) == {"`cibadmin`; defaults": 0.5}


def test_an_interrupted_run_keeps_its_rows(tmp_path: Path) -> None:
    def group(names: Sequence[str], repeat: int) -> Iterator[list[Row]]:
        yield [row((1.0,), (2.0,))]
        raise KeyboardInterrupt

    report = Report(tmp_path, "run", "heading")
    with pytest.raises(KeyboardInterrupt):
        run_groups({("a", "b"): group}, ["a", "b"], 1, report, {})
    assert [(kept["ours"], kept["ratio"], kept["verdict"]) for kept in saved(report)["rows"]] == [
        ([1.0], 0.5, "too few samples")
    ]
    assert "| outage | 1.00 s | 2.00 s |" in report.path.with_suffix(".md").read_text()


def test_a_failed_measurement_fails_the_run_and_the_others_go_on(tmp_path: Path) -> None:
    def group(names: Sequence[str], repeat: int) -> Iterator[list[Row]]:
        for name in names:
            if name == "b":
                raise StackError("no DC")
            yield [row((1.0,), (2.0,), name)]

    report = Report(tmp_path, "run", "heading")
    assert not run_groups({("a", "b", "c", "d"): group}, ["a", "b", "d"], 1, report, {})
    assert [kept["name"] for kept in saved(report)["rows"]] == ["a", "d"]
    assert saved(report)["not_measured"] == {"b": "no DC"}


def test_quorates_command_is_not_taken_for_pacemakers() -> None:
    directory = Path(sys.executable).parent
    for name in ("cibadmin", "crm_mon", "crm_simulate"):
        assert (directory / name).exists()
        assert find_pacemaker_command(name, str(directory)) is None


@pytest.mark.parametrize(("seconds", "code"), [(30, 0), (31, 1)])
def test_size_live_fails_if_a_bar_is_missed(monkeypatch: pytest.MonkeyPatch, seconds: int, code: int) -> None:
    figure = Figure(name="failover", unit="s", samples=(seconds,), method="how", bar=30)
    monkeypatch.setattr(size_live, "figures", lambda *_: [figure])
    monkeypatch.setattr(size_live, "missing_prerequisite", lambda: None)
    monkeypatch.setattr(sys, "argv", ["size_live"])
    assert size_live.main() == code


@pytest.mark.parametrize(
    ("seconds", "verdict", "result"), [(4, "REGRESSION", "missed"), (5.5, "ok", "missed"), (6, "ok", "met")]
)
def test_a_longer_survived_pause_is_better(seconds: float, verdict: str, result: str) -> None:
    pause = row((seconds,) * 3, (6.0,) * 3, baseline=1, aim=1, higher_is_better=True)
    assert (pause.verdict(), pause.format_aim()) == (verdict, f"at least 1: {result}")


def test_the_longest_pause_is_the_last_before_any_harm() -> None:
    assert find_longest_pause(lambda seconds: seconds != 6.5) == 6
    for survives in (lambda _: True, lambda _: False):
        with pytest.raises(StackError):
            find_longest_pause(survives)
