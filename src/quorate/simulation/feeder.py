"""The watchdog of a simulated node, and the feeder: the process that feeds it.

A node promises the others that it will self-fence if it is cut off for too long. Each answer of a peer to a heartbeat
(a renewal) restarts that time. The feeder feeds the watchdog only while the node keeps its promise. Its decisions are
made by the real code (`PromiseEnforcer` in `core/promises/feeding`).

The manager instructs the feeder with `FeederTerms`. In them, `binding_promise` is the promise on which the other nodes
may rely now. `requested` is the promise that the manager will announce once the feeder enforces it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import feeder_terms
from quorate.core.promises.feeding import FeederAction, PromiseEnforcer, watchdog_timeout_ms
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import FeederReport, FeederState, FeederTerms, Renewals

from .world import World

REACTION_DELAY_NS = 100 * MILLISECOND  # How long the feeder takes to notice a request for a different promise.
UNARMED_REPORT_INTERVAL_NS = (
    10 * SECOND
)  # How long the node takes to report an unarmed watchdog (`host/manager/own_attributes`).


class FeederHost(Protocol):
    """What the feeder needs from its node."""

    @property
    def now(self) -> int: ...
    def renewals(self) -> Renewals: ...
    def deliver(self, event: ev.Outer) -> None: ...
    def self_fence(self, cause: str) -> None: ...
    def report_unarmed(self) -> None: ...


class SimulatedFeeder:
    """The feeder of one node, with its shared memory and its watchdog."""

    def __init__(self, world: World, host: FeederHost, watchdog_ms: int) -> None:
        self._world = world
        self._host = host
        self.watchdog_ms = watchdog_ms  # The configured timeout, or 0 if there is no watchdog.
        # If set, the watchdog cannot be armed from the feeder's next start on.
        self.is_watchdog_missing = False
        # Whether the node's quorum disk allows the watchdog to be fed.
        self.is_healthy: Callable[[], bool] = lambda: True
        self.terms: FeederTerms | None = None
        self.state: FeederState | None = None
        self._enforcer = PromiseEnforcer()
        self._last_report: FeederReport | None = None
        self._is_running = self._has_watchdog = False
        self._iteration = 0  # The number of the next loop iteration. Scheduled ones with other numbers are obsolete.
        self._stopped_until = 0
        self._unarmed_report_at = 0
        self._expires_at: int | None = None  # When the watchdog fires, or None if it is not armed.

    @property
    def is_armed(self) -> bool:
        return self._expires_at is not None

    def set_terms(self, terms: FeederTerms) -> None:
        """Give the feeder new terms from the manager, starting the feeder if it is not running."""
        previous_terms, self.terms = self.terms, terms
        if not self._is_running:
            self._is_running, self._has_watchdog = True, self.watchdog_ms > 0 and not self.is_watchdog_missing
            self._unarmed_report_at = self._world.now + UNARMED_REPORT_INTERVAL_NS
            self._schedule_iteration(REACTION_DELAY_NS)
        elif previous_terms is not None and (previous_terms.requested, previous_terms.binding_promise) != (
            terms.requested,
            terms.binding_promise,
        ):
            self._schedule_iteration(REACTION_DELAY_NS)

    def on_manager_started(self) -> None:
        self._last_report = None
        if self._is_running:
            self._schedule_iteration(REACTION_DELAY_NS)

    def refusal_event(self, effect: fx.RunAgent) -> ev.AgentExited | None:
        """If an agent must not run, return the event that the manager gets instead of the agent's exit. Otherwise
        return None.
        """
        if self.terms is None or not feeder_terms.is_promise_covered_start(effect):
            return None
        return feeder_terms.start_refusal_event(
            effect.key, self.terms, self._host.renewals(), self.state, self._host.now
        )

    def terminate(self, *, disarms: bool) -> None:
        """Stop the feeder, because the cluster software stops or the power is cut. A watchdog that is not disarmed will
        fire.
        """
        # A feeder without an armed watchdog keeps running after its supervisor has exited.
        if disarms or self._expires_at is not None:
            self._is_running, self._stopped_until = False, 0
            self._iteration += 1
        if disarms:
            self.terms = self.state = self._expires_at = None
            self._enforcer = PromiseEnforcer()

    def freeze(self, duration: int, *, with_watchdog: bool) -> None:
        """Freeze the feeder for `duration`. With `with_watchdog` the watchdog is frozen too, as in a paused virtual
        machine.
        """
        self._stopped_until = max(self._stopped_until, self._world.now + duration)
        if with_watchdog and self._expires_at is not None:
            self._expires_at += duration
        if self._is_running:
            self._schedule_iteration(0)

    def thaw(self) -> None:
        """End a freeze early."""
        self._stopped_until = 0
        if self._is_running:
            self._schedule_iteration(0)

    def _schedule_iteration(self, delay: int) -> None:
        self._iteration = iteration = self._iteration + 1
        self._world.after(
            max(delay, self._stopped_until - self._world.now),
            lambda: self._run_iteration() if self._iteration == iteration else None,
        )

    def _run_iteration(self) -> None:
        terms, enforcer, now = self.terms, self._enforcer, self._host.now
        assert terms is not None
        promise = enforcer.choose_promise(terms, self._host.renewals(), now)
        is_healthy = self.is_healthy()
        is_armed = self._has_watchdog and (is_healthy or self._expires_at is not None)
        timeout_ms = watchdog_timeout_ms(promise, terms, self.watchdog_ms) if is_armed else 0
        problem = "no such device" if self.watchdog_ms and not self._has_watchdog else ""
        enforcer.enforce(promise, timeout_ms, problem, is_pending=self._has_watchdog and not is_armed)
        verdict = enforcer.next_action(now)  # Whether to feed the watchdog, or to self-fence.
        if verdict is FeederAction.SELF_FENCE:
            self._host.self_fence("its promise has expired")
            return
        if is_armed and (self._expires_at is None or (verdict is FeederAction.FEED and is_healthy)):
            self._feed(self._world.now + timeout_ms * MILLISECOND)
        self.state = enforcer.state(now)
        self._schedule_iteration(enforcer.time_to_next_check_ns(now))
        if enforcer.report != self._last_report:
            self._last_report = enforcer.report
            self._host.deliver(ev.FeederReported(report=enforcer.report))
        if problem and self._world.now >= self._unarmed_report_at:
            self._unarmed_report_at = self._world.now + UNARMED_REPORT_INTERVAL_NS
            self._host.report_unarmed()

    def _feed(self, expires_at: int) -> None:
        is_sooner = self._expires_at is None or expires_at < self._expires_at
        self._expires_at = expires_at
        if is_sooner:
            self._world.after(expires_at - self._world.now, self._check_watchdog)

    def _check_watchdog(self) -> None:
        if self._expires_at is None:
            return
        if self._world.now < self._expires_at:
            self._world.after(self._expires_at - self._world.now, self._check_watchdog)
        else:
            self._host.self_fence("the watchdog strikes")
