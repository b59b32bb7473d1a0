"""Run `make soak ONLY=nemesis` briefly. Only safety and eventual recovery count, because a busy machine misses deadlines."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.machines.nemesis.__main__ import main

pytestmark = pytest.mark.namespaces


def test_random_faults_never_give_two_writers(tmp_path: Path) -> None:
    scenarios = "storm,isolation,policy-changed,switch-refuses-for-seconds"
    arguments = [
        "--recipes",
        "lock-lapse,three-lapse,fencing",
        "--scenarios",
        scenarios,
        "--faults",
        "25",
        "--seed",
        "1",
    ]
    assert main([*arguments, "--no-deadlines", "--logs", str(tmp_path)]) == 0


def test_a_survivor_that_ignores_the_promise_is_caught(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    arguments = ["--recipes", "three-lapse", "--scenarios", "maintenance-ended", "--faults", "10", "--seed", "1"]
    assert main([*arguments, "--mutant", "survivor-ignores-promise", "--no-deadlines", "--logs", str(tmp_path)]) == 1
    assert "VIOLATION two-writers" in capsys.readouterr().out
    (kept,) = tmp_path.iterdir()
    assert {"timeline.txt", "shared-file", "n1-boot-0.log"} <= {path.name for path in kept.iterdir()}
