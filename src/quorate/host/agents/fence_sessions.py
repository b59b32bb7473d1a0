"""Keeps a fence device's monitor and a fencing from making each other fail. Many devices allow only one session.

- A monitor waits while this node fences with the device. If it fails, it is retried (`pcmk_monitor_retries`).
- A fencing never waits before it starts, because a late command could power off the winner of a fence race. If it fails
  beside a monitor, the failure is held back until the monitor has exited, or has been killed for taking too long. It
  counts only if the monitor has failed too.
- An action that cannot stop a node is then repeated here. Any other is answered as refused, so that the core checks
  the turn and the target again before it repeats the action.

Source: docs/decisions/0710-plan-from-facts-about-the-device.md.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.event_loop.timers import Loop, Timer
from quorate.model.fencing.devices import RETRY_PAUSE_MS, RETRY_TIME_FRACTION, device_address
from quorate.model.return_codes import OCF_ERROR

POLL_MS = 50  # A waiting monitor checks the device at this interval.
MONITOR_WAIT_MS_MAX = 45_000  # Then it runs anyway. The DC waits `cluster-delay`, 60 s, beyond an action's timeout.
FENCING_WAIT_FRACTION = 0.25  # A failed fencing waits for a monitor for at most this part of its own timeout.
_REPEATABLE_ACTIONS = ("status", "list", "on")
_STATUS_OFF = ("status", 2)  # This action and exit code report a target that is off, which is no failure.


@dataclass(slots=True)
class _Run:
    """An effect that has not been answered yet."""

    effect: fx.RunFenceAgent
    is_running: bool = False
    is_cancelled: bool = False
    timer: Timer | None = None
    # For a monitor:
    failed_tries: int = 0
    used_ms: int = 0
    waited_ms: int = 0
    # For a fencing:
    has_collided: bool = False  # A monitor may have had the device's session while it ran.
    is_repeat: bool = False
    failure: ev.AgentExited | None = None  # The result that is held back.

    @property
    def is_monitor(self) -> bool:
        return self.effect.monitor_tries > 0

    @property
    def device(self) -> str:
        """The device's address, which several resources may share, or else its id."""
        return device_address(self.effect.parameters) or self.effect.device

    def cancel_timer(self) -> None:
        if self.timer is not None:
            self.timer.cancel()


class FenceSessions:
    """Orders the runs of fence agents on this node. `start` and `kill` act on processes, whose results go to `on_exit`."""

    def __init__(
        self,
        loop: Loop,
        start: Callable[[fx.RunFenceAgent], None],
        kill: Callable[[str], None],
        deliver: Callable[[ev.AgentExited], None],
    ) -> None:
        self._loop = loop
        self._start = start
        self._kill = kill
        self._deliver = deliver
        self._runs: dict[str, _Run] = {}

    @property
    def waiting_count(self) -> int:
        return sum(not run.is_running for run in self._runs.values())

    def run(self, effect: fx.RunFenceAgent) -> None:
        run = self._runs[effect.key] = _Run(effect)
        self._begin(run)

    def cancel(self, key: str) -> None:
        """Make sure that a run which the core kills is answered, and is not repeated."""
        run = self._runs.get(key)
        if run is None:
            return
        run.is_cancelled = True
        if not run.is_running:
            run.cancel_timer()
            del self._runs[key]
            self._loop.call_soon(self._deliver, ev.AgentExited(key=key, rc=OCF_ERROR, killed=True))

    def on_exit(self, event: ev.AgentExited) -> None:
        """Handle the result of any agent. Those of resource agents are passed on."""
        run = self._runs.get(event.key)
        if run is None:
            self._deliver(event)
            return
        run.is_running = False
        is_final = run.is_cancelled or not _may_be_busy(event)
        if run.is_monitor:
            self._on_monitor_exit(run, event, is_final=is_final)
        elif is_final or run.is_repeat or (run.effect.action, event.rc) == _STATUS_OFF:
            self._finish(run, event)
        else:
            run.failure = event
            wait_s = run.effect.timeout_ms * FENCING_WAIT_FRACTION / 1000
            run.timer = self._loop.call_later(wait_s, self._kill_monitors, run)
            self._settle_failure(run)

    def close(self) -> None:
        for run in self._runs.values():
            run.cancel_timer()

    def _rivals(self, run: _Run) -> list[_Run]:
        """Return the fencings on a monitor's device, or the running monitors on a fencing's device."""
        return [
            other
            for other in self._runs.values()
            if other.device == run.device
            and other.is_monitor != run.is_monitor
            and (run.is_monitor or other.is_running)
        ]

    def _begin(self, run: _Run) -> None:
        if run.is_monitor and run.waited_ms < MONITOR_WAIT_MS_MAX and self._rivals(run):
            run.waited_ms += POLL_MS
            run.timer = self._loop.call_later(POLL_MS / 1000, self._begin, run)
            return
        run.is_running = True
        self._start(msgspec.structs.replace(run.effect, timeout_ms=max(1, run.effect.timeout_ms - run.used_ms)))

    def _on_monitor_exit(self, run: _Run, event: ev.AgentExited, *, is_final: bool) -> None:
        fencings = self._rivals(run)
        total_ms = run.used_ms + event.execution_ms  # The timeout covers all tries, so a timeout reports their sum.
        if not event.killed:  # It is no fault of the device that a monitor had to make way.
            run.failed_tries += 1
            run.used_ms += event.execution_ms + RETRY_PAUSE_MS
        has_time = run.used_ms < run.effect.timeout_ms * RETRY_TIME_FRACTION
        if not is_final and has_time and run.failed_tries < run.effect.monitor_tries:
            run.timer = self._loop.call_later(RETRY_PAUSE_MS / 1000, self._begin, run)
        else:
            self._finish(run, msgspec.structs.replace(event, execution_ms=total_ms) if event.timed_out else event)
        for fencing in fencings:
            fencing.has_collided |= event.rc == 0 or event.killed or event.timed_out
            self._settle_failure(fencing)

    def _kill_monitors(self, fencing: _Run) -> None:
        for monitor in self._rivals(fencing):
            self._kill(monitor.effect.key)

    def _settle_failure(self, run: _Run) -> None:
        """Deliver or repeat a fencing's failed run, once no monitor uses the device."""
        if run.failure is None or run.is_cancelled or self._rivals(run):
            return
        failure, run.failure = run.failure, None
        run.cancel_timer()
        if run.has_collided and run.effect.action in _REPEATABLE_ACTIONS:
            run.is_repeat = True
            self._begin(run)
        else:
            self._finish(run, msgspec.structs.replace(failure, is_refused=run.has_collided))

    def _finish(self, run: _Run, event: ev.AgentExited) -> None:
        del self._runs[run.effect.key]
        self._deliver(event)


def _may_be_busy(event: ev.AgentExited) -> bool:
    """Return whether the run failed in a way that a busy device can cause."""
    has_run = not event.is_refused and not event.is_not_installed and event.localized_reason is None
    return event.rc != 0 and has_run and not event.timed_out and not event.is_still_alive
