"""Tests of how `make bench` takes turns, judges its rows, and keeps its results."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from bench import size_live
from bench.comparison import GROUPS, NAMES, idle_window_seconds, run_groups
from bench.figures import Figure
from bench.patience import find_longest_pause
from bench.results import Report, Row, format_rows
from bench.turns import take_turns
from quorate.lab.stacks import StackError
from tests.machines.peer_stack import find_pacemaker_command


def row(ours: tuple[float, ...], theirs: tuple[float, ...], name: str = "outage", best: bool = False) -> Row:
    return Row(name=name, unit="s", ours=ours, theirs=theirs, target=0.65, must_beat_best=best, method="How.", load=1)


def saved(report: Report) -> dict:
    return json.loads(report.path.with_suffix(".json").read_text())


def test_the_order_is_reversed_in_every_second_round() -> None:
    calls: list[str] = []

    def measure(side: str) -> int:
        calls.append(side)
        return len(calls)

    assert take_turns("ab", 3, measure, lambda: calls.append("|")) == [(2, 6, 8), (3, 5, 9)]
    assert "".join(calls) == "|ab|ba|ab"


def test_the_ratio_of_the_medians_is_judged() -> None:
    assert row((1.2, 1.3, 9.0), (1.0, 2.0, 2.4)).verdict() == "met"
    assert row((1.2, 1.31, 1.4), (1.0, 2.0, 9.0)).verdict() == "MISSED"


def test_a_good_ratio_misses_if_the_peer_was_once_faster() -> None:
    assert row((1.2,), (1.2, 2.0, 2.4), best=True).is_missed
    assert not row((1.2,), (1.21, 2.0, 2.4), best=True).is_missed


def test_the_table_has_spread_target_load_and_method() -> None:
    assert format_rows([row((1.0, 1.2, 1.3), (1.5, 2.0, 2.4), best=True)], "Peer").splitlines()[2:] == [
        "| outage | 1.20 s (1.00 to 1.30) | 2.00 s (1.50 to 2.40) | 0.600 | 0.65, and below the peer's best run | met | 1.0 |",
        "",
        "- **outage**. How.",
    ]


def test_each_name_is_in_one_group() -> None:
    assert sorted(name for names in GROUPS for name in names) == sorted(NAMES)


@pytest.mark.parametrize("repeat", range(1, 10))
def test_idle_windows_have_whole_monitor_intervals_and_a_minute_in_all(repeat: int) -> None:
    assert idle_window_seconds(repeat) % 10 == 0
    assert idle_window_seconds(repeat) * repeat >= 60


@pytest.mark.parametrize(("ours", "is_met"), [(1.0, True), (1.9, False)])
def test_a_run_fails_if_a_target_is_missed(tmp_path: Path, ours: float, is_met: bool) -> None:
    groups = {("a",): lambda names, repeat: iter([[row((ours,), (2.0,))]])}
    assert run_groups(groups, ["a"], 1, Report(tmp_path, "run", "heading")) is is_met


def test_an_interrupted_run_keeps_its_rows(tmp_path: Path) -> None:
    def group(names: Sequence[str], repeat: int) -> Iterator[list[Row]]:
        yield [row((1.0,), (2.0,))]
        raise KeyboardInterrupt

    report = Report(tmp_path, "run", "heading")
    with pytest.raises(KeyboardInterrupt):
        run_groups({("a", "b"): group}, ["a", "b"], 1, report)
    assert [(kept["ours"], kept["ratio"], kept["verdict"]) for kept in saved(report)["rows"]] == [([1.0], 0.5, "met")]
    assert "| outage | 1.00 s | 2.00 s |" in report.path.with_suffix(".md").read_text()


def test_a_failed_measurement_fails_the_run_and_the_others_go_on(tmp_path: Path) -> None:
    def group(names: Sequence[str], repeat: int) -> Iterator[list[Row]]:
        for name in names:
            if name == "b":
                raise StackError("no DC")
            yield [row((1.0,), (2.0,), name)]

    report = Report(tmp_path, "run", "heading")
    assert not run_groups({("a", "b", "c", "d"): group}, ["a", "b", "d"], 1, report)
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


@pytest.mark.parametrize(("seconds", "verdict"), [(5.5, "MISSED"), (6.0, "met"), (6.5, "met")])
def test_a_survived_pause_must_be_at_least_the_peers(seconds: float, verdict: str) -> None:
    pause = Row(name="pause", unit="s", ours=(seconds,), theirs=(6.0,), target=1, higher_is_better=True, method="")
    assert pause.to_cells()[4:6] == ["at least 1", verdict]


def test_the_longest_pause_is_the_last_before_any_harm() -> None:
    assert find_longest_pause(lambda seconds: seconds != 6.5) == 6
    for survives in (lambda _: True, lambda _: False):
        with pytest.raises(StackError):
            find_longest_pause(survives)
