"""Read-only API endpoints: the cluster status and its parts, the configuration, and the event stream.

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

from quorate.model.node_names import as_known

from ..cluster import Cluster, Refused
from ..reading.incidents import within
from ..values import Arbiter, Fencing, Incident, Link, Node, Question, Resource, Status, TimeLine, Why
from .row import ApiCall, Endpoint, Given, Handler

T = TypeVar("T")
XML = "application/xml"


def _part(choose: Callable[[Status, ApiCall], object]) -> Handler:
    """Return a handler that responds with the part of the status that `choose` selects."""

    async def handler(call: ApiCall) -> Given:
        status = await call.cluster.status(call.visitor)
        return Given(value=choose(status, call), etag=status.etag)

    return handler


def _named(found: Iterable[T], name_of: Callable[[T], str], name: str, what: str) -> T:
    for each in found:
        if name_of(each) == name:
            return each
    raise Refused(404, "nosuch", f"There is no {what} {name}", rc=105)


def _node(status: Status, call: ApiCall) -> Node:
    name = as_known(call.name("node"), (each.name for each in status.nodes))
    return _named(status.nodes, lambda each: each.name, name, "node")


def _resource(status: Status, call: ApiCall) -> Resource:
    return _named(within(status.resources), lambda each: each.id, call.name("resource"), "resource")


async def _why(call: ApiCall) -> Given:
    return Given(value=await call.cluster.why(call.visitor, call.name("resource")))


async def _fencing(call: ApiCall) -> Given:
    return Given(value=await call.cluster.fencing(call.visitor))


async def _incident(call: ApiCall) -> Given:
    return Given(value=await call.cluster.incident(call.visitor, call.name("incident")))


async def _configuration(call: ApiCall) -> Given:
    """Return the configuration as XML, or as JSON if the client accepts only that."""
    xml = await call.cluster.configuration(call.visitor)
    accepted = call.request.headers.get("accept", "")
    if "json" not in accepted or "xml" in accepted:
        return Given(value=xml)
    # Converting a large CIB is slow.
    return Given(value=await asyncio.to_thread(lambda: _plain(etree.fromstring(xml))))


class XmlElement(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An element of the CIB, as JSON."""

    name: str
    attributes: dict[str, str]
    children: tuple[XmlElement, ...] = ()


def _plain(element: etree._Element) -> XmlElement:
    attributes = {str(key): str(value) for key, value in element.attrib.items()}
    return XmlElement(
        name=str(element.tag), attributes=attributes, children=tuple(map(_plain, element.iterchildren(etree.Element)))
    )


ROWS = (
    Endpoint(
        method="GET",
        path="/status",
        summary="Everything about the cluster, as it was at one moment",
        gives=Status,
        handler=_part(lambda status, _: status),
    ),
    Endpoint(
        method="GET",
        path="/nodes",
        summary="The nodes",
        gives=tuple[Node, ...],
        handler=_part(lambda status, _: status.nodes),
    ),
    Endpoint(method="GET", path="/nodes/{node}", summary="One node", gives=Node, handler=_part(_node)),
    Endpoint(
        method="GET",
        path="/resources",
        summary="The resources, each with the resources inside it",
        gives=tuple[Resource, ...],
        handler=_part(lambda status, _: status.resources),
    ),
    Endpoint(
        method="GET", path="/resources/{resource}", summary="One resource", gives=Resource, handler=_part(_resource)
    ),
    Endpoint(
        method="GET",
        path="/resources/{resource}/why",
        summary="Why a resource runs where it does, and what would move it",
        gives=Why,
        handler=_why,
    ),
    Endpoint(
        method="GET",
        path="/links",
        summary="The heartbeat links of the node that answers",
        gives=tuple[Link, ...],
        handler=_part(lambda status, _: status.links),
    ),
    Endpoint(
        method="GET",
        path="/arbiters",
        summary="The arbiters and their last answers",
        gives=tuple[Arbiter, ...],
        handler=_part(lambda status, _: status.arbiters),
    ),
    Endpoint(
        method="GET",
        path="/fencing",
        summary="The history of fencing, the newest first",
        gives=tuple[Fencing, ...],
        handler=_fencing,
    ),
    Endpoint(
        method="GET",
        path="/questions",
        summary="Questions that only a person can answer",
        gives=tuple[Question, ...],
        handler=_part(lambda status, _: status.questions),
    ),
    Endpoint(
        method="GET",
        path="/incidents",
        summary="What went wrong in the last days, the newest first",
        gives=tuple[Incident, ...],
        handler=_part(lambda status, _: status.incidents),
    ),
    Endpoint(
        method="GET",
        path="/incidents/{incident}",
        summary="One incident as a time line",
        gives=TimeLine,
        handler=_incident,
    ),
    Endpoint(
        method="GET",
        path="/configuration",
        summary="The CIB without the values of secrets, as XML or JSON",
        handler=_configuration,
        media=XML,
        gives=XmlElement,
    ),
)


# Server-sent events. Each `changed` event carries the ETag of the status. The client then reads the status again, so it
# cannot miss a change.


ALIVE_SECONDS = 15.0  # Proxies close idle connections.
RETRY_MS = 1_000


async def events(cluster: Cluster, request: Request) -> StreamingResponse:
    """Return the event stream for the requesting user. A refusal is raised before the stream begins."""
    found = cluster.events(request.state.visitor)
    first = await anext(found)
    headers = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
    return StreamingResponse(_lines(first, found), headers=headers, media_type="text/event-stream")


async def _lines(first: str, found: AsyncIterator[str]) -> AsyncIterator[bytes]:
    yield f"retry: {RETRY_MS}\n\n".encode() + _event(first)
    async with aclosing(found):  # type: ignore[type-var]  # an asynchronous generator
        following = asyncio.ensure_future(anext(found))
        try:
            while True:
                done, _ = await asyncio.wait([following], timeout=ALIVE_SECONDS)
                if not done:
                    yield b":\n\n"
                    continue
                try:
                    yield _event(following.result())
                except (StopAsyncIteration, Refused):  # The user may no longer see the cluster.
                    return
                following = asyncio.ensure_future(anext(found))
        finally:
            following.cancel()
            await asyncio.wait([following])


def _event(etag: str) -> bytes:
    return b"event: changed\ndata: " + msgspec.json.encode({"etag": etag}) + b"\n\n"
