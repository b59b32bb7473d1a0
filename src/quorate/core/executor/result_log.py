"""Writes the result of each job to the replicated log exactly once, and resubmits a result that the log loses."""

from __future__ import annotations

from collections.abc import Callable

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.replication.outbox import NO_ROOM_CAUSES
from quorate.model.cib.recovery import RecoveryKind
from quorate.model.entries import ActionRequest, ActionResult, ServiceEvent
from quorate.model.ids import MILLISECOND, SECOND

from . import results
from .bursts import FailureBursts
from .job_queues import TIMER_PREFIX
from .onset import FailureOnsetTracker
from .queue import AgentJob
from .results import MetadataWaitQueue

RESUBMIT_TIMER = f"{TIMER_PREFIX}again"
RESUBMIT_NS = 200 * MILLISECOND


class ResultLog:
    """The results of this node that are not in the log yet."""

    def __init__(
        self,
        failure_onsets: FailureOnsetTracker,
        bursts: FailureBursts,
        predict_recovery: Callable[[ActionRequest], RecoveryKind],
        effects: fx.Effects,
    ) -> None:
        self._failure_onsets = failure_onsets
        self._bursts = bursts
        self._predict_recovery = predict_recovery
        self._effects = effects
        self.awaiting_metadata = MetadataWaitQueue(self.log_result, self._effects)
        # results that were submitted to the log and are not applied yet
        self.unapplied_results: dict[ActionResult, None] = {}
        self._refused_results: list[ActionResult] = []  # the unapplied results that the log had no room for
        self.wall_clock_sample = (0, 0)  # wall-clock seconds, and the BOOTTIME at which they were read

    def in_flight_transition_keys(self) -> set[str]:
        return {*(result.key for result in self.unapplied_results), *self.awaiting_metadata.keys()}

    def submit_result(
        self,
        job: AgentJob,
        outcome: results.ActionOutcome,
        now: int,
        event: ev.AgentExited | None = None,
        changed_at: int = 0,
        onset_event: ServiceEvent | None = None,
    ) -> None:
        """Submit a job's result to the log, as soon as the agent's metadata is available."""
        started_at = (event.started_at if event else 0) or self.wall_seconds(now)
        action = results.FinishedAction(
            request=job.request,
            call_id=job.call_id,
            queue_ms=results.queue_ms(job),
            outcome=results.with_failure_details(outcome, event, job.request, job.diagnosis),
            started_at=started_at,
            changed_at=changed_at or started_at,
            execution_ms=event.execution_ms if event else 0,
            output=event.output if event else "",
            onset_event=onset_event or self._take_onset_event(job, now),
        )
        self.awaiting_metadata.add(action, now)

    def log_result(self, result: ActionResult) -> None:
        self.unapplied_results[result] = None
        self._effects.append(fx.SubmitEntry(entry=result))

    def on_entry_lost(self, event: ev.EntryLost, now: int) -> None:
        """Submit a lost result to the log again, after a pause if the log had no room for it."""
        entry = event.entry
        if not isinstance(entry, ActionResult) or entry not in self.unapplied_results:
            return
        if event.cause in NO_ROOM_CAUSES:
            self._refused_results.append(entry)
            self._effects.set_timer(RESUBMIT_TIMER, now + RESUBMIT_NS)
        else:
            self._effects.append(fx.SubmitEntry(entry=entry))

    def resubmit_refused(self) -> None:
        self._effects += [fx.SubmitEntry(entry=result) for result in self._refused_results]
        self._refused_results.clear()

    def wall_seconds(self, now: int) -> int:
        wall, read_at = self.wall_clock_sample
        return wall + (now - read_at) // SECOND if wall else 0

    def _take_onset_event(self, job: AgentJob, now: int) -> ServiceEvent | None:
        """Return the event that preceded the job's failure, marked with its place in a burst of failures."""
        event, monitor = self._failure_onsets.take_onset_event(job.request, now), job.recurring_monitor
        if (
            event is None
            or event.down_ms is not None
            or monitor is None
            or self._predict_recovery(monitor.request) == "polled"
        ):
            return event
        return self._bursts.mark_event(job.request.resource, event, monitor.due_at, now)
