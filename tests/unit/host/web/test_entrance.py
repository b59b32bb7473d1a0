"""Tests of a server's connection limits, and of which connection is dropped to admit a new one."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Iterator

import pytest
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from quorate.host.web import entrance as entrances
from quorate.host.web.access import network_of
from quorate.host.web.entrance import LimitedListener, mark_authenticated
from quorate.host.web.server import bind, make_server
from tests.waiting import PATIENCE_SECONDS


def is_open(connection: socket.socket) -> bool:
    connection.setblocking(False)
    try:
        return connection.recv(1) != b""
    except BlockingIOError:
        return True


class Door:
    def __init__(self, entrance: LimitedListener) -> None:
        self.entrance = entrance
        self.kept: list[socket.socket] = []

    def come(self, client: str = "", source: str = "127.0.0.1") -> socket.socket:
        """Open a connection, and mark it as authenticated if `client` is given."""
        connection = socket.create_connection(self.entrance.getsockname(), source_address=(source, 0))
        accepted, address = self.entrance.accept()
        self.kept += [connection, accepted]
        if client:
            self.entrance.set_client(address, client)
        return connection


@contextlib.contextmanager
def door(most: int, each: int = 0) -> Iterator[Door]:
    with bind("127.0.0.1", 0, most, each) as entrance:
        entrance.setblocking(True)
        instance = Door(entrance)
        yield instance
        for connection in instance.kept:
            connection.close()


def test_each_address_has_its_own_limit() -> None:
    with door(8, 2) as entrance:
        clients = [entrance.come(source=source) for source in ("127.0.0.1", "127.0.0.2", "127.0.0.1", "127.0.0.1")]
        assert [is_open(client) for client in clients] == [False, True, True, True]


def test_an_authenticated_client_survives_anonymous_ones_from_the_same_address() -> None:
    with door(8, 4) as entrance:
        root = entrance.come("root")
        strangers = [entrance.come() for _ in range(50)]
        late = entrance.come("anna")
        assert is_open(root) and is_open(late)
        assert [is_open(connection) for connection in strangers] == [False] * 47 + [True] * 3


def test_authenticated_clients_leave_room_for_new_ones_and_the_busiest_is_dropped() -> None:
    with door(8) as entrance:
        root = entrance.come("root")
        busy = [entrance.come("busy") for _ in range(7)]
        fresh = [entrance.come() for _ in range(3)]
        assert is_open(root)
        assert [is_open(connection) for connection in busy] == [False] * 2 + [True] * 5
        assert [is_open(connection) for connection in fresh] == [False, True, True]


def test_many_addresses_of_one_network_push_nobody_out(monkeypatch: pytest.MonkeyPatch) -> None:
    """With IPv6, one machine has practically unlimited addresses."""
    monkeypatch.setattr(entrances, "network_of", lambda host: host if host == "127.0.0.1" else "2001:db8::")
    with door(8) as entrance:
        honest = entrance.come()
        crowd = [entrance.come(source=f"127.0.0.{number}") for number in range(2, 40)]
        assert is_open(honest) and [is_open(connection) for connection in crowd] == [False] * 31 + [True] * 7


def test_a_connection_with_a_pending_request_is_kept_until_it_is_answered() -> None:
    with door(8, 4) as entrance:
        active = entrance.come()
        entrance.entrance.on_request_head(active.getsockname())
        silent = [entrance.come() for _ in range(20)]
        assert is_open(active) and [is_open(connection) for connection in silent] == [False] * 17 + [True] * 3
        entrance.entrance.on_response_sent(active.getsockname())
        entrance.come()
        assert not is_open(active)


def test_endless_requests_do_not_push_out_a_new_connection() -> None:
    with door(8, 4) as entrance:
        for _ in range(4):
            entrance.entrance.on_request_head(entrance.come().getsockname())
        fresh = entrance.come()
        assert is_open(fresh)
        entrance.entrance.on_request_head(fresh.getsockname())
        entrance.come()
        assert is_open(fresh)


@pytest.mark.parametrize(
    "address, network",
    [
        ("192.0.2.1", "192.0.2.1"),
        ("::ffff:192.0.2.1", "192.0.2.1"),
        ("2001:db8::1:2", "2001:db8::"),
        ("fe80::1%eth0", "fe80::"),
        ("", ""),
    ],
)
def test_anonymous_clients_are_counted_by_network(address: str, network: str) -> None:
    assert network_of(address) == network


async def page(request: Request) -> Response:
    mark_authenticated(request.scope, "anna")
    return PlainTextResponse("hello")


def test_an_idle_connection_is_closed_and_one_with_a_request_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        server = make_server(Starlette(routes=[Route("/", page)]))
        with bind("127.0.0.1", 0, 4) as listening:
            serving = asyncio.create_task(server.serve([listening]))
            active, silent = [await asyncio.open_connection(*listening.getsockname()) for _ in range(2)]
            for _ in range(2):
                active[1].write(b"GET / HTTP/1.1\r\nHost: n1\r\n\r\n")
                assert (await asyncio.wait_for(active[0].readuntil(b"hello"), PATIENCE_SECONDS)).startswith(
                    b"HTTP/1.1 200"
                )
                monkeypatch.setattr(entrances, "SILENCE_TIMEOUT_NS", 0)
                assert await asyncio.wait_for(silent[0].read(), PATIENCE_SECONDS) == b""
            assert [guest.client for guest in listening._open_connections()] == ["anna"]
            for _, writer in (active, silent):
                writer.close()
            server.should_exit = True
            await serving

    asyncio.run(main())


async def slow_page(request: Request) -> Response:
    """Identify the client only after a delay, as the console does when it asks the peer RPC service."""
    await asyncio.sleep(0.1)
    return await page(request)


def test_a_queued_flood_drops_nobody_before_their_request_is_read() -> None:
    async def main() -> None:
        server = make_server(Starlette(routes=[Route("/", slow_page)]))
        with bind("127.0.0.1", 0, 512, 64) as listening, contextlib.ExitStack() as stack:
            active = stack.enter_context(socket.create_connection(listening.getsockname()))
            active.sendall(b"GET / HTTP/1.1\r\nHost: n1\r\n\r\n")
            for _ in range(300):
                stack.enter_context(socket.create_connection(listening.getsockname()))
            serving = asyncio.create_task(server.serve([listening]))
            active.setblocking(False)
            answer = await asyncio.wait_for(asyncio.get_running_loop().sock_recv(active, 65_536), PATIENCE_SECONDS)
            assert answer.startswith(b"HTTP/1.1 200")
            server.should_exit = True
            await serving

    asyncio.run(main())
