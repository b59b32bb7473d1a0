"""An HTTP server based on uvicorn, for a process that may run several.

It limits the size and duration of requests, installs no signal handlers, and reloads its certificate when that is
renewed.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
from collections.abc import Callable, Iterator, MutableMapping
from functools import partial
from typing import Any

import httptools
import uvicorn
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from quorate.host.arbiters import tls

from .entrance import LimitedListener, attach_listeners
from .entrance import bind as bind
from .entrance import limit_listener as limit_listener

# The head of a request is limited in size and time, which bounds what an anonymous client can make the server hold per
# connection. A head that a proxy in front of the server could interpret differently is refused (RFC 9112, 3.2 and
# 11.2), in most cases by the parser.


HEAD_BYTES_MAX = 16_384
HEAD_SECONDS_MAX = 10.0
# The time allowed for the body, from the end of the head. It is longer than the application's own timeout, so that the
# application can answer first.
BODY_SECONDS_MAX = 15.0
_ABORT_KEY = "cut"  # A key in the ASGI state of a request.
_SINGLE_HEADERS = (b"host", b"authorization")


class AmbiguousRequest(Exception):
    """The head of a request can be interpreted in two ways. The message is sent to the client."""


def abort_connection(scope: MutableMapping[str, Any]) -> None:
    """Abort the connection of this request, because its client is not reading."""
    scope["state"][_ABORT_KEY]()


class BoundedProtocol(HttpToolsProtocol):
    """An HTTP connection that is aborted if the headers or the body of a request do not arrive within the limits.

    This also applies if the request was answered without reading the body.
    """

    _head_bytes = 0
    _is_in_head = True
    _refusal_reason = ""
    _timer: asyncio.TimerHandle | None = None

    def __init__(self, *, listeners: list[LimitedListener], **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self._listeners = listeners

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._begin_head()

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_timer()
        super().connection_lost(exc)

    def on_message_begin(self) -> None:
        super().on_message_begin()
        attach_listeners(self.scope["state"], self._listeners, self.client)
        self.scope["state"][_ABORT_KEY] = self.transport.abort
        self._begin_head()

    def on_headers_complete(self) -> Any:
        try:
            self._check_head()
        except AmbiguousRequest as error:
            self._refusal_reason = str(error)
            raise  # This makes the parser fail.
        for listener in self._listeners:
            listener.on_request_head(self.client)
        if any(name in (b"content-length", b"transfer-encoding") for name, _ in self.headers):
            self._send_quick_ack()
        self._is_in_head = False
        self._start_timer(BODY_SECONDS_MAX)
        return super().on_headers_complete()

    def on_message_complete(self) -> None:
        self._cancel_timer()
        super().on_message_complete()

    def on_response_complete(self) -> None:
        for listener in self._listeners:
            listener.on_response_sent(self.client)
        super().on_response_complete()

    def _send_quick_ack(self) -> None:
        """Make the kernel acknowledge the head of a request at once.

        Many clients send the body separately, and only after the head is acknowledged, which the kernel would delay by
        40 ms.
        """
        if (connection := self.transport.get_extra_info("socket")) is not None:
            with contextlib.suppress(OSError):  # The connection has just closed.
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)

    def _check_head(self) -> None:
        """Check that the head of a request can be interpreted in only one way. Raises AmbiguousRequest."""
        names = [name for name, _ in self.headers]
        for name in _SINGLE_HEADERS:
            if names.count(name) > 1:
                raise AmbiguousRequest(
                    f"This request has {names.count(name)} headers `{name.decode().title()}`: send one."
                )
        version = self.parser.get_http_version()
        if version not in ("1.0", "1.1"):
            raise AmbiguousRequest(f"This server speaks HTTP/1.1, and not HTTP/{version}.")
        if version == "1.1" and b"host" not in names:
            raise AmbiguousRequest("This request has no header `Host`: HTTP/1.1 wants one.")
        if not self.url.startswith((b"/", b"*")) and (url := httptools.parse_url(self.url)).host:
            # The host in an absolute URL overrides the header.
            host = url.host + (b":%d" % url.port if url.port else b"")
            self.headers[:] = [(b"host", host), *(header for header in self.headers if header[0] != b"host")]

    def send_400_response(self, msg: str) -> None:
        super().send_400_response(self._refusal_reason or msg)

    def data_received(self, data: bytes | memoryview) -> None:
        super().data_received(data)
        if self._is_in_head:
            self._head_bytes += len(data)
            if self._head_bytes > HEAD_BYTES_MAX:
                self.transport.abort()

    def _begin_head(self) -> None:
        self._is_in_head = True
        self._head_bytes = 0
        self._start_timer(HEAD_SECONDS_MAX)

    def _start_timer(self, seconds: float) -> None:
        self._cancel_timer()
        self._timer = asyncio.get_running_loop().call_later(seconds, self.transport.abort)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


KEEP_ALIVE_SECONDS = 60
SHUTDOWN_SECONDS = 5
TICKS_PER_SECOND = 10  # The rate at which uvicorn calls `on_tick`.


class WebServer(uvicorn.Server):
    """A web server that reloads renewed certificates.

    `tls_files` are the certificate and key files to watch. `report_error` is called with the reason if renewed files
    cannot be used. `checks_validity_period` says whether their validity period is checked.
    """

    def __init__(
        self,
        config: uvicorn.Config,
        tls_files: tuple[str, str],
        report_error: Callable[[str], None],
        *,
        checks_validity_period: bool,
    ) -> None:
        super().__init__(config)
        self._tls_files = tls_files
        self._report_error = report_error
        self._checks_validity_period = checks_validity_period
        self._file_mtimes: list[int] = []  # The modification times of the certificate and the key.
        self._listeners: list[LimitedListener] = []

    async def serve(self, sockets: list[socket.socket] | None = None) -> None:
        self._listeners = [sock for sock in sockets or () if isinstance(sock, LimitedListener)]
        self.config.http_protocol_class = partial(BoundedProtocol, listeners=self._listeners)  # type: ignore[assignment]
        await super().serve(sockets)

    async def on_tick(self, counter: int) -> bool:
        if counter % TICKS_PER_SECOND == 0:
            for listener in self._listeners:
                listener.close_silent()
            if self.config.ssl is not None:
                self._reload_certificate_if_changed(self.config.ssl)
        return await super().on_tick(counter)

    def _reload_certificate_if_changed(self, context: ssl.SSLContext) -> None:
        try:
            mtimes = [os.stat(path).st_mtime_ns for path in self._tls_files]
            if mtimes != self._file_mtimes:
                self._file_mtimes = mtimes
                tls.renew(context, *self._tls_files, checks_time=self._checks_validity_period)
        except OSError:
            return  # The file is being replaced.
        except tls.TlsError as error:
            self._report_error(f"{error}; until then the previous certificate is used")

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield


def make_server(
    application: Any,  # an ASGI application, for which uvicorn has no type that others share
    context: ssl.SSLContext | None = None,
    tls_files: tuple[str, str] = ("", ""),
    report_error: Callable[[str], None] = lambda text: None,
    *,
    checks_validity_period: bool = True,
) -> WebServer:
    """Create a server for an ASGI application. Without a TLS context it serves plain HTTP."""
    config = uvicorn.Config(
        application,
        loop="asyncio",
        http=BoundedProtocol,
        ws="none",
        interface="asgi3",
        lifespan="off",
        access_log=False,
        log_config=None,
        log_level="error",
        proxy_headers=False,
        server_header=False,
        timeout_keep_alive=KEEP_ALIVE_SECONDS,
        timeout_graceful_shutdown=SHUTDOWN_SECONDS,
    )
    config.load()
    config.ssl = context  # The caller creates the context, so that errors get quorate's own messages.
    config.loaded = True
    return WebServer(config, tls_files, report_error, checks_validity_period=checks_validity_period)
