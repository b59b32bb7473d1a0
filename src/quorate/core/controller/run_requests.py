"""Collects the reasons for a scheduler run, paces the runs, and decides whether a result is still current.

The scheduler runs immediately if something relevant has changed and nothing is in progress, and otherwise as soon as
the current run or transition allows.
"""

from __future__ import annotations

from collections import deque

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.migrations import unreported_arrivals
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions

from . import plan_reports
from .current_transition import CurrentTransition
from .transition import INFINITY

DISCARDS_MAX = 5  # consecutive scheduler results discarded as stale; the next one is used anyway
RETRY_NS = 200 * MILLISECOND  # delay before resubmitting what the log refused

# While clients write continuously, the scheduler runs at most `WRITE_BURST_RUNS` times in this period.
WRITE_BURST_NS = 500 * MILLISECOND
WRITE_BURST_RUNS = 3

RETRY_TIMER = "controller-retry"

# Values for the `urgency` parameter of `RunRequests.request`.
ABORT_AFTER_WAIT = "await"  # abort, and wait briefly for operations in flight
ABORT_AT_ONCE = "at-once"  # abort without waiting


class RunRequests:
    """The scheduler run that is needed next, and the one in progress."""

    def __init__(self, current: CurrentTransition, effects: fx.Effects) -> None:
        self._current = current
        self._effects = effects
        self.reason = ""  # why a scheduler run is needed; "" if none is
        self.not_before = 0  # in ns
        # times of the last runs that client writes caused, in ns
        self._write_run_times: deque[int] = deque(maxlen=WRITE_BURST_RUNS)
        self._is_batchable = False  # only client writes have requested the next run
        self._run_key = 0
        self.is_scheduler_running = False
        self._is_run_outdated = False  # the membership changed since the scheduler started, so its result is useless
        self._discarded_results = 0  # consecutive scheduler results that were discarded as stale
        self.causes: list[str] = []  # what has happened since the last transition began, for the log
        self.completed_keys: set[str] = set()  # operations that finished as expected during the scheduler run
        # (target, resource) of the migrations whose target had no history when the last scheduler run began
        self.unreported_arrivals: set[tuple[str, str]] = set()
        self._transition_delay_start = 0  # time of the first event since the last run, in ns; 0 if none waits

    def on_became_dc(self) -> None:
        self._discarded_results = 0
        self.causes = []
        self.not_before = 0

    def on_dc_role_lost(self) -> None:
        self.is_scheduler_running = False
        self.reason = ""

    def request(self, reason: str, urgency: str, *, batchable: bool = False) -> None:
        """Request a scheduler run and abort the current transition, because something has changed.

        If `batchable` is true, the run may be delayed to combine several such changes.
        """
        self._is_batchable = batchable and (self._is_batchable or not self.reason)
        self.reason = self.reason or reason
        plan_reports.add_causes(self.causes, self.reason, reason)
        if self.is_scheduler_running and urgency == ABORT_AT_ONCE:
            self._is_run_outdated = True
        if self._current.transition is None:
            return
        self._current.transition.abort(INFINITY, reason)
        if urgency == ABORT_AT_ONCE:
            self._current.end()

    def request_afterwards(self, reason: str) -> None:
        """Request a scheduler run without aborting the current transition."""
        self.reason = self.reason or reason

    def postpone(self, until: int) -> None:
        self.not_before = until
        self._effects.set_timer(RETRY_TIMER, until)

    def wait_for_more_changes(self, options: ClusterOptions, now: int) -> bool:
        """Return whether the run must wait for transition-delay or for a burst of writes, and if so set a timer."""
        if self._wait_transition_delay(options, now):
            return True
        if self._is_batchable:
            if len(self._write_run_times) == WRITE_BURST_RUNS and now < self._write_run_times[0] + WRITE_BURST_NS:
                self._effects.set_timer(RETRY_TIMER, self._write_run_times[0] + WRITE_BURST_NS)
                return True
            self._write_run_times.append(now)
        return False

    def begin_run(self, state: ReplicatedState) -> int:
        """Record that the scheduler starts, and return the key of its run."""
        self._run_key += 1
        self.is_scheduler_running, self._is_run_outdated = True, False
        self.completed_keys.clear()
        self.unreported_arrivals = unreported_arrivals(state.cib)
        self._effects.report("debug", "scheduling", reason=self.reason, run=str(self._run_key))
        plan_reports.add_causes(self.causes, self.reason)
        self.reason = ""
        return self._run_key

    def end_run(self, key: int) -> bool:
        """Record that the scheduler has finished. Return False if this run is not the awaited one."""
        if not self.is_scheduler_running or key != self._run_key:
            return False
        self.is_scheduler_running = False
        return True

    def accept_result(self) -> bool:
        """Return whether the graph is to be used, and count it if it is discarded as stale."""
        if self.reason and (self._is_run_outdated or self._discarded_results < DISCARDS_MAX):
            self._discarded_results += 1
            return False
        self._discarded_results = 0
        return True

    def _wait_transition_delay(self, options: ClusterOptions, now: int) -> bool:
        """Return whether transition-delay is still running, and if so set a timer for its end.

        The delay counts from the first event that requested a new run.
        """
        self._transition_delay_start = self._transition_delay_start or now
        until = self._transition_delay_start + options.transition_delay_ms * MILLISECOND
        if now < until:
            self._effects.set_timer(RETRY_TIMER, until)
            return True
        self._transition_delay_start = 0
        return False
