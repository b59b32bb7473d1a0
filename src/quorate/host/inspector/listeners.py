"""Finds the processes that listen on a port. It is part of the inspector, and uses only the standard library.

Source: Documentation/networking/proc_net_tcp.rst of Linux.
"""

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Collection, Iterator

from quorate.host.slowness import files, sockets, tasks

_LISTENING = "0A"
_PROCESSES_MAX = 5000
_SOCKETS_MAX = 8
_START_TIME_FIELD = 19


def find_listeners(ports: Collection[int]) -> Iterator[dict[str, object]]:
    """Yield the fields of a `findings.Listener` for each socket, with the oldest process that has it open."""
    for address, port, inode in list(_list_sockets(ports))[:_SOCKETS_MAX]:
        owners = [
            (int(fields[_START_TIME_FIELD]), pid)
            for pid in sockets.owning_pids([inode], files.all_pids(_PROCESSES_MAX))
            if (fields := tasks.read_stat_fields(pid))
        ]
        if owners:
            start_ticks, pid = min(owners)
            name = tasks.process_name(pid)
            yield {"address": address, "port": port, "pid": pid, "name": name, "start_ticks": start_ticks}


def _list_sockets(ports: Collection[int]) -> Iterator[tuple[str, int, int]]:
    for table, family in (("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6)):
        with contextlib.suppress(FileNotFoundError), open(f"/proc/net/{table}", "rb") as file:
            next(file)
            for fields in (line.decode().split() for line in file):
                if fields[3] != _LISTENING:
                    break  # The listening sockets come first, and a million connections may follow.
                address, _, port = fields[1].partition(":")
                if int(port, 16) in ports:
                    words = [int(address[offset : offset + 8], 16) for offset in range(0, len(address), 8)]
                    packed = struct.pack(f"={len(words)}I", *words)
                    yield socket.inet_ntop(family, packed), int(port, 16), int(fields[9])
