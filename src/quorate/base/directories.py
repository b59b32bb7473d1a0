"""Creates quorate's own directories with the same permissions, whichever process creates them first.

A daemon, a command or an agent may be the first to run on a machine, under any umask. An older release or an
administrator may also have left a directory open to too many users. `own` is for directories that only quorate uses,
and corrects such permissions at the next start. `make` is for directories in which other programs have files too, and
leaves an existing one alone.
"""

from __future__ import annotations

import errno
import os
import stat
from pathlib import Path

from quorate.base import atomic_file

_PERMISSIONS_UNSUPPORTED = (
    errno.EPERM,
    errno.EROFS,
    errno.ENOTSUP,
)  # Errors from a file system that has no owners or is mounted read-only.
# A file system such as cgroupfs has nothing to flush, and a confined process may not read every directory.
_FLUSH_UNSUPPORTED = (errno.EINVAL, errno.EACCES, *_PERMISSIONS_UNSUPPORTED)


def make(path: Path, mode: int) -> None:
    """Create a directory with `mode`, regardless of the umask. An existing one is left as it is.

    Missing parents are created too, with mode 0755. New directories survive a power failure. Raises OSError.
    """
    if path.is_dir():
        return
    try:
        make(path.parent, 0o755)
    except FileExistsError as error:
        raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), error.filename) from None
    try:
        path.mkdir(mode=0o700)
        path.chmod(mode)
    except FileExistsError:
        if not path.is_dir():
            raise  # If it is a directory, another process created it first.
    sync_if_supported(path.parent)


def sync_if_supported(path: Path) -> None:
    """Flush a directory, unless its file system or its permissions rule that out. Raises OSError."""
    try:
        atomic_file.sync_directory(path)
    except OSError as error:
        if error.errno not in _FLUSH_UNSUPPORTED:
            raise


def own(path: Path, mode: int) -> None:
    """Create a directory that only quorate uses, or correct its permissions. Raises OSError.

    Afterwards it permits no more than `mode`, and it belongs to root if the caller is root.
    """
    make(path, mode)
    _fix_permissions(path, mode)


def _fix_permissions(path: Path, mode: int) -> None:
    """Correct the owner and mode of a directory.

    A sticky one such as /tmp is left alone. It is shared with other programs, even if the settings name it as quorate's
    directory.
    """
    info = path.lstat()
    if stat.S_ISLNK(info.st_mode) and info.st_uid not in (0, os.geteuid()):
        raise PermissionError(errno.EPERM, "it is a link that another user has made", str(path))
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        info = os.fstat(descriptor)
        permissions = stat.S_IMODE(info.st_mode)
        if permissions & stat.S_ISVTX:
            return
        if os.geteuid() == 0 != info.st_uid:
            os.fchown(descriptor, 0, -1)
        if excess_bits := permissions & 0o777 & ~mode:
            os.fchmod(descriptor, permissions & ~excess_bits)
    except OSError as error:
        if error.errno not in _PERMISSIONS_UNSUPPORTED:
            raise
    finally:
        os.close(descriptor)
