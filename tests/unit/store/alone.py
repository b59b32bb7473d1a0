"""An in-memory store that runs on a single node, and its etcd-compatible front end, served on loopback in a thread."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import http.client
import json
import os
import pwd
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from quorate.host import clock
from quorate.host.web.server import bind, make_server
from quorate.model.ids import SECOND
from quorate.model.store.entries import StoreSnapshot
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.machine import TICK_NS, Store
from quorate.store.etcd.application import EtcdApplication, UserAuthorizer
from quorate.store.etcd.link import StoreLink
from quorate.store.programs import ClientServer

ME = pwd.getpwuid(os.getuid()).pw_name


class Alone:
    """A store without its peer. `node` is its state machine, and disk writes complete immediately."""

    def __init__(self, image: StoreSnapshot = StoreSnapshot()) -> None:
        self.node = Store("n1", "n2", "b1", "d1", image, None, seed=7, now=clock.now())
        self.programs = ClientServer(self.node, "n2", self.happens, lambda request, writer: None)

    def open(self) -> None:
        self.happens(ev.ManagerReport(boot="b2", is_off=True, may_fail_over=True))
        self.happens(ev.DataLossAccepted(at_ms=1_000))

    def happens(self, event: ev.Event) -> None:
        for effect in self.node.handle(event, clock.now()):
            match effect:
                case fx.AppendToJournal() | fx.RewriteStoreFiles():
                    self.happens(ev.WriteCompleted(effect.write_number))
                case fx.AnswerClient():
                    self.programs.send_reply(effect.request_number, effect.reply)
                case fx.ChangesCommitted():
                    self.programs.on_changed(effect.events)
                case fx.StateReplaced():
                    self.programs.reset_watches()
                case _:
                    pass
        if self.node.closed_reason:
            self.programs.end_watches_on_close()


class Client:
    """A minimal etcd client. It base64-encodes keys and values, and sends a body of bytes unchanged."""

    def __init__(self, port: int) -> None:
        self.port = port

    def ask(
        self, path: str, body: Any = None, method: str = "POST", headers: dict[str, str] | None = None
    ) -> tuple[int, Any]:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
        try:
            data = body if isinstance(body, bytes) else json.dumps(body or {}).encode()
            connection.request(method, path, data, headers or {})
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read())
        finally:
            connection.close()

    def put(self, key: str, value: str = "", **more: object) -> tuple[int, Any]:
        return self.ask("/v3/kv/put", {"key": coded(key), "value": coded(value), **more})

    def read(self, key: str, end: str = "", **more: object) -> dict[str, str]:
        status, answer = self.ask("/v3/kv/range", {"key": coded(key), "range_end": coded(end), **more})
        assert status == 200, answer
        return {plain(row["key"]): plain(row.get("value", "")) for row in answer.get("kvs", ())}

    @contextmanager
    def watch(self, key: str, end: str = "", since: int = 0) -> Iterator[Iterator[Any]]:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=20)
        wanted = {"key": coded(key), "range_end": coded(end), "start_revision": str(since), "filters": []}
        try:
            connection.request("POST", "/v3/watch", json.dumps({"create_request": wanted}))
            answer = connection.getresponse()
            assert answer.status == 200, answer.read()
            yield (json.loads(line)["result"] for line in answer)
        finally:
            connection.close()


def coded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def plain(text: str) -> str:
    return base64.b64decode(text).decode()


@contextmanager
def served(store: Alone, directory: Path, allow: dict[str, str] | None = None) -> Iterator[Client]:
    """Serve the store and yield a client. By default, `allow` gives the current user all keys that begin with "/"."""
    begun = threading.Event()
    made: list[tuple[asyncio.AbstractEventLoop, asyncio.Event, int]] = []

    async def serve() -> None:
        ended = asyncio.Event()
        inner = await asyncio.start_unix_server(partial(store.programs.serve, is_etcd=True), str(directory / "store"))
        listening = bind("127.0.0.1", 0, 512)
        port = listening.getsockname()[1]
        link, lease_link = StoreLink(directory / "store"), StoreLink(directory / "store")
        server = make_server(
            EtcdApplication(
                "n1",
                f"http://127.0.0.1:{port}",
                link,
                lease_link,
                UserAuthorizer(allow or {ME: "/"}, lambda user: None),
            )
        )
        linked = {asyncio.create_task(link.run()), asyncio.create_task(lease_link.run())}
        served = asyncio.create_task(server.serve([listening]))
        made.append((asyncio.get_running_loop(), ended, port))
        begun.set()
        while not ended.is_set():
            store.happens(ev.Tick())
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(ended.wait(), TICK_NS / SECOND)
        for task in linked:
            task.cancel()
        server.should_exit = True
        await asyncio.wait({*linked, served})
        inner.close()
        await asyncio.sleep(0.01)  # let the last transports close

    thread = threading.Thread(target=lambda: asyncio.run(serve()))
    thread.start()
    assert begun.wait(60)
    loop, ended, port = made[0]
    try:
        yield Client(port)
    finally:
        loop.call_soon_threadsafe(ended.set)
        thread.join(60)
