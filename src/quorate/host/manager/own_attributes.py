"""The transient attributes in which a manager tells the cluster of its own node, and that everybody counts with: a watchdog that is not
armed, disks that nothing guards, lost changes of the configuration, and what its services need of memory and processors.

Each is said when it changes, once after each start, and after each change of the view: what a former manager has said is not known, and
who was away from the others has been forgotten by them. The core keeps what it is told until it can be logged.
"""

from __future__ import annotations

import os
import threading
from collections import deque
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Protocol

from quorate.core import events
from quorate.core.fencing.watchdog_fencing import UNARMED
from quorate.host import clock
from quorate.host.optional_parts import Guard, GuardedLoop, guarded
from quorate.host.services.left_running import LeftRunning
from quorate.host.services.usage import ServicePlace, Usage, room, usage_of
from quorate.host.stamp import ARMED, StampReader, watchdog_stamp_of
from quorate.host.timers import Loop
from quorate.model.fencing.agents import GUARDS, UNGUARDED, WATCHDOG_SCRIPTS
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.state import left_running
from quorate.model.state.history import LOST, LOST_TOLD_MAX, NOTE_SUFFIX, parse_note
from quorate.model.state.usage import ATTRIBUTE, NodeUsage, ServiceUsage, written

_NOBODY = -1  # no client waits for the answer
_UNSAID = ""


class LocalCheck(Protocol):
    """Looks at something on this node and tells the cluster."""

    def forget(self) -> None:
        """What it has said may be lost."""


class OwnWord:
    """A transient attribute in which this node says something of itself. `name`: of the attribute. `post` takes the event that sets it.
    `private`: it is not in the CIB, and changes no plan."""

    def __init__(self, name: str, post: Callable[[events.Event], None], *, private: bool = False) -> None:
        self._name = name
        self._post = post
        self._private = private
        self._said: str | None = _UNSAID

    def forget(self) -> None:
        """Forget what was said. It may have been lost: what is said next is said in any case."""
        self._said = _UNSAID

    def say(self, value: str | None) -> None:
        """Set the attribute if its value is new. None: there is nothing to say."""
        if self._said == value:
            return
        self._said = value
        request = f"{self._name.lstrip('#')}-{os.getpid()}-{os.urandom(6).hex()}"
        said = protocol.AttributeSet(
            serial=0, request=request, name=self._name, value=value, private=self._private, wait=False
        )
        self._post(events.Asked(client=_NOBODY, uid=0, user="root", request=said))


# The manager's look at its node's watchdog: the others count on it, so they are told when it could not be armed.
# They count it for armed until they hear otherwise: it is armed within a moment of each start.


ARMING_NS = 10 * SECOND


class WatchdogLook:
    """Tells the cluster when this node's watchdog is not armed. Call `look(now)` now and then. `post` takes what this node says of itself:
    a transient attribute."""

    def __init__(self, run: Path, post: Callable[[events.Event], None]) -> None:
        self._stamp = StampReader(watchdog_stamp_of(run))
        self._word = OwnWord(UNARMED, post)
        self._unarmed_since = 0

    def forget(self) -> None:
        self._word.forget()

    def look(self, now: int) -> None:
        read = self._stamp.read_all()
        if read is not None and read[2] == ARMED:
            self._unarmed_since = 0
            self._word.say(None)
        elif not self._unarmed_since:
            self._unarmed_since = now
        elif now - self._unarmed_since >= ARMING_NS:
            self._word.say("1")


# Whether this node resets itself when a fence device takes its disks away: the others count on that, so they are told where it does not.
# fence_scsi and fence_mpath leave a node running, with its addresses. Their script for the watchdog daemon sees that the node's key is
# gone, and the daemon then resets the machine. It is looked for once such a device is configured.


GUARD_EVERY_NS = 10 * SECOND
PID_FILE = "/run/watchdog.pid"  # of the watchdog daemon


class DiskGuardLook:
    """Checks whether this node reboots when a fence agent takes its disks away. `used` hears of each fence agent that is configured,
    `look(now)` is called now and then."""

    def __init__(self, post: Callable[[events.Event], None], root: Path = Path("/")) -> None:
        self._word = OwnWord(UNGUARDED, post)
        self._root = root
        self._agents: set[str] = set()
        self._next = 0

    def used(self, agent: str) -> None:
        """Note a fence agent that is configured. `agent` is as the core names it: stonith:fence_scsi."""
        name = agent.removeprefix("stonith:")
        if name in GUARDS:
            self._agents.add(name)
            self._next = 0

    def forget(self) -> None:
        self._word.forget()

    def look(self, now: int) -> None:
        if not self._agents or now < self._next:
            return
        self._next = now + GUARD_EVERY_NS
        unguarded = [agent for agent in sorted(self._agents) if not self._is_guarded(GUARDS[agent])]
        self._word.say(" ".join(unguarded) or None)

    def _is_guarded(self, script: str) -> bool:
        try:
            process = int((self._root / PID_FILE.lstrip("/")).read_text(errors="replace"))
            there = list((self._root / WATCHDOG_SCRIPTS.lstrip("/")).iterdir())
        except (OSError, ValueError):
            return False
        is_running = process > 0 and Path(f"/proc/{process}").exists()
        return is_running and any(each.name.startswith(script) and os.access(each, os.X_OK) for each in there)


# The manager's look at its node's forks: all nodes tell people of changes that were lost here, until somebody has looked.
# The notes beside the forks say so; whoever looks at a fork settles its note, also while no manager runs. The files are read in a thread:
# a disk that hangs must not hold up the manager.


LOSSES_EVERY_NS = 2 * SECOND


class LossLook:
    """Tells the cluster about changes that this node has lost in a split. Call `look(now)` now and then. `post` takes what this node says
    of itself: a transient attribute."""

    def __init__(self, forks: Path, post: Callable[[events.Event], None]) -> None:
        self._forks = forks
        self._word = OwnWord(LOST, post)
        self._next = 0
        self._reader: threading.Thread | None = None
        self._found: str | None = (
            None  # names of what nobody has looked at; None: nothing was ever lost, or not read yet
        )

    def forget(self) -> None:
        self._word.forget()

    def look(self, now: int) -> None:
        """Say what the last reading has found, and begin the next one when it is due."""
        if self._reader is not None and not self._reader.is_alive():
            self._reader = None
            if self._found is not None:
                self._word.say(self._found or None)
        if self._reader is None and now >= self._next:
            self._next = now + LOSSES_EVERY_NS
            self._reader = threading.Thread(target=self._read, name="losses", daemon=True)
            self._reader.start()

    def _read(self) -> None:
        try:
            notes = sorted(path for path in self._forks.iterdir() if path.name.endswith(NOTE_SUFFIX))
            unseen = [path.stem for path in notes if not parse_note(path.read_bytes()).seen_by]
        except OSError:  # there are none, or one is just being dropped: the next look sees it
            return
        if notes:
            self._found = " ".join(unseen[-LOST_TOLD_MAX:])


class LeftRunningReport:
    """Reports to the cluster which processes the stops on this node have left running. `post` takes the event that sets the attribute."""

    def __init__(self, loop: Loop, left: LeftRunning, post: Callable[[events.Event], None]) -> None:
        self._loop, self._left = loop, left
        self._word = OwnWord(left_running.ATTRIBUTE, post, private=True)
        left.on_change = self._report

    def forget(self) -> None:
        self._word.forget()
        self._loop.call_soon(self._report)

    def _report(self) -> None:
        self._word.say(self._left.attribute())


# The manager's look at what its node's services need of memory and processors. All members are told (`model/state/usage`).
# Decided here: once a minute, in a thread, and said again only when something has changed by a tenth. The most within a day counts for the
# question whether a service fits elsewhere: a database that was just started has not used its memory yet.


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
        self,
        loop: Loop,
        places: Callable[[], Mapping[str, ServicePlace]],
        post: Callable[[events.Event], None],
        look: Callable[[ServicePlace], Usage | None] = usage_of,
        guard: Guard | None = None,
    ) -> None:
        self.guard = guard or Guard("usage")
        self._loop, self._places, self._look = GuardedLoop(loop, self.guard), places, look
        self._word = OwnWord(ATTRIBUTE, post, private=True)
        self._told: NodeUsage | None = None
        self._spent: dict[
            str, tuple[int, float, float | None]
        ] = {}  # when it was measured, its processor time then, and how busy it was
        self._peaks: dict[str, Peak] = {}

    def begin(self) -> None:
        self._loop.call_later(FIRST_S, self._turn)

    def forget(self) -> None:
        self._told = None
        self._word.forget()

    def _turn(self) -> None:
        threading.Thread(target=self._measure, args=(self._places(),), name="usage", daemon=True).start()

    @guarded(None)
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
        services = tuple(
            self._service(name, found.get(name), now) for name in sorted(found.keys() | self._peaks.keys())
        )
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
        return ServiceUsage(
            name=name, memory_mib=memory, peak_mib=peak, cpu_percent=self._cpu_percent(name, usage, now)
        )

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
    if [each.name for each in one.services] != [
        each.name for each in other.services
    ] or one.total_mib != other.total_mib:
        return True
    pairs = [(one.others_mib, other.others_mib, SMALL_MIB)]
    for before, after in zip(one.services, other.services, strict=True):
        pairs += [(before.memory_mib, after.memory_mib, SMALL_MIB), (before.peak_mib, after.peak_mib, SMALL_MIB)]
        pairs.append((before.cpu_percent, after.cpu_percent, SMALL_PERCENT))
    return any(abs(was - now) > max(small, was // 10) for was, now, small in pairs)
