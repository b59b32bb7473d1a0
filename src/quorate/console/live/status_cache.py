"""Looks at the cluster, shared by all visitors who see the same.

Decided here: how often the manager is asked (once in `LOOK_SECONDS`, whatever the number of visitors), and when a reading is made anew: for
each version of what the manager tells once, and after `OLD_SECONDS` because of what hangs on the time of day.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, TypeVar, cast

import msgspec

from quorate.host import clock
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.zones import LocalTime

from ..cluster import Refused
from .connection import CLIENT, OWN, Connection
from .refusals import refused
from .workers import Turns

LOOK_SECONDS = 0.25
OLD_SECONDS = 60
ANSWER_SECONDS = 10.0

T = TypeVar("T")
_REASONS = ThreadPoolExecutor(max_workers=1, thread_name_prefix="reasons")


class StatusCache:
    """Asks the manager for the status, and caches it with what is read from it. `reasons`: turns at the scheduler, of all lookouts
    together. `user`, `proof`: of a visitor who sees the same as all for whom this looks; "": what the console itself is shown."""

    def __init__(self, connection: Connection, reasons: Turns) -> None:
        self._connection = connection
        self.user, self.proof = OWN, ""
        self.asked_with = ""  # whose proof was sent last
        self._reply: protocol.StatusReply | None = None
        self._asked_at = 0.0
        self._read_at = 0.0
        self._asking: asyncio.Task[protocol.StatusReply] | None = None
        self._readings: dict[Hashable, asyncio.Future[Any]] = {}
        self._reasons = reasons

    async def reply(self, since: float = 0.0) -> protocol.StatusReply:
        """The same object as before while nothing has changed. `since`: it was asked for later than that, by `seconds`. Raises Refused,
        ManagerSilent."""
        while True:
            is_young = seconds() - self._asked_at < LOOK_SECONDS and self._asked_at >= since
            if self._reply is not None and self._connection.is_open and is_young:
                return self._reply
            if self._asking is None or self._asking.done():
                self._asking = asyncio.create_task(self._ask(self.user, self.proof))
            found = await asyncio.shield(self._asking)
            if self._asked_at >= since:
                return found

    async def _ask(self, user: str, proof: str) -> protocol.StatusReply:
        self.asked_with = proof
        await asyncio.sleep(max(0.0, self._asked_at + LOOK_SECONDS - seconds()))
        self._asked_at = seconds()
        answer = await self._connection.ask(protocol.StatusQuery(serial=0, user=user, client=CLIENT), ANSWER_SECONDS, proof)
        if not isinstance(answer, protocol.StatusReply):
            raise refused(answer)
        if answer.cib is None:
            raise Refused(503, "no-configuration", say("reasons.no-configuration"), rc=102)
        fresh = msgspec.structs.replace(answer, serial=0)
        if self._reply is None or fresh != self._reply or seconds() - self._read_at > OLD_SECONDS:
            self._reply, self._read_at = fresh, seconds()
            self._readings = {}
        return self._reply

    async def reading(self, reply: protocol.StatusReply, key: Hashable, make: Callable[[], T], *, long_for: str = "") -> T:
        """What `make` gives for this reply, made once for all who ask with the same key, beside the event loop. `long_for`: it asks the
        scheduler, for this person. Raises Refused when too many of his wait."""
        work = partial(self._reasoned, long_for) if long_for else asyncio.to_thread
        found = self._readings.get(key) if reply is self._reply else None
        if reply is not self._reply:  # it has been overtaken while somebody thought about it
            return await work(make)
        if found is None:
            found = self._readings[key] = asyncio.ensure_future(work(make))
        return cast(T, await asyncio.shield(found))

    async def _reasoned(self, person: str, make: Callable[[], T]) -> T:
        """Each asks the scheduler many times: one after another, so that neither the status nor an act waits for them."""
        async with self._reasons.of(person):
            return await asyncio.get_running_loop().run_in_executor(_REASONS, make)


def local_now() -> LocalTime:
    return LocalTime(clock.wall(), clock.zone())


def seconds() -> float:
    """The time in seconds on the clock by which looks are counted."""
    return clock.now() / 1e9
