"""Tests that the hourly check starts no program while an earlier one is stuck on a disk that hangs."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.base.checks import stuck
from quorate.base.checks.programs import ProgramResult
from quorate.base.own_programs import shipped_agents_directory
from quorate.host.readiness import machine
from quorate.model.cib import Cib
from quorate.model.words import in_words
from quorate.tools.doctor import mirrors
from tests import build
from tests.messages import has_message


@pytest.fixture
def started(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[str]:
    """Return the programs that the check starts. It finds the other processes in `tmp_path`."""
    names: list[str] = []
    for module in (machine, mirrors):
        monkeypatch.setattr(module, "run", lambda argv, **_: names.append(argv[0]) or ProgramResult(code=2))
    monkeypatch.setattr(stuck, "_PROC_DIRECTORY", tmp_path)
    (tmp_path / "5").mkdir()  # This process has just exited.
    return names


def add_process(directory: Path, name: str, state: str = "D (disk sleep)", *, is_killed: bool = True) -> None:
    """Copy the status of a real process, which keeps its pending SIGKILL until it is reaped."""
    with subprocess.Popen(["sleep", "60"]) as child:
        if is_killed:
            child.kill()
            os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        lines = Path(f"/proc/{child.pid}/status").read_text().splitlines()
        child.kill()
    other_lines = [line for line in lines if not line.startswith(("Name:", "State:"))]
    (directory / "7").mkdir()
    (directory / "7/status").write_text("\n".join([f"Name:\t{name}", f"State:\t{state}", *other_lines]))


def check_volume_group() -> list[object]:
    return list(machine.volume_group_facts({"vgname": "shared"}, is_active=False))


def test_a_stuck_vgs_gets_no_successor(started: list[str], tmp_path: Path) -> None:
    add_process(tmp_path, "vgs")
    (message,) = check_volume_group()
    assert started == [] and has_message(str(message), "readiness.stuck-program", program="vgs", name="shared")


@pytest.mark.parametrize("program", ["blkid", "dd"])
def test_a_stuck_reader_of_a_disk_gets_no_successor(started: list[str], tmp_path: Path, program: str) -> None:
    add_process(tmp_path, program)
    *_, message = machine.file_system_facts({"device": "/dev/null", "fstype": "auto"})
    assert started == [] and has_message(str(message), "readiness.stuck-program", program=program, name="/dev/null")


def test_the_report_of_split_mirrors_has_its_own_process_name() -> None:
    script = shipped_agents_directory("resource") / "heartbeat/split_report.py"
    with subprocess.Popen([sys.executable, "-I", script], stdout=subprocess.DEVNULL) as child:
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        assert Path(f"/proc/{child.pid}/comm").read_text() == "split_report\n"


@pytest.mark.parametrize("program", ["mdadm", "split_report"])
def test_a_stuck_reader_of_mirrors_gets_no_successor(
    started: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, program: str
) -> None:
    add_process(tmp_path, program)
    monkeypatch.setattr(mirrors, "is_installed", lambda: True)
    cib = Cib.parse(build.cib_xml(build.primitive("array", "", "ocf:heartbeat:Raid1")).encode())
    (problem,) = mirrors.mirror_problems(cib)
    assert (started, problem.code) == ([], "mirror-unknown") and "stuck" in in_words(problem.localized_message)


@pytest.mark.parametrize(
    ("name", "state", "is_killed"),
    [("vgs", "D (disk sleep)", False), ("vgs", "Z (zombie)", True), ("vgscan", "D (disk sleep)", True)],
)
def test_other_processes_prevent_nothing(
    started: list[str], tmp_path: Path, name: str, state: str, is_killed: bool
) -> None:
    add_process(tmp_path, name, state, is_killed=is_killed)
    check_volume_group()
    assert started == ["vgs"]
