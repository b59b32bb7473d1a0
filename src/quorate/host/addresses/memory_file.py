"""Keeps what this node has learned about its virtual IPs in a file (`model/state/addresses`).

The file is written in a thread, because a hanging disk must not delay a failover. A node works without it, so a
failure is only a warning.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from pathlib import Path

from quorate.base import atomic_file
from quorate.host.event_loop.disk_threads import WriteQueue
from quorate.model.state.addresses import FILE_NAME, AddressMemory, encode_memories, parse_memories

_FILE_BYTES_MAX = 4 * 1024 * 1024


class MemoryFile:
    """The file in the state directory. `warn` gets its path and the cause of a failure, possibly in another thread."""

    def __init__(self, state_dir: Path, warn: Callable[[Path, str], None]) -> None:
        self._path, self._warn = state_dir / FILE_NAME, warn
        self._writes = WriteQueue()
        self._unwritten: deque[bytes] = deque(maxlen=1)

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
        self._unwritten.append(encode_memories(memories))
        self._writes.put(self._write, waits=False)

    def close(self) -> None:
        self._writes.finish()

    def _write(self) -> None:
        if self._unwritten:
            try:
                atomic_file.write(self._path, self._unwritten.pop(), 0o600)
            except OSError as error:
                self._warn(self._path, str(error.strerror))
