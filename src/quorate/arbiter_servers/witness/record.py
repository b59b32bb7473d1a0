"""The audit log of `quorate-witness`. It records which partition was allowed to continue (a grant), and which nodes
were powered off.

Each event is one JSON line, which is durable before the request is answered. The log rotates between two files.
"""

from __future__ import annotations

import errno
import json
import os
from pathlib import Path
from typing import BinaryIO

from quorate.base import atomic_file
from quorate.base.optional_files import is_present
from quorate.host import clock

FILE_NAME = "witness.record"
ROTATION_BYTES = 4 * 1024 * 1024
_LINES_SHOWN_MAX = 200


class AuditLog:
    """Appends events to the audit log."""

    def __init__(self, directory: Path) -> None:
        """Create the audit log, or leave that to the first event if the disk is full. Raises OSError."""
        self._path = directory / FILE_NAME
        try:
            self._open().close()
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise

    def write(self, event: str, cluster: str, **fields: str | int) -> None:
        """Append an event. Raises OSError if it cannot be made durable."""
        line = json.dumps({"at": clock.wall(), "what": event, "cluster": cluster, **fields}, separators=(",", ":"))
        with self._open() as file:
            size = os.fstat(file.fileno()).st_size
            if size and os.pread(file.fileno(), 1, size - 1) != b"\n":  # A full disk has cut the last line short.
                line = "\n" + line
            file.write(line.encode() + b"\n")
            file.flush()
            os.fdatasync(file.fileno())
        if size + len(line) >= ROTATION_BYTES:
            os.replace(self._path, self._path.with_suffix(".record.old"))
            self._open().close()

    def _open(self) -> BinaryIO:
        is_new = not is_present(self._path)
        descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        try:
            if is_new:
                atomic_file.sync_directory(self._path.parent)
        except OSError:
            os.close(descriptor)
            raise
        return open(descriptor, "ab")


def last_lines(directory: Path) -> list[str]:
    """Return the newest lines, oldest first. Raises OSError."""
    with open(directory / FILE_NAME, "rb") as file:
        file.seek(0, os.SEEK_END)
        file.seek(max(0, file.tell() - 256 * 1024))
        return file.read().decode("utf-8", "replace").splitlines()[-_LINES_SHOWN_MAX:]
