"""The etcd gateway: the process that serves etcd clients, such as Patroni, on this node.

It runs without privileges, and reaches the store through a dedicated socket.
"""

from __future__ import annotations

import asyncio
import signal
import socket
from collections.abc import Mapping

from quorate._version import FULL_VERSION
from quorate.host import clock, places
from quorate.host.log import Log
from quorate.host.log_for_others import LogForOthers
from quorate.host.process import unprivileged
from quorate.host.shared_memory.stamp import StampWriter, try_create_stamp
from quorate.host.sockets.listening import ETCD_LISTENER
from quorate.host.web.server import make_server
from quorate.model.access.confinement import Need
from quorate.model.return_codes import EXIT_CONFIGURATION
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.model.store.requests import ETCD_SOCKET_NAME, ETCD_USER

from .application import EtcdApplication, UserAuthorizer
from .entrance import PerUserListener, find_uids
from .link import StoreLink

STAMP_INTERVAL_SECONDS = 0.5


def _keep_stamping(stamp: StampWriter) -> None:
    """Show the supervisor that the event loop runs."""
    stamp.write_timestamp(clock.now())
    asyncio.get_running_loop().call_later(STAMP_INTERVAL_SECONDS, _keep_stamping, stamp)


def format_url(endpoint: tuple[str, int]) -> str:
    """Format an address and a port as a URL."""
    address, port = endpoint
    return f"http://{f'[{address}]' if ':' in address else address}:{port}"


async def serve(
    settings: Settings, paths: places.Places, log: Log, logs: LogForOthers, listening_socket: socket.socket | None
) -> None:
    """Serve until the process receives SIGTERM or SIGINT."""
    assert settings.store.listen is not None
    address = format_url(settings.store.listen)
    users = UserAuthorizer(
        settings.store.key_prefixes,
        lambda user: log.write("warning", "store", {"what": say("store.refused-user", user=user)}),
    )
    link, lease_link = StoreLink(paths.run / ETCD_SOCKET_NAME), StoreLink(paths.run / ETCD_SOCKET_NAME)
    server = make_server(EtcdApplication(settings.node, address, link, lease_link, users))
    allowed_uids = find_uids(settings.store.key_prefixes)
    stamp = try_create_stamp(paths.child_stamp("etcd"), clock.now())
    unprivileged.drop_privileges(ETCD_USER)
    unprivileged.confine("etcd", [Need("run", str(paths.run)), Need("read", "/etc/passwd")], log)
    stop_requested = asyncio.Event()
    loop = asyncio.get_running_loop()
    loop.add_reader(logs.fileno(), logs.take, log)  # The supervisor passes the open log file over `logs`.
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(signal_number, stop_requested.set)
    if stamp is not None:
        _keep_stamping(stamp)
    link_tasks = {asyncio.create_task(link.run()), asyncio.create_task(lease_link.run())}
    server_task = None
    if listening_socket is not None:  # otherwise the supervisor restarts this process when the port is free
        server_task = asyncio.create_task(server.serve([PerUserListener(listening_socket, allowed_uids)]))
        log.write(
            "notice", "started", {"process": f"The store's interface for Patroni at {address}", "version": FULL_VERSION}
        )
    await stop_requested.wait()
    for task in link_tasks:
        task.cancel()  # this ends all watches
    await asyncio.wait(link_tasks)
    if server_task is not None:
        server.should_exit = True
        await server_task


def run(settings: Settings, logs: LogForOthers, sockets: Mapping[str, socket.socket]) -> int:
    """Run the gateway in the forked process, and return its exit status."""
    # Close all other files that were inherited from the supervisor.
    unprivileged.close_inherited_files(logs.fileno(), *(listener.fileno() for listener in sockets.values()))
    log = Log(settings.node, "etcd", settings.log_file)
    try:
        asyncio.run(serve(settings, places.places(settings), log, logs, sockets.get(ETCD_LISTENER)))
    except OSError as error:
        log.write("error", "cannot-start", {"error": f"the store's interface for Patroni: {error}"})
        return EXIT_CONFIGURATION
    return 0
