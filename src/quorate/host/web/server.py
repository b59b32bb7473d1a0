"""One HTTP server of a process that may have several: bounded, without signals of its own, with a certificate that may be renewed."""

from __future__ import annotations

import contextlib
import os
import socket
import ssl
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import uvicorn

from quorate.host.arbiters import tls

from .entrance import Entrance
from .entrance import bind as bind
from .entrance import let_in as let_in
from .protocol import BoundedProtocol

KEEP_ALIVE_SECONDS = 60
END_SECONDS = 5
TICKS_PER_SECOND = 10  # uvicorn's


class Server(uvicorn.Server):
    """A web server that takes up renewed certificates. `files`: certificate and key, whose renewal is noticed. `complain`: told why renewed
    ones cannot be used. `checks_time`: of them."""

    def __init__(self, config: uvicorn.Config, files: tuple[str, str], complain: Callable[[str], None], *, checks_time: bool) -> None:
        super().__init__(config)
        self._files = files
        self._complain = complain
        self._checks_time = checks_time
        self._changed_at: list[int] = []  # certificate and key
        self._entrances: list[Entrance] = []

    async def serve(self, sockets: list[socket.socket] | None = None) -> None:
        self._entrances = [each for each in sockets or () if isinstance(each, Entrance)]
        self.config.http_protocol_class = partial(BoundedProtocol, entrances=self._entrances)  # type: ignore[assignment]
        await super().serve(sockets)

    async def on_tick(self, counter: int) -> bool:
        if counter % TICKS_PER_SECOND == 0:
            for entrance in self._entrances:
                entrance.tend()
            if self.config.ssl is not None:
                self._look_at_certificate(self.config.ssl)
        return await super().on_tick(counter)

    def _look_at_certificate(self, context: ssl.SSLContext) -> None:
        try:
            changed_at = [os.stat(path).st_mtime_ns for path in self._files]
            if changed_at != self._changed_at:
                self._changed_at = changed_at
                tls.renew(context, *self._files, checks_time=self._checks_time)
        except OSError:
            return  # it is being replaced
        except tls.TlsError as error:
            self._complain(f"{error}; until then the former certificate is presented")

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield


def make_server(
    application: Any,  # noqa: ANN401 - an ASGI application, for which uvicorn has no type that others share
    context: ssl.SSLContext | None = None, files: tuple[str, str] = ("", ""), complain: Callable[[str], None] = lambda text: None,
    *, checks_time: bool = True,
) -> Server:  # fmt: skip
    """Make a server for an application. Without a context: plain HTTP."""
    chosen = uvicorn.Config(
        application, loop="asyncio", http=BoundedProtocol, ws="none", interface="asgi3", lifespan="off", access_log=False, log_config=None,
        log_level="error", proxy_headers=False, server_header=False,
        timeout_keep_alive=KEEP_ALIVE_SECONDS, timeout_graceful_shutdown=END_SECONDS,
    )  # fmt: skip
    chosen.load()
    chosen.ssl = context  # made by the caller, so that its mistakes are told in our words
    chosen.loaded = True
    return Server(chosen, files, complain, checks_time=checks_time)
