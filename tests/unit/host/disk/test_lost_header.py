"""A quorum disk that is given to something else is not written again, and counts as failed."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from unittest.mock import MagicMock

import pytest
from click.testing import CliRunner

from quorate.cli import disk as disk_command
from quorate.core.arbitration import disk, disk_format
from quorate.core.arbitration.disk_format import Letter, Record
from quorate.host import clock
from quorate.host.disk import setup
from quorate.host.disk.access import BUFFER_BYTES, DiskError, DiskFile, QuorumDisk, open_disk
from quorate.model.arbiters import Arbiter, Operation, Verdict
from tests.waiting import until

from .houses import House, house  # noqa: F401 - a fixture

KEYS = (b"k" * 32,)
BLOCK = 4096
RECORD = Record(node_id=1, boot=b"b" * 16, sequence=1)
LOST = "is not the quorum disk that was here before"


def overwrite(path: Path, offset: int, data: bytes) -> None:
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(data)


def make_anew(path: Path, cluster: str = "c") -> None:
    setup.create_disk(path, cluster, (1, 2), KEYS, force=True, sleep=lambda _: None)


def rotate_key(quorum_disk: QuorumDisk) -> None:
    quorum_disk.keys = (*KEYS, b"n" * 32)
    quorum_disk.write_record(0, 0, RECORD)


REUSES = {
    "filled": lambda path: overwrite(path, 0, b"x" * BUFFER_BYTES),
    "wiped": lambda path: overwrite(path, 0, bytes(BUFFER_BYTES)),
    "header wiped": lambda path: overwrite(path, 0, bytes(2 * BLOCK)),
    "partition table": lambda path: overwrite(path, 0, bytes(510) + b"\x55\xaa"),
    "swap": lambda path: overwrite(path, 0, bytes(BLOCK - 10) + b"SWAPSPACE2"),
    "RAID member": lambda path: overwrite(path, BLOCK, b"\xfc\x4e\x2b\xa9".ljust(BLOCK, b"\0")),
    "truncated": lambda path: os.truncate(path, 0),
    "other cluster": lambda path: make_anew(path, "other"),
}
USES = (
    lambda quorum_disk: quorum_disk.write_record(0, 0, RECORD),
    lambda quorum_disk: quorum_disk.write_letter(1, Letter(boot=b"b" * 16, number=1, how="off", by=1, wall_ms=0)),
    lambda quorum_disk: quorum_disk.read_all(0),
    rotate_key,
)


@pytest.fixture
def opened(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[QuorumDisk]:
    monkeypatch.setattr(os, "O_DSYNC", 0)  # A new disk takes hundreds of writes.
    (tmp_path / "disk").write_bytes(bytes(BUFFER_BYTES))
    make_anew(tmp_path / "disk")
    quorum_disk = open_disk(tmp_path / "disk", "c", KEYS)
    yield quorum_disk
    quorum_disk.file.close()


@pytest.mark.parametrize("reuse", [*REUSES.values(), make_anew], ids=[*REUSES, "made anew"])
def test_nothing_is_written_until_the_header_is_back(opened: QuorumDisk, reuse) -> None:
    path = opened.file.path
    original = path.read_bytes()
    reuse(path)
    content = path.read_bytes()
    for use in USES * 3:  # often enough to have the device reopened
        with pytest.raises(DiskError, match=LOST):
            use(opened)
    assert path.read_bytes() == content
    overwrite(path, 0, original)
    opened.write_record(0, 0, RECORD)
    assert opened.read_records()[0] == RECORD


@pytest.mark.parametrize("reuse", REUSES.values(), ids=REUSES)
def test_a_restart_does_not_open_it(opened: QuorumDisk, reuse) -> None:
    reuse(opened.file.path)
    with pytest.raises(DiskError):
        open_disk(opened.file.path, "c", KEYS)


@pytest.mark.parametrize("copy", [0, 1])
@pytest.mark.parametrize(("offset", "data"), [(0, bytes(BLOCK)), (200, b"torn")], ids=["blank", "torn"])
def test_one_blank_or_torn_copy_is_no_loss(opened: QuorumDisk, copy: int, offset: int, data: bytes) -> None:
    overwrite(opened.file.path, disk_format.header_at(BLOCK, copy) + offset, data)
    opened.write_record(0, 0, RECORD)
    reopened = open_disk(opened.file.path, "c", KEYS)
    with closing(reopened.file):
        assert opened.read_records()[0] == reopened.read_records()[0] == RECORD


def test_the_advice_names_the_disk_because_there_may_be_three(opened: QuorumDisk) -> None:
    REUSES["wiped"](opened.file.path)
    with pytest.raises(DiskError, match="`quorate disk init --force --device PATH`"):
        opened.read_records()


def test_a_slot_with_an_unreadable_sector_is_still_written(opened: QuorumDisk, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only a write repairs such a sector. With small blocks, it is close to the header."""
    monkeypatch.setattr(DiskFile, "sector_bytes", lambda _: (512, 512))
    monkeypatch.setattr(os, "O_DIRECT", 0)
    make_anew(opened.file.path)
    small = open_disk(opened.file.path, "c", KEYS)
    read, bad_sector = small.file.read, disk_format.record_at(512, 0, 0)

    def read_or_fail(offset: int, count: int) -> bytes:
        if offset <= bad_sector < offset + count:
            raise OSError(errno.EIO, "Input/output error")
        return read(offset, count)

    with closing(small.file):
        with monkeypatch.context() as patch:
            patch.setattr(small.file, "read", read_or_fail)
            small.write_record(0, 0, RECORD)
        assert small.read_records()[0] == RECORD


def test_a_slot_is_not_reset_on_a_disk_that_is_reused_during_the_wait(opened: QuorumDisk) -> None:
    path = opened.file.path
    with pytest.raises(DiskError, match=LOST):
        setup.reset_slot(path, "c", 1, KEYS, sleep=lambda _: REUSES["header wiped"](path))


def test_a_new_disk_cannot_be_opened_while_the_former_lease_may_last(opened: QuorumDisk) -> None:
    path, waits = opened.file.path, []

    def sleep(seconds: float) -> None:
        waits.append(seconds)
        with pytest.raises(DiskError):
            open_disk(path, "c", KEYS)

    REUSES["wiped"](path)
    setup.create_disk(path, "c", (1, 2), KEYS, former_lease_ms=8000, sleep=sleep)
    assert waits == [8]


@pytest.mark.parametrize(("cluster_id", "waits"), [("", False), ("an id", True)])
def test_a_stopped_member_waits_for_the_lease_of_its_peer(
    monkeypatch: pytest.MonkeyPatch, cluster_id: str, waits: bool
) -> None:
    context, create_disk = MagicMock(arbiter=Arbiter(name="disk", kind="disk")), MagicMock()
    context.list_disks.return_value = [context]
    monkeypatch.setattr(disk_command, "places", MagicMock())
    monkeypatch.setattr(disk_command, "is_manager_running", lambda _: False)
    monkeypatch.setattr(disk_command, "read_cluster_id", lambda _: cluster_id)
    monkeypatch.setattr(disk_command, "_DiskContext", lambda *_: context)
    monkeypatch.setattr(setup, "create_disk", create_disk)
    assert CliRunner().invoke(disk_command.init).exit_code == 0
    assert (create_disk.call_args.kwargs["former_lease_ms"] >= context.arbiter.lease_ms) == waits


def test_the_holder_loses_its_vote_and_is_healthy_only_with_a_majority(house: House) -> None:  # noqa: F811
    """The mailbox of a wiped disk looks empty, although a poison pill could not arrive there."""
    service = house.start("n1")
    house.granted("n1")
    path = house.place / "disk"
    overwrite(path, 0, bytes(2 * BLOCK))
    until(lambda: LOST in house.asked("n1", Operation.RENEW).detail, house.logs)
    content, lost_at = path.read_bytes(), clock.now()
    assert house.asked("n1", Operation.ACQUIRE).verdict is Verdict.SILENT
    house.stop("n1")
    assert path.read_bytes() == content
    machine, later = service.machine, lost_at + 3 * 10**9
    assert machine is not None
    assert not machine.is_healthy(later)
    machine.handle(disk.ManagerStatus(majority=True, at=later), later)
    assert machine.is_healthy(later)
