"""Tests for the store's files after a power cut, a full disk or damage."""

from __future__ import annotations

import queue
import threading
from pathlib import Path
from unittest.mock import Mock

import pytest

from quorate.model.store.entries import EntryRecord, ReplicaSet, ReplicaSetRecord, StoreSnapshot
from quorate.store.core.effects import AppendToJournal, RewriteStoreFiles
from quorate.store.core.events import WriteCompleted, WriteFailed
from quorate.store.files import BackgroundStoreWriter, StoreFiles, StoreFileWriter

IMAGE = StoreSnapshot(store_id=9, replica_set=ReplicaSet(1, ("d1", "d2")))
NEWER = StoreSnapshot(store_id=9, replica_set=ReplicaSet(7, ("d1",)))


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """Return a store directory with an image, and a journal of two entries and a replica set."""
    path = tmp_path / "store"
    writer = StoreFileWriter(path, StoreFiles(path).image_number)
    writer.replace(IMAGE, 1)
    writer.append([EntryRecord(1, b"one"), ReplicaSetRecord(ReplicaSet(2, ("d1",)))])
    writer.append([EntryRecord(2, b"two")])
    writer.close()
    return path


def test_written_data_is_read_back(directory: Path) -> None:
    files = StoreFiles(directory)
    assert (
        files.image.tail == (b"one", b"two")
        and files.image.replica_set == ReplicaSet(2, ("d1",))
        and not files.damaged_path
    )


def test_a_torn_last_record_is_cut_off_and_the_journal_continues(directory: Path) -> None:
    journal = directory / "journal-1"
    journal.write_bytes(journal.read_bytes()[:-2])
    files = StoreFiles(directory)
    assert files.image.tail == (b"one",)
    StoreFileWriter(directory, files.image_number).append([EntryRecord(2, b"other")])
    assert StoreFiles(directory).image.tail == (b"one", b"other")


@pytest.mark.parametrize("name", ["image-1", "journal-1", "disk"])
def test_a_damaged_file_makes_it_a_new_disk_and_is_kept(directory: Path, name: str) -> None:
    former = StoreFiles(directory).disk_id
    data = bytearray((directory / name).read_bytes())
    data[9] ^= 0xFF
    (directory / name).write_bytes(data)
    files = StoreFiles(directory)
    assert files.image == StoreSnapshot() and files.disk_id != former
    assert (Path(files.damaged_path) / "image-1").exists()


@pytest.mark.parametrize("place", range(4))
def test_a_damaged_length_does_not_cut_off_the_records_behind_it(directory: Path, place: int) -> None:
    data = bytearray((directory / "journal-1").read_bytes())
    data[place] ^= 0x81
    (directory / "journal-1").write_bytes(data)
    assert (Path(StoreFiles(directory).damaged_path) / "journal-1").read_bytes() == data


@pytest.mark.parametrize(("cut", "tail"), [(0, (b"one", b"two")), (2, (b"one",))])
def test_zeros_at_the_end_of_the_journal_are_a_torn_record(directory: Path, cut: int, tail: tuple[bytes, ...]) -> None:
    """The file had grown, and the power failed before the data were written."""
    data = (directory / "journal-1").read_bytes()
    (directory / "journal-1").write_bytes(data[: len(data) - cut] + bytes(4096))
    files = StoreFiles(directory)
    assert files.image.tail == tail and not files.damaged_path


def test_a_disk_whose_image_is_missing_is_no_member_any_more(directory: Path) -> None:
    """With its old identity, the other node would take it for the disk that has the newest values."""
    former = StoreFiles(directory).disk_id
    (directory / "image-1").unlink()
    files = StoreFiles(directory)
    assert files.disk_id != former and files.damaged_path


def after_a_late_write(directory: Path) -> StoreSnapshot:
    late = StoreFileWriter(directory, 1)
    StoreFileWriter(directory, 0).replace(NEWER, 3)
    late.append([ReplicaSetRecord(ReplicaSet(3, ("d1", "d2")))])
    return StoreFiles(directory).image


def test_a_late_write_of_a_hanging_writer_lands_in_an_old_file(directory: Path) -> None:
    assert after_a_late_write(directory) == NEWER


def test_the_mutant_late_write_in_new_file_is_caught(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The simulator has no files, so the mutant is applied here: the new image keeps the number of the previous one."""
    replace = StoreFileWriter.replace
    monkeypatch.setattr(StoreFileWriter, "replace", lambda self, image, number: replace(self, image, 1))
    assert after_a_late_write(directory) != NEWER


def test_after_an_error_nothing_is_appended_until_all_is_rewritten(tmp_path: Path) -> None:
    directory = tmp_path / "store"
    StoreFiles(directory)
    answers: list[WriteCompleted | WriteFailed] = []
    arrived = threading.Semaphore(0)

    def post(answer: WriteCompleted | WriteFailed) -> None:
        answers.append(answer)
        arrived.release()

    disk = BackgroundStoreWriter(directory, 0, post)
    disk.write(AppendToJournal(1, (EntryRecord(1, b"one"),)))  # there is no image yet
    disk.write(AppendToJournal(2, (EntryRecord(2, b"two"),)))
    disk.write(RewriteStoreFiles(3, IMAGE))
    disk.write(AppendToJournal(4, (EntryRecord(1, b"one"),)))
    for _ in range(4):
        assert arrived.acquire(timeout=30)
    assert [type(answer) for answer in answers] == [WriteFailed, WriteFailed, WriteCompleted, WriteCompleted]
    assert StoreFiles(directory).image.tail == (b"one",)


def test_a_refused_thread_is_started_for_a_later_write(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    answers: queue.SimpleQueue[WriteCompleted | WriteFailed] = queue.SimpleQueue()
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", Mock(side_effect=RuntimeError("can't start new thread")))
        disk = BackgroundStoreWriter(directory, 1, answers.put)
        disk.write(AppendToJournal(1, (EntryRecord(3, b"three"),)))
    disk.write(AppendToJournal(2, (EntryRecord(4, b"four"),)))
    disk.write(RewriteStoreFiles(3, NEWER))
    assert [type(answers.get(timeout=30)) for _ in range(3)] == [WriteFailed, WriteFailed, WriteCompleted]
    assert StoreFiles(directory).image == NEWER


def test_the_journal_has_reserved_space_and_is_still_read_whole(tmp_path: Path) -> None:
    StoreFiles(tmp_path)
    writer = StoreFileWriter(tmp_path, 0)
    writer.replace(StoreSnapshot(), 1)
    writer.append([EntryRecord(1, b"entry")])
    writer.close()
    assert StoreFiles(tmp_path).image.tail == (b"entry",)
    journal = (tmp_path / "journal-1").stat()
    assert journal.st_size < 100 and journal.st_blocks * 512 > 4 * 1024 * 1024
