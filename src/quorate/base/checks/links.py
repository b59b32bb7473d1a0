"""Lets root safely open a file in a directory that another user can write, such as a log directory of hacluster.

That user could plant a symbolic link there to make root overwrite a system file. Another user's link is therefore
followed only to a file that the same user owns. Each path component is opened relative to the previous one, so nothing
can be swapped between the check and the use.
"""

from __future__ import annotations

import contextlib
import errno
import os
import stat

_LINKS_MAX = 40  # as in the kernel


def open_file(path: str | os.PathLike[str], flags: int, mode: int) -> int:
    """Open a file as `os.open` does.

    Raises OSError. That is PermissionError if the caller is root, and the path has another user's link to a file
    that the link's owner does not own.
    """
    if os.geteuid() != 0:
        return os.open(path, flags, mode)
    try:
        with contextlib.ExitStack() as descriptors:
            return _open_checking_links(os.fspath(path), flags, mode, descriptors)
    except OSError as error:
        raise OSError(error.errno, error.strerror, os.fspath(path)) from None


def _open_checking_links(path: str, flags: int, mode: int, descriptors: contextlib.ExitStack) -> int:
    def open_path_fd(name: str, directory: int | None, extra_flags: int = os.O_NOFOLLOW) -> int:
        descriptor = os.open(name, os.O_PATH | extra_flags, dir_fd=directory)
        descriptors.callback(os.close, descriptor)
        return descriptor

    current_fd, remaining_names = open_path_fd("/" if path.startswith("/") else ".", None), path.split("/")[::-1]
    link_owners: list[int] = []  # the owners of the links that were followed
    while remaining_names:
        name = remaining_names.pop() or "."
        try:
            entry_fd = open_path_fd(name, current_fd)
        except FileNotFoundError:
            if remaining_names or not flags & os.O_CREAT:
                raise
            _require_owner(current_fd, link_owners)
            return os.open(name, flags | os.O_NOFOLLOW, mode, dir_fd=current_fd)
        status = os.fstat(entry_fd)
        if not stat.S_ISLNK(status.st_mode):
            if not remaining_names:
                _require_owner(entry_fd, link_owners)
                if not _untrusted_owners(link_owners):
                    return os.open(name, flags | os.O_NOFOLLOW, mode, dir_fd=current_fd)
            current_fd = entry_fd
        elif not remaining_names and flags & os.O_EXCL:
            raise OSError(errno.EEXIST, os.strerror(errno.EEXIST))
        elif len(link_owners) >= _LINKS_MAX:
            raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
        # a magic link, as behind /dev/stdout, which only the kernel can follow
        elif status.st_dev == os.stat("/proc").st_dev:
            current_fd = open_path_fd(name, current_fd, 0)
        else:
            link_owners.append(status.st_uid)
            target = os.readlink("", dir_fd=entry_fd)
            remaining_names += target.split("/")[::-1]
            current_fd = open_path_fd("/", None) if target.startswith("/") else current_fd
    _require_owner(current_fd, link_owners)
    return os.open(f"/proc/self/fd/{current_fd}", flags, mode)


def _untrusted_owners(owners: list[int]) -> set[int]:
    return set(owners) - {0, os.stat("/").st_uid}  # a user namespace shows the host's root as the owner of "/"


def _require_owner(descriptor: int, owners: list[int]) -> None:
    if _untrusted_owners(owners) - {os.fstat(descriptor).st_uid}:
        raise OSError(errno.EACCES, "it is behind a symbolic link of another user")
