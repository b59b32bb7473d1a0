"""Helpers for calling the console API, shared by test_reads.py and other test files."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

from quorate.console.api.routes import routes
from quorate.console.cluster import Principal, RequestRefused
from quorate.console.manager import LiveCluster
from quorate.console.web.page import refusal_response

from .asking import Answer, asked
from .standing import Standing, live

ROOT = Principal(user="root", scope="configure")


async def _refused(request: Request, error: Exception) -> Response:
    assert isinstance(error, RequestRefused)
    return refusal_response(request, error)


def app(found: LiveCluster, who: Principal = ROOT) -> ASGIApp:
    """Return the API application with every request authenticated as `who`."""
    inner = Starlette(routes=routes(found), exception_handlers={RequestRefused: _refused})

    async def outer(scope: Scope, receive: Receive, send: Send) -> None:
        scope.setdefault("state", {})["visitor"] = who
        await inner(scope, receive, send)

    return outer


def run(standing: Standing, directory: Path, work: Callable[[LiveCluster], Awaitable[Any]]) -> Any:
    async def inner() -> Any:
        async with live(standing, directory) as found:
            return await work(found)

    return asyncio.run(inner())


def get(standing: Standing, directory: Path, path: str, who: Principal = ROOT, **headers: str) -> Answer:
    return run(standing, directory, lambda found: asked(app(found, who), "GET", f"/api/v1{path}", headers=headers))  # type: ignore[no-any-return]
