"""The audit log of `quorate-witness`. It records which partition was allowed to continue (a grant), and which nodes
were powered off.

Each event is one JSON line, which is durable before the request is answered. The log rotates between two files.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

from quorate.base import atomic_file
from quorate.host import clock

FILE_NAME = "witness.record"
ROTATION_BYTES = 4 * 1024 * 1024
_LINES_SHOWN_MAX = 200


class AuditLog:
    """Appends events to the audit log."""

    def __init__(self, directory: Path) -> None:
        """Open the audit log. Raises OSError."""
        self._path = directory / FILE_NAME
        self._descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        atomic_file.sync_directory(directory)

    def write(self, event: str, cluster: str, **fields: str | int) -> None:
        """Append an event. Raises OSError if it cannot be made durable."""
        line = json.dumps({"at": clock.wall(), "what": event, "cluster": cluster, **fields}, separators=(",", ":"))
        os.write(self._descriptor, line.encode() + b"\n")
        os.fdatasync(self._descriptor)
        if os.fstat(self._descriptor).st_size > ROTATION_BYTES:
            os.replace(self._path, self._path.with_suffix(".record.old"))
            os.close(self._descriptor)
            self._descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
            atomic_file.sync_directory(self._path.parent)

    def close(self) -> None:
        os.close(self._descriptor)


def last_lines(directory: Path) -> list[str]:
    """Return the newest lines, oldest first. Raises OSError."""
    with open(directory / FILE_NAME, "rb") as file:
        file.seek(0, os.SEEK_END)
        file.seek(max(0, file.tell() - 256 * 1024))
        return file.read().decode("utf-8", "replace").splitlines()[-_LINES_SHOWN_MAX:]
