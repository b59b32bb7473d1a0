"""Tests of what counts as a healthy response from a web service, using a small server with a fixed reply."""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec
import pytest

from quorate.detector.core.config import WatchedService
from quorate.detector.probes import probe_service

HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n"


def asked(answer: bytes, **wanted: Any) -> tuple[tuple[bool, str], bytes]:
    """Return the result of the probe, and the request that the server received."""
    seen = b""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal seen
        seen = await reader.readuntil(b"\r\n\r\n")
        writer.write(answer)
        writer.close()

    async def main() -> tuple[bool, str]:
        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        async with server:
            service = WatchedService(name="web", kind="http", port=server.sockets[0].getsockname()[1])
            return await probe_service(msgspec.structs.replace(service, **wanted), "127.0.0.1", 30)

    return asyncio.run(main()), seen


@pytest.mark.parametrize(
    ("answer", "wanted", "found"),
    [
        (b"HTTP/1.1 204 No\r\n\r\n", {}, (True, "")),
        (b"HTTP/1.0 200\r\n\r\nwell", {"text": "well"}, (True, "")),
        (b"HTTP/1.1 503 Busy\r\n\r\n", {}, (False, "HTTP status 503")),
        (b"HTTP/1.1 503 Busy\r\n\r\n", {"status": 503}, (True, "")),
        (HEAD + b"Content-Length: 3\r\n\r\nill", {"text": "well"}, (False, "the answer does not contain 'well'")),
        (HEAD + b"Content-Length: 99\r\n\r\nwell", {"text": "well"}, (True, "")),
        (HEAD + b"Transfer-Encoding: chunked\r\n\r\n2\r\nwe\r\n2\r\nll\r\n0\r\n\r\n", {"text": "well"}, (True, "")),
        (b"SSH-2.0-x\r\n\r\n", {}, (False, "the response is not valid HTTP")),
        (b"HTTP/1.1 20x\r\n\r\n", {}, (False, "the response is not valid HTTP")),
        (b"", {}, (False, "the response is not valid HTTP")),
    ],
)
def test_an_answer_is_judged_by_status_and_text(answer: bytes, wanted: dict[str, Any], found: tuple[bool, str]) -> None:
    is_well, why = asked(answer, **wanted)[0]
    assert (is_well, why.partition(": ")[0]) == found


def test_a_malformed_response_is_explained() -> None:
    assert "illegal header" in asked(HEAD + b"Server : x\r\n\r\n")[0][1]


def test_the_request_names_path_and_host() -> None:
    _, request = asked(b"HTTP/1.1 200 OK\r\n\r\n", path="/häll?a=b%20c", host="web.example")
    assert request.startswith(b"GET /h%C3%A4ll?a=b%20c HTTP/1.1\r\n") and b"Host: web.example\r\n" in request
