"""The engine's process leaves out work while the cluster is calm."""

from __future__ import annotations

from quorate.host.engine import heartbeat
from quorate.model.ids import MILLISECOND, SECOND
from tests.unit.host.engine.process_helpers import process as process

NOW = 100 * SECOND


def test_calm_heartbeats_leave_the_local_socket_no_wake_up_of_its_own(process: heartbeat.EngineProcess) -> None:
    process._local_socket.check_deadlines(NOW)
    for beat in range(1, 20):
        now = NOW + beat * 240 * MILLISECOND
        assert process._local_socket.next_deadline_check_at > now
        process._run_due_work(now)
