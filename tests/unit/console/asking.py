"""Call an ASGI application directly, without a server."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from typing import Any

import msgspec
from starlette.types import ASGIApp, Message

from tests.waiting import PATIENCE_SECONDS


class Answer(msgspec.Struct, frozen=True):
    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def text(self) -> str:
        return self.body.decode()

    @property
    def json(self) -> Any:
        return json.loads(self.body)


def scope_of(method: str, path: str, headers: Mapping[str, str], scheme: str = "https") -> dict[str, Any]:
    path, _, query = path.partition("?")
    given = {"host": "n1:7480", **{name.lower(): value for name, value in headers.items()}}
    return {
        "type": "http",
        "asgi": {"version": "3.0", "spec_version": "2.3"},
        "http_version": "1.1",
        "method": method,
        "scheme": scheme,
        "path": path,
        "raw_path": path.encode(),
        "query_string": query.encode(),
        "root_path": "",
        "headers": [(name.encode(), value.encode()) for name, value in given.items()],
        "client": ("10.0.0.9", 50_000),
        "server": ("10.0.0.1", 7480),
    }


async def asked(
    app: ASGIApp, method: str, path: str, *, headers: Mapping[str, str] | None = None, body: bytes = b""
) -> Answer:
    """Send one request and return the whole response. Content-Length is set from `body` unless `headers` override
    it.
    """
    head: Message = {}
    pieces: list[bytes] = []
    waiting: list[Message] = [{"type": "http.request", "body": body, "more_body": False}]
    default_headers = {"content-length": str(len(body))} if body else {}

    async def receive() -> Message:
        if waiting:
            return waiting.pop()
        await asyncio.Event().wait()
        raise AssertionError

    async def send(message: Message) -> None:
        if message["type"] == "http.response.start":
            head.update(message)
        else:
            pieces.append(message.get("body", b""))

    async with asyncio.timeout(PATIENCE_SECONDS):
        await app(scope_of(method, path, default_headers | dict(headers or {})), receive, send)
    response_headers = {name.decode(): value.decode() for name, value in head["headers"]}
    return Answer(head["status"], response_headers, b"".join(pieces))


def ask(app: ASGIApp, method: str, path: str, *, headers: Mapping[str, str] | None = None, body: bytes = b"") -> Answer:
    return asyncio.run(asked(app, method, path, headers=headers, body=body))
