"""Tests of the imports that save memory. Each runs in a new process, in which nothing is imported yet."""

from __future__ import annotations

import subprocess
import sys

from tests.waiting import PATIENCE_SECONDS


def output_of(*arguments: str) -> str:
    return subprocess.check_output([sys.executable, "-BP", *arguments], text=True, timeout=PATIENCE_SECONDS)


def test_the_engine_gets_its_arguments() -> None:
    assert "--tolerant" in output_of(
        "-m", "quorate.host.process.lean_imports", "quorate.host.engine.heartbeat", "--help"
    )
