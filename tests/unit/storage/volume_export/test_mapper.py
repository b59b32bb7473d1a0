"""Tests of the exact bytes that are sent to device-mapper, and of how its replies are parsed."""

from __future__ import annotations

import fcntl
import os

import pytest

from quorate.storage.volume_export import mapper

LINE = "0 1048576 multipath 3 queue_if_no_path queue_mode bio 0 1 1 round-robin 0 1 1 /dev/sdz 1"


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> list[tuple[int, bytes]]:
    """Record each ioctl. The fake kernel returns the buffer unchanged."""
    calls: list[tuple[int, bytes]] = []

    def ioctl(file: int, request: int, buffer: bytearray, mutate: bool) -> int:
        calls.append((request, bytes(buffer)))
        return 0

    monkeypatch.setattr(mapper, "CONTROL", os.devnull)
    monkeypatch.setattr(fcntl, "ioctl", ioctl)
    return calls


def test_a_table_is_loaded_as_one_target(asked: list[tuple[int, bytes]]) -> None:
    mapper.load("front-md11-lun", LINE + "\n")
    ((request, sent),) = asked
    assert request == 0xC138FD09  # DM_TABLE_LOAD on 64 bits
    assert sent[:12] == bytes([4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]) and int.from_bytes(sent[12:16], "little") == len(
        sent
    )
    assert sent[48:63] == b"front-md11-lun\0"
    assert int.from_bytes(sent[20:24], "little") == 1 and int.from_bytes(sent[320:328], "little") == 1048576
    assert (
        sent[336:352].rstrip(b"\0") == b"multipath"
        and sent[352:].rstrip(b"\0").decode() == LINE.partition("multipath ")[2]
    )


def test_suspend_keeps_pending_requests_queued(asked: list[tuple[int, bytes]]) -> None:
    mapper.suspend("a")
    mapper.resume("a")
    assert [int.from_bytes(sent[28:32], "little") for _, sent in asked] == [1 << 1 | 1 << 10 | 1 << 11, 0]


def test_the_first_target_is_formatted_like_dmsetup(
    monkeypatch: pytest.MonkeyPatch, asked: list[tuple[int, bytes]]
) -> None:
    mapper.load("a", LINE)
    sent = asked[0][1]

    def ioctl(file: int, request: int, buffer: bytearray, mutate: bool) -> int:
        buffer[:] = sent
        return 0

    monkeypatch.setattr(fcntl, "ioctl", ioctl)
    assert mapper.table("a") == LINE


def test_other_threads_run_while_device_mapper_is_asked(asked: list[tuple[int, bytes]]) -> None:
    """Python releases the GIL only for buffers of up to 1024 bytes.

    Otherwise one slow disk would make the keeper think that its node was paused.
    """
    mapper.suspend("a")
    mapper.load("a" * 127, LINE.replace("/dev/sdz", f"/dev/mapper/{'v' * 127}"))
    assert [len(sent) <= 1024 for _, sent in asked] == [True, True]
