"""Reads and writes a quorum disk (a shared disk that helps to decide which partition may run resources). The disk
process and `quorate disk` use this module. I/O bypasses all caches and runs in a dedicated thread, one operation at a
time.

The disk has a header and one slot per node. A slot holds two copies of the node's record, and a block for a poison pill
(`Letter`) that tells the node to self-fence. `disk_format` defines the on-disk format, and a `Fault` describes a block
that could not be decoded.

A device may be given to something else by mistake while it is open. So each write, and each read of the slots, needs a
header that has just been read. Without it, the disk counts as failed, until that header is back.

A hanging disk blocks only its own thread. The pending operation completes whenever the disk responds, and no other is
issued until then. Block devices and files are opened with O_DIRECT and O_DSYNC. A file on a file system without
O_DIRECT support is local to this machine, so all its users share the same cache.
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

from quorate.core.arbitration import disk_format
from quorate.core.arbitration.disk_format import Fault, Header, Letter, Record
from quorate.host.linux import ioctl

_BLKSSZGET, _BLKPBSZGET = ioctl.request(0x12, 104), ioctl.request(0x12, 123)  # linux/fs.h
BUFFER_BYTES = 1024 * 1024  # more than a quorum disk needs

_HEADER_BYTES = 2 * max(disk_format.BLOCK_SIZES)  # both copies, while the block size is not known

_FAILURES_MAX = 4  # after this many consecutive failures, the device is reopened


class DiskError(Exception):
    """The disk cannot be used. The message is one sentence that names the disk and the remedy."""


class DiskFile:
    """An open device or file that is, or will become, a quorum disk.

    Raises DiskError if it cannot be opened, and OSError if it cannot be read or written.
    """

    def __init__(self, path: Path, *, writable: bool = True) -> None:
        self.path = path
        self._descriptor = _open(path, writable)
        self._memory = mmap.mmap(-1, BUFFER_BYTES)  # page-aligned, as O_DIRECT requires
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
        """Return the logical and the physical sector size of a device. For a file, return the units that file systems
        read and write whole.
        """
        if not self.is_device:
            return 512, 4096
        sizes = [
            struct.unpack("i", fcntl.ioctl(self._descriptor, request, bytes(4)))[0]
            for request in (_BLKSSZGET, _BLKPBSZGET)
        ]
        return sizes[0], sizes[1]

    def read(self, offset: int, count: int) -> bytes:
        """Read up to `count` bytes. `offset` and `count` must be multiples of the block size."""
        transferred = os.preadv(self._descriptor, [self._view[:count]], offset)
        return bytes(self._view[:transferred])

    def write(self, offset: int, data: bytes) -> None:
        self._view[: len(data)] = data
        transferred = os.pwrite(self._descriptor, self._view[: len(data)], offset)
        if transferred != len(data):
            raise OSError(errno.EIO, f"only {transferred} of {len(data)} bytes were written")


def _open(path: Path, writable: bool) -> int:
    flags = (os.O_RDWR if writable else os.O_RDONLY) | os.O_CLOEXEC | os.O_DSYNC
    try:
        mode = os.stat(path).st_mode
        if not stat.S_ISBLK(mode) and not stat.S_ISREG(mode):
            raise DiskError(f"{path}: is neither a block device nor a file; name the shared disk")
        try:
            return os.open(path, flags | os.O_DIRECT)
        except OSError as error:
            if error.errno != errno.EINVAL or not stat.S_ISREG(mode):
                raise
            return os.open(path, flags)
    except FileNotFoundError:
        raise DiskError(f"{path}: there is no such device; connect the shared disk, or correct `device`") from None
    except OSError as error:
        raise DiskError(f"{path}: cannot be opened: {error.strerror}; it must be a disk that root may write") from None


class QuorumDisk:
    """A quorum disk whose header belongs to this cluster. All methods run in the disk's thread.

    `keys` are the cluster's keys, oldest first. They may be replaced at any time. Methods raise OSError, and DiskError
    if the disk is gone or has lost its header.
    """

    def __init__(self, file: DiskFile, header: Header, keys: tuple[bytes, ...]) -> None:
        self.file = file
        self.header = header
        self.keys = keys
        self._consecutive_failures = 0
        # The keys that the header on disk is assumed to be signed with. During a key rotation `keys` differs from this,
        # so the next `write_record` rewrites the header.
        self._header_keys = keys[:1]

    def write_record(self, slot: int, copy: int, record: Record, *, follows_read: bool = False) -> None:
        """Write one copy of a slot. `follows_read` means that `read_records` has just succeeded, which saves a read."""
        with self._device() as file:
            if not follows_read:
                self._confirm_header(self._read_header(file))
            keys = self.keys
            if keys != self._header_keys:
                write_header(file, self.header, keys)
                self._header_keys = keys
            file.write(
                disk_format.record_at(self.header.block_bytes, slot, copy),
                disk_format.encode_record(record, slot, self.header),
            )

    def read_records(self) -> tuple[Record | Fault, ...]:
        """Read all slots in use, in one operation.

        The header is read again too. A node may have been added since the last read, and it may now hold the disk's
        lease (the right to use the disk's vote).
        """
        block_bytes, nodes = self.header.block_bytes, self.header.nodes
        with self._device() as file:
            data = file.read(0, disk_format.record_at(block_bytes, len(nodes), 0))
            self._confirm_header(data)
        if len(self.header.nodes) > len(nodes):
            return self.read_records()
        records: list[Record | Fault] = []
        for slot, node in enumerate(nodes):
            offsets = [disk_format.record_at(block_bytes, slot, copy) for copy in (0, 1)]
            copies = [data[offset : offset + block_bytes] for offset in offsets]
            if node:
                records.append(disk_format.read_record(copies, slot, node, self.header))
            else:
                records.append(Record(node_id=0, boot=disk_format.NO_BOOT))
        return tuple(records)

    def _read_header(self, file: DiskFile) -> bytes:
        """Read both copies and no slot. A slot's unreadable sector must not prevent the write that repairs it."""
        return file.read(0, disk_format.record_at(self.header.block_bytes, 0, 0))

    def _confirm_header(self, data: bytes) -> None:
        """Adopt the header in `data`, the start of the device. Raises DiskError unless it is this disk's."""
        header = disk_format.read_again(data, self.header)
        if header is None:
            # The command has no path, because a peer may shorten the text, and a part of a path may be another device.
            raise DiskError(
                f"{self.file.path}: is not the quorum disk that was here before, and is no longer written; if nothing "
                "else uses it, run `quorate disk init --force --device PATH` once, then `quorate reload` on each node"
            )
        self.header = header

    @contextlib.contextmanager
    def _device(self) -> Iterator[DiskFile]:
        """Yield the device and count failed operations. Reopen the device first if too many have failed in a row."""
        if self._consecutive_failures >= _FAILURES_MAX:
            self._reopen()
        self._consecutive_failures += 1
        yield self.file
        self._consecutive_failures = 0

    def _reopen(self) -> None:
        """Reopen the disk by its path. The kernel treats a device that was removed and has returned as a new one, and
        the old descriptor fails forever.
        """
        new_file = DiskFile(self.file.path)
        try:
            self._confirm_header(self._read_header(new_file))
        except (OSError, DiskError):
            new_file.close()
            raise
        self.file, old_file = new_file, self.file
        old_file.close()

    def read_letter(self, slot: int) -> Letter | Fault | None:
        """Read the poison pill in a slot. Return None if there is none."""
        block_bytes = self.header.block_bytes
        return disk_format.read_letter(
            self.file.read(disk_format.letter_at(block_bytes, slot), block_bytes), slot, self.header
        )

    def write_letter(self, slot: int, poison_pill: Letter) -> None:
        """Write a poison pill to a slot."""
        self._confirm_header(self._read_header(self.file))
        self.file.write(
            disk_format.letter_at(self.header.block_bytes, slot),
            disk_format.encode_letter(poison_pill, slot, self.header),
        )

    def read_all(self, slot: int) -> tuple[tuple[Record | Fault, ...], Letter | Fault | None]:
        """Return the records of all slots, and the poison pill in `slot`."""
        return self.read_records(), self.read_letter(slot)


def open_disk(path: Path, cluster: str, keys: tuple[bytes, ...], *, writable: bool = True) -> QuorumDisk:
    """Open a quorum disk and read its header. Raises DiskError if it is not a quorum disk or belongs to another
    cluster.
    """
    file = DiskFile(path, writable=writable)
    try:
        header = disk_format.read_header(file.read(0, _HEADER_BYTES), cluster, keys, file.size)
        if isinstance(header, Fault):
            raise DiskError(f"{path}: {header.text}")
        logical_sector_bytes, _ = file.sector_bytes()
        if header.block_bytes < logical_sector_bytes:
            raise DiskError(
                f"{path}: was made with blocks of {header.block_bytes} bytes, and this device writes {logical_sector_bytes} at a time; "
                "recreate it with `quorate disk init --force`"
            )
    except OSError as error:
        file.close()
        raise DiskError(f"{path}: cannot be read: {error.strerror}; check the disk and its cables") from None
    except DiskError:
        file.close()
        raise
    return QuorumDisk(file, header, keys)


def write_header(file: DiskFile, header: Header, keys: tuple[bytes, ...]) -> None:
    """Write the two copies of the header, one with the oldest key and one with the newest.

    During a key rotation, a node with either key can therefore open the disk.
    """
    for copy, key in ((1, keys[-1]), (0, keys[0])):  # copy 0 last: it is what marks the device as a quorum disk
        file.write(disk_format.header_at(header.block_bytes, copy), disk_format.encode_header(header, key))


class DiskThread:
    """A thread that executes disk jobs one after another.

    `outcomes` returns (key, result or exception) for the finished jobs, and the socket `readable` becomes readable when
    there are any. It is a daemon thread, so a hanging disk does not keep the process from exiting.
    """

    def __init__(self, name: str) -> None:
        self._jobs: queue.SimpleQueue[tuple[int, Callable[[], object]] | None] = queue.SimpleQueue()
        self._results: queue.SimpleQueue[tuple[int, object]] = queue.SimpleQueue()
        self.readable, self._waker = socket.socketpair()
        self.readable.setblocking(False)
        self._waker.setblocking(False)
        self._thread = threading.Thread(target=self._run_jobs, name=name, daemon=True)
        self._thread.start()
        # A real-time caller cannot run while this thread holds the interpreter's lock, so both get the same priority.
        with contextlib.suppress(OSError):
            os.sched_setscheduler(self._thread.native_id or 0, os.sched_getscheduler(0), os.sched_getparam(0))

    def put(self, key: int, job: Callable[[], object]) -> None:
        self._jobs.put((key, job))

    def outcomes(self) -> list[tuple[int, object]]:
        try:
            while self.readable.recv(4096):
                pass
        except BlockingIOError:
            pass  # the socket is drained
        results = []
        while not self._results.empty():
            results.append(self._results.get())
        return results

    def close(self, timeout_s: float = 1.0) -> None:
        """Stop the thread and wait for at most `timeout_s`. A thread that hangs on the disk is abandoned."""
        self._jobs.put(None)
        self._thread.join(timeout_s)
        self.readable.close()

    def _run_jobs(self) -> None:
        while (next_job := self._jobs.get()) is not None:
            key, job = next_job
            try:
                result: object = job()
            except (OSError, DiskError) as error:
                result = error
            self._results.put((key, result))
            with contextlib.suppress(OSError):  # Enough wake-ups are queued, or the reader has closed its end.
                self._waker.send(b".")
        self._waker.close()
