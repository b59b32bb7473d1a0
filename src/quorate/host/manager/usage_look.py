"""The manager's look at what its node's services need of memory and processors. All members are told (`model/state/usage`).

Decided here: once a minute, in a thread, and said again only when something has changed by a tenth. The most within a day counts for the
question whether a service fits elsewhere: a database that was just started has not used its memory yet.
"""

from __future__ import annotations

import os
import threading
from collections import deque
from collections.abc import Callable, Mapping

from quorate.core import events
from quorate.host import clock
from quorate.host.services.usage import ServicePlace, Usage, room, usage_of
from quorate.host.timers import Loop
from quorate.model.ids import SECOND
from quorate.model.state.usage import ATTRIBUTE, NodeUsage, ServiceUsage, written

from .own_attributes import OwnWord

FIRST_S, EVERY_S = 10.0, 60.0
HOUR_NS, HOURS = 3600 * SECOND, 24
SMALL_MIB, SMALL_PERCENT = 64, 25  # changes below this are not worth a word
_KEPT = 0.7  # of the former processor time in the new one: a moment says little


class Peak:
    """The most within the last day, by hours."""

    def __init__(self) -> None:
        self._hours: deque[tuple[int, int]] = deque(maxlen=HOURS)

    def seen(self, value: int, now: int) -> int:
        hour = now // HOUR_NS
        before = self._hours.pop()[1] if self._hours and self._hours[-1][0] == hour else 0
        self._hours.append((hour, max(value, before)))
        return max(most for at, most in self._hours if hour - at < HOURS)


class UsageLook:
    """Measures the memory and processor time that this node's services use. `places`: where each service of this node runs. `post` takes
    what this node says of itself."""

    def __init__(
        self, loop: Loop, places: Callable[[], Mapping[str, ServicePlace]], post: Callable[[events.Event], None],
        look: Callable[[ServicePlace], Usage | None] = usage_of,
    ) -> None:  # fmt: skip
        self._loop, self._places, self._look = loop, places, look
        self._word = OwnWord(ATTRIBUTE, post, private=True)
        self._told: NodeUsage | None = None
        self._spent: dict[str, tuple[int, float, float | None]] = {}  # when it was measured, its processor time then, and how busy it was
        self._peaks: dict[str, Peak] = {}

    def begin(self) -> None:
        self._loop.call_later(FIRST_S, self._turn)

    def forget(self) -> None:
        self._told = None
        self._word.forget()

    def _turn(self) -> None:
        threading.Thread(target=self._measure, args=(self._places(),), name="usage", daemon=True).start()

    def _measure(self, places: Mapping[str, ServicePlace]) -> None:
        """Measure the services, in a thread. Instances of a clone on this node are one service."""
        found: dict[str, Usage] = {}
        for instance, place in places.items():
            if (usage := self._look(place)) is not None:
                name = instance.partition(":")[0]
                before = found.get(name, Usage(memory_mib=0, cpu_s=0.0))
                found[name] = Usage(memory_mib=before.memory_mib + usage.memory_mib, cpu_s=before.cpu_s + usage.cpu_s)
        try:
            self._loop.call_soon_threadsafe(self.measured, found, *room())
        except (RuntimeError, OSError):
            return  # the loop has ended, or this machine does not tell

    def measured(self, found: Mapping[str, Usage], total_mib: int, used_mib: int) -> None:
        """Take a measurement, and say it if it differs from the last one. Called in the loop."""
        now = clock.now()
        services = tuple(self._service(name, found.get(name), now) for name in sorted(found.keys() | self._peaks.keys()))
        services = tuple(each for each in services if each.name in found or each.peak_mib)
        for name in self._peaks.keys() - {each.name for each in services}:
            del self._peaks[name]
        others = max(0, used_mib - sum(each.memory_mib for each in services))
        usage = NodeUsage(node="", total_mib=total_mib, others_mib=others, cpus=os.cpu_count() or 1, services=services)
        if self._told is None or differs(self._told, usage):
            self._told = usage
            self._word.say(written(usage))
        self._loop.call_later(EVERY_S, self._turn)

    def _service(self, name: str, usage: Usage | None, now: int) -> ServiceUsage:
        """One that does not run here any more is told of for a day: it says what another node must have for it."""
        memory = 0 if usage is None else usage.memory_mib
        peak = self._peaks.setdefault(name, Peak()).seen(memory, now)
        return ServiceUsage(name=name, memory_mib=memory, peak_mib=peak, cpu_percent=self._cpu_percent(name, usage, now))

    def _cpu_percent(self, name: str, usage: Usage | None, now: int) -> int:
        if usage is None:
            self._spent.pop(name, None)
            return 0
        at, before, busy = self._spent.get(name, (now, usage.cpu_s, None))
        if now > at:
            latest = max(0.0, usage.cpu_s - before) * SECOND / (now - at)
            busy = latest if busy is None else _KEPT * busy + (1 - _KEPT) * latest
        self._spent[name] = now, usage.cpu_s, busy
        return round(100 * (busy or 0.0))


def differs(one: NodeUsage, other: NodeUsage) -> bool:
    """Whether two measurements differ by more than people would care about."""
    if [each.name for each in one.services] != [each.name for each in other.services] or one.total_mib != other.total_mib:
        return True
    pairs = [(one.others_mib, other.others_mib, SMALL_MIB)]
    for before, after in zip(one.services, other.services, strict=True):
        pairs += [(before.memory_mib, after.memory_mib, SMALL_MIB), (before.peak_mib, after.peak_mib, SMALL_MIB)]
        pairs.append((before.cpu_percent, after.cpu_percent, SMALL_PERCENT))
    return any(abs(was - now) > max(small, was // 10) for was, now, small in pairs)
