"""A disk that hangs, or a shortage of threads or descriptors, holds up no event loop."""

from __future__ import annotations

import _thread
import asyncio
import errno
import os
import signal
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

import pytest

from quorate.base.shortages import TryAgain
from quorate.host.addresses import rtnetlink
from quorate.host.alerts import answering
from quorate.host.engine.carrier import fault_of
from quorate.host.event_loop import disk_threads
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.retries import PatientExecutor, wait_until_possible
from quorate.host.linux import netlink
from quorate.host.log import Log
from quorate.host.shared_memory.stamp import StampReader, StampWriter
from quorate.peer_requests.visitors import judge
from tests.waiting import PATIENCE_SECONDS, until


@pytest.fixture
def thaw(monkeypatch: pytest.MonkeyPatch) -> Iterator[threading.Event]:
    monkeypatch.setattr(disk_threads, "WAIT_SECONDS", 0.01)
    yield (event := threading.Event())
    event.set()


def refuse_thread(*_: object) -> NoReturn:
    raise RuntimeError("can't start new thread")


def test_a_frozen_log_keeps_its_first_lines_and_counts_the_rest(
    tmp_path: Path, thaw: threading.Event, monkeypatch: pytest.MonkeyPatch
) -> None:
    log, write = Log("n1", "engine", str(tmp_path / "log")), os.write
    frozen = threading.Event()

    def write_after_thaw(file: int, data: bytes) -> int:
        if file == log.file:
            frozen.set()
            thaw.wait()
        return write(file, data)

    monkeypatch.setattr(disk_threads, "WRITES_MAX", 3)
    monkeypatch.setattr(os, "write", write_after_thaw)
    for number in range(10):
        log.write("notice", "x", {"number": str(number)})
        assert frozen.wait(PATIENCE_SECONDS)
    thaw.set()
    until(lambda: "number=2" in (tmp_path / "log").read_text())
    until(lambda: "7 lines were left out" in (tmp_path / "log").read_text())


def test_a_line_waits_for_a_thread(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    log = Log("n1", "engine", str(tmp_path / "log"))
    with monkeypatch.context() as shortage:
        shortage.setattr(_thread, "start_new_thread", refuse_thread)
        log.write("notice", "late", {})
    disk_threads.resume_writes()
    until(lambda: "late" in (tmp_path / "log").read_text())


def test_a_read_that_hangs_runs_once_and_holds_up_no_other(thaw: threading.Event) -> None:
    calls = []

    def read() -> bool:
        calls.append(1)
        return thaw.wait()

    for _ in range(3):
        with pytest.raises(TryAgain):
            read_in_thread(read)
    assert asyncio.run(wait_until_possible(lambda: read_in_thread(int, "4"), PATIENCE_SECONDS)) == 4
    thaw.set()
    assert asyncio.run(wait_until_possible(lambda: read_in_thread(read), PATIENCE_SECONDS)) and calls == [1]


def test_calls_beyond_the_limit_run_once_and_in_order(thaw: threading.Event) -> None:
    async def call() -> list[int]:
        loop, executor, numbers = asyncio.get_running_loop(), PatientExecutor(threads_max=1), []
        calls = [loop.run_in_executor(executor, thaw.wait)]
        calls += [loop.run_in_executor(executor, numbers.append, number) for number in range(3)]
        assert not numbers
        thaw.set()
        await asyncio.gather(*calls)
        await loop.run_in_executor(executor, numbers.append, 3)
        return numbers

    assert asyncio.run(call()) == [0, 1, 2, 3]


@pytest.mark.parametrize("executor", [PatientExecutor(), judge._LOOKUP_POOL, answering._EXECUTOR])
def test_a_call_waits_for_a_thread(executor: PatientExecutor, monkeypatch: pytest.MonkeyPatch) -> None:
    async def call() -> int:
        loop = asyncio.get_running_loop()
        with monkeypatch.context() as shortage:
            shortage.setattr(threading.Thread, "start", refuse_thread)
            result = loop.run_in_executor(executor, int, "4")
        return await result

    assert asyncio.run(call()) == 4


def test_a_liveness_timestamp_is_read_without_a_descriptor(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> NoReturn:
        raise OSError(errno.EMFILE, "Too many open files")

    writer, reader = StampWriter(tmp_path / "stamp", 1), StampReader(tmp_path / "stamp")
    reader.read()
    writer.write_timestamp(2)
    monkeypatch.setattr("quorate.host.shared_memory.stamp.open", refuse, raising=False)
    assert reader.read() == (os.getpid(), 2) and StampReader(tmp_path / "stamp").read() is None


def test_addresses_are_read_and_a_carrier_is_unknown_without_a_descriptor(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> NoReturn:
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(netlink, "_spare_sockets", [])
    netlink.keep_spare_socket()
    with netlink._spare_sockets[0]:
        monkeypatch.setattr("socket.socket", refuse)
        assert rtnetlink.list_interfaces() and rtnetlink.list_addresses(4) and rtnetlink.list_ipv4_labels()
        assert fault_of("127.0.0.1") == ""


def test_a_writer_takes_no_signal_that_is_meant_for_the_main_thread():
    own_mask, masks = signal.pthread_sigmask(signal.SIG_BLOCK, ()), []
    disk_threads.WriteQueue().put(lambda: masks.append(signal.pthread_sigmask(signal.SIG_BLOCK, ())))
    assert {signal.SIGUSR1, signal.SIGTERM} <= until(lambda: masks)[0]
    assert signal.pthread_sigmask(signal.SIG_BLOCK, ()) == own_mask
