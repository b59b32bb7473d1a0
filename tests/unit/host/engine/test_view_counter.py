"""A confirmed limit of the view counter survives a power loss, and the engine never waits for a disk that hangs."""

from __future__ import annotations

import _thread
import errno
import os
import threading
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from quorate.host.engine.counter_file import RETRY_NS, ViewCounterFile
from quorate.host.log import Log
from tests.power_cuts import ForgetfulDisk, mount
from tests.waiting import PATIENCE_SECONDS, until


def open_file(disk: ForgetfulDisk, log: Log | None = None) -> ViewCounterFile:
    return ViewCounterFile(disk.root / "engine-counter", log or Log("n1", "engine"))


def assert_stored(disk: ForgetfulDisk, file: ViewCounterFile, limit: int, now: int = 0) -> None:
    until(lambda: file.advance(now) == limit)
    assert file.advance(now) is None
    assert ViewCounterFile(disk.copy_flushed() / "engine-counter", Mock()).load() == limit


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[ForgetfulDisk]:
    with mount(tmp_path) as instance:
        yield instance


def test_a_disk_that_hangs_confirms_nothing_and_gets_the_newest_limit_afterwards(
    disk: ForgetfulDisk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate.host.event_loop.disk_threads.WAIT_SECONDS", 0.01)
    file = open_file(disk)
    answers, fsync = threading.Event(), os.fsync
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", lambda descriptor: answers.wait(PATIENCE_SECONDS) and fsync(descriptor))
        for limit in (1500, 2500, 3500):
            file.request_write(limit)
            assert file.advance(0) is None
    answers.set()
    assert_stored(disk, file, 3500)


def test_a_write_outlasts_a_lack_of_threads(disk: ForgetfulDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    file = open_file(disk)
    with monkeypatch.context() as patch:
        patch.setattr(_thread, "start_new_thread", Mock(side_effect=RuntimeError("can't start new thread")))
        file.request_write(1500)
        assert file.advance(0) is None
    assert_stored(disk, file, 1500)


def test_a_failed_write_is_logged_once_and_repeated(disk: ForgetfulDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    file = open_file(disk, log := Mock())
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", fsync := Mock(side_effect=OSError(errno.EROFS, "Read-only file system")))
        file.request_write(1500)
        for now in (0, RETRY_NS - 1, RETRY_NS):
            assert file.advance(now) is None
            until(lambda: not file._is_writing)
    assert (fsync.call_count, log.write.call_count) == (2, 1)
    assert_stored(disk, file, 1500, 2 * RETRY_NS)
