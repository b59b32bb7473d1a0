"""GET /metrics. It answers with what there is: a manager that is down, or a part that fails, is a value and no error."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import TypeVar

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route

from quorate.host import clock
from quorate.model.ids import SECOND
from quorate.model.settings import Settings
from quorate.model.zones import LocalTime

from ..cluster import Cluster, Refused
from . import machine
from .facts import Facts
from .page import text, text_of_durations
from .sheet import CONTENT_TYPE

KEPT_NS = SECOND  # for so long a page serves everybody who asks
ANSWER_SECONDS = 5.0  # Prometheus waits for ten, as a rule: a manager that hangs must be told, too
_DATE_SECONDS = 60  # how exactly rules with dates hold

T = TypeVar("T")


def routes(cluster: Cluster, chosen: Settings) -> list[BaseRoute]:
    """The route `/metrics`. `chosen` are the settings with which this node has started."""
    return [Route("/metrics", _Metrics(cluster, chosen).answer, methods=["GET"])]


class _Metrics:
    def __init__(self, cluster: Cluster, chosen: Settings) -> None:
        self._cluster = cluster
        self._settings = chosen  # this process may have no right to read the file
        self._turn = asyncio.Lock()
        self._page = b""
        self._facts: Facts | None = None
        self._text = b""
        self._made_at: int | None = None

    async def answer(self, _request: Request) -> Response:
        async with self._turn:
            if self._made_at is None or clock.now() - self._made_at >= KEPT_NS:
                self._page = await self._make()
                self._made_at = clock.now()
            return Response(self._page, media_type=CONTENT_TYPE)

    async def _make(self) -> bytes:
        durations: dict[str, float] = {}
        reply = await _timed(_or_none(asyncio.wait_for(self._cluster.reply(), ANSWER_SECONDS)), durations, "corosync", "pacemaker")
        drbd = await _timed(machine.drbd(), durations, "drbd")
        settings = self._settings = machine.settings() or self._settings
        missing = machine.missing_devices(settings)
        if drbd is None:
            del durations["drbd"]
        now = LocalTime(clock.wall() // _DATE_SECONDS * _DATE_SECONDS, clock.zone())
        facts = Facts(now=now, reply=reply, settings=settings, missing=missing, drbd=drbd)
        if facts != self._facts:  # else the text would be the same
            self._text = await asyncio.to_thread(text, facts)
            self._facts = facts
        return self._text + text_of_durations(durations)


async def _or_none(asked: Awaitable[T]) -> T | None:
    try:
        return await asked
    except (Refused, TimeoutError):
        return None


async def _timed(asked: Awaitable[T], durations: dict[str, float], *collectors: str) -> T:
    began = clock.now()
    found = await asked
    durations.update(dict.fromkeys(collectors, (clock.now() - began) / SECOND))
    return found
