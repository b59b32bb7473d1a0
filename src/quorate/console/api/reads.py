"""The read-only endpoints of the web console's REST API: the cluster status and its parts, the configuration, and the
event stream.

All parts of the status come from one snapshot and carry its ETag.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import aclosing
from typing import TypeVar

import msgspec
from lxml import etree
from starlette.requests import Request
from starlette.responses import StreamingResponse

from quorate.model.node_names import canonical_name

from ..cluster import Cluster, RequestRefused
from ..reading.incidents import with_descendants
from ..values import Arbiter, Fencing, Incident, Link, Node, Question, Resource, Status, TimeLine, Why
from .endpoint import ApiCall, ApiResult, Endpoint, Handler

T = TypeVar("T")
XML = "application/xml"


def _status_handler(select_part: Callable[[Status, ApiCall], object]) -> Handler:
    """Return a handler that responds with the part of the status that `select_part` selects."""

    async def handler(call: ApiCall) -> ApiResult:
        status = await call.cluster.status(call.principal)
        return ApiResult(value=select_part(status, call), etag=status.etag)

    return handler


def _find_by_name(items: Iterable[T], name_of: Callable[[T], str], name: str, kind: str) -> T:
    for item in items:
        if name_of(item) == name:
            return item
    raise RequestRefused(404, "nosuch", f"There is no {kind} {name}", rc=105)


def _requested_node(status: Status, call: ApiCall) -> Node:
    name = canonical_name(call.path_parameter("node"), (node.name for node in status.nodes))
    return _find_by_name(status.nodes, lambda node: node.name, name, "node")


def _requested_resource(status: Status, call: ApiCall) -> Resource:
    return _find_by_name(
        with_descendants(status.resources), lambda resource: resource.id, call.path_parameter("resource"), "resource"
    )


async def _on_get_placement_explanation(call: ApiCall) -> ApiResult:
    return ApiResult(value=await call.cluster.explain_placement(call.principal, call.path_parameter("resource")))


async def _on_get_fencing(call: ApiCall) -> ApiResult:
    return ApiResult(value=await call.cluster.fencing_history(call.principal))


async def _on_get_incident(call: ApiCall) -> ApiResult:
    return ApiResult(value=await call.cluster.incident_timeline(call.principal, call.path_parameter("incident")))


async def _on_get_configuration(call: ApiCall) -> ApiResult:
    """Return the configuration as XML, or as JSON if the client accepts only that."""
    xml = await call.cluster.configuration(call.principal)
    accept_header = call.request.headers.get("accept", "")
    if "json" not in accept_header or "xml" in accept_header:
        return ApiResult(value=xml)
    # Converting a large CIB is slow.
    return ApiResult(value=await asyncio.to_thread(lambda: _to_xml_element(etree.fromstring(xml))))


class XmlElement(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An element of the CIB, as JSON."""

    name: str
    attributes: dict[str, str]
    children: tuple[XmlElement, ...] = ()


def _to_xml_element(element: etree._Element) -> XmlElement:
    attributes = {str(key): str(value) for key, value in element.attrib.items()}
    return XmlElement(
        name=str(element.tag),
        attributes=attributes,
        children=tuple(map(_to_xml_element, element.iterchildren(etree.Element))),
    )


ENDPOINTS = (
    Endpoint(
        method="GET",
        path="/status",
        summary="Everything about the cluster, as one consistent snapshot",
        response_type=Status,
        handler=_status_handler(lambda status, _: status),
    ),
    Endpoint(
        method="GET",
        path="/nodes",
        summary="The nodes",
        response_type=tuple[Node, ...],
        handler=_status_handler(lambda status, _: status.nodes),
    ),
    Endpoint(
        method="GET",
        path="/nodes/{node}",
        summary="One node",
        response_type=Node,
        handler=_status_handler(_requested_node),
    ),
    Endpoint(
        method="GET",
        path="/resources",
        summary="The resources, each with the resources inside it",
        response_type=tuple[Resource, ...],
        handler=_status_handler(lambda status, _: status.resources),
    ),
    Endpoint(
        method="GET",
        path="/resources/{resource}",
        summary="One resource",
        response_type=Resource,
        handler=_status_handler(_requested_resource),
    ),
    Endpoint(
        method="GET",
        path="/resources/{resource}/why",
        summary="Why a resource runs where it does, and what would move it",
        response_type=Why,
        handler=_on_get_placement_explanation,
    ),
    Endpoint(
        method="GET",
        path="/links",
        summary="The heartbeat links of the node that answers",
        response_type=tuple[Link, ...],
        handler=_status_handler(lambda status, _: status.links),
    ),
    Endpoint(
        method="GET",
        path="/arbiters",
        summary="The arbiters (external tie-breakers) and their last answers",
        response_type=tuple[Arbiter, ...],
        handler=_status_handler(lambda status, _: status.arbiters),
    ),
    Endpoint(
        method="GET",
        path="/fencing",
        summary="The history of fencing, the newest first",
        response_type=tuple[Fencing, ...],
        handler=_on_get_fencing,
    ),
    Endpoint(
        method="GET",
        path="/questions",
        summary="Questions that only a person can answer",
        response_type=tuple[Question, ...],
        handler=_status_handler(lambda status, _: status.questions),
    ),
    Endpoint(
        method="GET",
        path="/incidents",
        summary="What went wrong in the last days, the newest first",
        response_type=tuple[Incident, ...],
        handler=_status_handler(lambda status, _: status.incidents),
    ),
    Endpoint(
        method="GET",
        path="/incidents/{incident}",
        summary="One incident as a time line",
        response_type=TimeLine,
        handler=_on_get_incident,
    ),
    Endpoint(
        method="GET",
        path="/configuration",
        summary="The CIB without the values of secrets, as XML or JSON",
        handler=_on_get_configuration,
        media_type=XML,
        response_type=XmlElement,
    ),
)


# Server-sent events. Each `changed` event carries the ETag of the status. The client then reads the status again, so it
# cannot miss a change.


KEEPALIVE_SECONDS = 15.0  # Proxies close idle connections.
RETRY_MS = 1_000


async def on_get_events(cluster: Cluster, request: Request) -> StreamingResponse:
    """Return the event stream for the requesting user. A refusal is raised before the stream begins."""
    etags = cluster.events(request.state.visitor)  # `visitor` is the authenticated user
    first_etag = await anext(etags)
    headers = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
    return StreamingResponse(_event_stream(first_etag, etags), headers=headers, media_type="text/event-stream")


async def _event_stream(first_etag: str, etags: AsyncIterator[str]) -> AsyncIterator[bytes]:
    yield f"retry: {RETRY_MS}\n\n".encode() + _format_event(first_etag)
    async with aclosing(etags):  # type: ignore[type-var]  # an asynchronous generator
        next_etag = asyncio.ensure_future(anext(etags))
        try:
            while True:
                done, _ = await asyncio.wait([next_etag], timeout=KEEPALIVE_SECONDS)
                if not done:
                    yield b":\n\n"
                    continue
                try:
                    yield _format_event(next_etag.result())
                except (StopAsyncIteration, RequestRefused):  # The user may no longer see the cluster.
                    return
                next_etag = asyncio.ensure_future(anext(etags))
        finally:
            next_etag.cancel()
            await asyncio.wait([next_etag])


def _format_event(etag: str) -> bytes:
    return b"event: changed\ndata: " + msgspec.json.encode({"etag": etag}) + b"\n\n"
