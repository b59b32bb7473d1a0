"""Keeps a node working when /run is full, with a reserve of preallocated *spare files* in its run directory.

A node must still write small files there when the file system has no space or no inodes left. Deleting a spare file to
make room would not help, because whatever fills /run also takes every page that is freed. So `write` overwrites a spare
file and renames it into place. Spare files are deleted only to make room for things that a rename cannot create, such
as a socket (`create_using_reserve`).

Every process of a node may use spare files. The manager, or the daemon of a remote node, recreates them when there is
room again.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import threading
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from quorate.base import atomic_file, directories

RESERVE_DIRECTORY = ".reserve"  # no resource can have this name, so it cannot collide with a directory of secrets
SPARE_FILE_SIZES = (16 * 1024,) * 32 + (
    256 * 1024,
    # Most files need one page. The large spares are for the manager's saved state, which grows with the resources.
) * 4
NO_SPACE_ERRNOS = (errno.ENOSPC, errno.EDQUOT)
_CLAIMED_PREFIX = "taken-"
_AT_FDCWD, _RENAME_EXCHANGE = -100, 2
_LIBC = ctypes.CDLL(None, use_errno=True)

Result = TypeVar("Result")


def fill(run_dir: Path) -> None:
    """Create the spare files that are missing or too small, unless that would take the last free space. It never
    raises.
    """
    directory = run_dir / RESERVE_DIRECTORY
    with contextlib.suppress(OSError):  # the manager's check of the run directory reports the cause
        filesystem = os.statvfs(run_dir)
        if (
            filesystem.f_blocks
            and filesystem.f_bavail * filesystem.f_frsize < 2 * sum(SPARE_FILE_SIZES)
            or filesystem.f_files
            and filesystem.f_favail < 2 * len(SPARE_FILE_SIZES)
        ):
            return
        directories.own(directory, 0o700)
        existing_sizes = _spare_file_sizes(directory)
        for number, size in enumerate(SPARE_FILE_SIZES):
            if existing_sizes.get(str(number), 0) < size:
                atomic_file.write(directory / str(number), bytes(size), 0o600, durable=False)


def write(path: Path, data: bytes, mode: int, *, recycles: bool = False, run: Path | None = None) -> None:
    """Replace a file in the run directory atomically, using a spare file if there is no room. Raises OSError.

    With `recycles`, the replaced file becomes a spare file, so that frequent writes do not use up the reserve. Use this
    only if no other process has the file open or mapped.

    If `path` is outside the run directory but on the same file system, pass the run directory as `run`.
    """
    path_in_run = path if run is None else run / path.name
    try:
        atomic_file.write(path, data, mode, durable=False)
    except OSError as error:
        if error.errno not in NO_SPACE_ERRNOS:
            raise
        if not _write_into_spare_file(_spare_files_for(path_in_run), path, data, mode, recycles):
            create_using_reserve(path_in_run, lambda: atomic_file.write(path, data, mode, durable=False))


def create_using_reserve(path: Path, create: Callable[[], Result]) -> Result:
    """Call `create`, which creates `path`. While it fails for lack of space, delete a spare file and retry. Raises
    OSError.
    """
    while True:
        try:
            return create()
        except OSError as error:
            spare_files = _spare_files_for(path) if error.errno in NO_SPACE_ERRNOS else []
            if not spare_files:
                raise
            spare_files[0][1].unlink(missing_ok=True)


def _write_into_spare_file(
    spare_files: list[tuple[int, Path]], path: Path, data: bytes, mode: int, recycle_old_file: bool
) -> bool:
    """Put the data into the smallest spare file that holds it, and rename that. Return False if there is none."""
    for size, spare_path in spare_files:
        if size < len(data):
            continue
        claimed_path = spare_path.with_name(f"{_CLAIMED_PREFIX}{threading.get_native_id()}")
        try:
            spare_path.rename(claimed_path)
        except FileNotFoundError:
            continue  # another process was faster
        try:
            with open(claimed_path, "r+b") as file:
                file.write(data)
                file.truncate()
                os.fchmod(file.fileno(), mode)
            if recycle_old_file and _swap_files(claimed_path, path):
                claimed_path.rename(spare_path)
            else:
                claimed_path.rename(path)
        finally:
            claimed_path.unlink(missing_ok=True)
        return True
    return False


def _swap_files(first_path: Path, second_path: Path) -> bool:
    """Swap two files atomically. Return False if one is missing, or if the C library or the file system cannot do it."""
    if not hasattr(_LIBC, "renameat2"):
        return False
    return bool(
        _LIBC.renameat2(_AT_FDCWD, os.fsencode(first_path), _AT_FDCWD, os.fsencode(second_path), _RENAME_EXCHANGE) == 0
    )


def _spare_files_for(path: Path) -> list[tuple[int, Path]]:
    """Return the spare files for a path that is in the run directory or up to two levels below it."""
    return next((files for parent in path.parents[:3] if (files := _spare_files(parent / RESERVE_DIRECTORY))), [])


def _spare_files(directory: Path) -> list[tuple[int, Path]]:
    """Return the spare files with the bytes that each has allocated, the smallest first."""
    return sorted((size, directory / name) for name, size in _spare_file_sizes(directory).items())


def _spare_file_sizes(directory: Path) -> dict[str, int]:
    """Return the bytes that each spare file has allocated, by its name."""
    sizes, prefix = {}, f"{directory}/"
    with contextlib.suppress(OSError):  # there is no reserve, or this user may not read it
        for name in os.listdir(directory):
            if name.isdecimal():
                with contextlib.suppress(FileNotFoundError):
                    sizes[name] = os.stat(prefix + name).st_blocks * 512
    return sizes
