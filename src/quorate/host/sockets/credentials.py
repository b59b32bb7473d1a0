"""Get the credentials of a Unix socket's peer from the kernel, and give the group haclient access to sockets."""

from __future__ import annotations

import contextlib
import ctypes
import errno
import grp
import os
import socket
import struct
from pathlib import Path

from quorate.base.optional_files import read_text_or_empty
from quorate.base.shortages import TryAgain
from quorate.host.event_loop.disk_threads import read_in_thread

CLIENT_GROUP = "haclient"  # Members of this group may send requests to the cluster.
_UCRED = struct.Struct("3i")
_SO_PEERGROUPS = 59  # asm-generic/socket.h
_GROUPS_MAX = 65_536  # NGROUPS_MAX, linux/limits.h
_GROUPS_INITIAL = 64


def peer_of(connection: socket.socket) -> tuple[int, int, int]:
    """Return the PID, UID and GID of the peer, which is the process that connected or listened."""
    raw = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size)
    pid, uid, gid = _UCRED.unpack(raw)
    return pid, uid, gid


def group_id(name: str) -> int | None:
    try:
        return grp.getgrnam(name).gr_gid
    except KeyError:
        return None


def is_in_group(connection: socket.socket, primary_gid: int, gid: int | None) -> bool:
    """Return whether the peer was in the group `gid` when it connected. `primary_gid` is the peer's primary GID, from
    `peer_of`.
    """
    return gid is not None and (primary_gid == gid or gid in peer_groups(connection))


def peer_groups(connection: socket.socket) -> tuple[int, ...]:
    """Return the supplementary groups that the peer had when it connected, or () if the kernel does not report them.

    Python's `getsockopt` is limited to 1,024 bytes, which is 256 groups. Users from a directory service can have more.
    """
    getsockopt = ctypes.CDLL(None, use_errno=True).getsockopt
    capacity = _GROUPS_INITIAL
    while capacity <= _GROUPS_MAX:
        gids = (ctypes.c_uint32 * capacity)()
        size = ctypes.c_uint32(ctypes.sizeof(gids))
        if getsockopt(connection.fileno(), socket.SOL_SOCKET, _SO_PEERGROUPS, gids, ctypes.byref(size)) == 0:
            return tuple(gids[: size.value // 4])
        if ctypes.get_errno() != errno.ERANGE:
            return ()
        capacity = max(2 * capacity, size.value // 4)  # The kernel reports the size that it needs.
    return ()


# The rest of this file detects a haclient group that is created after a process has started to listen, so that no
# restart is needed.


# A directory service may be slow or unresponsive, so it is queried only at startup.
GROUP_FILE = Path("/etc/group")


class ClientGroupWatcher:
    """Gives the group haclient access to a socket as soon as the group exists.

    `path` is a socket that members may use. `gid` is the group's ID, or None while it is unknown.
    """

    def __init__(self, path: Path, gid: int | None) -> None:
        self.gid = gid
        self._path = path
        self._last_mtime = _group_file_mtime()

    def poll(self) -> None:
        """Check whether the group exists by now. Call this periodically; it reads the group file only when the file has
        changed.
        """
        if self.gid is not None:
            return
        with contextlib.suppress(TryAgain):
            if (mtime := read_in_thread(_group_file_mtime)) != self._last_mtime:
                self._last_mtime, self.gid = mtime, read_in_thread(_gid_from_file, version=mtime)
        if self.gid is not None and os.geteuid() == 0:
            with contextlib.suppress(FileNotFoundError):  # The socket was removed when its process exited.
                os.chown(self._path, -1, self.gid)
                os.chmod(self._path, 0o660)


def _group_file_mtime() -> int:
    try:
        return os.stat(GROUP_FILE).st_mtime_ns
    except OSError:
        return 0


def _gid_from_file() -> int | None:
    rows = [line.split(":") for line in read_text_or_empty(GROUP_FILE).splitlines()]
    return next((int(row[2]) for row in rows if row[0] == CLIENT_GROUP and len(row) > 2 and row[2].isdecimal()), None)
