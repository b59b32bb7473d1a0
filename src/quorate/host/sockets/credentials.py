"""Who is at the other end of a Unix socket, as the kernel says it, and the group haclient whose members may connect."""

from __future__ import annotations

import contextlib
import ctypes
import errno
import grp
import os
import socket
import struct
from pathlib import Path

GROUP = "haclient"  # its members may ask the cluster
_UCRED = struct.Struct("3i")
_SO_PEERGROUPS = 59  # asm-generic/socket.h
_GROUPS_MAX = 65_536  # NGROUPS_MAX, linux/limits.h
_GROUPS_MOSTLY = 64


def peer_of(connection: socket.socket) -> tuple[int, int, int]:
    """The process id, user and group of the process that connected, or listened."""
    raw = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size)
    process, user, group = _UCRED.unpack(raw)
    return process, user, group


def group_id(name: str) -> int | None:
    try:
        return grp.getgrnam(name).gr_gid
    except KeyError:
        return None


def is_in_group(connection: socket.socket, primary: int, group: int | None) -> bool:
    """Whether the peer was in the group when it connected; `primary` is its own group as `peer_of` tells it."""
    return group is not None and (primary == group or group in groups_of(connection))


def groups_of(connection: socket.socket) -> tuple[int, ...]:
    """Supplementary groups of the peer at the time it connected; none where the kernel does not tell.

    Python's own `getsockopt` takes no more than 1,024 bytes, which are 256 groups; a directory service gives users more."""
    ask = ctypes.CDLL(None, use_errno=True).getsockopt
    room = _GROUPS_MOSTLY
    while room <= _GROUPS_MAX:
        found = (ctypes.c_uint32 * room)()
        size = ctypes.c_uint32(ctypes.sizeof(found))
        if ask(connection.fileno(), socket.SOL_SOCKET, _SO_PEERGROUPS, found, ctypes.byref(size)) == 0:
            return tuple(found[: size.value // 4])
        if ctypes.get_errno() != errno.ERANGE:
            return ()
        room = max(2 * room, size.value // 4)  # the kernel says how much it takes
    return ()


# Notices the group haclient on a machine where it is made only after a process listens for its members. That needs no restart.


GROUP_FILE = Path("/etc/group")  # a directory service may be slow or silent, and is asked at the start only


class LateGroup:
    """Gives a socket to the group haclient as soon as that exists. `path`: a socket that members may use. `id`: the group's, as soon as it
    is known."""

    def __init__(self, path: Path, id: int | None) -> None:
        self.id = id
        self._path = path
        self._seen = _changed_at()

    def look(self) -> None:
        """Look for the group. Called now and then; it reads the file only when it has changed."""
        if self.id is not None or (changed := _changed_at()) == self._seen:
            return
        self._seen, self.id = changed, _in_file()
        if self.id is not None and os.geteuid() == 0:
            with contextlib.suppress(FileNotFoundError):  # the socket is gone with its process
                os.chown(self._path, -1, self.id)
                os.chmod(self._path, 0o660)


def _changed_at() -> int:
    try:
        return os.stat(GROUP_FILE).st_mtime_ns
    except OSError:
        return 0


def _in_file() -> int | None:
    try:
        rows = [line.split(":") for line in GROUP_FILE.read_text(errors="replace").splitlines()]
    except OSError:
        return None
    return next((int(row[2]) for row in rows if row[0] == GROUP and len(row) > 2 and row[2].isdecimal()), None)
