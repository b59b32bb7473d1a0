"""Decides when the web console has the doctor run, and keeps the latest report.

The doctor asks all nodes and takes seconds. So the console runs it only while somebody has a page open. All users share
one run, and the overview does not wait for it. A report is not shown after the cluster's state has changed, or after a
later check.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable

import msgspec

from quorate.diagnosis.doctor.verdict_summary import FAILOVER_POINTS
from quorate.model.messages.doctor_report import DoctorReport
from quorate.model.sentences import say

from ..cluster import Principal, RequestRefused
from ..values import Status
from .visible_status import monotonic_seconds, require_scope

FRESH_SECONDS = 10  # The doctor's own page reuses a report, or a failure, for this long.
PAUSE_SECONDS = 30  # The overview starts no run this soon after the last one.
REFRESH_SECONDS = 300
AGE_SECONDS_MAX = REFRESH_SECONDS + 60  # A report is still shown while the next one is made.

_Examine = Callable[[Principal], Awaitable[DoctorReport]]


class _DoctorRun(msgspec.Struct, frozen=True):
    examine: _Examine
    state: Hashable
    ended_at: float
    result: DoctorReport | RequestRefused


class DoctorCache:
    """Runs the doctor through `examine`, one run at a time."""

    def __init__(self, examine: _Examine, now: Callable[[], float] = monotonic_seconds) -> None:
        self._examine, self._now = examine, now
        self._last_run: _DoctorRun | None = None
        self._task: asyncio.Task[_DoctorRun] | None = None

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()

    def known_report(self, principal: Principal, status: Status) -> DoctorReport | None:
        """Return the report on this state if there is one, and start a run if one is due. Raises RequestRefused."""
        _require_permission(principal)
        is_paused = self._last_run is not None and self._now() - self._last_run.ended_at < PAUSE_SECONDS
        # A recovery should not have to share the nodes with the doctor.
        if status.is_idle and not is_paused and self._recent_report(status, REFRESH_SECONDS) is None:
            self._start_run(self._examine, principal, status)
        return self._recent_report(status, AGE_SECONDS_MAX)

    async def fresh_report(self, principal: Principal, status: Status) -> DoctorReport:
        """Return a report on this state or a later one, and wait for it if necessary. Raises RequestRefused."""
        _require_permission(principal)
        await self._await_run()
        result = self._recent_result(status, FRESH_SECONDS) or (
            (await asyncio.shield(self._start_run(self._examine, principal, status))).result
        )
        if isinstance(result, RequestRefused):
            raise result.with_traceback(None)
        return result

    async def check_now(self, principal: Principal, status: Status, check: _Examine) -> None:
        """Replace the report with that of a `check` that begins after this call. Raises RequestRefused."""
        _require_permission(principal)
        require_scope(principal, "operate")
        await self._await_run()
        run = await asyncio.shield(self._start_run(check, principal, status))
        while run.examine != check:  # Somebody's page has started a lesser run first.
            run = await asyncio.shield(self._start_run(check, principal, status))
        if isinstance(run.result, RequestRefused):
            raise run.result.with_traceback(None)

    async def _await_run(self) -> None:
        if self._task is not None and not self._task.done():
            await asyncio.shield(self._task)

    def _recent_report(self, status: Status, age_seconds_max: float) -> DoctorReport | None:
        result = self._recent_result(status, age_seconds_max)
        return result if isinstance(result, DoctorReport) else None

    def _recent_result(self, status: Status, age_seconds_max: float) -> DoctorReport | RequestRefused | None:
        run = self._last_run
        if run is None or run.state != _state_of(status) or self._now() - run.ended_at >= age_seconds_max:
            return None
        if isinstance(run.result, RequestRefused):
            return None if run.result.status == 403 else run.result  # A 403 is about one user.
        checked_at = status.failover.checked_at if status.failover is not None else None
        return None if run.result.at < (checked_at or 0) <= status.at else run.result

    def _start_run(self, examine: _Examine, principal: Principal, status: Status) -> asyncio.Task[_DoctorRun]:
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run(examine, principal, _state_of(status)))
        return self._task

    async def _run(self, examine: _Examine, principal: Principal, state: Hashable) -> _DoctorRun:
        result: DoctorReport | RequestRefused
        try:
            result = await examine(principal)
        except RequestRefused as refusal:
            result = refusal
        self._last_run = _DoctorRun(examine, state, self._now(), result)
        return self._last_run


def _require_permission(principal: Principal) -> None:
    """Repeat the check of the peer RPC service, which does not see who reads a cached report."""
    require_scope(principal, "read")
    if principal.is_subject_to_acls:
        raise RequestRefused(403, "insufficient-priv", say("forms.doctor-restricted", user=principal.user), rc=4)


def _state_of(status: Status) -> Hashable:
    """Return the parts of the status whose change outdates a report."""
    return (
        status.version.rpartition(".")[0],
        # A run of the doctor can itself turn "all is well" into one of these.
        "cluster.well" if status.verdict.code.partition(".")[2] in FAILOVER_POINTS else status.verdict.code,
        status.links,
        tuple((node.name, node.state, node.health, node.is_standby) for node in status.nodes),
        tuple(arbiter.state for arbiter in status.arbiters),
        tuple((resource.state, resource.places, len(resource.failures)) for resource in status.resources),
        tuple((incident.id, incident.ended_at) for incident in status.incidents),
    )
