"""The etcd gateway: the process that serves etcd clients, such as Patroni, on this node.

It runs without privileges, and reaches the store through a dedicated socket.
"""

from __future__ import annotations

import asyncio
import signal
import socket
from collections.abc import Mapping

from quorate import __version__
from quorate.host import places, unprivileged
from quorate.host.listening import ETCD
from quorate.host.log import Log
from quorate.host.log_for_others import LogForOthers
from quorate.host.web.server import make_server
from quorate.model.confinement import Need
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.store.requests import ETCD_SOCKET_NAME, ETCD_USER

from .application import Application, Users
from .entrance import UserEntrance, find_uids
from .link import StoreLink

EXIT_CONFIGURATION = 78


def address_of(place: tuple[str, int]) -> str:
    """Format an address and a port as a URL."""
    address, port = place
    return f"http://{f'[{address}]' if ':' in address else address}:{port}"


async def serve(
    chosen: Settings, where: places.Places, log: Log, logs: LogForOthers, listening: socket.socket | None
) -> None:
    """Serve until the process receives SIGTERM or SIGINT."""
    assert chosen.store.listen is not None
    address = address_of(chosen.store.listen)
    users = Users(
        chosen.store.allow, lambda user: log.write("warning", "store", {"what": say("store.refused-user", user=user)})
    )
    link, lease_link = StoreLink(where.run / ETCD_SOCKET_NAME), StoreLink(where.run / ETCD_SOCKET_NAME)
    server = make_server(Application(chosen.node, address, link, lease_link, users))
    allowed = find_uids(chosen.store.allow)
    unprivileged.give_up(ETCD_USER)
    unprivileged.confine("etcd", [Need("run", str(where.run)), Need("read", "/etc/passwd")], log)
    ended = asyncio.Event()
    loop = asyncio.get_running_loop()
    loop.add_reader(logs.fileno(), logs.take, log)
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, ended.set)
    linked = {asyncio.create_task(link.run()), asyncio.create_task(lease_link.run())}
    served = None
    if listening is not None:  # otherwise the supervisor restarts this process when the port is free
        served = asyncio.create_task(server.serve([UserEntrance(listening, allowed)]))
        log.write(
            "notice", "started", {"process": f"The store's interface for Patroni at {address}", "version": __version__}
        )
    await ended.wait()
    for task in linked:
        task.cancel()  # this ends all watches
    await asyncio.wait(linked)
    if served is not None:
        server.should_exit = True
        await served


def run(chosen: Settings, logs: LogForOthers, sockets: Mapping[str, socket.socket]) -> int:
    """Run the gateway in the forked process, and return its exit status."""
    unprivileged.let_go(logs.fileno(), *(each.fileno() for each in sockets.values()))
    log = Log(chosen.node, "etcd", chosen.log_file)
    try:
        asyncio.run(serve(chosen, places.places(chosen), log, logs, sockets.get(ETCD)))
    except OSError as error:
        log.write("error", "cannot-start", {"error": f"the store's interface for Patroni: {error}"})
        return EXIT_CONFIGURATION
    return 0
