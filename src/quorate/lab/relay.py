"""A TCP relay that lets this machine's browser reach the web consoles in a lab (a test cluster in Linux namespaces).

Usage: `python -m quorate.lab.relay DIRECTORY NODE=PORT...`

A console in the lab listens on the loopback address of its node. Connections to 127.0.0.1:PORT on the host are
forwarded to it. The process prints the port for each node (a different one if PORT is taken), and exits when the lab
does.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import sys

from quorate.base import pidfds

from . import kernel
from .lab import Laboratory
from .machine import LaboratoryError

CONSOLE_PORT = 7480
CONNECTIONS_MAX = 64
_OWN_NETNS = "/proc/self/ns/net"


def socket_in_namespace_of(pid: int) -> socket.socket:
    """Return a new socket in the network namespace of the process `pid`."""
    own_netns = os.open(_OWN_NETNS, os.O_RDONLY | os.O_CLOEXEC)
    try:
        kernel.setns(f"/proc/{pid}/ns/net")
        return socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    finally:
        kernel.setns(f"/proc/self/fd/{own_netns}")
        os.close(own_netns)


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(ConnectionError):
        while data := await reader.read(65_536):
            writer.write(data)
            await writer.drain()
    writer.close()


class Relay:
    """Forwards connections to the console of one node."""

    def __init__(self, lab: Laboratory, node: str) -> None:
        self._lab = lab
        self._node = node
        self._connection_count = 0

    async def forward_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forward one browser connection to the node's console."""
        self._connection_count += 1
        try:
            pid = self._lab.state(self._node)["pid"]  # It changes with each boot.
            if not pid or self._connection_count > CONNECTIONS_MAX:
                return
            with socket_in_namespace_of(pid) as node_socket:
                await asyncio.get_running_loop().sock_connect(node_socket, ("127.0.0.1", CONSOLE_PORT))
                from_node, to_node = await asyncio.open_connection(sock=node_socket)
                await asyncio.gather(_copy(reader, to_node), _copy(from_node, writer))
        except (OSError, LaboratoryError):
            pass  # The node is off or has no console now. The browser will report it.
        finally:
            self._connection_count -= 1
            writer.close()


def bind(port: int) -> socket.socket:
    """Return a socket bound to `port` on 127.0.0.1, or to a free port if that one is taken."""
    listener = socket.socket()
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        listener.bind(("127.0.0.1", port))
    except OSError:
        listener.bind(("127.0.0.1", 0))
    return listener


async def serve(directory: str, preferred_ports: dict[str, int]) -> None:
    """Relay connections until the lab's supervisor exits. `preferred_ports` has the port to try for each node."""
    lab = Laboratory.connect_to_directory(directory)
    lab_exited = asyncio.Event()
    keeper_pidfd = pidfds.open_process(lab.send_command("state")["keeper"])
    asyncio.get_running_loop().add_reader(keeper_pidfd, lab_exited.set)
    listeners = {node: bind(port) for node, port in preferred_ports.items()}
    for node, listener in listeners.items():
        await asyncio.start_server(Relay(lab, node).forward_connection, sock=listener)
    print(*(f"{node}={listener.getsockname()[1]}" for node, listener in listeners.items()), flush=True)
    await lab_exited.wait()


if __name__ == "__main__":
    port_arguments = (argument.split("=") for argument in sys.argv[2:])
    asyncio.run(serve(sys.argv[1], {node: int(port) for node, port in port_arguments}))
