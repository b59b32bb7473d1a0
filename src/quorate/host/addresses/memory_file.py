"""Keeps what this node has learned about its virtual IPs in a file (`model/state/addresses`).

The file is written in a thread, because a hanging disk must not delay a failover. A node works without it, so a
failure is only a warning.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from pathlib import Path

from quorate.base import atomic_file
from quorate.base.shortages import try_start_thread
from quorate.model.state.addresses import FILE_NAME, AddressMemory, encode_memories, parse_memories

_FILE_BYTES_MAX = 4 * 1024 * 1024
_FINAL_WRITE_TIMEOUT_S = 1.0


class MemoryFile:
    """The file in the state directory. `warn` gets its path and the cause of a failure, possibly in another thread."""

    def __init__(self, state_dir: Path, warn: Callable[[Path, str], None]) -> None:
        self._path, self._warn = state_dir / FILE_NAME, warn
        self._lock = threading.Lock()
        self._unwritten: bytes | None = None
        self._writer: threading.Thread | None = None

    def load(self) -> dict[str, AddressMemory]:
        try:
            with open(self._path, "rb") as file:
                memories = parse_memories(file.read(_FILE_BYTES_MAX))
        except FileNotFoundError:
            return {}
        except OSError as error:
            self._warn(self._path, str(error.strerror))
            return {}
        if memories is None:
            self._warn(self._path, "it is damaged, or has another format")
        return memories or {}

    def store(self, memories: Mapping[str, AddressMemory]) -> None:
        """Write the memories soon. They replace those that still wait for the disk."""
        with self._lock:
            self._unwritten = encode_memories(memories)
            if self._writer is None:
                self._writer = try_start_thread("addresses", self._write_all)  # The next change tries again.

    def close(self) -> None:
        if (writer := self._writer) is not None:
            writer.join(_FINAL_WRITE_TIMEOUT_S)

    def _write_all(self) -> None:
        while True:
            with self._lock:
                data, self._unwritten = self._unwritten, None
                if data is None:
                    self._writer = None
                    return
            try:
                atomic_file.write(self._path, data, 0o600)
            except OSError as error:
                self._warn(self._path, str(error.strerror))
