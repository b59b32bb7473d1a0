"""Tests of the commands that the lab tells its user to type."""

from __future__ import annotations

import runpy
import sys
from pathlib import Path

import pytest

from quorate.lab.lab import quorate_command
from tests import REPO_ROOT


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


def test_the_former_command_selects_the_running_lab() -> None:
    # Load it by path, because once `quorate` is imported, the name `laboratory` resolves to `quorate.lab`.
    arguments = runpy.run_path(str(REPO_ROOT / "packages/editable/laboratory.py"))["arguments"]
    assert arguments(["enter", "n1", "crm_mon", "-1"], ["demo"]) == ["enter", "--name", "demo", "n1", "crm_mon", "-1"]
    assert arguments(["list"], ["demo"]) == ["list"]
