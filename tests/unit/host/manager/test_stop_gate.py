"""A stop begins only when no sandbox has a copy of the mounts, whoever unmounts them."""

from __future__ import annotations

import asyncio
import fcntl
import os
import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.manager import stop_gate
from quorate.host.readiness import CHECK_LOCK_FILE
from quorate.host.readiness.network import process_command_lines, with_descendants
from quorate.model.readiness import Candidate, Look
from tests.waiting import until


def action(key, operation="stop"):
    return Mock(spec=fx.RunAgent, key=key, operation=operation)


@pytest.mark.namespaces
def test_the_sandbox_is_gone_when_a_stop_begins(tmp_path, monkeypatch):
    monkeypatch.setattr(stop_gate, "POLLS_MAX", 3000)  # The machine may be overloaded.
    (tmp_path / "agent").write_text("#!/bin/sh\nsleep 1h\n")
    (tmp_path / "agent").chmod(0o755)
    candidate = Candidate(id="db", standard="ocf", agent="agent", program=str(tmp_path / "agent"))
    argv = [sys.executable, "-m", "quorate.host.readiness.look", tmp_path]

    async def stop():
        loop = asyncio.get_running_loop()
        gate, survivors = stop_gate.StopGate(loop, tmp_path, Mock()), loop.create_future()
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as check:  # noqa: ASYNC220 - the loop must not reap it
            with check.stdin:
                check.stdin.write(msgspec.msgpack.encode(Look(node="n1", candidates=(candidate,), salt=b"")))
            until(lambda: "sleep 1h" in str(process_command_lines(with_descendants([check.pid]))))
            sandbox = [Path(f"/proc/{pid}") for pid in with_descendants([check.pid]) - {check.pid}]
            gate.wrap(Mock(perform=lambda _: survivors.set_result(list(filter(os.path.exists, sandbox)))))
            gate.perform(action("a"))
            assert await survivors == []
            assert b"a resource is being stopped" in check.stderr.read()

    asyncio.run(stop())


def test_a_check_that_hangs_delays_only_the_first_stop(tmp_path):
    timers, performed = [], []
    loop = Mock(call_later=lambda _, callback: timers.append(callback))
    gate = stop_gate.StopGate(loop, tmp_path, Mock()).wrap(Mock(perform=lambda effect: performed.append(effect.key)))
    with open(tmp_path / CHECK_LOCK_FILE, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)
        for effect in (action("a", "demote"), action("b", "start"), action("c"), fx.KillAgent(key="c")):
            gate.perform(effect)
        assert performed == ["b", "c", "c"]
        for _ in range(stop_gate.POLLS_MAX):
            timers.pop()()
        gate.perform(action("d"))
        assert performed[3:] == ["a", "d"]
        for key in "acd":
            assert os.fstat(lock.fileno()).st_size
            gate.on_event(ev.AgentExited(key=key, rc=0))
        assert not os.fstat(lock.fileno()).st_size
        fcntl.flock(lock, fcntl.LOCK_UN)
        timers.pop()()
        assert not timers
        fcntl.flock(lock, fcntl.LOCK_SH)
        gate.perform(action("e"))
        assert "e" not in performed
