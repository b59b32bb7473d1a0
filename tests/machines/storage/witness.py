"""Write numbered blocks and verify that no acknowledged write is lost: `witness.py PATH STATE RATE`.

PATH is a disk, or a file that the program keeps open and locked. On SIGUSR1 it reads back all blocks, including those
written long ago, and writes a report on the time since the previous one to STATE.said. The file STATE keeps the
sequence numbers for the next start. This runs on the client machine, and uses only the standard library.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import mmap
import os
import random
import signal
import struct
import sys
import threading
import time
from pathlib import Path

SIZE, BLOCKS, WRITERS = 4096, 1024, 4
BLOCKS_PER_REQUEST = 64  # when all blocks are initialized or read back


def stamp(block: int, number: int) -> bytes:
    """Return the contents of a block: its position and the write's sequence number, repeated to fill it."""
    return struct.pack("<QQ", block + 1, number) * (SIZE // 16)


def fault_of(data: bytes, block: int, acknowledged: int, tried: int) -> str:
    """Return "torn", "lost", or "" for a valid block. A write that was not acknowledged may or may not have arrived."""
    if data != data[:16] * (SIZE // 16):
        return "torn"
    position, number = struct.unpack_from("<QQ", data)
    return "" if position == block + 1 and acknowledged <= number <= tried else "lost"


class Witness:
    """Writes from several threads, each to its own blocks. `rate` is their total number of writes per second."""

    def __init__(self, path: str, state: Path, rate: float) -> None:
        self._state, self._mean_delay = state, WRITERS / rate
        is_disk = path.startswith("/dev/")
        self._file = os.open(path, os.O_RDWR | os.O_DIRECT | (0 if is_disk else os.O_CREAT), 0o644)
        if not is_disk:
            fcntl.lockf(self._file, fcntl.LOCK_EX)
        self._locks = [threading.Lock() for _ in range(WRITERS)]
        known: tuple[list[int], list[int]] = json.loads(state.read_text()) if state.exists() else self._fill_blocks()
        self._acknowledged, self._tried = known
        self._writes, self._errors, self._pause = [0] * WRITERS, list[str](), (0.0, 0.0)

    def _fill_blocks(self) -> tuple[list[int], list[int]]:
        """Initialize all blocks, and return their acknowledged and attempted sequence numbers."""
        buffer = mmap.mmap(-1, SIZE * BLOCKS_PER_REQUEST)
        for first in range(0, BLOCKS, BLOCKS_PER_REQUEST):
            buffer[:] = b"".join(stamp(block, 0) for block in range(first, first + BLOCKS_PER_REQUEST))
            os.pwritev(self._file, [buffer], first * SIZE)
        return [0] * BLOCKS, [0] * BLOCKS

    def _write(self, writer: int) -> None:
        # The first writer is durable like a file system's journal, so the target sees FUA writes or flushes.
        flags = os.RWF_DSYNC if writer == 0 else 0
        buffer = mmap.mmap(-1, SIZE)
        while True:
            with self._locks[writer]:
                block, began = random.randrange(writer, BLOCKS, WRITERS), time.clock_gettime(time.CLOCK_BOOTTIME)
                self._tried[block] += 1
                buffer[:] = stamp(block, self._tried[block])
                try:
                    os.pwritev(self._file, [buffer], block * SIZE, flags)
                    self._acknowledged[block] = self._tried[block]
                    self._writes[writer] += 1
                except OSError as error:
                    self._errors.append(f"error {time.strftime('%H:%M:%S')} block {block}: {error}")
                self._pause = max(self._pause, (time.clock_gettime(time.CLOCK_BOOTTIME) - began, time.time()))
            time.sleep(random.uniform(0, 2 * self._mean_delay))

    def _find_faults(self) -> dict[int, str]:
        """Read back all blocks, and return the fault of each bad one."""
        buffer, faults = mmap.mmap(-1, SIZE * BLOCKS_PER_REQUEST), {}
        for first in range(0, BLOCKS, BLOCKS_PER_REQUEST):
            try:
                length = os.preadv(self._file, [buffer], first * SIZE)
            except OSError as error:
                self._errors.append(f"error when block {first} was read: {error}")
                continue
            for block in range(first, first + BLOCKS_PER_REQUEST):
                offset = (block - first) * SIZE
                data = buffer[offset : offset + SIZE] if offset + SIZE <= length else bytes(SIZE)
                if fault := fault_of(data, block, self._acknowledged[block], self._tried[block]):
                    faults[block] = fault
        return faults

    def _verify(self) -> None:
        """Verify all blocks, write the report, and reset the counters."""
        faults, (took, ended) = self._find_faults(), self._pause
        began, end = (time.strftime("%H:%M:%S", time.localtime(at)) for at in (ended - took, ended))
        kinds = list(faults.values())
        lines = [
            f"{sum(self._writes)} writes acknowledged since the last report, {len(self._errors)} errors",
            f"pause {took:.2f} s from {began} to {end}",
            f"read back: {BLOCKS} blocks, {kinds.count('lost')} lost, {kinds.count('torn')} torn",
            *self._errors[:5],
            *[f"block {block} is {kind}" for block, kind in faults.items()][:5],
        ]
        self._writes, self._errors, self._pause = [0] * WRITERS, [], (0.0, 0.0)
        self._write_report("\n".join(lines))

    def _write_report(self, text: str) -> None:
        temporary = self._state.with_suffix(".new")
        temporary.write_text(f"{text}\n")
        temporary.rename(self._state.with_suffix(".said"))

    def run(self) -> None:
        """Write until SIGTERM, and report on each SIGUSR1."""
        signals = {signal.SIGUSR1, signal.SIGTERM}
        signal.pthread_sigmask(signal.SIG_BLOCK, signals)
        for writer in range(WRITERS):
            threading.Thread(target=self._write, args=(writer,), daemon=True).start()
        self._write_report("begun")
        while True:
            number = signal.sigwait(signals)
            while not sum(self._writes) and not self._errors:  # a report without any write would prove nothing
                time.sleep(0.1)
            with contextlib.ExitStack() as held_locks:
                for lock in self._locks:
                    held_locks.enter_context(lock)
                if number == signal.SIGTERM:
                    self._state.write_text(json.dumps([self._acknowledged, self._tried]))
                    os._exit(0)  # exit before a writer can continue
                self._verify()


if __name__ == "__main__":
    Witness(sys.argv[1], Path(sys.argv[2]), float(sys.argv[3])).run()
