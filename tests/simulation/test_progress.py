"""Test that long runs report their progress and can be split into parts."""

from __future__ import annotations

import io
import sys

import pytest

from quorate.model.ids import SECOND
from tests.campaigns.random_faults import pairs
from tests.campaigns.random_faults.campaign import ProgressDisplay
from tests.campaigns.random_faults.command import main


def test_a_log_gets_a_line_a_minute(capsys: pytest.CaptureFixture[str]) -> None:
    now = 0
    progress = ProgressDisplay(300, "runs", clock=lambda: now)
    for _ in range(300):
        now += SECOND
        progress.step("0 violations")
    assert capsys.readouterr().err.splitlines() == [f"{n} of 300 runs, 0 violations" for n in range(60, 301, 60)]


def test_a_terminal_has_one_line_that_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    class Terminal(io.TextIOWrapper):
        def isatty(self) -> bool:
            return True

    now = 0
    screen = Terminal(io.BytesIO())
    monkeypatch.setattr(sys, "stderr", screen)
    progress = ProgressDisplay(2, "cells", clock=lambda: now)
    for _ in range(2):
        now += SECOND
        progress.step()
    assert screen.buffer.getvalue() == b"\r1 of 2 cells\r2 of 2 cells"


def test_a_part_of_the_pairs_tries_all_defences() -> None:
    everything = pairs.interleave_by_recipe(list(pairs.generate_scripts()))
    assert sorted(everything) == sorted(pairs.generate_scripts())
    names = {name for name, _ in everything}
    assert {name for name, _ in everything[: len(names)]} == names


def test_parts_of_the_pairs_make_up_the_whole(capsys: pytest.CaptureFixture[str]) -> None:
    few = ["--pairs", "--recipes", "fencing", "--faults", "kill-manager,partition", "--jobs", "1"]
    assert main([*few, "--first", "2", "--seeds", "1"]) == 0
    assert "1 runs (numbers 2 to 2 of 6) over 1 defences: 0 violations" in capsys.readouterr().out
    assert main([*few, "--first", "7"]) == 2
    assert "there are 6 runs" in capsys.readouterr().err
