"""The supervisor kills a store that hangs, and no other. A store whose disk hangs at its start still joins its peer."""

import asyncio
import errno
import os

import pytest

from quorate.host.shared_memory.stamp import StampWriter, read_stamp_once, try_create_stamp
from quorate.model.ids import SECOND
from quorate.model.store.hangs import HangWatch
from quorate.store import service
from tests.unit.store.store_service_helpers import made

PID = 7


def kill_times(stamp_at, *, is_starved=False, awake_since=0):
    watch = HangWatch(10 * SECOND, lambda pid: is_starved)
    return [second for second in range(30) if watch.hang_ns(PID, stamp_at(second), second * SECOND, awake_since)]


def test_a_process_whose_stamp_stands_still_is_killed_once():
    assert kill_times(lambda second: (PID, min(second, 5))) == [8]


def test_a_starved_process_gets_longer():
    assert kill_times(lambda second: (PID, 0), is_starved=True) == [10]


def test_a_pause_of_the_machine_does_not_count():
    assert kill_times(lambda second: (PID, 0), awake_since=20 * SECOND) == [23]


@pytest.mark.parametrize("stamp_at", [lambda second: (PID, second), lambda second: None, lambda second: (PID + 1, 0)])
def test_a_process_that_runs_or_has_no_stamp_is_left_alone(stamp_at):
    assert kill_times(stamp_at) == []


def test_a_missing_or_truncated_stamp_is_none(tmp_path):
    assert try_create_stamp(tmp_path / "missing" / "stamp", 0) is None and read_stamp_once(tmp_path / "stamp") is None
    StampWriter(tmp_path / "stamp", 0).write_timestamp(5)
    assert read_stamp_once(tmp_path / "stamp") == (os.getpid(), 5)
    os.truncate(tmp_path / "stamp", 3)
    assert read_stamp_once(tmp_path / "stamp") is None


def test_the_wait_for_the_files_is_limited(monkeypatch):
    monkeypatch.setattr(service, "OPEN_TIMEOUT_NS", 0)

    async def open_files():
        await made()._open_files(asyncio.get_running_loop().create_future())

    with pytest.raises(OSError) as raised:
        asyncio.run(open_files())
    assert raised.value.errno == errno.ETIMEDOUT
