"""Events by which a node hears at once that a service may have ended, and what becomes of them.

An event only brings the service's own recurring monitor forward: the agent stays the judge. Who has configured no such monitor gets none.
Decided here: which services an event concerns, when it is passed over, and when the first bad answer does not count yet. That is so while
a process above the dead one lives, such as `mysqld_safe`: it may be starting the service again, and a poll every ten seconds would rarely
have met the gap. The rules for gaps that somebody intends are in `gaps`.
"""

from __future__ import annotations

import ipaddress
from collections import deque
from collections.abc import Iterable, Iterator

from quorate.core import events as ev
from quorate.model.ids import MILLISECOND, SECOND

from .queue import EarlyCheck, Name, Recurring, ResourceQueue

SETTLES_NS = 3 * SECOND  # after a start: addresses are still being announced, daemons fork
EVERY_NS = SECOND  # between two monitors of a service that events begin
MINUTE_NS, MINUTE_MAX = 60 * SECOND, 10
AGAIN_NS = (SECOND, 2 * SECOND)  # after a bad answer, while a supervisor may start the service again
HELD_NS = (SECOND, *(2 * SECOND,) * 10, 10 * SECOND)  # after answers that are held back; the last pause is repeated
FORGOTTEN_MAX = 4096


class News:
    def __init__(self) -> None:
        self._begun: dict[Name, deque[int]] = {}  # when events began monitors
        self._started: dict[Name, int] = {}
        self.polled: dict[Name, None] = {}  # that run, and of whose end nobody would tell this node

    def started(self, name: Name, now: int) -> None:
        """Note when a service's start was over."""
        self._started[name] = now
        if len(self._started) > FORGOTTEN_MAX:
            self._started.pop(next(iter(self._started)))

    def monitored(self, name: Name, event: ev.AgentExited) -> None:
        self.polled.pop(name, None)
        if event.is_polled:
            self.polled[name] = None

    def heard(self, event: ev.ServiceNews, instance: ResourceQueue, monitor: Recurring, now: int) -> bool:
        """Return whether the monitor is to begin at `heard.at`. If not, it is on its way already, or the event is passed over and the next
        monitor finds what there is to find."""
        current = instance.current
        if (
            event.about == "service" and not event.is_supervised
        ):  # the supervisor has ended, too: nobody starts it again
            for earlier in filter(None, (monitor.heard, monitor.late)):
                earlier.is_supervised = False
        is_running = current is not None and current.recurring is monitor
        if (monitor.late if is_running else monitor.heard) is not None or (
            at := self._next_turn(instance.name, now)
        ) is None:
            return False
        heard = EarlyCheck(at=at, is_supervised=event.is_supervised)
        if is_running:
            monitor.late = heard  # it may have looked before
            return False
        monitor.heard = heard
        return not monitor.waiting

    def _next_turn(self, name: Name, now: int) -> int | None:
        begun = self._begun.setdefault(name, deque(maxlen=MINUTE_MAX))
        if len(self._begun) > FORGOTTEN_MAX:
            self._begun.pop(next(iter(self._begun)))
        if len(begun) == MINUTE_MAX and now - begun[0] < MINUTE_NS:
            return None
        at = max(now, self._started.get(name, now - SETTLES_NS) + SETTLES_NS)
        begun.append(max(at, begun[-1] + EVERY_NS) if begun else at)
        return begun[-1]


def find_monitor(instance: ResourceQueue) -> Recurring | None:
    """Return the monitor that an event brings forward. There is none while an action is under way, which may be what ended the service."""
    jobs = (*instance.jobs, *([instance.current] if instance.current else []))
    if any(job.recurring is None for job in jobs):
        return None
    monitors = [each for each in instance.recurring.values() if each.request.operation == "monitor"]
    monitors = [
        each for each in monitors if each.last is not None or not each.request.start_delay_ms
    ]  # the service may need that time
    return min(monitors, key=lambda monitor: monitor.request.interval_ms, default=None)


def counts(monitor: Recurring, has_failed: bool, system_stops: bool, is_held: bool) -> bool:
    """Whether an answer is one for the log. Afterwards `next_at` says when the monitor comes again."""
    heard = monitor.heard
    if heard is not None and has_failed:
        if system_stops:  # it ends services in its own order: no reason to start one again
            monitor.heard = None
            return False
        if is_held or (heard.is_supervised and heard.answers < len(AGAIN_NS)):
            heard.answers += 1
            return False
    monitor.heard, monitor.late = None if has_failed else monitor.late, None
    return True


def next_at(monitor: Recurring, now: int) -> int:
    """The time at which a monitor runs again after a run that ends at `now`. A run that an event has begun does not put off the next
    ordinary one."""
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
    """The services that an event is about. For an address or a mount, these are the services that have it among their parameters."""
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
    """The same for the same address or place, however people write it."""
    if about == "mount":
        return value.rstrip("/") or "/"
    try:
        return str(ipaddress.ip_address(value.partition("/")[0]))
    except ValueError:
        return value
