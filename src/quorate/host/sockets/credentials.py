"""Who is at the other end of a Unix socket, as the kernel says it."""

from __future__ import annotations

import ctypes
import errno
import grp
import socket
import struct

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
