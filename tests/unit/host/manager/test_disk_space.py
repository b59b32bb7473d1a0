"""Tests the warning about a managed file system that fills up."""

import os
from unittest import mock

from quorate.host.manager import disk_health, disk_space
from quorate.host.manager.disk_space import DiskSpaceReporter, compute_usage, measure_file_systems
from quorate.model.state.full_file_systems import FileSystemUsage, status_messages


def test_a_warning_is_logged_once_and_does_not_flap() -> None:
    events, severities = [], []
    reporter = DiskSpaceReporter("n1", tuple, events.append, lambda severity, *_: severities.append(severity))
    for percent in (50, 89, 90, 89, 91, 98, 100, 99, 100, 60):
        reporter.on_measured([FileSystemUsage(resource="data", mount_point="/data", percent=percent)])
    published = [
        [message.fields["percent"] for message in status_messages("n1", event.request.value)] for event in events
    ]
    assert published == [[], [90], [98], [100], []]
    assert severities == ["warning", "error", "notice"] and all(event.request.private for event in events)


def test_reserved_blocks_and_inodes_count() -> None:
    no_space = compute_usage("data", "/data", os.statvfs_result((1, 1, 100, 5, 0, 0, 0, 0, 0, 255)))
    few_inodes = compute_usage("data", "/data", os.statvfs_result((1, 1, 100, 90, 85, 100, 5, 5, 0, 255)))
    assert [(usage.percent, usage.counts_inodes) for usage in (no_space, few_inodes)] == [(100, False), (95, True)]


def test_a_directory_that_is_not_mounted_is_not_measured(tmp_path) -> None:
    assert measure_file_systems({"data": str(tmp_path)}) == []


def test_a_measurement_that_hangs_stops_no_disk_check_and_is_not_repeated(monkeypatch) -> None:
    loop, start_hung_thread = mock.Mock(), mock.Mock()
    monkeypatch.setattr(disk_space, "try_start_thread", start_hung_thread)
    monkeypatch.setattr(disk_health, "start_thread_when_possible", lambda _loop, _name, check, paths: check(paths))
    mount = mock.Mock(resource="data", agent="Filesystem", parameters={"directory": "/data"})
    reporter = DiskSpaceReporter("n1", lambda: [mount], mock.Mock(), mock.Mock())
    monitor = disk_health.DiskHealthMonitor(loop, mock.Mock(), dict, mock.Mock(), mock.Mock(), reporter)
    for _ in range(3):
        monitor._start_check()
    assert (loop.call_soon_threadsafe.call_count, start_hung_thread.call_count) == (3, 1)
