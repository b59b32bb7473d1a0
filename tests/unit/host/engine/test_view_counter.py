"""The engine's view counter never goes back after a power loss, because one ID could otherwise name two views."""

from __future__ import annotations

import os
import stat
import threading
from pathlib import Path
from unittest.mock import Mock

import pytest

from quorate.core.messaging.interface import StoreViewCounter
from quorate.host.engine.heartbeat import EngineProcess
from quorate.host.log import Log
from tests.waiting import PATIENCE_SECONDS


class Disk:
    """A directory that keeps only what was flushed.

    Contents need an fsync of the file, and names need an fsync of the directory.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.answers = threading.Event()
        self.answers.set()
        self._contents: dict[int, bytes] = {}
        self._files: dict[str, bytes] = {}

    def fsync(self, descriptor: int) -> None:
        assert self.answers.wait(PATIENCE_SECONDS)
        status = os.fstat(descriptor)
        if stat.S_ISDIR(status.st_mode):
            self._files = {
                entry.name: self._contents.get(entry.stat().st_ino, b"") for entry in self.directory.iterdir()
            }
        else:
            self._contents[status.st_ino] = Path(f"/proc/self/fd/{descriptor}").read_bytes()

    def lose_power(self) -> None:
        for entry in self.directory.iterdir():
            entry.unlink()
        for name, content in self._files.items():
            (self.directory / name).write_bytes(content)


class Engine(EngineProcess):
    """Only the part of the engine that stores the counter, without links or sockets."""

    def __init__(self, disk: Disk) -> None:
        self._view_counter_file = disk.directory / "engine-counter"
        self._highest_counter_to_store = 0
        self._counter_writer = None
        self._log = Log("n1", "engine")


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Disk:
    instance = Disk(tmp_path)
    monkeypatch.setattr(os, "fsync", instance.fsync)
    # The real call would affect the threads of later tests.
    monkeypatch.setattr(threading, "stack_size", lambda size: 0)
    return instance


def test_a_counter_that_a_view_has_used_outlives_a_power_cut(disk: Disk) -> None:
    for value in (1500, 2500):
        Engine(disk)._store_view_counter(StoreViewCounter(value))
        disk.lose_power()
        assert Engine(disk)._load_view_counter() == value


def test_no_heartbeat_waits_for_a_counter_that_is_stored_early(disk: Disk) -> None:
    engine = Engine(disk)
    disk.answers.clear()
    engine._store_view_counter(StoreViewCounter(1500, must_wait_for_write=False))
    assert not engine._view_counter_file.exists()
    disk.answers.set()
    engine._store_view_counter(StoreViewCounter(1500))
    disk.lose_power()
    assert Engine(disk)._load_view_counter() == 1500


def test_a_counter_is_stored_without_a_thread_once_a_view_needs_it(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    engine = Engine(disk)
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", Mock(side_effect=RuntimeError("can't start new thread")))
        engine._store_view_counter(StoreViewCounter(1500, must_wait_for_write=False))
        assert not engine._view_counter_file.exists()
        engine._store_view_counter(StoreViewCounter(1500))
    disk.lose_power()
    assert Engine(disk)._load_view_counter() == 1500
