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
from . import actions, configuration, reads
from .endpoint import API_ROOT, ApiCall, ApiResult, Endpoint, parse_etags
from .openapi import openapi_document
from .reads import on_get_events

ENDPOINTS = (*reads.ENDPOINTS, *actions.ENDPOINTS, *configuration.ENDPOINTS)


def routes(cluster: Cluster) -> list[BaseRoute]:
    table_routes: list[BaseRoute] = [
        Route(API_ROOT + endpoint.path, _make_route_handler(cluster, endpoint), methods=[endpoint.method])
        for endpoint in ENDPOINTS
    ]
    return [
        *table_routes,
        Route(f"{API_ROOT}/events", partial(on_get_events, cluster), methods=["GET"]),
        Route(f"{API_ROOT}/openapi.json", _on_get_openapi, methods=["GET"]),
    ]


async def _on_get_openapi(request: Request) -> Response:
    return _response(request, ApiResult(value=_cached_openapi_document()))


@cache
def _cached_openapi_document() -> dict[str, object]:
    return openapi_document(ENDPOINTS)


def _make_route_handler(cluster: Cluster, endpoint: Endpoint) -> Callable[[Request], Awaitable[Response]]:
    async def on_request(request: Request) -> Response:
        # `visitor` is the authenticated user
        call = ApiCall(cluster=cluster, principal=request.state.visitor, request=request)
        return _response(request, await endpoint.handler(call))

    return on_request


def _response(request: Request, result: ApiResult) -> Response:
    is_xml = isinstance(result.value, bytes)
    etag = f'"{result.etag or digest(result.value)}"'
    headers = {"ETag": etag, "Vary": "Accept"} | ({"Location": result.location} if result.location else {})
    if request.method in ("GET", "HEAD") and etag in parse_etags(request.headers.get("if-none-match", "")):
        return Response(status_code=304, headers=headers)
    if result.value is None:
        return Response(status_code=204)
    body = result.value if isinstance(result.value, bytes) else msgspec.json.encode(result.value)
    return Response(body, result.status, headers, reads.XML if is_xml else "application/json")
