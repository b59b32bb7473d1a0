"""Runs a service's monitor early when an event from the kernel or systemd suggests that the service has stopped.

An event (`ServiceNews`) only brings the service's own recurring monitor forward; the agent still decides whether the
service has failed. A service without such a monitor is not checked.

This module decides which services an event concerns, when an event is ignored, and when a first failed result does not
count yet. A failure does not count at first while a parent of the dead process, such as `mysqld_safe`, is alive. That
parent may be restarting the service, and a poll every ten seconds would rarely have noticed the outage. The rules for
intentional outages are in `gaps`.
"""

from __future__ import annotations

import ipaddress
from collections import deque
from collections.abc import Iterable, Iterator

from quorate.core import events as ev
from quorate.model.ids import MILLISECOND, SECOND

from .queue import EarlyCheck, Name, Recurring, ResourceQueue

SETTLES_NS = 3 * SECOND  # after a start, while addresses are still being announced and daemons fork
EVERY_NS = SECOND  # between two early monitors of one service
MINUTE_NS, MINUTE_MAX = 60 * SECOND, 10  # the limit on early monitors of one service per minute
AGAIN_NS = (SECOND, 2 * SECOND)  # after a failed result, while a supervisor may restart the service
HELD_NS = (SECOND, *(2 * SECOND,) * 10, 10 * SECOND)  # after results that are held back; the last pause repeats
FORGOTTEN_MAX = 4096


class News:
    """Schedules and rate-limits the monitor runs that events trigger."""

    def __init__(self) -> None:
        self._begun: dict[Name, deque[int]] = {}  # the times of each service's recent early monitors
        self._started: dict[Name, int] = {}
        self.polled: dict[Name, None] = {}  # running services for whose failure this node would get no event

    def started(self, name: Name, now: int) -> None:
        """Record the time at which a service's start finished."""
        self._started[name] = now
        if len(self._started) > FORGOTTEN_MAX:
            self._started.pop(next(iter(self._started)))

    def monitored(self, name: Name, event: ev.AgentExited) -> None:
        """Record whether the service depends on polling alone, as the agent's exit event reports."""
        self.polled.pop(name, None)
        if event.is_polled:
            self.polled[name] = None

    def heard(self, event: ev.ServiceNews, instance: ResourceQueue, monitor: Recurring, now: int) -> bool:
        """Request an early run of the monitor, and return whether the caller must reschedule it.

        If False, a run is already pending, or the event is ignored and the next regular monitor will detect any
        failure.
        """
        current = instance.current
        if (
            event.about == "service" and not event.is_supervised
        ):  # the supervisor has exited too, so nothing will restart the service
            for earlier in filter(None, (monitor.heard, monitor.late)):
                earlier.is_supervised = False
        is_running = current is not None and current.recurring is monitor
        if (monitor.late if is_running else monitor.heard) is not None or (
            at := self._next_turn(instance.name, now)
        ) is None:
            return False
        heard = EarlyCheck(at=at, is_supervised=event.is_supervised)
        if is_running:
            monitor.late = heard  # the running monitor may have checked the service before the event
            return False
        monitor.heard = heard
        return not monitor.waiting

    def _next_turn(self, name: Name, now: int) -> int | None:
        """Reserve and return the earliest time for another early monitor, or None if the limit per minute is reached."""
        begun = self._begun.setdefault(name, deque(maxlen=MINUTE_MAX))
        if len(self._begun) > FORGOTTEN_MAX:
            self._begun.pop(next(iter(self._begun)))
        if len(begun) == MINUTE_MAX and now - begun[0] < MINUTE_NS:
            return None
        at = max(now, self._started.get(name, now - SETTLES_NS) + SETTLES_NS)
        begun.append(max(at, begun[-1] + EVERY_NS) if begun else at)
        return begun[-1]


def find_monitor(instance: ResourceQueue) -> Recurring | None:
    """Return the monitor that an event brings forward.

    Return None while a non-recurring action is pending, because that action may be what stopped the service.
    """
    jobs = (*instance.jobs, *([instance.current] if instance.current else []))
    if any(job.recurring is None for job in jobs):
        return None
    monitors = [each for each in instance.recurring.values() if each.request.operation == "monitor"]
    monitors = [
        each for each in monitors if each.last is not None or not each.request.start_delay_ms
    ]  # the service may need its start delay
    return min(monitors, key=lambda monitor: monitor.request.interval_ms, default=None)


def counts(monitor: Recurring, has_failed: bool, system_stops: bool, is_held: bool) -> bool:
    """Update the monitor's early-run state with a result, and return whether the result counts for the log.

    Afterwards, `next_run_time` gives the time of the next run.
    """
    heard = monitor.heard
    if heard is not None and has_failed:
        # the system is shutting down and stops services in its own order, so do not restart them
        if system_stops:
            monitor.heard = None
            return False
        if is_held or (heard.is_supervised and heard.answers < len(AGAIN_NS)):
            heard.answers += 1
            return False
    monitor.heard, monitor.late = None if has_failed else monitor.late, None
    return True


def next_at(monitor: Recurring, now: int) -> int:
    """Return the time of a monitor's next run, after a run that finishes at `now`. An early run does not postpone the
    next regular one.
    """
    if monitor.due <= now:
        monitor.due = now + monitor.request.interval_ms * MILLISECOND
    if monitor.heard is None:
        return monitor.due
    answers = monitor.heard.answers
    if monitor.heard.is_supervised and 0 < answers <= len(AGAIN_NS):
        return now + AGAIN_NS[answers - 1]
    if answers:
        return min(now + HELD_NS[min(answers, len(HELD_NS)) - 1], monitor.due)
    return min(max(now, monitor.heard.at), monitor.due)


def concerned(event: ev.ServiceNews, instances: Iterable[ResourceQueue]) -> Iterator[ResourceQueue]:
    """Yield the queues of the services that an event concerns.

    For an address or a mount, these are the services that have it among their parameters.
    """
    if event.about == "service":
        yield from (each for each in instances if each.name[1] == event.name)
        return
    wanted = _as_written(event.about, event.name)
    for instance in instances:
        requests = [each.request for each in instance.recurring.values() if each.request.operation == "monitor"]
        if any(
            _as_written(event.about, value) == wanted for request in requests for value in request.parameters.values()
        ):
            yield instance


def _as_written(about: str, value: str) -> str:
    """Return the canonical form of an IP address or a mount point, so that different spellings compare equal."""
    if about == "mount":
        return value.rstrip("/") or "/"
    try:
        return str(ipaddress.ip_address(value.partition("/")[0]))
    except ValueError:
        return value
