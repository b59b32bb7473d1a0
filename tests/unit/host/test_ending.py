"""Tests of how a node self-fences when the configured command fails or hangs."""

from __future__ import annotations

import os
import threading
from pathlib import Path

import pytest

from quorate.host import clock, self_fencing
from quorate.host.log import Log
from quorate.host.process import realtime
from tests import REPO_ROOT
from tests.waiting import PATIENCE_SECONDS


@pytest.fixture
def ended(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """Stub the fallback, which would reboot this machine, and return a list of its `off` arguments."""
    calls: list[bool] = []
    monkeypatch.setattr(self_fencing, "LOG_WAIT_SECONDS", PATIENCE_SECONDS)
    monkeypatch.setattr(clock, "in_own_pid_namespace", lambda: True)
    monkeypatch.setattr(realtime, "end_pid_namespace", lambda off: calls.append(off) or "not permitted")
    return calls


@pytest.mark.parametrize(
    ("command", "then"),
    [
        (("/bin/true",), []),
        (("/bin/false",), [False]),
        (("/nonexistent/off",), [False]),
        (("/bin/sh", "-c", "kill -KILL $$"), [False]),
        (("/bin/sh", "-c", "exit 255"), [False]),
        ((), [False]),
    ],
)
def test_a_failed_command_is_logged_and_followed_by_the_fallback(
    command: tuple[str, ...], then: list[bool], tmp_path: Path, ended: list[bool]
) -> None:
    self_fencing.self_fence("reboot", command, Log("n1", "manager", str(tmp_path / "log")))
    assert ended == then
    if command and then:
        assert command[0] in (tmp_path / "log").read_text()


@pytest.mark.parametrize("how", ["reboot", "off"])
def test_the_kernel_ends_the_node_at_once_and_no_disk_is_waited_for(
    how: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """SysRq `o` flushes each disk first, and services keep writing meanwhile.

    A log on such a disk may block as well.
    """
    trigger, gate = tmp_path / "trigger", threading.Event()
    monkeypatch.setattr(clock, "in_own_pid_namespace", lambda: False)
    monkeypatch.setattr(self_fencing, "SYSRQ_TRIGGER_FILE", str(trigger))
    log = Log("n1", "manager", str(tmp_path / "log"))
    monkeypatch.setattr(log, "write", lambda *words: gate.wait())
    self_fencing.self_fence(how, ("/bin/false",), log)
    assert trigger.read_text() == "b" and not gate.is_set()
    gate.set()


def test_the_lock_agent_self_fences_in_the_same_way() -> None:
    agent = (REPO_ROOT / "agents/resource/quorate/lock").read_text()
    assert 'file.write("b")' in agent and '"o"' not in agent and '"poweroff", "-f"' not in agent


def test_a_command_that_hangs_is_left_behind(
    tmp_path: Path, ended: list[bool], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The command may hang where it cannot be killed, so nothing may wait for it to exit."""
    fork, pids, gate = os.fork, [], tmp_path / "gate"
    os.mkfifo(gate)
    monkeypatch.setattr(os, "fork", lambda: pids.append(fork()) or pids[-1])
    monkeypatch.setattr(self_fencing, "COMMAND_MS", 50)
    self_fencing.self_fence(
        "off", ("/bin/sh", "-c", f"read word < {gate}"), Log("n1", "manager", str(tmp_path / "log"))
    )
    assert ended == [True]
    assert "did not exit within" in (tmp_path / "log").read_text()
    assert os.waitpid(pids[0], os.WNOHANG) == (0, 0)
    gate.write_text("go on\n")
    os.waitpid(pids[0], 0)
