"""What a process that is started again must know of its former run: a file in the run directory, which does not survive the boot."""

from __future__ import annotations

from pathlib import Path

from quorate import atomic_file


def save(path: Path, data: bytes) -> None:
    """Write the file of facts, whole or not at all. Raises OSError."""
    atomic_file.write(path, data, 0o600, durable=False)  # agents' parameters are in it


def load(path: Path) -> bytes:
    """Read the file of facts. It gives b"" when there is none."""
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""
