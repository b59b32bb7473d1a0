"""Read and write the store's files in `STATE_DIR/store`: an image of all values, a journal of later changes, and the
disk's identity.

`image-N` and `journal-N` belong together, and the highest N is current. A new image is written next to the old one and
replaces it atomically, so a write that hangs can only land in an old file.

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
import threading
import time
import zlib
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base import atomic_file, directories
from quorate.core.store.effects import Replace, Save
from quorate.core.store.events import NotSaved, Saved
from quorate.host import clock
from quorate.model.ids import SECOND
from quorate.model.store.entries import (
    REQUEST_BYTES_MAX,
    Image,
    Record,
    decode_image,
    decode_record,
    encode,
    replay_journal,
)

_MAGIC = b"quorate store 1\n"
_HEADER = struct.Struct(">II")  # length, checksum
_RECORD_BYTES_MAX = 2 * REQUEST_BYTES_MAX
_IMAGE = re.compile(r"image-(\d{1,18})")
_NUMBERED = re.compile(r"(?:image|journal)-(\d{1,18})")
_IDENTITY = re.compile(r"[0-9a-f]{24}")


class DamagedFilesError(ValueError):
    """The files are corrupt."""


class StoreFiles:
    """The store's files, as a process reads them at startup."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.damaged_path = ""  # the directory to which damaged files were moved; "" if there were none
        self.image_number = 0
        self.disk_id, self.image = self._open()

    def _open(self) -> tuple[str, Image]:
        directories.make(self.directory, 0o700)
        try:
            return self._load()
        except (DamagedFilesError, msgspec.MsgspecError, ValueError):
            backup_path = self.directory.with_name(f"{self.directory.name}.damaged-{int(time.time())}")
            self.directory.rename(backup_path)
            self.damaged_path = str(backup_path)
            directories.make(self.directory, 0o700)
            return self._load()

    def _load(self) -> tuple[str, Image]:
        identity_path = self.directory / "disk"
        numbers = sorted(int(match[1]) for path in self.directory.iterdir() if (match := _IMAGE.fullmatch(path.name)))
        try:
            disk_id = identity_path.read_text(encoding="ascii").strip()
        except FileNotFoundError:
            if numbers:
                raise DamagedFilesError("there are values, but no disk identity") from None
            disk_id = secrets.token_hex(12)
            atomic_file.write(identity_path, disk_id.encode() + b"\n", 0o600)
        if not _IDENTITY.fullmatch(disk_id):
            raise DamagedFilesError("the disk identity is invalid")
        if any(int(match[1]) > max(numbers, default=0) for match in self._numbered_files()):
            raise DamagedFilesError("the image of a journal is missing")
        if not numbers:
            return disk_id, Image()
        self.image_number = numbers[-1]
        data = (self.directory / f"image-{self.image_number}").read_bytes()
        body = data[len(_MAGIC) + 4 :]
        if data[: len(_MAGIC)] != _MAGIC or zlib.crc32(body).to_bytes(4) != data[len(_MAGIC) : len(_MAGIC) + 4]:
            raise DamagedFilesError("the checksum of the image is wrong")
        image = replay_journal(decode_image(body), self._read_journal())
        for match in self._numbered_files():
            if int(match[1]) < self.image_number:
                (self.directory / match[0]).unlink()  # left over from a writer that hung
        return disk_id, image

    def _numbered_files(self) -> list[re.Match[str]]:
        return [match for path in self.directory.iterdir() if (match := _NUMBERED.fullmatch(path.name))]

    def _read_journal(self) -> list[Record]:
        path = self.directory / f"journal-{self.image_number}"
        try:
            data = path.read_bytes()
        except FileNotFoundError:
            return []
        records, offset = [], 0
        while body := _record_body(data, offset):
            records.append(decode_record(body))
            offset += _HEADER.size + len(body)
        if offset < len(data):
            if not _is_torn(data, offset):
                raise DamagedFilesError("a record in the middle of the journal is damaged")
            with open(path, "r+b") as file:
                file.truncate(offset)
                os.fsync(file.fileno())
        return records


def _record_body(data: bytes, offset: int) -> bytes:
    """Return the body of the record at `offset`, or b"" if it is incomplete or corrupt."""
    if offset + _HEADER.size > len(data):
        return b""
    length, checksum = _HEADER.unpack_from(data, offset)
    if length > _RECORD_BYTES_MAX:
        return b""
    body = data[offset + _HEADER.size : offset + _HEADER.size + length]
    return body if len(body) == length and zlib.crc32(body) == checksum else b""


def _is_torn(data: bytes, offset: int) -> bool:
    """Return whether the data from `offset` is a last record that was never finished.

    After a power cut, some file systems have zeros in its place. Its length field may be the damaged part, so every
    later position is checked for a valid record.
    """
    end = len(data.rstrip(b"\0"))
    if end - offset <= _HEADER.size:
        return True
    length, _ = _HEADER.unpack_from(data, offset)
    is_last = length <= _RECORD_BYTES_MAX and offset + _HEADER.size + length >= end
    return is_last and not any(_record_body(data, position) for position in range(offset + 1, end))


class Writer:
    """Writes the files from one thread. `append` adds to the journal of the image that `replace` wrote last.

    Both raise OSError, and the caller must then continue with `replace`.
    """

    def __init__(self, directory: Path, number: int) -> None:
        self._directory, self._number = directory, number
        self._journal_fd = -1

    def append(self, records: list[Record]) -> None:
        if not self._number:
            raise OSError("there is no image yet")
        if self._journal_fd < 0:
            path = self._directory / f"journal-{self._number}"
            self._journal_fd = os.open(
                path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600
            )
            atomic_file.sync_directory(self._directory)
        bodies = [encode(record) for record in records]
        data = b"".join(_HEADER.pack(len(body), zlib.crc32(body)) + body for body in bodies)
        if os.write(self._journal_fd, data) != len(data):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        os.fdatasync(self._journal_fd)

    def replace(self, image: Image, number: int) -> None:
        """Write a new image in place of the previous image and its journal.

        `number` must be higher than all earlier ones, including that of a writer that hangs.
        """
        body = encode(image)
        (self._directory / f"journal-{number}").unlink(missing_ok=True)
        atomic_file.write(self._directory / f"image-{number}", _MAGIC + zlib.crc32(body).to_bytes(4) + body, 0o600)
        self.close()
        previous_number, self._number = self._number, number
        for name in (f"image-{previous_number}", f"journal-{previous_number}"):
            (self._directory / name).unlink(missing_ok=True)

    def close(self) -> None:
        if self._journal_fd >= 0:
            os.close(self._journal_fd)
            self._journal_fd = -1


# Writes do not block the store: a thread performs them in order, and queued appends share one sync. If the thread hangs
# in the disk, the next `Replace` gets a new thread, and the old one is abandoned. If more than `HUNG_THREADS_MAX`
# threads would hang, the write is refused at once.


HUNG_THREADS_MAX = 3
HANG_THRESHOLD_NS = 4 * SECOND
PostResult = Callable[[Saved | NotSaved], None]


class WriterThread:
    """One writer thread with its files and its queue of jobs."""

    def __init__(self, writer: Writer, post: PostResult) -> None:
        self._writer, self._post = writer, post
        self.jobs: queue.SimpleQueue[tuple[Save | Replace, int] | None] = queue.SimpleQueue()
        self.busy_since = 0
        self._is_torn = False  # a write has failed, so appends are refused until the next image is written
        self.thread = threading.Thread(target=self._run, name="store-disk", daemon=True)
        self.thread.start()

    def _run(self) -> None:
        job = self.jobs.get()
        while job is not None:
            self.busy_since = clock.now()
            effect, number = job
            batch, next_job = [effect], None
            if isinstance(effect, Save):
                next_job, batch = self._collect_batch(effect)
            try:
                if isinstance(effect, Replace):
                    self._writer.replace(effect.image, number)
                    self._is_torn = False
                elif self._is_torn:
                    raise OSError("an earlier record is missing")
                else:
                    records: list[Record] = [
                        record for save in batch if isinstance(save, Save) for record in save.records
                    ]
                    self._writer.append(records)
            except OSError as error:
                self._is_torn = True
                code = "disk-full" if error.errno in (errno.ENOSPC, errno.EDQUOT) else "disk"
                for write in batch:
                    self._post(NotSaved(write.number, error.strerror or str(error), code))
            else:
                for write in batch:
                    self._post(Saved(write.number))
            self.busy_since = 0
            job = next_job or self.jobs.get()

    def _collect_batch(self, first: Save) -> tuple[tuple[Save | Replace, int] | None, list[Save | Replace]]:
        """Collect the queued appends that can share a sync with `first`.

        Return the job after them if it was already dequeued, and the batch.
        """
        batch: list[Save | Replace] = [first]
        while True:
            try:
                job = self.jobs.get_nowait()
            except queue.Empty:
                return None, batch
            if job is None:
                self.jobs.put(None)  # stop after this batch
                return None, batch
            if isinstance(job[0], Replace):
                return job, batch
            batch.append(job[0])


class StoreWriter:
    """Writes the store's files for the state machine. `write` returns at once, and a thread posts the result."""

    def __init__(self, directory: Path, number: int, post: PostResult) -> None:
        self._directory, self._post, self._number = directory, post, number
        self._thread = WriterThread(Writer(directory, number), post)
        self._abandoned: list[WriterThread] = []

    def write(self, effect: Save | Replace) -> None:
        busy_since = self._thread.busy_since
        if isinstance(effect, Replace):
            self._number += 1
            if busy_since and clock.now() - busy_since > HANG_THRESHOLD_NS:
                self._abandoned = [thread for thread in self._abandoned if thread.busy_since] + [self._thread]
                if len(self._abandoned) > HUNG_THREADS_MAX:
                    self._abandoned.pop()
                    self._post(NotSaved(effect.number, "the disk hangs", "disk-slow"))
                    return
                self._thread.jobs.put(None)
                self._thread = WriterThread(Writer(self._directory, 0), self._post)
        self._thread.jobs.put((effect, self._number))
