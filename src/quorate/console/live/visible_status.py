"""What a visitor may see of the cluster: a visitor is shown what the manager tells in his name.

Decided here: who shares a look, and what is known of the rest. For the effects of an act, a visitor whom access lists restrict needs the
whole cluster: that is what the console itself is shown, without secrets. Who came by the link of an alert sees its incident alone.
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

# Looks at the cluster, shared by all visitors who see the same.
# Decided here: how often the manager is asked (once in `LOOK_SECONDS`, whatever the number of visitors), and when a reading is made anew:
# for each version of what the manager tells once, and after `OLD_SECONDS` because of what hangs on the time of day.


LOOK_SECONDS = 0.25
OLD_SECONDS = 60
ANSWER_SECONDS = 10.0

T = TypeVar("T")
_REASONS = ThreadPoolExecutor(max_workers=1, thread_name_prefix="reasons")


class StatusCache:
    """Asks the manager for the status, and caches it with what is read from it. `reasons`: turns at the scheduler, of all caches
    together. `user`, `proof`: of a visitor who sees the same as all for whom this looks; "": what the console itself is shown."""

    def __init__(self, connection: ManagerConnection, reasons: Turns) -> None:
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


LOOKOUTS_MAX = 32  # of restricted users; each keeps a document
_SCOPES: tuple[Scope, ...] = ("read", "operate", "configure")


class VisibleStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The status as a whole, and as one visitor sees it. `seen` is `whole` for who may read everything."""

    whole: StatusReply
    seen: StatusReply
    user: str
    groups: tuple[str, ...]
    proof: str = ""


class StatusViewer:
    def __init__(self, connection: ManagerConnection) -> None:
        self._connection = connection
        self._reasons = Turns(1)
        self._own, self._unrestricted = StatusCache(connection, self._reasons), StatusCache(connection, self._reasons)
        self._restricted: dict[tuple[str, tuple[str, ...]], StatusCache] = {}

    async def reply(self, since: float = 0.0) -> StatusReply:
        """What the console itself is shown. `since`: not older than that (`seconds`). Raises Refused."""
        return await _told(self._own, since)

    async def shown(self, who: Visitor, since: float) -> StatusReply:
        """The status as `reply` gives it, but as a visitor is shown it."""
        return await _told(self._cache_of(who), since, who.proof)

    async def sight(self, who: Visitor, *, since: float = 0.0, of_incident: bool = False) -> VisibleStatus:
        """The cluster as the visitor sees it, and as a whole. Raises Refused for who may read nothing. `of_incident`: what is looked for is
        open to the link of an alert."""
        cache = self._cache_of(who, of_incident=of_incident)
        user = OWN if cache is self._own else who.user
        if not _is_restricted(who) or cache is self._own:
            seen = whole = await _told(cache, since, who.proof)
        else:
            whole = await self.reply(since)
            seen = await _told(
                cache, seconds(), who.proof
            )  # the later one: a change that is made for an older document is refused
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
        """What `make` reads, once for each version of what is shown."""
        cache = self._cache_of(who, of_incident=of_incident)
        return await _read(cache, key, make, proof=who.proof, long_for=person(who) if is_long else "")

    async def read_all(self, key: Hashable, make: Callable[[ClusterSnapshot], T]) -> T:
        """Read as `read` does, but from what the console itself is shown."""
        return await _read(self._own, key, make)

    def _cache_of(self, who: Visitor, *, of_incident: bool = False) -> StatusCache:
        """The cached status for a visitor's rights. Raises Refused for who may see one incident only."""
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
            self._restricted[rights] = found  # behind the others
            while len(self._restricted) > LOOKOUTS_MAX:
                del self._restricted[next(iter(self._restricted))]
        found.user, found.proof = who.user, who.proof
        return found


def person(who: Visitor) -> str:
    """Whose work this is; all who have the link of an alert are one."""
    return who.user or f"the link of {who.incident}"


async def _read(
    cache: StatusCache, key: Hashable, make: Callable[[ClusterSnapshot], T], *, proof: str = "", long_for: str = ""
) -> T:
    seen = await _told(cache, 0.0, proof)
    return await cache.reading(seen, key, lambda: make(look(seen, local_now())), long_for=long_for)


async def _told(cache: StatusCache, since: float, proof: str = "") -> StatusReply:
    """The status that a cache has or asks for. `proof`: of who wants to see it. Somebody else may have asked for all, whose session has
    just ended. Raises Refused."""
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
    """Check that the visitor has a scope. Raises Refused for one with a narrower scope."""
    if who.incident:
        raise only_its_incident(who)
    if _SCOPES.index(who.scope) < _SCOPES.index(scope):
        remedy = say("reasons.take-scope", scope=scope)
        raise Refused(403, "scope", say("reasons.needs-scope", scope=scope, own=who.scope), remedy=remedy, rc=4)


def only_its_incident(who: Visitor) -> Refused:
    return Refused(403, "insufficient-priv", say("reasons.only-incident", incident=who.incident), rc=4)
