"""The process of the witness. It serves the nodes and runs fence agents, and exits cleanly on a signal or a store
failure.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
from collections.abc import Callable
from pathlib import Path

from quorate.arbiter_servers.lock_service.server import confine, http_server, say, server_context
from quorate.arbiter_servers.lock_service.service import LockService, Metrics
from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore
from quorate.arbiter_servers.lock_service.store import StoreError, run_directory
from quorate.host import confinement
from quorate.host.web.server import END_SECONDS, bind

from .api import WitnessInterface
from .config import WitnessConfig
from .power import Switchboard, Switches
from .record import AuditLog


async def serve(
    configuration: WitnessConfig,
    started: Callable[[str, int], None] | None = None,
    switchboard: Switchboard | None = None,
) -> int:
    """Serve until SIGTERM or SIGINT (exit status 0), or until a failure (1).

    `on_started` receives the address and the port once the witness listens. With a `switchboard`, which runs the fence
    agents in a separate process, the witness is confined. Raises `StoreError`, `OSError` and `tls.TlsError` if it
    cannot start.
    """
    context = server_context(configuration.listen)
    locks = configuration.as_lock_service()
    listening = bind(configuration.listen.address, configuration.listen.port, locks.connections_max)
    metrics = Metrics()
    try:
        store = SqliteStore(Path(configuration.state_dir), run_directory=run_directory())
        if switchboard is not None or not confinement.is_wanted():
            confine("witness", locks)
        try:
            service = LockService(store, locks, metrics)
            record = AuditLog(Path(configuration.state_dir))
        except (StoreError, OSError):
            store.close()
            raise
        switches = switchboard or Switches()
        switching = asyncio.create_task(switches.run())
        interface = WitnessInterface(configuration, service, metrics, record, say, switches)
        server = http_server(interface.application(), locks, context)
        asked_to_end = asyncio.Event()
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, asked_to_end.set)
        deciding = asyncio.create_task(service.run())
        tending = asyncio.create_task(service.tend(lambda text: say("warning", text)))
        serving = asyncio.create_task(server.serve([listening]))
        address, port = listening.getsockname()[:2]
        say("info", f"listening on {'https' if context else 'http'}://{address}:{port}")
        if service.settling_ms():
            say(
                "notice",
                f"nothing new is granted for {service.settling_ms()} ms: grants from before the start may be out",
            )
        if started is not None:
            started(address, port)
        ending = asyncio.create_task(asked_to_end.wait())
        done, _ = await asyncio.wait([ending, deciding, serving, switching], return_when=asyncio.FIRST_COMPLETED)
        server.should_exit = True
        ending.cancel()
        await interface.close()
        await asyncio.wait([serving], timeout=END_SECONDS + 1)
        for task in (deciding, tending, serving, switching):
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task
        await service.close()
        record.close()
        if service.failed.done():
            say("critical", str(service.failed.result()))
            return 1
        if switching in done:
            say("critical", switching.result())
        return 0 if ending in done else 1
    finally:
        listening.close()
