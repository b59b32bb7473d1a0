"""Reading and writing a quorum disk: past all caches, in a thread of its own, one operation at a time.

A disk that hangs holds its thread and nothing else; what it was asked for comes back whenever it does, and nothing else is
asked of it meanwhile. Block devices and files are opened with O_DIRECT and O_DSYNC; a file on a file system that knows no
O_DIRECT lives on this machine alone, so that its cache is everybody's.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import mmap
import os
import queue
import socket
import stat
import struct
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

from quorate.core.arbitration import disk_format as form
from quorate.core.arbitration.disk_format import Fault, Header, Letter, Record
from quorate.host import ioctl

_BLKSSZGET, _BLKPBSZGET = ioctl.request(0x12, 104), ioctl.request(0x12, 123)  # linux/fs.h
BUFFER_BYTES = 1024 * 1024  # more than a quorum disk needs

_FAILURES_MAX = 4  # in a row; then the device is opened anew


class DiskError(Exception):
    """The disk cannot be used: one sentence that names it, with the remedy."""


class DiskFile:
    """An open quorum disk, or what shall become one. Raises DiskError for what cannot be opened, OSError for what cannot
    be read or written."""

    def __init__(self, path: Path, *, writable: bool = True) -> None:
        self.path = path
        self._descriptor = _open(path, writable)
        self._memory = mmap.mmap(-1, BUFFER_BYTES)  # aligned as O_DIRECT wants it
        self._view = memoryview(self._memory)

    def close(self) -> None:
        os.close(self._descriptor)
        self._view.release()
        self._memory.close()

    @property
    def size(self) -> int:
        return os.lseek(self._descriptor, 0, os.SEEK_END)

    @property
    def is_device(self) -> bool:
        return stat.S_ISBLK(os.fstat(self._descriptor).st_mode)

    def sector_bytes(self) -> tuple[int, int]:
        """The logical and the physical sector size of a device; for a file, what its file system reads and writes whole."""
        if not self.is_device:
            return 512, 4096
        found = [
            struct.unpack("i", fcntl.ioctl(self._descriptor, request, bytes(4)))[0]
            for request in (_BLKSSZGET, _BLKPBSZGET)
        ]
        return found[0], found[1]

    def read(self, offset: int, count: int) -> bytes:
        """Read as many bytes as there are, up to `count`. `offset` and `count` are multiples of a block."""
        done = os.preadv(self._descriptor, [self._view[:count]], offset)
        return bytes(self._view[:done])

    def write(self, offset: int, data: bytes) -> None:
        self._view[: len(data)] = data
        done = os.pwrite(self._descriptor, self._view[: len(data)], offset)
        if done != len(data):
            raise OSError(errno.EIO, f"only {done} of {len(data)} bytes were written")


def _open(path: Path, writable: bool) -> int:
    flags = (os.O_RDWR if writable else os.O_RDONLY) | os.O_CLOEXEC | os.O_DSYNC
    try:
        kind = os.stat(path).st_mode
        if not stat.S_ISBLK(kind) and not stat.S_ISREG(kind):
            raise DiskError(f"{path}: is neither a block device nor a file; name the shared disk")
        try:
            return os.open(path, flags | os.O_DIRECT)
        except OSError as error:
            if error.errno != errno.EINVAL or not stat.S_ISREG(kind):
                raise
            return os.open(path, flags)
    except FileNotFoundError:
        raise DiskError(f"{path}: there is no such device; connect the shared disk, or correct `device`") from None
    except OSError as error:
        raise DiskError(f"{path}: cannot be opened: {error.strerror}; it must be a disk that root may write") from None


class QuorumDisk:
    """A disk with a header that is this cluster's. `keys`: the cluster's, the oldest first; they may be replaced at any time. All
    methods run in the disk's thread."""

    def __init__(self, file: DiskFile, header: Header, keys: tuple[bytes, ...]) -> None:
        self.file = file
        self.header = header
        self.keys = keys
        self._failures = 0  # in a row
        self._sealed_for = keys[:1]  # with one key it is not known whether a change is under way

    def write_record(self, slot: int, copy: int, record: Record) -> None:
        with self._device() as file:
            keys = self.keys
            if keys != self._sealed_for:
                write_header(file, self.header, keys)
                self._sealed_for = keys
            file.write(
                form.record_at(self.header.block_bytes, slot, copy), form.encode_record(record, slot, self.header)
            )

    def read_records(self) -> tuple[Record | Fault, ...]:
        """Read every slot in use, in one operation. The header is read with them: whoever has had a slot added may hold the lease."""
        block, nodes = self.header.block_bytes, self.header.nodes
        with self._device() as file:
            data = file.read(0, form.record_at(block, len(nodes), 0))
        self.header = form.read_again(data, self.header) or self.header
        if len(self.header.nodes) > len(nodes):
            return self.read_records()
        found: list[Record | Fault] = []
        for slot, node in enumerate(nodes):
            places = [form.record_at(block, slot, copy) for copy in (0, 1)]
            copies = [data[at : at + block] for at in places]
            if node:
                found.append(form.read_record(copies, slot, node, self.header))
            else:
                found.append(Record(node_id=0, boot=form.NO_BOOT))
        return tuple(found)

    @contextlib.contextmanager
    def _device(self) -> Iterator[DiskFile]:
        if self._failures >= _FAILURES_MAX:
            self._open_again()
        self._failures += 1
        yield self.file
        self._failures = 0

    def _open_again(self) -> None:
        """Open the disk again by its path: to the kernel a device that was removed and has come back is another one, and the former fails
        for ever."""
        fresh = DiskFile(self.file.path)
        try:
            header = form.read_again(fresh.read(0, 8192), self.header)
            if header is None:
                raise DiskError(
                    f"{fresh.path}: is not the quorum disk that was here before; connect that one, or start quorate anew on this node"
                )
        except (OSError, DiskError):
            fresh.close()
            raise
        self.header, self.file, former = header, fresh, self.file
        former.close()

    def read_letter(self, slot: int) -> Letter | Fault | None:
        block = self.header.block_bytes
        return form.read_letter(self.file.read(form.letter_at(block, slot), block), slot, self.header)

    def write_letter(self, slot: int, letter: Letter) -> None:
        self.file.write(form.letter_at(self.header.block_bytes, slot), form.encode_letter(letter, slot, self.header))

    def read_all(self, slot: int) -> tuple[tuple[Record | Fault, ...], Letter | Fault | None]:
        return self.read_records(), self.read_letter(slot)


def open_disk(path: Path, cluster: str, keys: tuple[bytes, ...], *, writable: bool = True) -> QuorumDisk:
    """Open a quorum disk, and read its header. Raises DiskError, one sentence, for a disk that is not this cluster's, or none at all."""
    file = DiskFile(path, writable=writable)
    try:
        header = form.read_header(file.read(0, 8192), cluster, keys, file.size)
        if isinstance(header, Fault):
            raise DiskError(f"{path}: {header.text}")
        logical, _ = file.sector_bytes()
        if header.block_bytes < logical:
            raise DiskError(
                f"{path}: was made with blocks of {header.block_bytes} bytes, and this device writes {logical} at a time; "
                "make it anew with `quorate disk init --force`"
            )
    except OSError as error:
        file.close()
        raise DiskError(f"{path}: cannot be read: {error.strerror}; check the disk and its cables") from None
    except DiskError:
        file.close()
        raise
    return QuorumDisk(file, header, keys)


def write_header(file: DiskFile, header: Header, keys: tuple[bytes, ...]) -> None:
    """Write both copies of the header, with the oldest and the newest key. So while the key is being changed, nodes that have one of the
    two can open the disk."""
    for copy, key in ((1, keys[-1]), (0, keys[0])):  # the first copy last: it is what makes the disk one
        file.write(form.header_at(header.block_bytes, copy), form.encode_header(header, key))


class DiskThread:
    """Carries jobs out one after the other; `outcomes` gives (key, result or exception) of those that are done, and
    `readable` wakes who waits for them. Daemonic: a disk that hangs does not hold the process that ends."""

    def __init__(self, name: str) -> None:
        self._jobs: queue.SimpleQueue[tuple[int, Callable[[], object]] | None] = queue.SimpleQueue()
        self._outcomes: queue.SimpleQueue[tuple[int, object]] = queue.SimpleQueue()
        self.readable, self._waker = socket.socketpair()
        self.readable.setblocking(False)
        self._waker.setblocking(False)
        self._thread = threading.Thread(target=self._work, name=name, daemon=True)
        self._thread.start()

    def put(self, key: int, job: Callable[[], object]) -> None:
        self._jobs.put((key, job))

    def outcomes(self) -> list[tuple[int, object]]:
        try:
            while self.readable.recv(4096):
                pass
        except BlockingIOError:
            pass  # that was all of it
        found = []
        while not self._outcomes.empty():
            found.append(self._outcomes.get())
        return found

    def close(self, patience_s: float = 1.0) -> None:
        """End the thread, and wait for it, but not for ever: the thread of a disk that hangs is left behind."""
        self._jobs.put(None)
        self._thread.join(patience_s)
        if not self._thread.is_alive():
            self._waker.close()
        self.readable.close()

    def _work(self) -> None:
        while (next_job := self._jobs.get()) is not None:
            key, job = next_job
            try:
                result: object = job()
            except (OSError, DiskError) as error:
                result = error
            self._outcomes.put((key, result))
            try:
                self._waker.send(b".")
            except BlockingIOError:
                pass  # there is enough to wake for
            except OSError:
                return  # nobody is there any more
