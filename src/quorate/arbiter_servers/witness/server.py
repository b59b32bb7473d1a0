"""The process of `quorate-witness`, the third party that decides which partition of a split cluster continues.

It serves the nodes and runs fence agents, and exits cleanly on a signal or a store failure. Its *grant* (the right to
continue) is a lock of the lock service, whose code it reuses.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
from collections.abc import Callable
from pathlib import Path

from quorate.arbiter_servers.lock_service.server import enter_confinement, http_server, log_line, server_tls_context
from quorate.arbiter_servers.lock_service.service import LockService, LockServiceMetrics
from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore
from quorate.arbiter_servers.lock_service.store import StoreError, run_directory
from quorate.host.process import confinement
from quorate.host.web.server import SHUTDOWN_SECONDS, bind
from quorate.model import words

from .api import WitnessApi
from .config import WitnessConfig
from .power import AgentRunner, ForkedAgentRunner
from .record import AuditLog


async def serve(
    configuration: WitnessConfig,
    on_started: Callable[[str, int], None] | None = None,
    forked_runner: ForkedAgentRunner | None = None,
) -> int:
    """Serve until SIGTERM or SIGINT (exit status 0), or until a failure (1).

    `on_started` receives the address and the port once the witness listens. With a `forked_runner`, which runs the
    fence agents in a separate process, the witness is confined by SELinux or AppArmor. Raises `StoreError`, `OSError`
    and `tls.TlsError` if it cannot start.
    """
    words.table("english", "witness")  # At the first split, an installer may just be replacing this module.
    context = server_tls_context(configuration.listen)
    lock_service_config = configuration.as_lock_service()
    listener = bind(configuration.listen.address, configuration.listen.port, lock_service_config.connections_max)
    metrics = LockServiceMetrics()
    try:
        store = SqliteStore(Path(configuration.state_dir), run_directory=run_directory())
        if forked_runner is not None or not confinement.is_wanted():
            enter_confinement("witness", lock_service_config)
        try:
            service = LockService(store, lock_service_config, metrics)
            audit_log = AuditLog(Path(configuration.state_dir))
        except (StoreError, OSError):
            store.close()
            raise
        agent_runner = forked_runner or AgentRunner()
        agent_runner_task = asyncio.create_task(agent_runner.run_until_failure())
        witness_api = WitnessApi(configuration, service, metrics, audit_log, log_line, agent_runner)
        server = http_server(witness_api.application(), lock_service_config, context)
        stop_requested = asyncio.Event()
        for signal_number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(signal_number, stop_requested.set)
        request_task = asyncio.create_task(service.run())
        maintenance_task = asyncio.create_task(service.maintain_store(lambda text: log_line("warning", text)))
        server_task = asyncio.create_task(server.serve([listener]))
        address, port = listener.getsockname()[:2]
        log_line("info", f"listening on {'https' if context else 'http'}://{address}:{port}")
        if service.remaining_settling_ms():
            log_line(
                "notice",
                f"nothing new is granted for {service.remaining_settling_ms()} ms: grants from before the start may still be valid",
            )
        if on_started is not None:
            on_started(address, port)
        stop_task = asyncio.create_task(stop_requested.wait())
        finished_tasks, _ = await asyncio.wait(
            [stop_task, request_task, server_task, agent_runner_task], return_when=asyncio.FIRST_COMPLETED
        )
        server.should_exit = True
        stop_task.cancel()
        await witness_api.close()
        await asyncio.wait([server_task], timeout=SHUTDOWN_SECONDS + 1)
        for task in (request_task, maintenance_task, server_task, agent_runner_task):
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task
        await service.close()
        if service.fatal_error.done():
            log_line("critical", str(service.fatal_error.result()))
            return 1
        if agent_runner_task in finished_tasks:
            log_line("critical", agent_runner_task.result())
        return 0 if stop_task in finished_tasks else 1
    finally:
        listener.close()
