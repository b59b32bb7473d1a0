"""Ends the wait for a free process or descriptor when a dead service is waiting for its recovery.

Waiting out a shortage costs nothing while the services run. Once one has died, its outage would last for the timeouts
of its monitor and of its stop, although another node could take over. If none can, a failed stop would only block the
services beyond the end of the shortage. For the same reason, the timeout of a living service's monitor is then
*inconclusive*: its failure would only restart the service once the shortage is over. So it always is if only this
process has reached its own limit of descriptors, which says nothing about the machine.
"""

from __future__ import annotations

import errno
from collections.abc import Callable

import msgspec

from quorate.base.shortages import TryAgain, is_shortage
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host import clock
from quorate.model.bounded import put_bounded
from quorate.model.ids import MILLISECOND, SECOND

PATIENCE_NS = 5 * SECOND
SERVICES_MAX = 4096


class BlockedRecoveries:
    """The dead services whose monitor cannot begin. `has_died` tells whether all main processes of one have exited."""

    def __init__(
        self,
        has_died: Callable[[str], bool],
        can_fail_over: Callable[[], bool],
        is_recovery_pointless: Callable[[str], bool],
    ) -> None:
        self._is_recovery_pointless = is_recovery_pointless
        # For each monitor that has met a shortage, by key: its service, and whether only this process was affected.
        self._delayed_monitors: dict[str, tuple[str, bool]] = {}
        self._can_fail_over = can_fail_over
        self._has_died = has_died
        self._give_up_at: dict[str, int] = {}
        self._monitored_at: dict[str, int] = {}

    def record_obstacle(self, action: fx.RunAgent, cause: TryAgain) -> bool:
        """Record that an action could not begin, and return whether it must fail now.

        Any stop may precede the recovery. A disk that does not answer is awaited for the whole timeout, as in Pacemaker.
        """
        if cause.__cause__ is None or not is_shortage(cause.__cause__):
            return False
        now = clock.now()
        if action.interval_ms:
            is_own_limit = isinstance(cause.__cause__, OSError) and cause.__cause__.errno == errno.EMFILE
            put_bounded(self._delayed_monitors, action.key, (action.resource, is_own_limit), SERVICES_MAX)
        if action.operation == "monitor" and self._has_died(action.resource):
            # An event must not cost a node that polling would have spared.
            due_at = self._monitored_at.get(action.resource, now) + action.interval_ms * MILLISECOND
            return (
                now >= self._give_up_at.setdefault(action.resource, max(due_at, now + PATIENCE_NS))
                and self._can_fail_over()
            )
        return (
            action.operation == "stop"
            and action.meta.get("on_fail", "fence").lower() == "fence"
            and any(now >= at for at in self._give_up_at.values())
            and self._can_fail_over()
        )

    def mark_result(self, event: ev.AgentExited) -> ev.AgentExited:
        """Return an action's result, marked if it is inconclusive. The monitor may have begun too late to finish."""
        service, is_own_limit = self._delayed_monitors.pop(event.key, ("", False))
        if (
            service
            and event.timed_out
            and not self._has_died(service)
            and (is_own_limit or self._is_recovery_pointless(service))
        ):
            return msgspec.structs.replace(event, is_inconclusive=True)
        return event

    def on_action_started(self, action: fx.RunAgent) -> None:
        """Forget the shortage, which is over. A dead service may never get another action, as when it is unmanaged."""
        self._give_up_at.clear()
        if action.interval_ms:
            put_bounded(self._monitored_at, action.resource, clock.now(), SERVICES_MAX)
        elif action.operation == "stop":
            self._monitored_at.pop(action.resource, None)
