"""The engine's process leaves out work while the cluster is calm, but misses no fault of a NIC."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.campaigns.group.cluster import engine_configuration
from quorate.host.engine import heartbeat
from quorate.host.engine.local_socket import open_socket
from quorate.host.log import Log
from quorate.model.files.authkey import SECRET_BYTES, AuthKey
from quorate.model.ids import MILLISECOND, SECOND

NOW = 100 * SECOND


@pytest.fixture
def process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[heartbeat.EngineProcess]:
    """An engine process without links, whose netlink socket is one end of a socket pair."""
    netlink, kernel_end = socket.socketpair()
    netlink.setblocking(False)
    monkeypatch.setattr(heartbeat, "open_netlink_monitor", lambda: netlink)
    engine_process = heartbeat.EngineProcess(
        engine_configuration(1, 3, (), 1000),
        (),
        (AuthKey(epoch=1, secret=os.urandom(SECRET_BYTES)),),
        tmp_path / "authkey",
        1,
        open_socket(tmp_path / "engine.sock"),
        tmp_path / "counter",
        tmp_path / "stamp",
        1000,
        Log("node1", "engine", str(tmp_path / "log")),
    )
    with kernel_end:
        yield engine_process
    engine_process.close()


def test_a_calm_engine_polls_its_nics_only_after_a_change(
    process: heartbeat.EngineProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    polled_at: list[int] = []
    monkeypatch.setattr(process._links.carrier_monitor, "faults", lambda now: polled_at.append(now) or ())
    process._run_due_work(NOW)
    process._state_machine.pacing.is_calm = True
    process._run_due_work(NOW + SECOND)
    assert process._netlink is not None
    process._on_descriptor_ready(process._netlink.fileno(), NOW + 2 * SECOND)
    for seconds in (2, 3, 5):
        process._run_due_work(NOW + seconds * SECOND)
    process._state_machine.pacing.is_calm = False
    process._run_due_work(NOW + 6 * SECOND)
    assert polled_at == [NOW + seconds * SECOND for seconds in (0, 2, 3, 6)]


def test_calm_heartbeats_leave_the_local_socket_no_wake_up_of_its_own(process: heartbeat.EngineProcess) -> None:
    process._local_socket.check_deadlines(NOW)
    for beat in range(1, 20):
        now = NOW + beat * 240 * MILLISECOND
        assert process._local_socket.next_deadline_check_at > now
        process._run_due_work(now)
