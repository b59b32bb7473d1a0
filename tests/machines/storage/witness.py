"""The program of a client that writes numbered blocks and remembers which were acknowledged: `witness.py PATH STATE RATE`.

PATH is a disk, or a file that it keeps open and locked. At SIGUSR1 it reads all blocks back, also those that were written long ago, and
writes what it has seen since the last time into STATE.said. STATE keeps the numbers for its next start. It runs in the virtual machine,
with the standard library alone.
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
AT_ONCE = 64  # blocks in one request, when all are filled or read


def stamp(block: int, number: int) -> bytes:
    return struct.pack("<QQ", block + 1, number) * (SIZE // 16)


def fault_of(data: bytes, block: int, acknowledged: int, tried: int) -> str:
    """`torn`, `lost` or "". A write that got no answer may have arrived or not."""
    if data != data[:16] * (SIZE // 16):
        return "torn"
    place, number = struct.unpack_from("<QQ", data)
    return "" if place == block + 1 and acknowledged <= number <= tried else "lost"


class Witness:
    """`rate`: writes in a second, of all writers together. Each writer has its own blocks."""

    def __init__(self, path: str, state: Path, rate: float) -> None:
        self._state, self._rest = state, WRITERS / rate
        is_disk = path.startswith("/dev/")
        self._file = os.open(path, os.O_RDWR | os.O_DIRECT | (0 if is_disk else os.O_CREAT), 0o644)
        if not is_disk:
            fcntl.lockf(self._file, fcntl.LOCK_EX)
        self._busy = [threading.Lock() for _ in range(WRITERS)]
        known: tuple[list[int], list[int]] = json.loads(state.read_text()) if state.exists() else self._filled()
        self._acknowledged, self._tried = known
        self._writes, self._errors, self._pause = [0] * WRITERS, list[str](), (0.0, 0.0)

    def _filled(self) -> tuple[list[int], list[int]]:
        buffer = mmap.mmap(-1, SIZE * AT_ONCE)
        for first in range(0, BLOCKS, AT_ONCE):
            buffer[:] = b"".join(stamp(block, 0) for block in range(first, first + AT_ONCE))
            os.pwritev(self._file, [buffer], first * SIZE)
        return [0] * BLOCKS, [0] * BLOCKS

    def _write(self, writer: int) -> None:
        buffer = mmap.mmap(-1, SIZE)
        while True:
            with self._busy[writer]:
                block, began = random.randrange(writer, BLOCKS, WRITERS), time.clock_gettime(time.CLOCK_BOOTTIME)
                self._tried[block] += 1
                buffer[:] = stamp(block, self._tried[block])
                try:
                    os.pwritev(self._file, [buffer], block * SIZE)
                    self._acknowledged[block] = self._tried[block]
                    self._writes[writer] += 1
                except OSError as error:
                    self._errors.append(f"error {time.strftime('%H:%M:%S')} block {block}: {error}")
                self._pause = max(self._pause, (time.clock_gettime(time.CLOCK_BOOTTIME) - began, time.time()))
            time.sleep(random.uniform(0, 2 * self._rest))

    def _faults(self) -> dict[int, str]:
        buffer, found = mmap.mmap(-1, SIZE * AT_ONCE), {}
        for first in range(0, BLOCKS, AT_ONCE):
            try:
                length = os.preadv(self._file, [buffer], first * SIZE)
            except OSError as error:
                self._errors.append(f"error when block {first} was read: {error}")
                continue
            for block in range(first, first + AT_ONCE):
                at = (block - first) * SIZE
                data = buffer[at : at + SIZE] if at + SIZE <= length else bytes(SIZE)
                if fault := fault_of(data, block, self._acknowledged[block], self._tried[block]):
                    found[block] = fault
        return found

    def _judge(self) -> None:
        faults, (took, ended) = self._faults(), self._pause
        began, end = (time.strftime("%H:%M:%S", time.localtime(at)) for at in (ended - took, ended))
        kinds = list(faults.values())
        lines = [
            f"{sum(self._writes)} writes acknowledged since the last look, {len(self._errors)} errors",
            f"pause {took:.2f} s from {began} to {end}",
            f"read back: {BLOCKS} blocks, {kinds.count('lost')} lost, {kinds.count('torn')} torn",
            *self._errors[:5],
            *[f"block {block} is {kind}" for block, kind in faults.items()][:5],
        ]
        self._writes, self._errors, self._pause = [0] * WRITERS, [], (0.0, 0.0)
        self._say("\n".join(lines))

    def _say(self, text: str) -> None:
        fresh = self._state.with_suffix(".new")
        fresh.write_text(f"{text}\n")
        fresh.rename(self._state.with_suffix(".said"))

    def run(self) -> None:
        """Until SIGTERM."""
        heard = {signal.SIGUSR1, signal.SIGTERM}
        signal.pthread_sigmask(signal.SIG_BLOCK, heard)
        for writer in range(WRITERS):
            threading.Thread(target=self._write, args=(writer,), daemon=True).start()
        self._say("begun")
        while True:
            number = signal.sigwait(heard)
            while not sum(self._writes) and not self._errors:  # a verdict on no write would say nothing
                time.sleep(0.1)
            with contextlib.ExitStack() as resting:
                for lock in self._busy:
                    resting.enter_context(lock)
                if number == signal.SIGTERM:
                    self._state.write_text(json.dumps([self._acknowledged, self._tried]))
                    os._exit(0)  # before a writer goes on
                self._judge()


if __name__ == "__main__":
    Witness(sys.argv[1], Path(sys.argv[2]), float(sys.argv[3])).run()
