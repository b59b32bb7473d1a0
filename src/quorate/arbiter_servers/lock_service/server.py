"""The process of the lock service `quorate-arbiter`. It serves both HTTP interfaces (JSON and plain text) from one
event loop, and exits cleanly on a signal or a store failure.

The witness (`quorate-witness`) is built on the lock service, and shares the helpers in this module. *Confinement* means
running under an SELinux or AppArmor policy.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
import socket
import ssl
import sys
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from starlette.applications import Starlette

from quorate.base.timestamps import timestamp
from quorate.host.arbiters import tls
from quorate.host.log import is_read_by_journal
from quorate.host.process import confinement
from quorate.host.web.server import SHUTDOWN_SECONDS, WebServer, make_server
from quorate.host.web.server import bind as bind
from quorate.model.access.confinement import Need
from quorate.model.text.escaping import escape_one_line

from . import api
from .config import ArbiterConfig, ListenConfig
from .service import LockService, LockServiceMetrics
from .store import LockStore, StoreError, run_directory

# `host/process/confinement` tests access to the paths from this function before it confines the process.


def required_paths(configuration: ArbiterConfig, runtime_directory: Path | None) -> Iterator[Need]:
    """Yield the files and directories that the confined service needs.

    They include certificates and passwords, because those are read again when they are renewed.
    """
    files = [configuration.listen.certificate, configuration.listen.key]
    if configuration.store == "etcd":
        etcd = configuration.etcd
        files += [etcd.authority, etcd.certificate, etcd.key, etcd.password_file, "/etc/hosts", "/etc/resolv.conf"]
    else:
        yield Need("store", configuration.state_dir)
    yield from (Need("read", file) for file in files if file)
    if runtime_directory is not None:
        yield Need("store", str(runtime_directory))


EXIT_STORE_TAKEN = 108  # Pacemaker's "already exists"; systemd does not restart the service then
_SYSLOG_PRIORITIES = {"critical": 2, "error": 3, "warning": 4, "notice": 5, "info": 6}


def log_line(severity: str, text: str) -> None:
    """Write one line to standard error, with a priority prefix if the systemd journal reads it."""
    prefix = (
        f"<{_SYSLOG_PRIORITIES[severity]}>" if is_read_by_journal() else f"{timestamp()} quorate-arbiter {severity}: "
    )
    with contextlib.suppress(
        OSError
    ):  # A log file on a full disk must not stop grants, and there is nowhere to report it.
        sys.stderr.write(f"{prefix}{escape_one_line(text)}\n")
        sys.stderr.flush()


def open_store(configuration: ArbiterConfig) -> LockStore:
    """Open the configured store. Raises `StoreError`."""
    if configuration.store == "etcd":
        from .etcd_store import EtcdStore

        return EtcdStore(configuration.etcd, run_directory=run_directory())
    from .sqlite_store import SqliteStore

    return SqliteStore(Path(configuration.state_dir), run_directory=run_directory())


def server_tls_context(listen: ListenConfig) -> ssl.SSLContext | None:
    """Return the server's TLS context, or None if there is no certificate.

    Raises `tls.TlsError` with one sentence that names the file and the remedy.
    """
    return tls.server_context(listen.certificate, listen.key) if listen.certificate else None


def http_server(application: Starlette, configuration: ArbiterConfig, context: ssl.SSLContext | None) -> WebServer:
    files = configuration.listen.certificate, configuration.listen.key
    return make_server(application, context, files, lambda text: log_line("error", text))


def enter_confinement(role: str, configuration: ArbiterConfig) -> None:
    """Enter the confinement. Call this when the sockets and the store are open, and before the first thread starts."""
    if warning := confinement.enter(role, required_paths(configuration, run_directory())):
        log_line("warning", warning)


async def serve(
    configuration: ArbiterConfig,
    on_started: Callable[[dict[str, tuple[str, int]]], None] | None = None,
    *,
    is_confined: bool = False,
) -> int:
    """Serve until SIGTERM or SIGINT (exit status 0), or until a failure (1 or `EXIT_STORE_TAKEN`).

    `on_started` receives the addresses by interface once the service listens. Raises `StoreError`, `OSError` and
    `tls.TlsError` if it cannot start.
    """
    context = server_tls_context(configuration.listen)
    connections_max = configuration.connections_max
    sockets = {"json": bind(configuration.listen.address, configuration.listen.port, connections_max)}
    try:
        if configuration.plain is not None:
            sockets["plain"] = bind(configuration.plain.address, configuration.plain.port, connections_max)
        metrics = LockServiceMetrics()
        store = open_store(configuration)
        if is_confined:
            enter_confinement("arbiter", configuration)
        try:
            service = LockService(store, configuration, metrics)
        except StoreError:
            store.close()
            raise
        return await _serve(configuration, service, metrics, sockets, context, on_started)
    finally:
        for listener in sockets.values():
            listener.close()


async def _serve(
    configuration: ArbiterConfig,
    service: LockService,
    metrics: LockServiceMetrics,
    sockets: Mapping[str, socket.socket],
    context: ssl.SSLContext | None,
    on_started: Callable[[dict[str, tuple[str, int]]], None] | None,
) -> int:
    servers = {
        "json": http_server(
            api.JsonApi(configuration, service, metrics, log_line).application(), configuration, context
        )
    }
    if configuration.plain is not None:
        servers["plain"] = http_server(
            api.plain_application(configuration.plain, configuration.ttl_max_ms, service, metrics), configuration, None
        )
    stop_requested = asyncio.Event()
    loop = asyncio.get_running_loop()
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(signal_number, stop_requested.set)
    request_task = asyncio.create_task(service.run())
    maintenance_task = asyncio.create_task(service.maintain_store(lambda text: log_line("warning", text)))
    server_tasks = [asyncio.create_task(server.serve([sockets[name]])) for name, server in servers.items()]
    addresses = {name: listener.getsockname()[:2] for name, listener in sockets.items()}
    for name, (address, port) in addresses.items():
        scheme = "https" if name == "json" and context else "http"
        log_line("info", f"{name}: listening on {scheme}://{address}:{port}")
    if service.remaining_settling_ms():
        log_line(
            "notice",
            f"nothing new is granted for {service.remaining_settling_ms()} ms: leases from before the start may still be valid",
        )
    if on_started is not None:
        on_started(addresses)
    stop_task = asyncio.create_task(stop_requested.wait())
    finished_tasks, _ = await asyncio.wait(
        [stop_task, request_task, *server_tasks], return_when=asyncio.FIRST_COMPLETED
    )
    for server in servers.values():
        server.should_exit = True
    stop_task.cancel()
    await asyncio.wait(server_tasks, timeout=SHUTDOWN_SECONDS + 1)
    for task in (request_task, maintenance_task):
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
    for server_task in server_tasks:
        server_task.cancel()
    await service.close()
    if service.fatal_error.done():
        error = service.fatal_error.result()
        log_line("critical", str(error))
        return EXIT_STORE_TAKEN if error.is_taken else 1
    return 0 if stop_task in finished_tasks else 1
