"""Atomic file writes. A reader sees either the old or the new contents, never a part, even after a power failure.

Use `write` to create or replace a file, and `create` if an existing file must not be replaced. The
new contents first go to a temporary file in the same directory. It is created exclusively, so that it cannot be a link
that an attacker has prepared.
"""

from __future__ import annotations

import contextlib
import glob
import os
import stat
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

_TEMPORARY_PREFIX = ".new-"
_STALE_SECONDS = 3600  # an older temporary file was left by a killed process


def write(
    path: Path,
    data: bytes,
    mode: int,
    *,
    durable: bool = True,
    is_masked: bool = False,
    prepare: Callable[[int], None] | None = None,
) -> None:
    """Write a file atomically, replacing any existing one. Raises OSError, and the old file is then unchanged.

    - `durable`: the file survives a power failure once this returns. That is not needed in /run, or for data that no
      decision depends on.
    - `is_masked`: the umask applies to `mode`.
    - `prepare`: called with the descriptor of the temporary file before the rename, to set an owner or a time.
    """
    with _temporary_file(path, data, mode, durable=durable, applies_umask=is_masked, prepare=prepare) as temporary_path:
        os.replace(temporary_path, path)
    if durable:
        sync_directory(path.parent)
        _remove_stale_temporaries(path)


def create(path: Path, data: bytes, mode: int) -> None:
    """Create a new file durably. The umask applies to `mode`.

    Raises OSError with `path` as its file name. That is FileExistsError if the name is taken, including by a link or by
    a concurrent writer.
    """
    try:
        with _temporary_file(path, data, mode, durable=True, applies_umask=True, prepare=None) as temporary_path:
            os.link(temporary_path, path)
            temporary_path.unlink()
        sync_directory(path.parent)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
    _remove_stale_temporaries(path)


def remove(path: Path) -> None:
    """Remove a file, if it exists, so that a power failure does not bring it back. Raises OSError."""
    with contextlib.suppress(FileNotFoundError):
        path.unlink()
        sync_directory(path.parent)


def copy_permissions(original: os.stat_result) -> Callable[[int], None]:
    """Return a function for `prepare` that gives the new file the owner and mode of `original`. Use it for files that
    users maintain.
    """

    def apply(descriptor: int) -> None:
        new_status = os.fstat(descriptor)
        if (new_status.st_uid, new_status.st_gid) != (original.st_uid, original.st_gid):
            os.fchown(descriptor, original.st_uid, original.st_gid)
        os.fchmod(descriptor, stat.S_IMODE(original.st_mode))  # after fchown, which clears some mode bits

    return apply


def is_unfinished(name: str) -> bool:
    """Return whether this is the name of a temporary file that has not been renamed into place."""
    return name.startswith(_TEMPORARY_PREFIX)


def sync_directory(path: Path) -> None:
    """Flush a directory, so that entries that were created, renamed or removed there survive a power failure. Raises
    OSError.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def _temporary_file(
    path: Path, data: bytes, mode: int, *, durable: bool, applies_umask: bool, prepare: Callable[[int], None] | None
) -> Iterator[Path]:
    """Write the data to a temporary file next to `path`, and yield its path. It is removed on any error, including one
    in the caller's block.
    """
    temporary_path = path.with_name(f"{_TEMPORARY_PREFIX}{path.name}.{threading.get_native_id()}")
    temporary_path.unlink(missing_ok=True)
    descriptor = os.open(
        temporary_path,
        os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC,
        mode if applies_umask else mode & 0o600,
    )
    try:
        with open(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            if not applies_umask:
                os.fchmod(descriptor, mode)
            if prepare is not None:
                prepare(descriptor)
            if durable:
                os.fsync(descriptor)
        yield temporary_path
    except BaseException:
        with contextlib.suppress(OSError):  # the first error is the one that matters
            temporary_path.unlink(missing_ok=True)
        raise


def _remove_stale_temporaries(path: Path) -> None:
    """Remove the temporary files that killed writers of this file have left."""
    with contextlib.suppress(OSError):  # the file itself has been written
        for leftover in path.parent.glob(f"{_TEMPORARY_PREFIX}{glob.escape(path.name)}.*"):
            # The file may have been renamed meanwhile, or may belong to another user.
            with contextlib.suppress(OSError):
                if time.time() - leftover.stat().st_mtime > _STALE_SECONDS:
                    leftover.unlink()
