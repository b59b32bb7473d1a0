"""Copies directories of this machine to a lab node's disk, safely even if other users modify the source during the
copy.

Each entry is opened once, relative to its open parent directory and without following symlinks, and is then examined
through that descriptor. A copy never has more privileges than its source: it keeps its owner, and loses setuid, setgid
and file capabilities. Devices, pipes and sockets are skipped.
"""

from __future__ import annotations

import contextlib
import errno
import os
import shutil
import stat
from collections.abc import Iterator

from . import own_root

_DEPTH_MAX = 64  # No configuration is nested this deeply. Anything deeper is skipped.
# An entry is skipped after these errors. It may vanish during a package installation, or be unreadable without root.
_SKIPPED_ERRORS = (errno.ENOENT, errno.EACCES, errno.ESTALE)
_ACLS = ("system.posix_acl_access", "system.posix_acl_default")


def copy_tree(source: str, target: str) -> None:
    """Copy a directory with its files and symlinks, skipping entries that vanish or are unreadable. Raises OSError."""
    with _open_fd(source, os.O_PATH | os.O_DIRECTORY) as descriptor:
        _copy(descriptor, source, target, _DEPTH_MAX, with_files=True)


def copy_directories(source: str, target: str, depth: int) -> None:
    """Copy a directory tree `depth` levels deep, with owners and modes but without files. Raises OSError."""
    with _open_fd(source, os.O_PATH | os.O_DIRECTORY) as descriptor:
        _copy(descriptor, source, target, depth, with_files=False)


@contextlib.contextmanager
def _open_fd(name: str, flags: int, directory: int | None = None) -> Iterator[int]:
    descriptor = os.open(name, flags, dir_fd=directory)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _copy(descriptor: int, source: str, target: str, depth: int, *, with_files: bool) -> None:
    """Copy the entry that `descriptor` refers to. `source` is its path, which is never opened again."""
    status, fd_path = os.fstat(descriptor), f"/proc/self/fd/{descriptor}"
    mode = stat.S_IMODE(status.st_mode)
    if stat.S_ISDIR(status.st_mode):
        names = sorted(os.listdir(fd_path))
        os.mkdir(target, 0o700)
        for name in names if depth else ():
            try:
                with _open_fd(name, os.O_PATH | os.O_NOFOLLOW, descriptor) as entry:
                    _copy(
                        entry, os.path.join(source, name), os.path.join(target, name), depth - 1, with_files=with_files
                    )
            except OSError as error:
                if error.errno not in _SKIPPED_ERRORS:
                    raise
    elif with_files and stat.S_ISREG(status.st_mode):
        with open(fd_path, "rb") as original, open(target, "xb") as copy:
            shutil.copyfileobj(original, copy)
        mode &= ~(stat.S_ISUID | stat.S_ISGID)
    elif with_files and stat.S_ISLNK(status.st_mode):
        os.symlink(os.readlink("", dir_fd=descriptor), target)
    else:
        return
    _set_owner(target, source, status)
    if not stat.S_ISLNK(status.st_mode):
        os.chmod(target, mode)
        _copy_acls(fd_path, target)
        os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))


def _set_owner(target: str, source: str, status: os.stat_result) -> None:
    """Give the copy the owner of its source.

    In a user namespace, all of the host's users appear as nobody. The real owners of directories are then taken from
    the environment variable `own_root.OWNERS_VARIABLE`.
    """
    if own_root.OWNERS_VARIABLE not in os.environ:
        if os.geteuid() == 0:
            os.lchown(target, status.st_uid, status.st_gid)
    elif stat.S_ISDIR(status.st_mode) and (owner := own_root.host_directory_owners().get(source)):
        os.lchown(target, *owner)


def _copy_acls(source: str, target: str) -> None:
    for name in _ACLS:
        try:
            os.setxattr(target, name, os.getxattr(source, name))
        except OSError as error:
            if error.errno not in (
                errno.ENODATA,
                errno.ENOTSUP,
                errno.EINVAL,
            ):  # The source has no ACL, or its ACL names users of another namespace.
                raise
