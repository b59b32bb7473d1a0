"""Watches from the host which writes reach the file behind the iSCSI target's disk."""

from __future__ import annotations

import itertools
import os
import threading
from pathlib import Path

from tests.machines.storage.machines import CONTROLLERS
from tests.machines.vms.guest.block_writer import BLOCK_BYTES
from tests.machines.vms.lab import now

# Each node has two writers. The cluster runs the service on one node, and knows nothing of the probes.
SERVICE, PROBE = WRITERS = ("writer", "probe")
BLOCKS = {key: block for block, key in enumerate(itertools.product(CONTROLLERS, WRITERS), start=1)}
POLL_SECONDS = 0.02


class DiskObserver:
    """Records when the block of each writer changes, until `close` is called."""

    def __init__(self, file: Path) -> None:
        self._fd = os.open(file, os.O_RDONLY)
        self._times: dict[tuple[str, str], list[float]] = {key: [] for key in BLOCKS}
        self._is_closed = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._is_closed.set()
        self._thread.join()
        os.close(self._fd)

    def write_times(self, node: str, since: float, *writers: str) -> list[float]:
        """Return when the node's writes have arrived, by default those of all its writers."""
        return sorted(at for writer in writers or WRITERS for at in self._times[node, writer] if at > since)

    def _read_blocks(self) -> dict[tuple[str, str], bytes]:
        return {key: os.pread(self._fd, BLOCK_BYTES, block * BLOCK_BYTES) for key, block in BLOCKS.items()}

    def _watch(self) -> None:
        contents = self._read_blocks()
        while not self._is_closed.wait(POLL_SECONDS):
            previous_contents, contents, at = contents, self._read_blocks(), now()
            for key, times in self._times.items():
                if contents[key] != previous_contents[key]:
                    times.append(at)
