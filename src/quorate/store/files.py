"""Reads and writes the key-value store's files in `STATE_DIR/store`: an image (a snapshot) of all values, a journal of
later changes, and the disk's identity.

`image-N` and `journal-N` belong together, and the highest N is current. A new image is written next to the old one and
replaces it atomically, so a hung write that completes late can only affect an obsolete file.

A torn last record was never acknowledged, and is truncated. After any other damage the disk counts as new and empty,
and the old files are moved aside. The other node's data is then authoritative.
"""

from __future__ import annotations

import errno
import os
import queue
import re
import secrets
import struct
import time
import zlib
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base import atomic_file, directories
from quorate.base.shortages import try_start_thread
from quorate.host import clock
from quorate.host.linux.preallocation import preallocate
from quorate.model.ids import SECOND
from quorate.model.store.entries import (
    REQUEST_BYTES_MAX,
    JournalRecord,
    StoreSnapshot,
    decode_record,
    decode_snapshot,
    encode,
    replay_journal,
)
from quorate.store.core.effects import AppendToJournal, RewriteStoreFiles
from quorate.store.core.events import WriteCompleted, WriteFailed
from quorate.store.core.log import JOURNAL_BYTES_MAX

_MAGIC = b"quorate store 1\n"
_RECORD_HEADER = struct.Struct(">II")  # length, checksum
_RECORD_BYTES_MAX = 2 * REQUEST_BYTES_MAX
_RESERVED_BYTES = JOURNAL_BYTES_MAX + 1024 * 1024  # with room for the headers of the records
_IMAGE_NAME_PATTERN = re.compile(r"image-(\d{1,18})")
_NUMBERED_FILE_PATTERN = re.compile(r"(?:image|journal)-(\d{1,18})")
_DISK_ID_PATTERN = re.compile(r"[0-9a-f]{24}")


class DamagedFilesError(ValueError):
    """The files are corrupt."""


class StoreFiles:
    """The store's files, as a process reads them at startup.

    They are flushed first, because the previous process may have been killed between a write and its flush.
    """

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.damaged_path = ""  # the directory to which damaged files were moved; "" if there were none
        self.image_number = 0
        self.disk_id, self.image = self._open()

    def _open(self) -> tuple[str, StoreSnapshot]:
        directories.make(self.directory, 0o700)
        try:
            return self._load()
        except (DamagedFilesError, msgspec.MsgspecError, ValueError):
            backup_path = self.directory.with_name(f"{self.directory.name}.damaged-{int(time.time())}")
            self.directory.rename(backup_path)
            self.damaged_path = str(backup_path)
            directories.make(self.directory, 0o700)
            return self._load()

    def _load(self) -> tuple[str, StoreSnapshot]:
        atomic_file.sync_directory(self.directory)
        identity_path = self.directory / "disk"
        image_numbers = sorted(
            int(match[1]) for path in self.directory.iterdir() if (match := _IMAGE_NAME_PATTERN.fullmatch(path.name))
        )
        try:
            disk_id = identity_path.read_text(encoding="ascii").strip()
        except FileNotFoundError:
            if image_numbers:
                raise DamagedFilesError("there are values, but no disk identity") from None
            disk_id = secrets.token_hex(12)
            atomic_file.write(identity_path, disk_id.encode() + b"\n", 0o600)
        if not _DISK_ID_PATTERN.fullmatch(disk_id):
            raise DamagedFilesError("the disk identity is invalid")
        if any(int(match[1]) > max(image_numbers, default=0) for match in self._numbered_files()):
            raise DamagedFilesError("the image of a journal is missing")
        if not image_numbers:
            return disk_id, StoreSnapshot()
        self.image_number = image_numbers[-1]
        data = (self.directory / f"image-{self.image_number}").read_bytes()
        body = data[len(_MAGIC) + 4 :]
        if data[: len(_MAGIC)] != _MAGIC or zlib.crc32(body).to_bytes(4) != data[len(_MAGIC) : len(_MAGIC) + 4]:
            raise DamagedFilesError("the checksum of the image is wrong")
        image = replay_journal(decode_snapshot(body), self._read_journal())
        for match in self._numbered_files():
            if int(match[1]) < self.image_number:
                (self.directory / match[0]).unlink()  # left over from a writer that hung
        return disk_id, image

    def _numbered_files(self) -> list[re.Match[str]]:
        return [match for path in self.directory.iterdir() if (match := _NUMBERED_FILE_PATTERN.fullmatch(path.name))]

    def _read_journal(self) -> list[JournalRecord]:
        path = self.directory / f"journal-{self.image_number}"
        try:
            data = path.read_bytes()
        except FileNotFoundError:
            return []
        records, offset = [], 0
        while body := _record_body(data, offset):
            records.append(decode_record(body))
            offset += _RECORD_HEADER.size + len(body)
        if offset < len(data):
            if not _is_torn(data, offset):
                raise DamagedFilesError("a record in the middle of the journal is damaged")
            os.truncate(path, offset)
        with open(path, "rb") as file:
            os.fsync(file.fileno())
        return records


def _record_body(data: bytes, offset: int) -> bytes:
    """Return the body of the record at `offset`, or b"" if it is incomplete or corrupt."""
    if offset + _RECORD_HEADER.size > len(data):
        return b""
    length, checksum = _RECORD_HEADER.unpack_from(data, offset)
    if length > _RECORD_BYTES_MAX:
        return b""
    body = data[offset + _RECORD_HEADER.size : offset + _RECORD_HEADER.size + length]
    return body if len(body) == length and zlib.crc32(body) == checksum else b""


def _is_torn(data: bytes, offset: int) -> bool:
    """Return whether the data from `offset` is a last record that was never finished.

    After a power cut, some file systems have zeros in its place. Its length field may be the damaged part, so every
    later position is checked for a valid record.
    """
    end = len(data.rstrip(b"\0"))
    if end - offset <= _RECORD_HEADER.size:
        return True
    length, _ = _RECORD_HEADER.unpack_from(data, offset)
    is_last = length <= _RECORD_BYTES_MAX and offset + _RECORD_HEADER.size + length >= end
    return is_last and not any(_record_body(data, position) for position in range(offset + 1, end))


class StoreFileWriter:
    """Writes the files from one thread. `append` adds to the journal of the image that `replace` wrote last.

    Both raise OSError, and the caller must then continue with `replace`.
    """

    def __init__(self, directory: Path, image_number: int) -> None:
        self._directory, self._image_number = directory, image_number
        self._journal_fd = -1

    def append(self, records: list[JournalRecord]) -> None:
        if not self._image_number:
            raise OSError("there is no image yet")
        if self._journal_fd < 0:
            path = self._directory / f"journal-{self._image_number}"
            self._journal_fd = os.open(
                path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600
            )
            atomic_file.sync_directory(self._directory)
            self._reserve_space()
        bodies = [encode(record) for record in records]
        data = b"".join(_RECORD_HEADER.pack(len(body), zlib.crc32(body)) + body for body in bodies)
        if os.write(self._journal_fd, data) != len(data):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        os.fdatasync(self._journal_fd)

    def _reserve_space(self) -> None:
        """Preallocate the journal, so that the store keeps working if another program fills the disk.

        The last free space of a disk is not taken. Without the reserve, the store withdraws when a write fails.
        """
        stats = os.fstatvfs(self._journal_fd)
        if stats.f_bavail * stats.f_frsize >= 4 * _RESERVED_BYTES:
            preallocate(self._journal_fd, 0, _RESERVED_BYTES)

    def replace(self, image: StoreSnapshot, number: int) -> None:
        """Write a new image in place of the previous image and its journal.

        `number` must be higher than that of every earlier image, including one that a hung thread is still writing.
        """
        body = encode(image)
        (self._directory / f"journal-{number}").unlink(missing_ok=True)
        atomic_file.write(self._directory / f"image-{number}", _MAGIC + zlib.crc32(body).to_bytes(4) + body, 0o600)
        self.close()
        previous_number, self._image_number = self._image_number, number
        for name in (f"image-{previous_number}", f"journal-{previous_number}"):
            (self._directory / name).unlink(missing_ok=True)

    def close(self) -> None:
        if self._journal_fd >= 0:
            os.close(self._journal_fd)
            self._journal_fd = -1


# Writes do not block the store: a thread performs them in order, and queued appends share one sync. If the thread hangs
# in the disk, the next `RewriteStoreFiles` gets a new thread, and the old one is abandoned. If more than `HUNG_THREADS_MAX`
# threads would hang, the write is refused at once.


HUNG_THREADS_MAX = 3
HANG_THRESHOLD_NS = 4 * SECOND
WriteResultCallback = Callable[[WriteCompleted | WriteFailed], None]


class WriterThread:
    """One writer thread with its files and its queue of jobs."""

    def __init__(self, writer: StoreFileWriter, post_result: WriteResultCallback) -> None:
        self._writer, self._post_result = writer, post_result
        self.jobs: queue.SimpleQueue[tuple[AppendToJournal | RewriteStoreFiles, int] | None] = queue.SimpleQueue()
        self.busy_since = 0
        self._is_torn = False  # a write has failed, so appends are refused until the next image is written
        self._thread = try_start_thread("store-disk", self._run)

    def submit(self, effect: AppendToJournal | RewriteStoreFiles, image_number: int) -> None:
        """Queue a write. It fails while the system has no thread to spare, and the state machine tries again later."""
        self._thread = self._thread or try_start_thread("store-disk", self._run)
        if self._thread is None:
            self._is_torn = True
            self._post_result(WriteFailed(effect.write_number, "no thread can be started", "disk"))
        else:
            self.jobs.put((effect, image_number))

    def _run(self) -> None:
        job = self.jobs.get()
        while job is not None:
            self.busy_since = clock.now()
            effect, image_number = job
            batch, next_job = [effect], None
            if isinstance(effect, AppendToJournal):
                next_job, batch = self._collect_batch(effect)
            try:
                if isinstance(effect, RewriteStoreFiles):
                    self._writer.replace(effect.image, image_number)
                    self._is_torn = False
                elif self._is_torn:
                    raise OSError("an earlier record is missing")
                else:
                    records: list[JournalRecord] = [
                        record for save in batch if isinstance(save, AppendToJournal) for record in save.records
                    ]
                    self._writer.append(records)
            except OSError as error:
                self._is_torn = True
                code = "disk-full" if error.errno in (errno.ENOSPC, errno.EDQUOT) else "disk"
                for write in batch:
                    self._post_result(WriteFailed(write.write_number, error.strerror or str(error), code))
            else:
                for write in batch:
                    self._post_result(WriteCompleted(write.write_number))
            self.busy_since = 0
            job = next_job or self.jobs.get()

    def _collect_batch(
        self, first: AppendToJournal
    ) -> tuple[tuple[AppendToJournal | RewriteStoreFiles, int] | None, list[AppendToJournal | RewriteStoreFiles]]:
        """Collect the queued appends that can share a sync with `first`.

        Return the job after them if it was already dequeued, and the batch.
        """
        batch: list[AppendToJournal | RewriteStoreFiles] = [first]
        while True:
            try:
                job = self.jobs.get_nowait()
            except queue.Empty:
                return None, batch
            if job is None:
                self.jobs.put(None)  # stop after this batch
                return None, batch
            if isinstance(job[0], RewriteStoreFiles):
                return job, batch
            batch.append(job[0])


class BackgroundStoreWriter:
    """Writes the store's files for the state machine. `write` returns at once, and a thread posts the result."""

    def __init__(self, directory: Path, image_number: int, post_result: WriteResultCallback) -> None:
        self._directory, self._post_result, self._image_number = directory, post_result, image_number
        self._thread = WriterThread(StoreFileWriter(directory, image_number), post_result)
        self._abandoned_threads: list[WriterThread] = []

    def write(self, effect: AppendToJournal | RewriteStoreFiles) -> None:
        busy_since = self._thread.busy_since
        if isinstance(effect, RewriteStoreFiles):
            self._image_number += 1
            if busy_since and clock.now() - busy_since > HANG_THRESHOLD_NS:
                self._abandoned_threads = [thread for thread in self._abandoned_threads if thread.busy_since] + [
                    self._thread
                ]
                if len(self._abandoned_threads) > HUNG_THREADS_MAX:
                    self._abandoned_threads.pop()
                    self._post_result(WriteFailed(effect.write_number, "the disk hangs", "disk-slow"))
                    return
                self._thread.jobs.put(None)
                self._thread = WriterThread(StoreFileWriter(self._directory, 0), self._post_result)
        self._thread.submit(effect, self._image_number)
