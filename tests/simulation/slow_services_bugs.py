"""Mutants of the code that handles slow services. `slow_services` must catch each of them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from quorate.core import events as ev
from quorate.core import slowness
from quorate.core.executor import Executor, queue
from quorate.model.agents.waits import WaitSample
from quorate.model.ids import SECOND


def _first_look_counts(look: WaitSample, before: queue.SlowDiagnosis | None, after_ns: int) -> queue.SlowDiagnosis:
    return before or _judged(look, before, after_ns)


def _looks_of_any_run(self: Executor, event: ev.AgentSlow, now: int) -> None:
    for instance in self._job_queues.by_resource.values():
        if instance.current_job is not None:
            instance.current_job.diagnosis = _judged(
                event.sample, instance.current_job.diagnosis, now - instance.current_job.begun_at
            )


_judged = queue.diagnose
# name -> (object to patch, attribute, replacement)
BUGS: Mapping[str, tuple[Any, str, Any]] = {
    "stopped-disk-is-slow": (slowness, "_STALLED_STORAGE_CODES", frozenset()),
    "silent-service-is-slow": (queue, "is_merely_slow", lambda look, found: found.code in slowness._SLOW_CODES),
    "first-look-counts": (queue, "diagnose", _first_look_counts),
    "looks-of-any-run": (Executor, "_on_agent_slow", _looks_of_any_run),
    "told-for-ever": (queue, "TIMEOUT_TOLERANCE_NS", 1_000_000 * SECOND),
    "never-told": (queue, "is_merely_slow", lambda look, found: False),
}


@contextmanager
def planted(name: str) -> Iterator[None]:
    owner, attribute, replacement = BUGS[name]
    original = getattr(owner, attribute)
    setattr(owner, attribute, replacement)
    try:
        yield
    finally:
        setattr(owner, attribute, original)
