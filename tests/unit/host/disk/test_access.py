"""A quorum disk or an SBD disk is read and written past every cache."""

from __future__ import annotations

import errno
import os
import stat
from contextlib import closing
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from quorate.core.arbitration.disk_format import ID_BYTES, Record
from quorate.host.disk import access, setup
from quorate.host.disk.access import DiskError, DiskFile
from tests.power_cuts import assert_durable

BLOCK = 4096


class Kernel:
    """Stands in for `os`, and shows a file as one of another type."""

    def __init__(self, file_type, direct_errno=0):
        self.file_type, self.direct_errno, self.flags = file_type, direct_errno, []

    def __getattr__(self, name):
        return getattr(os, name)

    def stat(self, path):
        return SimpleNamespace(st_mode=self.file_type)

    def open(self, path, flags):
        if self.direct_errno and flags & os.O_DIRECT:
            raise OSError(self.direct_errno, os.strerror(self.direct_errno))
        self.flags.append(flags)
        return os.open(path, flags & ~os.O_DIRECT)


@pytest.fixture
def path(tmp_path):
    (tmp_path / "device").write_bytes(bytes(BLOCK))
    return tmp_path / "device"


@pytest.mark.parametrize("file_type", [stat.S_IFBLK, stat.S_IFREG])
@pytest.mark.parametrize(("writable", "mode"), [(True, os.O_RDWR), (False, os.O_RDONLY)])
def test_a_disk_is_opened_for_direct_and_synchronous_io(path, monkeypatch, file_type, writable, mode):
    monkeypatch.setattr(access, "os", kernel := Kernel(file_type))
    DiskFile(path, writable=writable).close()
    assert kernel.flags == [mode | os.O_DIRECT | os.O_DSYNC | os.O_CLOEXEC]


def test_a_file_system_without_direct_io_still_gets_synchronous_writes(path, monkeypatch):
    monkeypatch.setattr(access, "os", kernel := Kernel(stat.S_IFREG, errno.EINVAL))
    DiskFile(path).close()
    assert kernel.flags == [os.O_RDWR | os.O_DSYNC | os.O_CLOEXEC]


@pytest.mark.parametrize(
    ("file_type", "code"), [(stat.S_IFBLK, errno.EINVAL), (stat.S_IFREG, errno.EIO), (stat.S_IFCHR, 0)]
)
def test_nothing_else_is_opened_through_the_cache(path, monkeypatch, file_type, code):
    monkeypatch.setattr(access, "os", Kernel(file_type, code))
    with pytest.raises(DiskError):
        DiskFile(path)


def test_a_short_write_is_an_error(path, monkeypatch):
    monkeypatch.setattr(os, "pwrite", lambda *_: 512)
    with closing(DiskFile(path)) as file, pytest.raises(OSError, match="only 512"):
        file.write(0, bytes(BLOCK))


def test_a_short_read_returns_nothing_of_an_earlier_one(path):
    with closing(DiskFile(path)) as file:
        assert (file.read(0, BLOCK), file.read(BLOCK, BLOCK)) == (bytes(BLOCK), b"")


def test_a_written_block_survives_a_power_cut(tmp_path):
    def write(root):
        (root / "device").write_bytes(bytes(BLOCK))
        yield bytes(BLOCK)
        with closing(DiskFile(root / "device")) as file:
            file.write(0, b"x" * BLOCK)
            yield b"x" * BLOCK

    def read(root):
        with closing(DiskFile(root / "device")) as file:
            return file.read(0, BLOCK)

    assert_durable("host/disk/access.py", tmp_path, write, read)


def test_a_mounted_device_is_recognised_by_an_exclusive_open(monkeypatch):
    monkeypatch.setattr(setup, "os", kernel := Kernel(stat.S_IFBLK))
    kernel.open = Mock(side_effect=OSError(errno.EBUSY, "Device or resource busy"))
    with pytest.raises(DiskError):
        setup._refuse_busy_device(SimpleNamespace(is_block_device=lambda: True))
    assert kernel.open.call_args.args[1] & os.O_EXCL


@pytest.mark.parametrize("nodes", [(1, 2), (1, 2, 3), (1, 2, 3, 4)])
def test_the_first_read_after_nodes_were_added_has_their_records(path, monkeypatch, nodes):
    monkeypatch.setattr(os, "O_DSYNC", 0)  # A new disk takes hundreds of writes.
    os.truncate(path, access.BUFFER_BYTES)
    keys = (b"k" * 32,)
    setup.create_disk(path, "c", (1, 2), keys)
    reader = access.open_disk(path, "c", keys)
    setup.add_slots(path, "c", nodes, keys)
    writer = access.open_disk(path, "c", keys)
    with closing(reader.file), closing(writer.file):
        writer.write_record(len(nodes) - 1, 1, Record(node_id=nodes[-1], boot=b"b" * ID_BYTES, sequence=5))
        records = reader.read_records()
    assert tuple(record.node_id for record in records) == nodes
    assert records[-1].sequence == 5
