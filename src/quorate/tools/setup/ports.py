"""Whether a UDP port that was found taken is in a node's way, or taken by this node itself.

A link that changes keeps its former socket until all nodes have the new settings, so a port may be the node's own and stand in no file.
The kernel lists sockets by inode, and each process its open ones.
"""

from __future__ import annotations

import contextlib
import os
import re
import socket
import struct
import sys
from collections.abc import Iterator
from pathlib import Path

from quorate.model.settings import Settings

_ROOT = Path("/proc")


def is_held_by_node(settings: Settings, address: str, port: int) -> bool:
    """Whether a port is held by a process of this node's supervisor, or by Corosync where that is the engine. True also when nobody holds
    it any more: the former link has just been closed. False where it cannot be known."""
    wanted = _inodes(address, port)
    if not wanted:
        return True
    supervisor = _supervisor(settings)
    for process in _processes():
        if wanted & _sockets(process) and (
            (settings.engine == "corosync" and _name(process) == "corosync") or supervisor in _ancestors(process)
        ):
            return True
    return False


def _inodes(address: str, port: int) -> set[str]:
    """The inodes of the sockets that have this port at this address, or at all of them (one for IPv6 may have those of IPv4, too)."""
    packed = socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    places = {f"{_as_listed(each)}:{port:04X}" for each in (packed, bytes(4), bytes(16))}
    found = set()
    for table in ("udp", "udp6"):
        with contextlib.suppress(OSError):
            for line in (_ROOT / "net" / table).read_text("ascii", "replace").splitlines()[1:]:
                words = line.split()
                if words[1] in places:
                    found.add(words[9])
    return found


def _as_listed(packed: bytes) -> str:
    """The kernel prints each four bytes as a number of the machine's own byte order."""
    order = "<" if sys.byteorder == "little" else ">"
    return "".join(f"{word:08X}" for word in struct.unpack(f"{order}{len(packed) // 4}I", packed))


def _supervisor(settings: Settings) -> int:
    """The process id of this node's supervisor; 0 if none has run."""
    try:
        return int(Path(settings.run_dir, "supervisor.lock").read_text("ascii", "replace"))
    except (OSError, ValueError):
        return 0


def _processes() -> Iterator[int]:
    yield from (int(name) for name in os.listdir(_ROOT) if name.isdecimal())


def _sockets(process: int) -> set[str]:
    """Inodes. A process that has ended, or is another user's, has none."""
    found = set()
    with contextlib.suppress(OSError):
        for descriptor in os.scandir(_ROOT / str(process) / "fd"):
            with contextlib.suppress(OSError):
                if match := re.fullmatch(r"socket:\[(\d+)\]", os.readlink(descriptor.path)):
                    found.add(match[1])
    return found


def _name(process: int) -> str:
    with contextlib.suppress(OSError):
        return (_ROOT / str(process) / "comm").read_text("utf-8", "replace").strip()
    return ""


def _ancestors(process: int) -> Iterator[int]:
    """The process itself, its parent, and so on."""
    while process > 1:
        yield process
        try:
            after_name = (_ROOT / str(process) / "stat").read_text("utf-8", "replace").rpartition(")")[2]
        except OSError:
            return
        process = int(after_name.split()[1])
