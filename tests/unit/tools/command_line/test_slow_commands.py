"""Tests of the progress line of Pacemaker's commands."""

from __future__ import annotations

import socket
import sys
from pathlib import Path

from quorate.tools.command_line.slow_commands import activity_of_call
from quorate.tools.pacemaker_commands import needs_caller_process
from tests.terminal import run_in_terminal


def test_slow_calls_leave_the_tool_server_only_at_a_terminal() -> None:
    for name, args in (("crm_report", ["-f", "12:00"]), ("stonith_admin", ["--reboot=n2"])):
        assert needs_caller_process(name, args, stdout_tty=True)
        assert not needs_caller_process(name, args, stdout_tty=False)
    assert not needs_caller_process("stonith_admin", ["--history", "*"], stdout_tty=True)
    assert activity_of_call("crm", ["-F", "cluster", "stop", "--all"])
    assert activity_of_call("crm", ["configure", "edit", "report"]) is None


def test_a_wait_is_shown_and_erased(tmp_path: Path) -> None:
    argv = [sys.executable, "-m", "quorate.tools.pacemaker_commands", "crm_resource", "--wait"]
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "manager.sock"))
        listener.listen()
        with run_in_terminal(argv, {"QUORATE_RUN": str(tmp_path)}) as terminal:
            terminal.wait_for("Waiting for the cluster to finish (")
            terminal.type("\x03")
            assert terminal.wait_for_exit() == 130
    assert terminal.screen() == [""]
