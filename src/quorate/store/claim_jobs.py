"""Remembers which processes on this node hold each claim, so that replies and the log can name them.

A job's guardian reports them with each renewal. They are not replicated, and never decide who holds a claim.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import msgspec

from quorate.model.ids import SECOND
from quorate.model.store.requests import ClaimJob, ClaimRequest

LOG_INTERVAL_NS = SECOND  # The least time between two log entries. A job that must wait is logged at a later renewal.


class _Report(msgspec.Struct):
    holder: str
    connection: asyncio.StreamWriter
    job: ClaimJob
    is_logged: bool


class ClaimJobs:
    """The jobs under claims, at most one per connection. `holder_of` returns a claim's holder on this node, or ""."""

    def __init__(self, holder_of: Callable[[str], str], log_job: Callable[[str, ClaimJob], None]) -> None:
        self._holder_of, self._log_job = holder_of, log_job
        self._reports: dict[str, _Report] = {}
        # The claim and the latest connection of each holder that has asked for a claim.
        self._requests_by_holder: dict[str, tuple[str, asyncio.StreamWriter]] = {}
        self._next_log_at = 0

    def on_claim_request(self, request: ClaimRequest, connection: asyncio.StreamWriter, now: int) -> None:
        """Record what a claim's holder reports, and log once that a job has outlived its command."""
        self._requests_by_holder = {
            holder: entry for holder, entry in self._requests_by_holder.items() if not entry[1].is_closing()
        }
        self._requests_by_holder[request.holder] = request.name, connection
        if request.holder != self._holder_of(request.name):
            return
        previous = self._reports.pop(request.name, None)
        self._reports = {
            name: report
            for name, report in self._reports.items()
            if report.connection is not connection and not report.connection.is_closing()
        }
        if request.job is None:
            return
        is_logged = previous is not None and previous.holder == request.holder and previous.is_logged
        if request.job.has_command_exited and not is_logged and now >= self._next_log_at:
            is_logged, self._next_log_at = True, now + LOG_INTERVAL_NS
            self._log_job(request.name, request.job)
        self._reports[request.name] = _Report(request.holder, connection, request.job, is_logged)

    def guarded_claims(self) -> list[str]:
        """Return the claims whose holder is still connected: its job runs, or the claim is about to be released."""
        return sorted(
            name
            for holder, (name, connection) in self._requests_by_holder.items()
            if not connection.is_closing() and self._holder_of(name) == holder
        )

    def job_of(self, name: str) -> ClaimJob | None:
        report = self._reports.get(name)
        if report is None or report.connection.is_closing() or report.holder != self._holder_of(name):
            return None
        return report.job

    def jobs_by_name(self) -> dict[str, ClaimJob]:
        return {name: job for name in sorted(self._reports) if (job := self.job_of(name)) is not None}
