"""The cluster status as each user of the web console may see it.

That status is what the manager returns for a query in the user's name. This module caches it, and decides which users
share a cache.

The console also has its *own view*: the whole status without secrets, which it queries in its own name. It needs that
view to predict the effects of an action for a user who is restricted by ACLs.

A `Principal` is the authenticated sender of a request. Its credential is a session cookie or a token. If its `incident`
is set, it came through the signed link in an alert, and sees only that incident.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, TypeVar, cast

import msgspec

from quorate.base.local_time import local_now
from quorate.console.reading.snapshot import ClusterSnapshot, build_snapshot
from quorate.host import clock
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import say
from quorate.model.words import error_message

from ..cluster import Principal, RequestRefused, Scope
from .connection import CLIENT, CONSOLE_USER, ManagerConnection, ManagerUnavailable, refusal_for_answer
from .workers import FairQueue

# Users who see the same status share one cache. The manager is queried at most once every `POLL_SECONDS` per cache,
# however many users there are. A value derived from the status is computed once for each version of it, and again after
# `MAX_AGE_SECONDS`, because some values depend on the time of day.


POLL_SECONDS = 0.25
MAX_AGE_SECONDS = 60
QUERY_TIMEOUT_SECONDS = 10.0

T = TypeVar("T")
_SCHEDULER_THREAD = ThreadPoolExecutor(max_workers=1, thread_name_prefix="reasons")


class StatusCache:
    """Queries the manager for the status, and caches the reply and the values derived from it.

    `scheduler_queue` is shared by all caches and serializes their scheduler runs. Queries are sent with the name and
    credential of one of the users who share this cache. An empty credential means the console's own view.
    """

    def __init__(
        self, connection: ManagerConnection, scheduler_queue: FairQueue, *, is_restricted: bool = False
    ) -> None:
        self._is_restricted = is_restricted
        self._connection = connection
        self.user, self.credential = CONSOLE_USER, ""
        self.last_credential = ""  # The credential that was sent with the last query.
        self._reply: protocol.StatusReply | None = None
        self._brief_reply: protocol.StatusReply | None = None  # The same, with only a summary of the incidents.
        self._queried_at = 0.0
        self._valid_at = 0.0  # When the last query that has been answered began.
        self._cached_at = 0.0
        self._query_task: asyncio.Task[protocol.StatusReply] | None = None
        self._derived_values: dict[Hashable, asyncio.Future[Any]] = {}
        self._scheduler_queue = scheduler_queue

    async def reply(self, since: float = 0.0) -> protocol.StatusReply:
        """Return the status. The same object is returned for as long as nothing changes.

        The status was queried at or after `since`, a time from `monotonic_seconds`. Raises RequestRefused or
        ManagerUnavailable.
        """
        while True:
            is_fresh = monotonic_seconds() - self._queried_at < POLL_SECONDS and self._valid_at >= since
            if self._reply is not None and self._connection.is_open and is_fresh:
                return self._reply
            if self._query_task is None or self._query_task.done():
                self._query_task = asyncio.create_task(self._query(self.user, self.credential))
            reply = await asyncio.shield(self._query_task)
            if self._valid_at >= since:
                return reply

    async def _query(self, user: str, credential: str) -> protocol.StatusReply:
        self.last_credential = credential
        await asyncio.sleep(max(0.0, self._queried_at + POLL_SECONDS - monotonic_seconds()))
        self._queried_at = monotonic_seconds()
        # ACLs may hide all incidents of the summary, so it says nothing about what a restricted user can see.
        brief_reply = await self._ask(user, credential, cib=True, all_incidents=self._is_restricted)
        is_old = monotonic_seconds() - self._cached_at > MAX_AGE_SECONDS
        if self._reply is None or brief_reply != self._brief_reply or is_old:
            # The whole incident record is too large for each poll.
            incidents = brief_reply.incidents
            if incidents and not self._is_restricted:
                incidents = (await self._ask(user, credential, cib=False, all_incidents=True)).incidents
            self._reply = msgspec.structs.replace(brief_reply, incidents=incidents)
            self._brief_reply, self._cached_at = brief_reply, monotonic_seconds()
            self._derived_values = {}
        self._valid_at = self._queried_at
        return self._reply

    async def _ask(self, user: str, credential: str, *, cib: bool, all_incidents: bool) -> protocol.StatusReply:
        query = protocol.StatusQuery(serial=0, user=user, client=CLIENT, cib=cib, all_incidents=all_incidents)
        answer = await self._connection.ask(query, QUERY_TIMEOUT_SECONDS, credential)
        if not isinstance(answer, protocol.StatusReply):
            raise refusal_for_answer(answer)
        if cib and answer.cib is None:
            raise RequestRefused(503, "no-configuration", say("reasons.no-configuration"), rc=102)
        return msgspec.structs.replace(answer, serial=0)

    async def derive(
        self, reply: protocol.StatusReply, key: Hashable, compute: Callable[[], T], *, queue_key: str = ""
    ) -> T:
        """Return the result of `compute` for this reply. It runs in a thread, once for all callers with the same key.

        If `compute` runs the scheduler, pass the user's `queue_key`. Such computations are slow, so users take turns in
        a queue. Raises RequestRefused if that user has too many requests waiting.
        """
        run_in_thread = partial(self._run_on_scheduler_thread, queue_key) if queue_key else asyncio.to_thread
        future = self._derived_values.get(key) if reply is self._reply else None
        if reply is not self._reply:  # A newer reply has arrived in the meantime.
            return await run_in_thread(compute)
        if future is None:
            future = self._derived_values[key] = asyncio.ensure_future(run_in_thread(compute))
        return cast(T, await asyncio.shield(future))

    async def _run_on_scheduler_thread(self, queue_key: str, compute: Callable[[], T]) -> T:
        """Run a computation that calls the scheduler many times. These run one at a time, so that they delay neither
        the status nor actions.
        """
        async with self._scheduler_queue.slot(queue_key):
            return await asyncio.get_running_loop().run_in_executor(_SCHEDULER_THREAD, compute)


def monotonic_seconds() -> float:
    """Return the monotonic time in seconds."""
    return clock.now() / 1e9


RESTRICTED_CACHES_MAX = 32  # Each cache of a restricted user holds its own CIB.
_SCOPES: tuple[Scope, ...] = ("read", "operate", "configure")


class VisibleStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The complete status, and the status as one user sees it. For a user who may read everything, `visible_status` is
    the same object as `full_status`.
    """

    full_status: StatusReply
    visible_status: StatusReply
    user: str
    groups: tuple[str, ...]
    credential: str = ""  # the user's session cookie or token


class StatusViewer:
    """Gives each user the status from the cache that matches their permissions."""

    def __init__(self, connection: ManagerConnection) -> None:
        self._connection = connection
        self._scheduler_queue = FairQueue(1)
        self._console_cache, self._unrestricted_cache = (
            StatusCache(connection, self._scheduler_queue),
            StatusCache(connection, self._scheduler_queue),
        )
        self._restricted_caches: dict[tuple[str, tuple[str, ...]], StatusCache] = {}

    async def console_status(self, since: float = 0.0) -> StatusReply:
        """Return the console's own view of the status, no older than `since` (see `monotonic_seconds`). Raises
        RequestRefused.
        """
        return await _cached_status(self._console_cache, since)

    async def status_for(self, principal: Principal, since: float) -> StatusReply:
        """Return the status as this user sees it, no older than `since`. Raises RequestRefused."""
        return await _cached_status(self._cache_of(principal), since, principal.credential)

    async def visible_status(
        self, principal: Principal, *, since: float = 0.0, allow_alert_link: bool = False
    ) -> VisibleStatus:
        """Return the status both complete and as the user sees it.

        `allow_alert_link` also admits a client that came through the signed link in an alert. Raises RequestRefused if
        the user may read nothing.
        """
        cache = self._cache_of(principal, allow_alert_link=allow_alert_link)
        user = CONSOLE_USER if cache is self._console_cache else principal.user
        if not principal.is_subject_to_acls or cache is self._console_cache:
            visible_reply = full_reply = await _cached_status(cache, since, principal.credential)
        else:
            full_reply = await self.console_status(since)
            # Queried last, because patches are built from it, and a patch against an outdated CIB is refused.
            visible_reply = await _cached_status(cache, monotonic_seconds(), principal.credential)
        return VisibleStatus(
            full_status=full_reply,
            visible_status=visible_reply,
            user=user,
            groups=principal.groups,
            credential=principal.credential,
        )

    async def derive_for_user(
        self,
        principal: Principal,
        key: Hashable,
        compute: Callable[[ClusterSnapshot], T],
        *,
        allow_alert_link: bool = False,
        runs_scheduler: bool = False,
    ) -> T:
        """Return the result of `compute` on the user's view, computed once for each version of the status.

        Set `runs_scheduler` if `compute` runs the scheduler.
        """
        cache = self._cache_of(principal, allow_alert_link=allow_alert_link)
        return await _derive_from_cache(
            cache,
            key,
            compute,
            credential=principal.credential,
            queue_key=queue_key_of(principal) if runs_scheduler else "",
        )

    async def derive_for_console(self, key: Hashable, compute: Callable[[ClusterSnapshot], T]) -> T:
        """Return the result of `compute` on the console's own view, computed once for each version of the status."""
        return await _derive_from_cache(self._console_cache, key, compute)

    def _cache_of(self, principal: Principal, *, allow_alert_link: bool = False) -> StatusCache:
        """Return the cache for the user's permissions.

        Raises RequestRefused if the client may see only one incident, unless `allow_alert_link` is set.
        """
        if allow_alert_link and principal.incident:
            return self._console_cache
        if principal.incident:
            raise incident_only_error(principal)
        if not principal.user:
            raise RequestRefused(403, "insufficient-priv", say("reasons.nobody-asks"), rc=4)
        cache = self._unrestricted_cache
        if principal.is_subject_to_acls:
            identity = (principal.user, principal.groups)
            cache = (
                self._restricted_caches.pop(identity)
                if identity in self._restricted_caches
                else StatusCache(self._connection, self._scheduler_queue, is_restricted=True)
            )
            self._restricted_caches[identity] = cache  # Move it to the end, as the most recently used.
            while len(self._restricted_caches) > RESTRICTED_CACHES_MAX:
                del self._restricted_caches[next(iter(self._restricted_caches))]
        cache.user, cache.credential = principal.user, principal.credential
        return cache


def queue_key_of(principal: Principal) -> str:
    """Return the key under which this user's work is queued. All holders of the same alert link count as one user."""
    return principal.user or f"the link of {principal.incident}"


async def _derive_from_cache(
    cache: StatusCache,
    key: Hashable,
    compute: Callable[[ClusterSnapshot], T],
    *,
    credential: str = "",
    queue_key: str = "",
) -> T:
    reply = await _cached_status(cache, 0.0, credential)
    return await cache.derive(reply, key, lambda: compute(build_snapshot(reply, local_now())), queue_key=queue_key)


async def _cached_status(cache: StatusCache, since: float, credential: str = "") -> StatusReply:
    """Return the status from a cache, which queries the manager if necessary. Raises RequestRefused.

    The shared query may have been sent with the credential of another user whose session has just ended. In that case
    it is repeated with `credential`, the caller's credential.
    """
    try:
        try:
            return await cache.reply(since)
        except RequestRefused:
            if cache.last_credential in ("", credential):
                raise
        cache.credential = credential
        return await cache.reply(since)
    except ManagerUnavailable as error:
        raise manager_unavailable_error(error) from None


def manager_unavailable_error(error: ManagerUnavailable) -> RequestRefused:
    return RequestRefused(503, "disconnect", error_message(error), remedy=say("reasons.look"), rc=102)


def require_scope(principal: Principal, scope: Scope) -> None:
    """Raise RequestRefused if the user's scope is narrower than `scope`."""
    if principal.incident:
        raise incident_only_error(principal)
    if _SCOPES.index(principal.scope) < _SCOPES.index(scope):
        remedy = say("reasons.take-scope", scope=scope)
        raise RequestRefused(
            403, "scope", say("reasons.needs-scope", scope=scope, own=principal.scope), remedy=remedy, rc=4
        )


def incident_only_error(principal: Principal) -> RequestRefused:
    return RequestRefused(403, "insufficient-priv", say("reasons.only-incident", incident=principal.incident), rc=4)
