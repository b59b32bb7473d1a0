"""Tests the warning about a managed file system that fills up."""

import os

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
