"""An entry counts as durable only if its record and all earlier ones are on disk."""

from __future__ import annotations

from itertools import permutations

import pytest

from quorate.core.replication.disk_writes import DISK_DEADLINE_NS, SLOW_NS, DiskWrites


def begin_record(disk, index):
    key = disk.allocate_key()
    disk.begin_write(key, 0)
    disk.note_journal_record(key, index)
    return key


@pytest.mark.parametrize("order", list(permutations((2, 4, 6))))
def test_the_oldest_record_in_flight_is_the_limit(order):
    disk = DiskWrites()
    keys = {index: begin_record(disk, index) for index in sorted(order)}
    for index in order:
        assert disk.durable_index(9) == min(keys) - 1
        disk.finish_write(keys.pop(index))
    assert disk.durable_index(9) == 9


def test_a_failed_record_is_missing_until_the_full_copy_is_stored():
    disk = DiskWrites()
    stored, failed, later = (begin_record(disk, index) for index in (2, 4, 6))
    disk.finish_write(stored)
    disk.note_failure("the disk is full")
    disk.finish_write(failed)
    disk.finish_write(later)
    assert disk.durable_index(9) == 3
    disk.resume()
    assert disk.durable_index(9) == 3
    disk.note_recovery()
    assert disk.durable_index(9) == 9


def test_records_that_a_stalled_disk_never_got_are_missing():
    disk = DiskWrites()
    stalled = begin_record(disk, 2)
    disk.check_progress(SLOW_NS)
    disk.check_progress(DISK_DEADLINE_NS)
    begin_record(disk, 4)
    begin_record(disk, 6)
    assert disk.durable_index(9) == 1
    disk.finish_write(stalled)
    assert disk.durable_index(9) == 3
    assert not disk.has_whole_log
