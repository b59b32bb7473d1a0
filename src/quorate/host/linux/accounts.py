"""Looks up this machine's users, including those from a directory service.

Unlike Python's `pwd`, it distinguishes a user who does not exist from a lookup that cannot be answered at present.
Every call may block for as long as the directory service takes.
"""

from __future__ import annotations

import ctypes
import grp
import os

from quorate.base import kernel

_BUFFER_BYTES = 64 * 1024  # For one passwd entry.


class NoSuchUser(Exception):
    """There is no such user."""


class DirectoryUnavailable(Exception):
    """The directory service cannot say whether there is such a user."""


class _Passwd(ctypes.Structure):
    """struct passwd of pwd.h."""

    _fields_ = (
        ("pw_name", ctypes.c_char_p),
        ("pw_passwd", ctypes.c_char_p),
        ("pw_uid", ctypes.c_uint32),
        ("pw_gid", ctypes.c_uint32),
        ("pw_gecos", ctypes.c_char_p),
        ("pw_dir", ctypes.c_char_p),
        ("pw_shell", ctypes.c_char_p),
    )


def groups_of(user: str) -> tuple[str, ...]:
    """Return the names of a user's groups. Raises NoSuchUser, DirectoryUnavailable."""
    if "\0" in user:
        raise NoSuchUser
    _, primary_gid = _look_up_user("getpwnam_r", ctypes.c_char_p(os.fsencode(user)))
    return tuple(name for gid in os.getgrouplist(user, primary_gid) if (name := group_name(gid)) is not None)


def name_of(uid: int) -> str:
    """Return the name of the user with this UID. Raises NoSuchUser, DirectoryUnavailable."""
    return _look_up_user("getpwuid_r", ctypes.c_uint32(uid))[0]


def group_name(gid: int) -> str | None:
    try:
        return kernel.decode_name(grp.getgrgid(gid).gr_name)
    except KeyError:
        return None


def _look_up_user(function: str, key: ctypes.c_char_p | ctypes.c_uint32) -> tuple[str, int]:
    """Call the libc lookup `function`, and return the user's name and primary GID.

    According to POSIX, a missing user gives neither an entry nor an error.
    """
    entry, result, buffer = _Passwd(), ctypes.POINTER(_Passwd)(), ctypes.create_string_buffer(_BUFFER_BYTES)
    lookup = getattr(ctypes.CDLL(None), function)
    error_number = lookup(key, ctypes.byref(entry), buffer, ctypes.c_size_t(_BUFFER_BYTES), ctypes.byref(result))
    if not result:
        raise DirectoryUnavailable(os.strerror(error_number)) if error_number else NoSuchUser
    return kernel.decode_name(entry.pw_name), entry.pw_gid
