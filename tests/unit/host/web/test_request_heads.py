"""All our HTTP servers reject request heads that a proxy and a server could parse differently (RFC 9112)."""

from __future__ import annotations

import asyncio

import pytest
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from quorate.host.alerts.answering import Refused
from quorate.host.alerts.receiver import HttpExchange
from quorate.host.web.server import bind, make_server
from tests.waiting import PATIENCE_SECONDS

HOST = b"Host: n1\r\n"
REFUSED = {
    "two-hosts": b"GET / HTTP/1.1\r\nHost: n1\r\nHost: elsewhere.example\r\n\r\n",
    "the-same-host-twice": b"GET / HTTP/1.1\r\nHost: n1\r\nHost: n1\r\n\r\n",
    "no-host": b"GET / HTTP/1.1\r\n\r\n",
    "two-lengths": b"POST / HTTP/1.1\r\n" + HOST + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
    "length-and-chunks": b"POST / HTTP/1.1\r\n"
    + HOST
    + b"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    "unknown-coding": b"POST / HTTP/1.1\r\n" + HOST + b"Transfer-Encoding: gzip\r\n\r\nab",
    "space-before-colon": b"GET / HTTP/1.1\r\nHost : n1\r\n\r\n",
    "zero-byte": b"GET / HTTP/1.1\r\n" + HOST + b"X: a\0b\r\n\r\n",
    "no-target": b"GET elsewhere HTTP/1.1\r\n" + HOST + b"\r\n",
}
REFUSED_HERE = {
    "two-tokens": b"GET / HTTP/1.1\r\n" + HOST + b"Authorization: Bearer a\r\nAuthorization: Bearer b\r\n\r\n",
    "folded-line": b"GET / HTTP/1.1\r\n" + HOST + b"X: a\r\n b\r\n\r\n",
    "another-version": b"GET / HTTP/2.0\r\n" + HOST + b"\r\n",
}


async def page(request: Request) -> Response:
    return PlainTextResponse(f"{request.headers['host']} {sorted(request.cookies)}")


def answered(raw: bytes) -> tuple[int, str]:
    """Return the status and body of the reply from the server behind the console, metrics, lock service and witness."""

    async def main() -> bytes:
        server = make_server(Starlette(routes=[Route("/", page, methods=["GET", "POST"])]))
        with bind("127.0.0.1", 0, 4) as listening:
            serving = asyncio.create_task(server.serve([listening]))
            reader, writer = await asyncio.open_connection(*listening.getsockname())
            writer.write(raw)
            head = await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), PATIENCE_SECONDS)
            length = next(
                int(line.split(b":")[1]) for line in head.splitlines() if line.lower().startswith(b"content-length")
            )
            body = await reader.readexactly(length)
            writer.close()
            server.should_exit = True
            await serving
        return head + body

    answer = asyncio.run(main()).decode()
    return int(answer.split()[1]), answer.partition("\r\n\r\n")[2]


@pytest.mark.parametrize("raw", (REFUSED | REFUSED_HERE).values(), ids=(REFUSED | REFUSED_HERE).keys())
def test_an_ambiguous_request_is_refused(raw: bytes) -> None:
    assert answered(raw)[0] == 400


def test_the_refusal_says_what_is_wrong() -> None:
    assert answered(REFUSED["two-hosts"])[1] == "This request has 2 headers `Host`: send one."
    assert answered(REFUSED["no-host"])[1] == "This request has no header `Host`: HTTP/1.1 wants one."


def test_an_absolute_url_overrides_the_host_header() -> None:
    assert answered(b"GET http://elsewhere.example:81/ HTTP/1.1\r\n" + HOST + b"\r\n") == (
        200,
        "elsewhere.example:81 []",
    )


def test_requests_of_proxies_and_old_clients_are_answered() -> None:
    assert answered(b"GET / HTTP/1.1\r\n" + HOST + b"Cookie: a=1\r\nCookie: b=2\r\n\r\n") == (200, "n1 ['a', 'b']")
    assert answered(b"GET / HTTP/1.0\r\n" + HOST + b"\r\n")[0] == 200


@pytest.mark.parametrize("raw", REFUSED.values(), ids=REFUSED.keys())
def test_the_receiver_of_answers_refuses_them_too(raw: bytes) -> None:
    with pytest.raises(Refused) as caught:
        HttpExchange().receive_data(raw)
    assert caught.value.status == 400
