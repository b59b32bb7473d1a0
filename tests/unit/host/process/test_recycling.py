"""Tests of the replacement of idle workers, with the real scheduler and tool server as the supervisor starts them."""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec
import pytest

from quorate.base import frames
from quorate.host.scheduler.worker import SchedulerJob, SchedulerResult, WorkerHello
from tests import build
from tests.waiting import PATIENCE_SECONDS, until

IDLE_SECONDS = 0.05
CIB = b"<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
PROGRAM = """
import errno, os, sys
from pathlib import Path
from quorate.host import places
from quorate.host.process import recycling
from quorate.supervisor import children

name, config, recycling.IDLE_SECONDS = sys.argv[1], Path(sys.argv[2]), float(sys.argv[3])
if "no-second-fork" in sys.argv:
    fork = os.fork
    def refuse():
        raise OSError(errno.ENOMEM, "no memory")
    def fork_once():
        os.fork = refuse
        return fork()
    os.fork = fork_once
sys.exit(next(c for c in children.children_for_settings(places.load_settings(config), config) if c.name == name).program())
"""


@contextlib.contextmanager
def started(name: str, directory: Path, *flags: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a child of the supervisor until the block ends, and check that it has reported nothing."""
    config = directory / "quorate.toml"
    config.write_text(build.settings_toml(f'state_dir = "{directory}"\nrun_dir = "{directory}"\n'))
    command = [sys.executable, "-c", PROGRAM, name, str(config), str(IDLE_SECONDS), *flags]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as process:
        try:
            until(lambda: len(forks_of(process)) == (2 if name == "tools" else 1), "no worker")
            yield process
        finally:
            process.kill()
        assert process.communicate(timeout=PATIENCE_SECONDS)[1] == b""  # The pipe closes once all forks have exited.


def forks_of(process: subprocess.Popen[bytes]) -> list[int]:
    """Return the PIDs of the process's children, oldest first."""
    return [int(pid) for pid in Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()]


def connect(path: Path) -> socket.socket:
    connection = socket.socket(socket.AF_UNIX)
    connection.settimeout(PATIENCE_SECONDS)
    connection.connect(str(path))
    return connection


def receive_frame(connection: socket.socket) -> bytes:
    reader = frames.FrameReader(1 << 20)
    while data := connection.recv(65_536):
        if messages := list(reader.feed(data)):
            (message,) = messages
            return message
    raise AssertionError("the connection was closed")


@contextlib.contextmanager
def scheduler_connection(process: subprocess.Popen[bytes], directory: Path) -> Iterator[socket.socket]:
    with connect(directory / "scheduler.sock") as connection:
        assert msgspec.msgpack.decode(receive_frame(connection), type=WorkerHello).pid == process.pid
        yield connection


def job_frame(key: int) -> bytes:
    return frames.frame(msgspec.msgpack.encode(SchedulerJob(key, 1, CIB)))


def check_result(connection: socket.socket, key: int) -> None:
    result = msgspec.msgpack.decode(receive_frame(connection), type=SchedulerResult)
    assert (result.key, result.error, Path(result.input_name).name) == (key, "", f"pe-input-{key}.bz2")


def test_a_scheduler_is_replaced_once_after_its_work_and_keeps_connection_and_numbering(tmp_path: Path) -> None:
    with started("scheduler", tmp_path) as process, scheduler_connection(process, tmp_path) as connection:
        for key in range(3):
            (worker,) = forks_of(process)
            time.sleep(3 * IDLE_SECONDS)
            assert forks_of(process) == [worker]  # It has not worked yet.
            connection.sendall(job_frame(key))
            check_result(connection, key)
            until(lambda pid=worker: pid not in forks_of(process), "not replaced")  # type: ignore[misc]
            assert (tmp_path / "pengine" / f"pe-input-{key}.bz2").exists()


def test_no_job_is_lost_around_the_moment_of_a_replacement(tmp_path: Path) -> None:
    with started("scheduler", tmp_path) as process, scheduler_connection(process, tmp_path) as connection:
        for key in range(20):
            connection.sendall(job_frame(key))
            check_result(connection, key)
            time.sleep(IDLE_SECONDS + (key - 5) / 2000)


def test_a_scheduler_with_half_a_job_is_not_replaced(tmp_path: Path) -> None:
    with started("scheduler", tmp_path) as process, scheduler_connection(process, tmp_path) as connection:
        connection.sendall(job_frame(0) + job_frame(1)[:9])
        check_result(connection, 0)
        time.sleep(3 * IDLE_SECONDS)
        connection.sendall(job_frame(1)[9:])
        check_result(connection, 1)


def test_jobs_are_served_although_no_successor_can_be_forked(tmp_path: Path) -> None:
    with (
        started("scheduler", tmp_path, "no-second-fork") as process,
        scheduler_connection(process, tmp_path) as connection,
    ):
        for key in range(2):
            connection.sendall(job_frame(key))
            check_result(connection, key)
            until(lambda: not forks_of(process), "the worker stays")


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_the_supervisor_sees_the_signal_that_killed_a_worker(tmp_path: Path, number: signal.Signals) -> None:
    with started("scheduler", tmp_path) as process:
        os.kill(forks_of(process)[0], number)
        assert process.wait(PATIENCE_SECONDS) == -number


def call_for_version(connection: socket.socket) -> bytes:
    body = b"\0".join([b"2", b"crm_node", b"--version", b"0", b"/", b"000"])
    with connection, connection.makefile("rb") as reply:
        connection.sendall(b"C" + len(body).to_bytes(4) + body)
        return reply.read()


def test_the_tool_server_is_replaced_only_when_no_call_is_open_and_still_stops_cleanly(tmp_path: Path) -> None:
    path = tmp_path / "tools.sock"
    with started("tools", tmp_path) as process:
        _, worker = forks_of(process)
        slow_caller = connect(path)
        reply = call_for_version(connect(path))
        assert reply.endswith(b"0\0\0\0\x010" if os.geteuid() == 0 else b"X\0\0\0\0")
        time.sleep(3 * IDLE_SECONDS)
        assert worker in forks_of(process)
        assert call_for_version(slow_caller) == reply
        until(lambda: worker not in forks_of(process), "not replaced")
        for step in range(20):
            assert call_for_version(connect(path)) == reply
            time.sleep(IDLE_SECONDS + (step - 5) / 2000)
        process.terminate()
        assert process.wait(PATIENCE_SECONDS) == 0
