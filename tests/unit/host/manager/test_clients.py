"""Tests of the manager's clients for the engine and scheduler sockets."""

from __future__ import annotations

import asyncio
import bz2
import os
import signal
import subprocess
import sys
import threading
from pathlib import Path

import msgspec
import pytest

from quorate.base import frames
from quorate.core import effects, events
from quorate.host.log import Log
from quorate.host.manager.engine_client import EngineClient
from quorate.host.manager.scheduler_client import CRASH_INPUTS_MAX, CrashInputStore, SchedulerClient
from quorate.host.scheduler import worker
from quorate.host.sockets import listen
from quorate.model.cib import Cib
from quorate.model.engine import group
from quorate.model.graph import Graph
from tests.waiting import PATIENCE_SECONDS, async_until, growing, until

GRAPH = Graph(synapses=())


class FakeEngine:
    """The engine's end of the socket, which records requests and can send events."""

    def __init__(self, path: Path) -> None:
        self.listener = listen(path)
        self.asked: list[group.EngineRequest] = []
        self.status_asked = 0
        self.reader = frames.FrameReader(1 << 20)
        self.connection = None

    def serve(self) -> None:
        if self.connection is None:
            try:
                self.connection, _ = self.listener.accept()
                self.connection.setblocking(False)
            except BlockingIOError:
                return
        data = frames.read_available(self.connection)
        requests = [group.decode_request(one) for one in self.reader.feed(data or b"")]
        self.status_asked += sum(isinstance(one, group.EngineStatusRequest) for one in requests)
        self.asked += [one for one in requests if not isinstance(one, group.EngineStatusRequest)]

    def say(self, event: group.EngineEvent) -> None:
        assert self.connection is not None
        self.connection.send(frames.frame(group.encode(event)))

    def die(self) -> None:
        assert self.connection is not None
        self.connection.close()
        self.connection = None


def test_join_is_kept_and_sent_whenever_the_engine_is_back(tmp_path: Path) -> None:
    async def main() -> None:
        path, delivered = tmp_path / "engine.sock", []
        client = EngineClient(path, delivered.append)
        join = group.JoinRequest(incarnation=5)
        client.send(join)
        client.send(group.SubmitRequest(token=1, payload=b"x"))
        assert delivered == [group.SubmissionLost(token=1, cause="left")]
        engine = FakeEngine(path)
        await async_until(lambda: engine.serve() or engine.asked == [join])
        engine.die()
        await async_until(lambda: any(isinstance(event, group.EngineDied) for event in delivered))
        await async_until(lambda: engine.serve() or engine.asked == [join, join])
        engine.say(group.EngineDied(cause="stalled"))
        await async_until(lambda: engine.serve() or engine.asked == [join, join, join])
        client.send(group.LeaveRequest())
        engine.say(group.EngineDied(cause="again"))
        await async_until(lambda: delivered[-1] == group.EngineDied(cause="again"))
        await async_until(lambda: engine.serve() or engine.asked[3:] == [group.LeaveRequest()])
        client.close()
        engine.listener.close()
        engine.die()

    asyncio.run(main())


def test_links_that_were_up_before_the_manager_started_are_reported(tmp_path: Path) -> None:
    async def main() -> None:
        path, delivered = tmp_path / "engine.sock", []
        engine = FakeEngine(path)
        client = EngineClient(path, delivered.append)
        await async_until(lambda: engine.serve() or engine.status_asked == 1)
        link = group.LinkStatus(peer=2, link="a", up=True, kind="udp", address="x", received=1, lost=0, rtt_us=None)
        status = group.EngineStatus(engine="e", node=1, token_ms=1000, view=None, links=(link,), counters={})
        engine.say(status)
        engine.say(status)
        await async_until(lambda: len(delivered) == 3)
        assert delivered == [status, group.LinkChanged(peer=2, link="a", up=True, cause="as found"), status]
        client.close()
        engine.listener.close()
        engine.die()

    asyncio.run(main())


def test_a_link_that_comes_up_before_the_manager_joins_is_reported(tmp_path: Path) -> None:
    """The engine sends no events between the manager's first status request and its `Join`."""

    async def main() -> None:
        path, delivered = tmp_path / "engine.sock", []
        engine = FakeEngine(path)
        client = EngineClient(path, delivered.append)
        await async_until(lambda: engine.serve() or engine.status_asked == 1)
        link = group.LinkStatus(peer=3, link="a", up=False, kind="udp", address="x", received=0, lost=0, rtt_us=None)
        status = group.EngineStatus(engine="e", node=1, token_ms=1000, view=None, links=(link,), counters={})
        engine.say(status)
        await async_until(lambda: len(delivered) == 2)
        client.send(group.JoinRequest(incarnation=5))
        await async_until(lambda: engine.serve() or engine.status_asked == 2)
        engine.say(msgspec.structs.replace(status, links=(msgspec.structs.replace(link, up=True),)))
        await async_until(lambda: len(delivered) == 4)
        changes = [event.up for event in delivered if isinstance(event, group.LinkChanged)]
        assert changes == [False, True]
        client.close()
        engine.listener.close()
        engine.die()

    asyncio.run(main())


def test_an_engine_that_sends_garbage_is_disconnected(tmp_path: Path) -> None:
    async def main() -> None:
        path, delivered = tmp_path / "engine.sock", []
        engine = FakeEngine(path)
        client = EngineClient(path, delivered.append)
        engine.serve()
        engine.connection.send(frames.frame(b"\xc1"))
        await async_until(lambda: bool(delivered))
        assert isinstance(delivered[0], group.EngineDied) and "it sent an invalid message" in delivered[0].cause
        client.close()
        engine.listener.close()
        engine.die()

    asyncio.run(main())


class Scheduling:
    """A scheduler client, with the events that it posted and the messages that it logged."""

    def __init__(self, path: Path, limit: float = PATIENCE_SECONDS) -> None:
        """A worker that exceeds `limit` is killed. In some tests the worker is a thread of the test process."""
        self.killed = CrashInputStore(path.parent / "pengine", self.tell)
        self.posted: list[events.Event] = []
        self.told: list[tuple[str, str, dict[str, str]]] = []
        self.client = SchedulerClient(path, self.posted.append, self.tell, limit, save_input=self.killed.save)

    def tell(self, severity: str, code: str, fields: dict[str, str]) -> None:
        self.told.append((severity, code, fields))

    def run(self, key: int) -> None:
        self.client.run(effects.RunScheduler(key=key, cib=Cib.empty()))


def start_worker(path: Path, directory: Path, schedule: worker.ScheduleFunction) -> None:
    listener = listen(path)
    inputs = worker.InputArchive(directory / "pengine")
    threading.Thread(
        target=worker.serve, args=(listener, schedule, inputs, Log("n", "s", str(directory / "log"))), daemon=True
    ).start()


def test_runs_are_answered_one_after_the_other_and_their_inputs_kept(tmp_path: Path) -> None:
    async def main() -> None:
        path = tmp_path / "scheduler.sock"
        rig = Scheduling(path)
        for key in (1, 2, 3):
            rig.run(key)  # they wait, because there is no worker yet
        await asyncio.sleep(0)
        start_worker(path, tmp_path, lambda cib, wall: (GRAPH, (f"{len(cib)} bytes",)))
        await async_until(lambda: len(rig.posted) == 3)
        assert [(event.key, event.graph, event.error) for event in rig.posted] == [(k, GRAPH, "") for k in (1, 2, 3)]
        names = [Path(event.input_name).name for event in rig.posted]
        assert names == ["pe-input-0.bz2", "pe-input-1.bz2", "pe-input-2.bz2"]
        await async_until(lambda: len(list((tmp_path / "pengine").glob("*.bz2"))) == 3)
        rig.client.close()

    asyncio.run(main())


def test_the_first_run_needs_no_new_connection(tmp_path: Path) -> None:
    async def main() -> None:
        path = tmp_path / "scheduler.sock"
        start_worker(path, tmp_path, lambda cib, wall: (GRAPH, ()))
        rig = Scheduling(path)
        await async_until(lambda: bool(rig.client._worker_pid))
        path.unlink()
        rig.run(1)
        await async_until(lambda: bool(rig.posted))
        assert rig.posted[0].graph == GRAPH
        rig.client.close()

    asyncio.run(main())


def test_an_error_in_the_scheduler_is_an_answer(tmp_path: Path) -> None:
    def fails(cib: bytes, wall: int) -> tuple[Graph, tuple[str, ...]]:
        raise ValueError("odd input")

    async def main() -> None:
        path = tmp_path / "scheduler.sock"
        start_worker(path, tmp_path, fails)
        rig = Scheduling(path)
        rig.run(1)
        await async_until(lambda: bool(rig.posted))
        assert rig.posted[0].graph is None and rig.posted[0].error == "ValueError: odd input"
        rig.client.close()

    asyncio.run(main())


DEAD_END = """
import os, socket, sys, time, msgspec
from quorate.base import frames
from quorate.host.scheduler import worker
listener = socket.socket(socket.AF_UNIX); listener.bind(sys.argv[1]); listener.listen()
print("ready", flush=True)
connection, _ = listener.accept()
connection.sendall(frames.frame(msgspec.msgpack.encode(worker.WorkerHello(os.getpid()))))
connection.recv(10)
time.sleep(60) if sys.argv[2] == "hang" else os._exit(1)
"""


def dead_end(path: Path, how: str) -> subprocess.Popen[bytes]:
    process = subprocess.Popen([sys.executable, "-c", DEAD_END, str(path), how], stdout=subprocess.PIPE)
    assert process.stdout is not None and process.stdout.readline() == b"ready\n"
    process.stdout.close()
    return process


def test_a_run_that_takes_too_long_is_killed_with_its_process(tmp_path: Path) -> None:
    async def main() -> None:
        path = tmp_path / "scheduler.sock"
        for timeout_ms in growing(300):  # The worker must have had the time to send its PID.
            process = dead_end(path, "hang")
            rig = Scheduling(path, limit=timeout_ms / 1000)
            rig.run(1)
            await async_until(rig.posted.copy)
            if "no scheduler process" not in rig.posted[0].error:
                break
            process.kill()
            process.wait()
            path.unlink()
        assert f"took more than {timeout_ms / 1000:g} s" in rig.posted[0].error
        kept = Path(rig.posted[0].input_name)
        await async_until(kept.exists)
        assert bz2.decompress(await asyncio.to_thread(kept.read_bytes)) == Cib.empty().serialize()
        assert process.wait(PATIENCE_SECONDS) == -signal.SIGKILL
        rig.client.close()

    asyncio.run(main())


def test_a_worker_that_dies_in_a_run_is_an_error_and_the_next_run_waits_for_a_new_one(tmp_path: Path) -> None:
    async def main() -> None:
        path = tmp_path / "scheduler.sock"
        process = dead_end(path, "die")
        rig = Scheduling(path)
        rig.run(1)
        rig.run(2)
        await async_until(lambda: bool(rig.posted))
        assert "process ended" in rig.posted[0].error
        process.wait(PATIENCE_SECONDS)
        start_worker(path, tmp_path, lambda cib, wall: (GRAPH, ()))
        await async_until(lambda: len(rig.posted) == 2)
        assert rig.posted[1].graph == GRAPH
        rig.client.close()

    asyncio.run(main())


def test_input_numbers_wrap_around_and_continue_after_a_restart(tmp_path: Path, monkeypatch) -> None:  # type: ignore[no-untyped-def]
    monkeypatch.setattr(worker, "SAVED_INPUTS_MAX", 3)
    inputs = worker.InputArchive(tmp_path)
    for number in range(4):
        inputs.save(b"%d" % number)
    until(lambda: inputs.is_written)
    assert sorted(os.listdir(tmp_path)) == ["pe-input-0.bz2", "pe-input-1.bz2", "pe-input-2.bz2", "pe-input.last"]
    assert worker.InputArchive(tmp_path).next_file_name() == str(tmp_path / "pe-input-1.bz2")


def test_the_last_inputs_that_crashed_the_worker_are_kept(tmp_path: Path) -> None:
    subjects: list[str] = []
    killed = CrashInputStore(tmp_path / "pengine", lambda severity, code, fields: subjects.append(fields["what"]))
    names = {killed.save(b"%d" % number) for number in (*range(CRASH_INPUTS_MAX + 2), 0)}
    assert len(names) == CRASH_INPUTS_MAX + 2  # the same input has the same name
    for thread in threading.enumerate():
        if thread.name == "killed-input":
            thread.join(PATIENCE_SECONDS)
    files = list((tmp_path / "pengine").iterdir())
    assert 0 < len(files) <= CRASH_INPUTS_MAX and not subjects
    assert all(file.stat().st_mode & 0o007 == 0 for file in files)
    (tmp_path / "file").touch()
    CrashInputStore(tmp_path / "file", lambda severity, code, fields: subjects.append(fields["what"]))._write(
        tmp_path / "file" / "x.bz2", b""
    )
    assert subjects == ["The scheduler's last input"]


def test_a_disk_that_hangs_fills_no_memory_with_inputs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    is_back = threading.Event()
    monkeypatch.setattr(CrashInputStore, "_write", lambda *_: is_back.wait(PATIENCE_SECONDS))
    killed = CrashInputStore(tmp_path, lambda *_: None)
    for number in range(10 * CRASH_INPUTS_MAX):
        killed.save(b"%d" % number)
    writers = [thread for thread in threading.enumerate() if thread.name == "killed-input"]
    assert len(writers) == 1 and len(killed._unwritten_inputs) <= CRASH_INPUTS_MAX
    is_back.set()
    writers[0].join(PATIENCE_SECONDS)
    assert not killed._unwritten_inputs


def test_work_and_outcome_survive_the_pipe() -> None:
    outcome = worker.SchedulerResult(key=1, graph=GRAPH, messages=("m",))
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(outcome), type=worker.SchedulerResult) == outcome
