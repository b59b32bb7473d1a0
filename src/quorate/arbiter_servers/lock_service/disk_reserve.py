"""Keeps the disk space that an SQLite file needs, so that the lock service starts and grants on a full disk.

The write-ahead log is allocated in advance. SQLite deletes it when it closes the file, and another program could then
take the space. So the log has a second name, the *spare*, from which the next start takes it back. The file itself
holds free pages for new locks.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import sqlite3
import tempfile
from collections.abc import Iterator
from pathlib import Path

from quorate.base.optional_files import is_present

LOG_BYTES = 5 << 20  # SQLite reuses its write-ahead log from the beginning after 1,000 pages of 4 KiB.
FREE_PAGES = 256  # enough for 1,000 locks with the longest names
_PAGE_BYTES = 4096


@contextlib.contextmanager
def reusing_log(path: Path) -> Iterator[None]:
    """Turn the spare into an empty log, for the block that opens the file at `path`. Raises `OSError`.

    The directory is locked meanwhile, so that a second process cannot erase a log that the first has begun to use.
    """
    log, spare = _log_paths(path)
    directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        if is_present(spare) and not is_present(log):
            with open(spare, "r+b", buffering=0) as file:
                file.write(bytes(_PAGE_BYTES))  # Without a header, SQLite applies none of the old contents.
                os.fsync(file.fileno())
            spare.rename(log)
            with contextlib.suppress(OSError):  # `link_spare` tries again, and reports it.
                spare.hardlink_to(log)
        yield
    finally:
        os.close(directory)


def reserve_space(path: Path, connection: sqlite3.Connection) -> None:
    """Reserve what is not reserved yet for the open file. Raises `OSError` and `sqlite3.Error`."""
    log, spare = _log_paths(path)
    connection.execute("PRAGMA wal_checkpoint")  # This allocates the tables of a new file.
    if spare.exists() and not spare.samefile(log):  # The directory was copied, or an earlier release has used it.
        spare.unlink()
    with open(log, "r+b") as file:
        os.posix_fallocate(file.fileno(), 0, LOG_BYTES)  # SQLite ignores the zeros.
    if connection.execute("PRAGMA freelist_count").fetchone()[0] < FREE_PAGES // 2:
        # Pages that fit into the log but not into the file would keep SQLite from ever reusing the log.
        with tempfile.TemporaryFile(dir=path.parent) as probe:
            os.posix_fallocate(probe.fileno(), 0, 2 * FREE_PAGES * _PAGE_BYTES)
        connection.execute(f"CREATE TABLE IF NOT EXISTS reserve AS SELECT zeroblob({FREE_PAGES * _PAGE_BYTES})")
        connection.execute("DROP TABLE reserve")
        connection.execute("PRAGMA wal_checkpoint")


def link_spare(path: Path) -> None:
    """Give the log of the open file its second name, after `reserve_space`. Raises `OSError`."""
    log, spare = _log_paths(path)
    if not spare.exists():
        spare.hardlink_to(log)


def _log_paths(path: Path) -> tuple[Path, Path]:
    return Path(f"{path}-wal"), Path(f"{path}-spare")
