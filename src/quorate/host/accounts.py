"""The users of this machine, also those of a directory service: who is gone, and of whom nobody can say anything at present.

Python's `pwd` does not tell these two apart. All of this may take as long as the directory service does.
"""

from __future__ import annotations

import ctypes
import grp
import os

from quorate.base import kernel

_ROOM = 64 * 1024  # for an entry


class Gone(Exception):
    """There is no such user."""


class Silent(Exception):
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
    """The names of a user's groups. Raises Gone, Silent."""
    if "\0" in user:
        raise Gone
    _, group = _found("getpwnam_r", ctypes.c_char_p(os.fsencode(user)))
    return tuple(name for id in os.getgrouplist(user, group) if (name := group_name(id)) is not None)


def name_of(uid: int) -> str:
    """The name of the user with this number. Raises Gone, Silent."""
    return _found("getpwuid_r", ctypes.c_uint32(uid))[0]


def group_name(id: int) -> str | None:
    try:
        return kernel.decode_name(grp.getgrgid(id).gr_name)
    except KeyError:
        return None


def _found(function: str, key: ctypes.c_char_p | ctypes.c_uint32) -> tuple[str, int]:
    """Look a user up, and return the name and group of the entry. POSIX: no error and no entry, if there is none."""
    entry, result, room = _Passwd(), ctypes.POINTER(_Passwd)(), ctypes.create_string_buffer(_ROOM)
    ask = getattr(ctypes.CDLL(None), function)
    problem = ask(key, ctypes.byref(entry), room, ctypes.c_size_t(_ROOM), ctypes.byref(result))
    if not result:
        raise Silent(os.strerror(problem)) if problem else Gone
    return kernel.decode_name(entry.pw_name), entry.pw_gid
