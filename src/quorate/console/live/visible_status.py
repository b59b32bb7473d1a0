"""The cluster status as each console user may see it: what the manager returns for a query in that user's name.

This module caches the status and decides which users share a cache. To predict the effects of an action for a user who
is restricted by ACLs, the whole cluster is needed too; for that the console uses its own view, which has no secrets. A
client that came through the signed link in an alert sees only that incident.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, TypeVar, cast

import msgspec

from quorate.host import clock
from quorate.model.cib import acl
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.words import said_by
from quorate.model.zones import LocalTime

from ..cluster import Refused, Scope, Visitor
from ..reading.look import ClusterSnapshot, look
from .connection import CLIENT, OWN, ManagerConnection, ManagerSilent, refused
from .workers import Turns

# Users who see the same status share one cache. The manager is queried at most once every `POLL_SECONDS` per cache,
# however many users there are. A value derived from the status is computed once for each version of it, and again after
# `MAX_AGE_SECONDS`, because some values depend on the time of day.


LOOK_SECONDS = 0.25
OLD_SECONDS = 60
ANSWER_SECONDS = 10.0

T = TypeVar("T")
_REASONS = ThreadPoolExecutor(max_workers=1, thread_name_prefix="reasons")


class StatusCache:
    """Queries the manager for the status, and caches the reply and the values derived from it.

    `scheduler_queue` is shared by all caches and serializes their scheduler runs. `user` and `proof` (the credential)
    belong to one of the users who share this cache. An empty `proof` means the console's own view.
    """

    def __init__(self, connection: ManagerConnection, reasons: Turns) -> None:
        self._connection = connection
        self.user, self.proof = OWN, ""
        self.asked_with = ""  # The credential that was sent with the last query.
        self._reply: protocol.StatusReply | None = None
        self._asked_at = 0.0
        self._read_at = 0.0
        self._asking: asyncio.Task[protocol.StatusReply] | None = None
        self._readings: dict[Hashable, asyncio.Future[Any]] = {}
        self._reasons = reasons

    async def reply(self, since: float = 0.0) -> protocol.StatusReply:
        """Return the status. The same object is returned for as long as nothing changes.

        The reply is to a query made no earlier than `since` (see `monotonic_seconds`). Raises Refused or
        ManagerUnavailable.
        """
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
        answer = await self._connection.ask(
            protocol.StatusQuery(serial=0, user=user, client=CLIENT), ANSWER_SECONDS, proof
        )
        if not isinstance(answer, protocol.StatusReply):
            raise refused(answer)
        if answer.cib is None:
            raise Refused(503, "no-configuration", say("reasons.no-configuration"), rc=102)
        fresh = msgspec.structs.replace(answer, serial=0)
        if self._reply is None or fresh != self._reply or seconds() - self._read_at > OLD_SECONDS:
            self._reply, self._read_at = fresh, seconds()
            self._readings = {}
        return self._reply

    async def reading(
        self, reply: protocol.StatusReply, key: Hashable, make: Callable[[], T], *, long_for: str = ""
    ) -> T:
        """Return the result of `compute` for this reply. It runs in a thread, once for all callers with the same key.

        If `compute` runs the scheduler, `queue_key` names the user in whose turn it runs. Raises Refused if that user
        has too many requests waiting.
        """
        work = partial(self._reasoned, long_for) if long_for else asyncio.to_thread
        found = self._readings.get(key) if reply is self._reply else None
        if reply is not self._reply:  # A newer reply has arrived in the meantime.
            return await work(make)
        if found is None:
            found = self._readings[key] = asyncio.ensure_future(work(make))
        return cast(T, await asyncio.shield(found))

    async def _reasoned(self, person: str, make: Callable[[], T]) -> T:
        """Run a computation that calls the scheduler many times. These run one at a time, so that they delay neither
        the status nor actions.
        """
        async with self._reasons.of(person):
            return await asyncio.get_running_loop().run_in_executor(_REASONS, make)


def local_now() -> LocalTime:
    return LocalTime(clock.wall(), clock.zone())


def seconds() -> float:
    """Return the time in seconds on the clock that status queries are timed by."""
    return clock.now() / 1e9


LOOKOUTS_MAX = 32  # Each cache of a restricted user holds its own CIB.
_SCOPES: tuple[Scope, ...] = ("read", "operate", "configure")


class VisibleStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The complete status, and the status as one user sees it. For a user who may read everything, `seen` is the same
    object as `whole`.
    """

    whole: StatusReply
    seen: StatusReply
    user: str
    groups: tuple[str, ...]
    proof: str = ""


class StatusViewer:
    """Gives each user the status from the cache that matches their permissions."""

    def __init__(self, connection: ManagerConnection) -> None:
        self._connection = connection
        self._reasons = Turns(1)
        self._own, self._unrestricted = StatusCache(connection, self._reasons), StatusCache(connection, self._reasons)
        self._restricted: dict[tuple[str, tuple[str, ...]], StatusCache] = {}

    async def reply(self, since: float = 0.0) -> StatusReply:
        """Return the console's own view of the status, no older than `since` (see `monotonic_seconds`). Raises Refused."""
        return await _told(self._own, since)

    async def shown(self, who: Visitor, since: float) -> StatusReply:
        """Return the status like `reply`, but as this user sees it."""
        return await _told(self._cache_of(who), since, who.proof)

    async def sight(self, who: Visitor, *, since: float = 0.0, of_incident: bool = False) -> VisibleStatus:
        """Return the status both complete and as the user sees it.

        `allow_alert_link` also admits a client that came through the signed link in an alert. Raises Refused if the
        user may read nothing.
        """
        cache = self._cache_of(who, of_incident=of_incident)
        user = OWN if cache is self._own else who.user
        if not _is_restricted(who) or cache is self._own:
            seen = whole = await _told(cache, since, who.proof)
        else:
            whole = await self.reply(since)
            seen = await _told(
                cache, seconds(), who.proof
            )  # Query this one last: a change that is based on an older CIB would be refused.
        return VisibleStatus(whole=whole, seen=seen, user=user, groups=who.groups, proof=who.proof)

    async def read(
        self,
        who: Visitor,
        key: Hashable,
        make: Callable[[ClusterSnapshot], T],
        *,
        of_incident: bool = False,
        is_long: bool = False,
    ) -> T:
        """Return the result of `compute` on the user's view, computed once for each version of the status.

        Set `is_long` if `compute` runs the scheduler.
        """
        cache = self._cache_of(who, of_incident=of_incident)
        return await _read(cache, key, make, proof=who.proof, long_for=person(who) if is_long else "")

    async def read_all(self, key: Hashable, make: Callable[[ClusterSnapshot], T]) -> T:
        """Work like `read`, but on the console's own view."""
        return await _read(self._own, key, make)

    def _cache_of(self, who: Visitor, *, of_incident: bool = False) -> StatusCache:
        """Return the cache for the user's permissions.

        Raises Refused if the client may see only one incident, unless `allow_alert_link` is set.
        """
        if of_incident and who.incident:
            return self._own
        if who.incident:
            raise only_its_incident(who)
        if not who.user:
            raise Refused(403, "insufficient-priv", say("reasons.nobody-asks"), rc=4)
        found = self._unrestricted
        if _is_restricted(who):
            rights = (who.user, who.groups)
            found = (
                self._restricted.pop(rights)
                if rights in self._restricted
                else StatusCache(self._connection, self._reasons)
            )
            self._restricted[rights] = found  # Move it to the end, as the most recently used.
            while len(self._restricted) > LOOKOUTS_MAX:
                del self._restricted[next(iter(self._restricted))]
        found.user, found.proof = who.user, who.proof
        return found


def person(who: Visitor) -> str:
    """Return the key under which this user's work is queued. All holders of the same alert link count as one user."""
    return who.user or f"the link of {who.incident}"


async def _read(
    cache: StatusCache, key: Hashable, make: Callable[[ClusterSnapshot], T], *, proof: str = "", long_for: str = ""
) -> T:
    seen = await _told(cache, 0.0, proof)
    return await cache.reading(seen, key, lambda: make(look(seen, local_now())), long_for=long_for)


async def _told(cache: StatusCache, since: float, proof: str = "") -> StatusReply:
    """Return the status from a cache, which queries the manager if necessary. Raises Refused.

    The shared query may have been sent with the credential of another user whose session has just ended. In that case
    it is repeated with `proof`, the caller's credential.
    """
    try:
        try:
            return await cache.reply(since)
        except Refused:
            if cache.asked_with in ("", proof):
                raise
        cache.proof = proof
        return await cache.reply(since)
    except ManagerSilent as silence:
        raise unheard(silence) from None


def unheard(silence: ManagerSilent) -> Refused:
    return Refused(503, "disconnect", said_by(silence), remedy=say("reasons.look"), rc=102)


def _is_restricted(who: Visitor) -> bool:
    return who.is_restricted and who.user not in acl.UNRESTRICTED


def require(who: Visitor, scope: Scope) -> None:
    """Raise Refused if the user's scope is narrower than `scope`."""
    if who.incident:
        raise only_its_incident(who)
    if _SCOPES.index(who.scope) < _SCOPES.index(scope):
        remedy = say("reasons.take-scope", scope=scope)
        raise Refused(403, "scope", say("reasons.needs-scope", scope=scope, own=who.scope), remedy=remedy, rc=4)


def only_its_incident(who: Visitor) -> Refused:
    return Refused(403, "insufficient-priv", say("reasons.only-incident", incident=who.incident), rc=4)
