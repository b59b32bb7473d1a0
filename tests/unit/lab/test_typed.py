"""Tests of the commands that the lab tells its user to type."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from quorate.lab.lab import quorate_command


def test_a_program_outside_of_the_path_is_shown_with_its_full_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = tmp_path / "quorate"
    program.touch(0o755)
    monkeypatch.setattr(sys, "argv", [str(program)])
    monkeypatch.setenv("PATH", "/nowhere")
    assert quorate_command() == str(program)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert quorate_command() == "quorate"
