"""The product's own directories: each has the same rights, whoever came first.

A daemon, a command or an agent may be the first on a machine, under any umask; an older version or an administrator may have made a
directory that is open to more users than it should be. `own` makes it or mends it, so that the next start is enough. `make` is for
directories in which others have files, too.
"""

from __future__ import annotations

import errno
import os
import stat
from pathlib import Path

_NO_RIGHTS = (
    errno.EPERM,
    errno.EROFS,
    errno.ENOTSUP,
)  # of a file system that knows no owners, or is mounted to be read


def make(path: Path, mode: int) -> None:
    """Make a directory if it is missing, whatever the umask. Missing ones above it are made too, and all may pass those. One that is there
    stays as it is. Raises OSError."""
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
            raise  # else another process was faster


def own(path: Path, mode: int) -> None:
    """Make a directory that is ours alone, or correct its rights. Afterwards it lets nobody do more than `mode` says, and if root calls, it
    is root's. Raises OSError."""
    make(path, mode)
    _mend(path, mode)


def _mend(path: Path, mode: int) -> None:
    """One that is shared as /tmp is stays as it is: the settings may name it, but it is not ours."""
    found = path.lstat()
    if stat.S_ISLNK(found.st_mode) and found.st_uid not in (0, os.geteuid()):
        raise PermissionError(errno.EPERM, "it is a link that another user has made", str(path))
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        found = os.fstat(descriptor)
        rights = stat.S_IMODE(found.st_mode)
        if rights & stat.S_ISVTX:
            return
        if os.geteuid() == 0 != found.st_uid:
            os.fchown(descriptor, 0, -1)
        if too_open := rights & 0o777 & ~mode:
            os.fchmod(descriptor, rights & ~too_open)
    except OSError as error:
        if error.errno not in _NO_RIGHTS:
            raise
    finally:
        os.close(descriptor)
