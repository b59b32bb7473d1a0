"""A confirmed limit of the view counter survives a power loss, and the engine never waits for a disk that hangs."""

from __future__ import annotations

import _thread
import errno
import os
import stat
import threading
from pathlib import Path
from unittest.mock import Mock

import pytest

from quorate.host.engine.counter_file import RETRY_NS, ViewCounterFile
from quorate.host.log import Log
from tests.waiting import PATIENCE_SECONDS, until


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


def open_file(disk: Disk, log: Log | None = None) -> ViewCounterFile:
    return ViewCounterFile(disk.directory / "engine-counter", log or Log("n1", "engine"))


def assert_stored(disk: Disk, file: ViewCounterFile, limit: int, now: int = 0) -> None:
    until(lambda: file.advance(now) == limit)
    assert file.advance(now) is None
    disk.lose_power()
    assert open_file(disk).load() == limit


@pytest.fixture
def disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Disk:
    instance = Disk(tmp_path)
    monkeypatch.setattr(os, "fsync", instance.fsync)
    return instance


def test_a_confirmed_limit_outlives_a_power_cut(disk: Disk) -> None:
    for limit in (1500, 2500):
        file = open_file(disk)
        file.request_write(limit)
        assert_stored(disk, file, limit)


def test_a_disk_that_hangs_confirms_nothing_and_gets_the_newest_limit_afterwards(
    disk: Disk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate.host.event_loop.disk_threads.WAIT_SECONDS", 0.01)
    file = open_file(disk)
    disk.answers.clear()
    for limit in (1500, 2500, 3500):
        file.request_write(limit)
        assert file.advance(0) is None
    disk.answers.set()
    assert_stored(disk, file, 3500)


def test_a_write_outlasts_a_lack_of_threads(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    file = open_file(disk)
    with monkeypatch.context() as patch:
        patch.setattr(_thread, "start_new_thread", Mock(side_effect=RuntimeError("can't start new thread")))
        file.request_write(1500)
        assert file.advance(0) is None
    assert_stored(disk, file, 1500)


def test_a_failed_write_is_logged_once_and_repeated(disk: Disk, monkeypatch: pytest.MonkeyPatch) -> None:
    file = open_file(disk, log := Mock())
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", fsync := Mock(side_effect=OSError(errno.EROFS, "Read-only file system")))
        file.request_write(1500)
        for now in (0, RETRY_NS - 1, RETRY_NS):
            assert file.advance(now) is None
            until(lambda: not file._is_writing)
    assert (fsync.call_count, log.write.call_count) == (2, 1)
    assert_stored(disk, file, 1500, 2 * RETRY_NS)
