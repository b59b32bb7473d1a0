"""The web console's process. It drops root privileges, then serves the pages, the API and the metrics to authenticated
users.

The supervisor (the parent of the node's processes) forks it if `[console]` in quorate.toml enables it, and passes it
the listening sockets, which outlive it. No other process depends on it. Another local process, the *peer RPC service*,
provides its TLS certificate and authenticates its users. `Guard` is the middleware that checks every request.
"""

from __future__ import annotations

import asyncio
import gc
import ipaddress
import signal
import socket
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import TypeVar, cast

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route
from starlette.types import Message, Scope

from quorate._version import FULL_VERSION
from quorate.host import clock, places
from quorate.host.arbiters import tls
from quorate.host.log import Log
from quorate.host.log_for_others import LogForOthers
from quorate.host.places import Places
from quorate.host.process import unprivileged
from quorate.host.sockets.listening import CONSOLE_LISTENER, METRICS_LISTENER
from quorate.host.web import server as web
from quorate.host.web.listed import allowed_routes
from quorate.host.web.methods import allow_header
from quorate.host.web.names import console_names, console_url
from quorate.model.access import table as access
from quorate.model.access.confinement import Need
from quorate.model.access.rules import Role
from quorate.model.cib import acl
from quorate.model.ids import SECOND
from quorate.model.sentences import say
from quorate.model.settings import SerialLink, Settings
from quorate.model.state.console import AUTHORITY_FILE, CERTIFICATE_FILE, USER

from .access import alert_links
from .access.entry import SessionAuthenticator, make_sender
from .access.entry import routes as entry_routes
from .actions.changes import StagedChangeFile
from .api.routes import routes as api
from .cluster import RequestRefused
from .live.connection import ManagerConnection
from .live.workers import Workers
from .manager import LiveCluster
from .metrics.routes import routes as metrics
from .pages.routes import routes as pages
from .web.guard import Guard
from .web.page import refusal_response

CONNECTIONS_MAX = 512
CONNECTIONS_PER_CLIENT_MAX = 64
STAGED_FILE = "console-staged"  # In the state directory.
RETRY_SECONDS = 1.0
HANG_TIMEOUT_SECONDS = 60
GRACE_PERIOD_NS = 15 * SECOND  # How long to retry silently before logging what the console is waiting for.

T = TypeVar("T")


class Console:
    """The console's web servers: one for the pages and the API, and one for the metrics."""

    def __init__(self, settings: Settings, paths: places.Places, log: Log) -> None:
        self._settings = settings
        self._paths = paths
        self._log = log
        self._last_error = ""
        rpc = make_sender(ManagerConnection(paths.console_socket, lambda: None))
        self.authenticator = SessionAuthenticator(rpc, settings.node, is_plain=settings.console.is_plain_http)
        self.host_names = console_names(settings)

    def log_file_error(self, text: str) -> None:
        """Log a problem with a file."""
        self._log.write("error", "internal-error", {"at": f"the console: {text}"})

    def build_application(self, routes: list[BaseRoute]) -> Guard:
        """Return the application, wrapped in the guard. `routes` are those that require a login."""
        login_routes = allowed_routes(
            access.CONSOLE,
            Role.AUTHENTICATED,
            entry_routes(self.authenticator, self._paths.console_dir / AUTHORITY_FILE),
        )
        handlers = {RequestRefused: _on_refused, HTTPException: _on_http_error, Exception: self._on_internal_error}
        return Guard(
            Starlette(routes=[*login_routes, *routes], exception_handlers=handlers),
            self.authenticator,
            self.host_names,
            clock.now,
        )

    async def _on_internal_error(self, request: Request, error: Exception) -> Response:
        self._log.write(
            "error", "internal-error", {"at": f"{request.method} {request.url.path}: {type(error).__name__}: {error}"}
        )
        return refusal_response(
            request,
            RequestRefused(
                500, "internal-error", "The console had an internal error. The log of this node says more.", rc=70
            ),
        )

    async def serve(
        self, sockets: Mapping[str, socket.socket], pages: Guard, metrics: Starlette, log_channel: LogForOthers
    ) -> None:
        """Serve pages and metrics until cancelled. `sockets` has the bound sockets under the keys `CONSOLE_LISTENER`
        and `METRICS_LISTENER`.
        """
        # The supervisor opens the log file, and passes its descriptor over `log_channel`.
        asyncio.get_running_loop().add_reader(log_channel.fileno(), log_channel.take, self._log)
        await asyncio.gather(
            self._serve_pages(sockets.get(CONSOLE_LISTENER), pages),
            self._serve_metrics(sockets.get(METRICS_LISTENER), metrics),
            keep_alive(),
        )

    async def _serve_pages(self, bound_socket: socket.socket | None, pages: Guard) -> None:
        if bound_socket is None:
            return
        path = str(self._paths.console_dir / CERTIFICATE_FILE)
        context = (
            None
            if self.authenticator.is_plain
            else await self._retry(lambda: tls.server_context(path, path, checks_time=False))
        )
        self._log.write("notice", "started", {"process": f"The console at {self.base_url}", "version": FULL_VERSION})
        # `limit_listener` wraps the socket to enforce the connection limits.
        listener = web.limit_listener(bound_socket, CONNECTIONS_MAX, CONNECTIONS_PER_CLIENT_MAX)
        await web.make_server(pages, context, (path, path), self._log_start_error, checks_validity_period=False).serve(
            [listener]
        )

    async def _serve_metrics(self, bound_socket: socket.socket | None, metrics: Starlette) -> None:
        if bound_socket is not None:
            await web.make_server(metrics).serve(
                [web.limit_listener(bound_socket, CONNECTIONS_MAX, CONNECTIONS_PER_CLIENT_MAX)]
            )

    async def _retry(self, attempt: Callable[[], T]) -> T:
        """Call `attempt` until it succeeds. After a grace period, log the reason for the failure once."""
        start_ns = clock.now()
        while True:
            try:
                return attempt()
            except (OSError, tls.TlsError) as error:
                if clock.now() - start_ns > GRACE_PERIOD_NS:  # Until then, the peer RPC service may still be starting.
                    self._log_start_error(str(error))
            await asyncio.sleep(RETRY_SECONDS)

    def _log_start_error(self, text: str) -> None:
        if text != self._last_error:
            self._last_error = text
            self._log.write("error", "cannot-start", {"error": f"the console: {text}"})

    @property
    def base_url(self) -> str:
        """The base URL for links to this console."""
        assert self._settings.console.listen is not None
        return console_url(self._settings, self.host_names[0])


def _peer_console_urls(settings: Settings) -> dict[str, str]:
    """Return the URLs of the other nodes' consoles, assuming that they use the same port and protocol."""
    console_settings = settings.console
    if console_settings.listen is None or not ipaddress.ip_address(console_settings.listen[0]).is_unspecified:
        return {}
    addresses = next((link.addresses for link in settings.links if not isinstance(link, SerialLink)), {})
    return {name: console_url(settings, address) for name, address in addresses.items() if name != settings.node}


async def keep_alive() -> None:
    """Keep resetting an alarm. If the console hangs, SIGALRM kills it and the supervisor restarts it."""
    while True:
        signal.alarm(HANG_TIMEOUT_SECONDS)
        await asyncio.sleep(HANG_TIMEOUT_SECONDS / 6)


async def _on_refused(request: Request, error: Exception) -> Response:
    assert isinstance(error, RequestRefused)
    return refusal_response(request, error)


async def _on_http_error(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    if error.status_code == 404:
        return refusal_response(request, RequestRefused(404, "no-such-page", say("entry.no-page"), rc=105))
    response = refusal_response(
        request,
        RequestRefused(error.status_code, "not-so", f"{HTTPStatus(error.status_code).phrase}: {request.method}."),
    )
    if error.status_code == 405:
        response.headers["Allow"] = allow_header(request)
    return response


async def _warm_up(pages: Guard) -> None:
    """Trigger all lazy imports now, because the unprivileged user may be unable to read the files later."""

    async def receive() -> Message:
        return {"type": "http.request", "body": b"", "more_body": False}

    async def send(message: Message) -> None:
        return None

    for path in ("/static/page.css", "/"):
        scope: Scope = {
            "type": "http",
            "method": "GET",
            "scheme": "http",
            "path": path,
            "query_string": b"",
            "http_version": "1.1",
            "headers": [(b"host", b"localhost")],
            "server": ("", 0),
            "client": None,
            "root_path": "",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
        }
        await pages(scope, receive, send)
    await asyncio.to_thread(int)


def run(settings: Settings, log_channel: LogForOthers, sockets: Mapping[str, socket.socket]) -> int:
    """Run the console in a child of the supervisor. It exits when its parent does, or on a signal."""
    # the loaded objects are never freed, and scanning them would only cause shared pages to be copied
    gc.freeze()
    gc.enable()
    # `close_inherited_files` closes every file that was inherited from the supervisor, except those listed.
    unprivileged.close_inherited_files(log_channel.fileno(), *(listener.fileno() for listener in sockets.values()))
    paths = places.places(settings)
    log = Log(settings.node, "console", settings.log_file)
    console = Console(settings, paths, log)
    workers = Workers()
    store = StagedChangeFile(paths.state_dir / STAGED_FILE, console.log_file_error)
    routes, metrics = build_routes(console.authenticator, settings, paths, _peer_console_urls(settings), store, workers)
    pages = console.build_application(routes)
    asyncio.run(_warm_up(pages))
    try:
        unprivileged.drop_privileges(USER, paths.console_dir)
    except OSError as error:
        log.write("error", "cannot-start", {"error": f"the console: root privileges cannot be dropped: {error}"})
        while True:  # Wait until the settings change. A restart would fail in the same way.
            signal.pause()
    # the paths that the process may still use under SELinux or AppArmor
    allowed_paths = [
        Need("run", str(paths.run)),
        Need("run", str(paths.console_dir)),
        Need("read", str(places.config_path(None))),
    ]
    unprivileged.confine("console", [*allowed_paths, Need("state", str(paths.state_dir), store.descriptor)], log)
    workers.start()
    asyncio.run(console.serve(sockets, pages, Starlette(routes=metrics), log_channel))
    return 0


def build_routes(
    authenticator: SessionAuthenticator,
    settings: Settings,
    paths: Places,
    console_urls: dict[str, str],
    store: StagedChangeFile | None = None,
    workers: Workers | None = None,
) -> tuple[list[BaseRoute], list[BaseRoute]]:
    """Return the routes that require a login, and the routes for Prometheus.

    `console_urls` has the URLs of the other nodes' consoles. `store` persists staged changes.
    """
    cluster = LiveCluster(
        paths.console_socket, console_urls=console_urls, settings=settings, store=store, workers=workers
    )
    metrics_routes = metrics(cluster, settings)
    alert_routes = alert_links.routes(authenticator, cluster, paths.console_socket)
    routes = [*alert_routes, *map(_restrict_to_root, metrics_routes), *api(cluster), *pages(cluster)]
    return allowed_routes(access.CONSOLE, Role.AUTHENTICATED, routes), allowed_routes(
        access.METRICS, Role.OTHER, metrics_routes
    )


def _restrict_to_root(route: BaseRoute) -> BaseRoute:
    """Restrict a metrics route to root and hacluster, because metrics show the whole cluster regardless of ACLs."""
    assert isinstance(route, Route)
    endpoint = route.endpoint

    async def root_only_endpoint(request: Request) -> Response:
        if request.state.visitor.user not in acl.UNRESTRICTED_USERS:  # `visitor` is the authenticated user
            text = "The metrics show the whole cluster, so only root and hacluster see them here."
            raise RequestRefused(403, "insufficient-priv", text, rc=4)
        return cast(Response, await endpoint(request))

    return Route(route.path, root_only_endpoint)
