"""Turns the API's endpoint table into Starlette routes, and the handlers' results into HTTP responses with ETags."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import cache, partial

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route

from ..cluster import Cluster
from ..reading.status import digest
from . import acts, reads
from .openapi import description
from .reads import events
from .row import ROOT, ApiCall, Endpoint, Given, tags_of

ROWS = (*reads.ROWS, *acts.ROWS)


def routes(cluster: Cluster) -> list[BaseRoute]:
    found: list[BaseRoute] = [Route(ROOT + row.path, _endpoint(cluster, row), methods=[row.method]) for row in ROWS]
    return [
        *found,
        Route(f"{ROOT}/events", partial(events, cluster), methods=["GET"]),
        Route(f"{ROOT}/openapi.json", _described, methods=["GET"]),
    ]


async def _described(request: Request) -> Response:
    return _response(request, Given(value=_description()))


@cache
def _description() -> dict[str, object]:
    return description(ROWS)


def _endpoint(cluster: Cluster, row: Endpoint) -> Callable[[Request], Awaitable[Response]]:
    async def endpoint(request: Request) -> Response:
        call = ApiCall(cluster=cluster, visitor=request.state.visitor, request=request)
        return _response(request, await row.handler(call))

    return endpoint


def _response(request: Request, given: Given) -> Response:
    is_xml = isinstance(given.value, bytes)
    etag = f'"{given.etag or digest(given.value)}"'
    headers = {"ETag": etag, "Vary": "Accept"} | ({"Location": given.location} if given.location else {})
    if request.method in ("GET", "HEAD") and etag in tags_of(request.headers.get("if-none-match", "")):
        return Response(status_code=304, headers=headers)
    if given.value is None:
        return Response(status_code=204)
    body = given.value if isinstance(given.value, bytes) else msgspec.json.encode(given.value)
    return Response(body, given.status, headers, reads.XML if is_xml else "application/json")
