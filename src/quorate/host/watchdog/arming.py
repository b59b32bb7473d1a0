"""Arms the watchdog, sets its timeout, feeds it, hands it over at a reload, and disarms it. The feeder process
(`feeder`) decides when.

A node *promises* the other nodes that it will self-fence within a given time after a majority last confirmed its
membership. Each such confirmation is a *renewal*. The watchdog is fed for a while after each renewal, so its timeout
must fit into the rest of the promised time. For example, with a promise of 10 s and 4 s of feeding, the timeout can be
at most 6 s.
"""

from __future__ import annotations

from pathlib import Path

from quorate.core.arbitration import disk_timing
from quorate.core.promises.feeding import watchdog_timeout_ms
from quorate.host import clock
from quorate.host.log import Log
from quorate.host.shared_memory.stamp import ARMED, StampWriter
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import FeederTerms, Promise
from quorate.model.self_fencing.watchdog_driver import expiries_to_reset

from .device import Watchdog, WatchdogError, hand_over_watchdog, open_watchdog

_REOPEN_DELAY_NS = 5 * SECOND
_RESET_GRACE_NS = SECOND  # How long after its timeout a watchdog may take to reset the node.


class ManagedWatchdog:
    """The configured watchdog of a node. `device` is None if the node has no watchdog.

    `liveness` is a timestamp in shared memory, whose status field tells other processes whether the watchdog is armed.
    """

    def __init__(self, device: Path | None, timeout_max_ms: int, liveness: StampWriter, log: Log) -> None:
        self._device = device
        self._timeout_max_ms = timeout_max_ms
        self._liveness = liveness
        self._log = log
        self._watchdog: Watchdog | None = None
        self._requested_ms = 0  # The timeout that was last requested from the device.
        self._next_open_at = 0
        self._fed_at = 0
        self.problem = ""  # Why the watchdog is not armed or cannot be fed.

    @property
    def name(self) -> str:
        return self._watchdog.name if self._watchdog is not None else str(self._device)

    @property
    def reset_ms(self) -> int:
        """Return the time from the last feeding until the node has been reset, or 0 while no watchdog is armed."""
        # Some devices must expire twice before they reset the machine.
        return 0 if self._watchdog is None else self._watchdog.timeout_ms * expiries_to_reset(self._watchdog.name)

    @property
    def is_unavailable(self) -> bool:
        """Return whether there is no watchdog to arm, as opposed to one that has not been tried yet."""
        return self._watchdog is None and (self._device is None or bool(self.problem))

    @property
    def feed_every_ns(self) -> int:
        return (
            disk_timing.feed_interval_ms(
                self._watchdog.timeout_ms if self._watchdog is not None else self._timeout_max_ms
            )
            * MILLISECOND
        )

    def adopt(self, watchdog: Watchdog, fed_at: int) -> None:
        """Adopt an armed watchdog that an earlier feeder has handed over."""
        self._watchdog, self._fed_at = watchdog, fed_at
        self._liveness.write_timestamp(clock.now(), ARMED)

    def hand_over(self, run_dir: Path) -> bool:
        return hand_over_watchdog(run_dir, self._watchdog, self._fed_at)

    def missed_reset_ms(self, starved_ns: int) -> int:
        """Return `reset_ms` if the watchdog should have reset this node after so long without a feed, else 0."""
        return self.reset_ms if starved_ns > self.reset_ms * MILLISECOND + _RESET_GRACE_NS else 0

    def arm_for_promise(self, promise: Promise, terms: FeederTerms, now: int) -> None:
        """Arm the watchdog if it is not armed yet, and give it the timeout that fits the promise."""
        watchdog = self._watchdog or self._arm(now)
        if watchdog is None:
            return
        timeout_ms = watchdog_timeout_ms(promise, terms, self._timeout_max_ms, expiries_to_reset(watchdog.name))
        if timeout_ms == self._requested_ms:
            return
        self._requested_ms, previous_ms = timeout_ms, watchdog.timeout_ms
        if timeout_ms == previous_ms:
            return
        try:
            watchdog.set_timeout(timeout_ms)
        except OSError as error:
            self._on_error(error, now)
            return
        if watchdog.timeout_ms != previous_ms:
            self._fed_at = now
            self._report_armed(watchdog)
        if watchdog.timeout_ms > timeout_ms + 999:
            fields = {"device": watchdog.name, "wanted_ms": str(timeout_ms), "timeout_ms": str(watchdog.timeout_ms)}
            self._log.write("warning", "watchdog-slower", fields)

    def tick(self, now: int, *, should_feed: bool) -> None:
        """Update the liveness timestamp, and feed the watchdog if `should_feed` is true."""
        if self._watchdog is None:
            return
        self._liveness.write_timestamp(now, ARMED)  # The watchdog is armed whether or not it is fed.
        if not should_feed:
            return
        self._fed_at = now
        try:
            self._watchdog.feed()
            self.problem = ""
        except OSError as error:
            self._on_error(error, now)

    def disarm(self) -> None:
        watchdog, self._watchdog = self._watchdog, None
        if watchdog is None:
            return
        # "watchdog-strikes": the watchdog cannot be disarmed, so it will reset the node.
        if watchdog.nowayout_reason:
            self._log.write(
                "critical", "watchdog-strikes", {"device": watchdog.name, "timeout_ms": str(watchdog.timeout_ms)}
            )
        try:
            watchdog.disarm()
        except OSError as error:
            self._log.write("critical", "watchdog-fails", {"error": f"it could not be disarmed: {error.strerror}"})
        self._liveness.write_timestamp(clock.now(), 0)

    def _arm(self, now: int) -> Watchdog | None:
        if self._device is None or now < self._next_open_at:
            return None
        try:
            watchdog = self._watchdog = open_watchdog(self._device, self._timeout_max_ms)
        except WatchdogError as error:
            self._next_open_at = now + _REOPEN_DELAY_NS
            self._report_problem("error", str(error))
            return None
        self.problem, self._requested_ms, self._fed_at = "", 0, now
        self._report_armed(watchdog)
        if watchdog.nowayout_reason:  # "watchdog-stays" warns that this watchdog can never be disarmed.
            self._log.write("warning", "watchdog-stays", {"device": watchdog.name, "why": watchdog.nowayout_reason})
        return watchdog

    def _on_error(self, error: OSError, now: int) -> None:
        self._report_problem("critical", f"{self.name}: {error.strerror or error}")
        # A simulated watchdog has gone away. A kernel watchdog stays armed after an error, and is fed again.
        if isinstance(error, ConnectionError):
            self._watchdog, self._next_open_at = None, now + _REOPEN_DELAY_NS
            self._liveness.write_timestamp(now, 0)

    def _report_armed(self, watchdog: Watchdog) -> None:
        self._log.write("notice", "watchdog-armed", {"device": watchdog.name, "timeout_ms": str(watchdog.timeout_ms)})

    def _report_problem(self, severity: str, problem: str) -> None:
        if problem != self.problem:
            self.problem = problem
            self._log.write(severity, "watchdog-fails", {"error": problem})
