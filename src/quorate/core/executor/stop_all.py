"""Stops the resources of a node without the scheduler: one at a time, the most recently started first."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from quorate.core import effects as fx
from quorate.model.words import in_words

from . import results
from .activity import ResourceActivity, stop_request
from .job_queues import JobQueues
from .queue import AgentJob, ResourceKey

STOPPING_ALL_REASON = "this node stops all its resources"


class StopAll:
    """The progress of `Executor.stop_all`."""

    def __init__(
        self,
        activity: ResourceActivity,
        job_queues: JobQueues,
        stop_timeout_ms: Callable[[str], int],
        effects: fx.Effects,
    ) -> None:
        self._activity = activity
        self._job_queues = job_queues
        self._stop_timeout_ms = stop_timeout_ms
        self._effects = effects
        # the resources that `stop_all` has dealt with so far; None if it is not in progress
        self._stop_all_handled: list[ResourceKey] | None = None
        self._spared_resources: frozenset[str] = frozenset()  # the resources that `stop_all` leaves running
        # effects on success, effects on failure
        self._after_stop_all: tuple[tuple[fx.Effect, ...], tuple[fx.Effect, ...]] = ((), ())

    @property
    def is_in_progress(self) -> bool:
        """Whether `stop_all` is in progress."""
        return self._stop_all_handled is not None

    def set_final_effects(self, on_success: Sequence[fx.Effect], on_failure: Sequence[fx.Effect]) -> None:
        if on_success or on_failure or self._stop_all_handled is None:
            self._after_stop_all = (tuple(on_success), tuple(on_failure))

    def begin(self, spared: Collection[str]) -> None:
        """Fix which resources are to be stopped. `stop_next` then queues the first stop."""
        self._stop_all_handled = []
        self._spared_resources = frozenset(spared)
        # a resource that is starting is stopped once its start has finished
        self._activity.active = self._job_queues.possibly_active()

    def stop_next(self, now: int) -> None:
        """Queue the next stop for `stop_all`, or report its end if no resource is left."""
        assert self._stop_all_handled is not None
        remaining_keys = [
            resource_key
            for resource_key in reversed(self._activity.active)
            if resource_key not in self._stop_all_handled and resource_key[1] not in self._spared_resources
        ]
        if not remaining_keys:
            failed_resources = [
                resource for node, resource in self._stop_all_handled if (node, resource) in self._activity.active
            ]
            if failed_resources:
                self._effects.report("critical", "stop-all-failed", resources=" ".join(failed_resources))
            else:
                self._effects.report("notice", "all-stopped")
            self._effects.extend(self._after_stop_all[1 if failed_resources else 0])
            self._stop_all_handled = None
            return
        resource_key = remaining_keys[0]
        self._stop_all_handled.append(resource_key)
        self._job_queues.last_call_id += 1
        request = stop_request(
            self._activity.active[resource_key], self._job_queues.last_call_id, self._stop_timeout_ms(resource_key[1])
        )
        resource_queue = self._job_queues.get_or_create(resource_key)
        resource_queue.jobs.append(
            AgentJob(request=request, call_id=self._job_queues.last_call_id, queued_at=now, is_local=True)
        )
        self._job_queues.advance(resource_queue, now)

    def on_stop_finished(self, resource_key: ResourceKey, outcome: results.ActionOutcome, now: int) -> None:
        if outcome[:2] != (0, 0):
            self._effects.report(
                "error", "stop-failed", resource=resource_key[1], reason=in_words(outcome[2]) or f"code {outcome[0]}"
            )
        if self._stop_all_handled is not None:
            self.stop_next(now)
