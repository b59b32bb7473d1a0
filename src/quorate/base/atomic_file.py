"""Atomic writes: a file has its former content or its new one, never a part, whoever reads it and whenever the power fails.

`write` is the one way to replace a file, and `create` the one way to make a file that must not replace another. The new content first
stands beside the file, under a name of its own that nobody could have prepared as a link.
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

_NEW = ".new-"
_LEFT_SECONDS = 3600  # a new content that is older was left by a process that was killed


def write(
    path: Path,
    data: bytes,
    mode: int,
    *,
    durable: bool = True,
    is_masked: bool = False,
    prepare: Callable[[int], None] | None = None,
) -> None:
    """Write a file as a whole, in place of the one that is there. `durable`: it also outlives a power cut from now on; not needed in /run,
    nor for what nobody decides by. `is_masked`: the umask takes from `mode`. `prepare` gets the descriptor of the new content before it
    takes the name: for an owner or a time. Raises OSError; then all is as it was."""
    with _beside(path, data, mode, durable=durable, is_masked=is_masked, prepare=prepare) as new:
        os.replace(new, path)
    if durable:
        sync_directory(path.parent)
        _clear(path)


def create(path: Path, data: bytes, mode: int) -> None:
    """Makes a new file, durably; the umask takes from `mode`. Raises OSError with `path` as its file name: FileExistsError if the name is
    taken, also by a link or by who came meanwhile."""
    try:
        with _beside(path, data, mode, durable=True, is_masked=True, prepare=None) as new:
            os.link(new, path)
            new.unlink()
        sync_directory(path.parent)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
    _clear(path)


def like(former: os.stat_result) -> Callable[[int], None]:
    """A function for `prepare` that gives the new file the owner and the rights of `former`, a file that belongs to people."""

    def give(descriptor: int) -> None:
        new = os.fstat(descriptor)
        if (new.st_uid, new.st_gid) != (former.st_uid, former.st_gid):
            os.fchown(descriptor, former.st_uid, former.st_gid)
        os.fchmod(descriptor, stat.S_IMODE(former.st_mode))  # a change of the owner takes some rights away

    return give


def is_unfinished(name: str) -> bool:
    """Whether a file of this name is a new content that has not taken its place."""
    return name.startswith(_NEW)


def sync_directory(path: Path) -> None:
    """Flush a directory, so that names that were given, changed or taken away there outlive a power cut. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def _beside(
    path: Path, data: bytes, mode: int, *, durable: bool, is_masked: bool, prepare: Callable[[int], None] | None
) -> Iterator[Path]:
    """The whole new content under a name of its own. After an error, also of who gives it its final name, it is taken away."""
    new = path.with_name(f"{_NEW}{path.name}.{threading.get_native_id()}")
    new.unlink(missing_ok=True)
    descriptor = os.open(
        new, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW | os.O_CLOEXEC, mode if is_masked else mode & 0o600
    )
    try:
        with open(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            if not is_masked:
                os.fchmod(descriptor, mode)
            if prepare is not None:
                prepare(descriptor)
            if durable:
                os.fsync(descriptor)
        yield new
    except BaseException:
        with contextlib.suppress(OSError):  # the first error is the one that matters
            new.unlink(missing_ok=True)
        raise


def _clear(path: Path) -> None:
    """Takes away what killed writers of this file have left."""
    with contextlib.suppress(OSError):  # the file itself is written
        for left in path.parent.glob(f"{_NEW}{glob.escape(path.name)}.*"):
            with contextlib.suppress(OSError):  # its writer has ended meanwhile, or it belongs to another user
                if time.time() - left.stat().st_mtime > _LEFT_SECONDS:
                    left.unlink()
