"""Decides when the web console has the doctor run, and keeps the latest report.

The doctor asks all nodes and takes seconds. So it runs only while somebody has a page open or scrapes the metrics. All
users share one run, and neither the overview nor a scrape waits for it. A report is not shown after the cluster's state
has changed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable

import msgspec

from quorate.diagnosis.doctor import summarize_health
from quorate.diagnosis.doctor.verdict_summary import digest_state
from quorate.model.cib import Cib
from quorate.model.messages.doctor_report import DoctorReport
from quorate.model.sentences import say

from ..cluster import Principal, RequestRefused
from ..metrics.own import applicable_verdict
from ..reading.snapshot import ClusterSnapshot
from ..reading.status import build_console_status
from ..values import Status
from .visible_status import monotonic_seconds, require_scope

FRESH_SECONDS = 10  # The doctor's own page reuses a report, or a failure, for this long.
PAUSE_SECONDS = 30  # The overview starts no run this soon after the last one.
REFRESH_SECONDS = 300
AGE_SECONDS_MAX = REFRESH_SECONDS + 60  # A report is still shown while the next one is made.

VERDICT_AGE_SECONDS_MAX = 3600  # A scrape has an older failover verdict renewed.
SETTLE_SECONDS = 60  # How long the state must stay the same before that.
TURN_SECONDS = 90  # How long each node waits for the one before it. The doctor is killed after 60 seconds.
POLL_SECONDS = 10  # Scrapes check at most this often whether a run is due.


class _DoctorRun(msgspec.Struct, frozen=True):
    state: Hashable
    ended_at: float
    result: DoctorReport | RequestRefused


class DoctorCache:
    """Runs the doctor through `examine`, one run at a time."""

    def __init__(
        self, examine: Callable[[Principal], Awaitable[DoctorReport]], now: Callable[[], float] = monotonic_seconds
    ) -> None:
        self._examine, self._now = examine, now
        self._last_run: _DoctorRun | None = None
        self._task: asyncio.Task[_DoctorRun] | None = None

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def known_report(self, principal: Principal, status: Status) -> DoctorReport | None:
        """Return the report on this state if there is one, and start a run if one is due. Raises RequestRefused."""
        _require_permission(principal)
        state = _state_of(status)
        is_paused = self._last_run is not None and self._now() - self._last_run.ended_at < PAUSE_SECONDS
        # A recovery should not have to share the nodes with the doctor.
        if status.is_idle and not is_paused and self._recent_report(state, REFRESH_SECONDS) is None:
            self._start_run(principal, state)
        return self._recent_report(state, AGE_SECONDS_MAX)

    async def fresh_report(self, principal: Principal, status: Status) -> DoctorReport:
        """Return a report on this state or a later one, and wait for it if necessary. Raises RequestRefused."""
        _require_permission(principal)
        state = _state_of(status)
        if self._task is not None and not self._task.done():
            await asyncio.shield(self._task)
        result = self._recent_result(state, FRESH_SECONDS) or (
            (await asyncio.shield(self._start_run(principal, state))).result
        )
        if isinstance(result, RequestRefused):
            raise result.with_traceback(None)
        return result

    def _recent_report(self, state: Hashable, age_seconds_max: float) -> DoctorReport | None:
        result = self._recent_result(state, age_seconds_max)
        return result if isinstance(result, DoctorReport) else None

    def _recent_result(self, state: Hashable, age_seconds_max: float) -> DoctorReport | RequestRefused | None:
        run = self._last_run
        if run is None or run.state != state or self._now() - run.ended_at >= age_seconds_max:
            return None
        is_about_user = isinstance(run.result, RequestRefused) and run.result.status == 403
        return None if is_about_user else run.result

    def _start_run(self, principal: Principal, state: Hashable) -> asyncio.Task[_DoctorRun]:
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run(principal, state))
        return self._task

    async def _run(self, principal: Principal, state: Hashable) -> _DoctorRun:
        result: DoctorReport | RequestRefused
        try:
            result = await self._examine(principal)
        except RequestRefused as refusal:
            result = refusal
        self._last_run = _DoctorRun(state, self._now(), result)
        return self._last_run


class DueCheck(msgspec.Struct, frozen=True, kw_only=True):
    """A state of an idle cluster that lacks a recent failover verdict."""

    state_digest: int
    turn: int  # This node's position among the members, from 0.
    member_count: int


def find_due_check(snapshot: ClusterSnapshot) -> DueCheck | None:
    """Return the state that the doctor should check, or None if there is no need or the cluster is busy."""
    reply, cib = snapshot.reply, Cib(snapshot.status.cib)
    members = sorted(node.name for node in reply.nodes if node.has_manager)
    if reply.node not in members or reply.controller_state not in ("S_IDLE", "S_NOT_DC"):
        return None
    points = summarize_health(cib, snapshot.now, reply)
    verdict = applicable_verdict(snapshot.status, reply, points)
    if verdict is None:
        return None
    # The time of the check is in the future if a clock was set back.
    is_recent = verdict.checked_at is not None and abs(snapshot.now - verdict.checked_at) <= VERDICT_AGE_SECONDS_MAX
    if (verdict.is_current and is_recent) or not build_console_status(snapshot, {}).is_idle:
        return None
    return DueCheck(
        state_digest=digest_state(cib, snapshot.now, reply, points),
        turn=members.index(reply.node),
        member_count=len(members),
    )


class VerdictRefresher:
    """Requests a run of the doctor when scrapes have found the same check due for a while.

    The members take turns. The first one that is scraped publishes a verdict for all, so the others do nothing.
    """

    def __init__(
        self,
        find_due: Callable[[], Awaitable[DueCheck | None]],
        request_run: Callable[[], Awaitable[None]],
        now: Callable[[], float] = monotonic_seconds,
    ) -> None:
        self._find_due, self._request_run, self._now = find_due, request_run, now
        self._due_check: DueCheck | None = None
        self._next_poll_at = self._next_request_at = 0.0
        self._task: asyncio.Task[None] | None = None

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def on_scrape(self) -> None:
        if self._now() >= self._next_poll_at and (self._task is None or self._task.done()):
            self._next_poll_at = self._now() + POLL_SECONDS
            self._task = asyncio.create_task(self._poll())

    async def _poll(self) -> None:
        try:
            previous_check, self._due_check = self._due_check, await self._find_due()
            if (check := self._due_check) is None:
                return
            if check != previous_check:
                self._next_request_at = self._now() + SETTLE_SECONDS + check.turn * TURN_SECONDS
            elif self._now() >= self._next_request_at:
                self._next_request_at = self._now() + check.member_count * TURN_SECONDS
                await self._request_run()
        except RequestRefused:  # The wait starts again. The metrics show that the verdict is unknown or old.
            self._due_check = None


def _require_permission(principal: Principal) -> None:
    """Repeat the check of the peer RPC service, which does not see who reads a cached report."""
    require_scope(principal, "read")
    if principal.is_subject_to_acls:
        raise RequestRefused(403, "insufficient-priv", say("forms.doctor-restricted", user=principal.user), rc=4)


def _state_of(status: Status) -> Hashable:
    """Return the parts of the status whose change outdates a report."""
    return (
        status.version.rpartition(".")[0],
        status.verdict.code,
        status.links,
        tuple((node.name, node.state, node.health, node.is_standby) for node in status.nodes),
        tuple(arbiter.state for arbiter in status.arbiters),
        tuple((resource.state, resource.places, len(resource.failures)) for resource in status.resources),
        tuple((incident.id, incident.ended_at) for incident in status.incidents),
    )
