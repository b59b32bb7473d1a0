"""Keeps the verdict on a failover current, so that the status, the metrics and the alerts need nobody to ask.

The DC's service starts `quorate doctor --renew` once the cluster has settled after a change, and when the verdict is
old. That program does the work and exits. This module loads neither the scheduler nor the doctor.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import time
from collections.abc import Callable, Hashable
from pathlib import Path

import msgspec

from quorate.base.checks import programs
from quorate.host import clock
from quorate.model import python
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.state.failover_verdict import RENEWAL_AGE_S, StoredVerdict
from quorate.tools.client import Connection
from quorate.tools.failure import CommandFailed

FIRST_WAIT_S = 300  # A node that has just started has other work.
POLL_S = 10
SETTLE_S_MAX = 300  # A cluster whose attributes change all the time is checked all the same.
REPAIR_S = 600  # A repair is noticed before the alert about a failing start is due.
PAUSE_FACTOR = 10  # After each run, the pause is this many times as long as the run.
_RUN_SECONDS_MAX = 600
_CONFIGURATION_VERSION = re.compile(rb'epoch="(\d+)"')  # in the root element of the CIB


class Observation(msgspec.Struct, frozen=True, kw_only=True):
    """What the DC sees while it has nothing to do."""

    state: Hashable  # The configuration, the members and their protection. A change usually outdates the verdict.
    activity: Hashable = None  # It changes with each action and attribute, which often leave the verdict as it is.
    verdict: StoredVerdict | None


class RenewalSchedule:
    """Decides when to start the program. Times are seconds of a steady clock, except for `wall_s`."""

    def __init__(self) -> None:
        self._seen: tuple[Hashable, Hashable] | None = None  # a state and an activity
        self._checked: tuple[Hashable, Hashable] | None = None
        self._activity_pause_s = 0  # It grows while the activity alone causes one run after another.
        self._changed_at: float | None = None  # when the state was first seen to differ from the checked one
        self._ran_at = self._paused_until = float("-inf")

    def is_due(self, observation: Observation, now: float, wall_s: float) -> bool:
        seen = observation.state, observation.activity
        is_settled, self._seen = seen == self._seen, seen
        if self._has_only_activity() and now < self._ran_at + self._activity_pause_s:
            return False
        if seen != self._checked:
            self._changed_at = now if self._changed_at is None else self._changed_at
            return now >= self._paused_until and (is_settled or now - self._changed_at >= SETTLE_S_MAX)
        if now < max(self._paused_until, self._ran_at + REPAIR_S):
            return False
        verdict = observation.verdict
        if verdict is None or not verdict.is_tested or verdict.failing_starts:
            return True
        return not 0 <= wall_s - verdict.checked_at < RENEWAL_AGE_S

    def record_run(self, began_at: float, now: float, *, has_failed: bool) -> None:
        longer_pause_s = min(max(2 * self._activity_pause_s, POLL_S), SETTLE_S_MAX)
        self._activity_pause_s = longer_pause_s if self._has_only_activity() else 0
        self._checked, self._changed_at = None if has_failed else self._seen, None
        self._ran_at = now
        self._paused_until = now + max(PAUSE_FACTOR * (now - began_at), REPAIR_S if has_failed else 0)

    def _has_only_activity(self) -> bool:
        seen, checked = self._seen, self._checked
        return seen is not None and checked is not None and seen != checked and seen[0] == checked[0]


class VerdictRenewer:
    """Watches the local manager, and follows the schedule."""

    def __init__(self, config: Path, run_dir: Path, report_failure: Callable[[str], None]) -> None:
        self._config, self._run_dir, self._report_failure = config, run_dir, report_failure
        self._schedule, self._is_wanted = RenewalSchedule(), asyncio.Event()

    def begin(self) -> None:
        """End the first wait, because somebody has run the doctor."""
        self._is_wanted.set()

    async def run(self) -> None:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._is_wanted.wait(), FIRST_WAIT_S)
        while True:
            await asyncio.sleep(POLL_S)
            observation = await asyncio.to_thread(self._observe)
            began_at = clock.now() / SECOND
            if observation is not None and self._schedule.is_due(observation, began_at, time.time()):
                if failure := await asyncio.to_thread(self._renew):
                    self._report_failure(failure)
                self._schedule.record_run(began_at, clock.now() / SECOND, has_failed=bool(failure))

    def _observe(self) -> Observation | None:
        """Return None unless this node is an idle DC. A manager that does not answer is asked again later."""
        try:
            with Connection(str(self._run_dir), client="quorate doctor", time_limit_seconds=POLL_S) as manager:
                status = manager.ask(
                    protocol.StatusQuery(serial=manager.next_serial(), cib=False), protocol.StatusReply
                )
                if status.controller_state != "S_IDLE":
                    return None
                version = manager.ask(protocol.CibQuery(serial=manager.next_serial(), no_children=True), protocol.Reply)
        except CommandFailed:
            return None
        state = (
            tuple(_CONFIGURATION_VERSION.findall(version.data or b"")),
            status.updates and status.updates.serial,
            status.view,
            tuple(message.code for message in status.banner_messages),
            tuple(arbiter.is_silent for arbiter in status.arbiters),
            tuple(entry.promise.off_ms for entry in status.promises),
            tuple((fence.id, fence.state) for fence in status.fences),
        )
        return Observation(state=state, activity=version.data, verdict=status.failover_verdict)

    def _renew(self) -> str:
        """Run the program, and return why it has failed, or ""."""
        argv = python.command_argv("doctor", "--renew", "--config", str(self._config))
        try:
            result = programs.run(argv, environ=os.environ, seconds=_RUN_SECONDS_MAX, bytes_max=None)
        except (programs.NotChecked, OSError) as error:
            return str(error)
        return "" if result.code == 0 else result.errors.strip().rpartition("\n")[2] or "it did not finish"
