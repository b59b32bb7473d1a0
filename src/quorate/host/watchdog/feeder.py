"""The process that feeds the watchdog, and with it decides whether this node may live.

It feeds while everything it watches has stamped lately: the manager (within `manager_stall_ms`), and each disk process that it
is content (`core/arbitration/disk`). The watchdog is armed when all of them have stamped for the first time: a node that
cannot even start holds nothing and need not die for it. From then on there is no way back but a clean departure (SIGTERM from
the supervisor: the watchdog is disarmed); killed in any other way, it leaves the watchdog armed, and the node goes down. At a reload
the next feeder takes the armed watchdog over (`device.take_over`).

A machine that was suspended or stood still finds every stamp old when it wakes. That accuses nobody and feeds nothing either: the
next stamps are a moment away, and what was dead before the pause makes none. But one that should have struck by now and has not
(softdog sleeps with its machine) is no reason to go on: the others count on the end of this node, so it ends itself.
"""

from __future__ import annotations

import functools
import signal
import sys
from pathlib import Path

import msgspec

from quorate.core.arbitration import disk_timing
from quorate.host import clock, places, realtime
from quorate.host.disk.service import stamp_of
from quorate.host.ending import at_once, end_node
from quorate.host.kept_settings import node_settings
from quorate.host.log import Log
from quorate.host.spare import WAIT
from quorate.host.stamp import ARMED, StampReader, StampWriter, watchdog_stamp_of
from quorate.model import settings
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.words import LANGUAGES, table

from .device import HAND_OVER, Watchdog, WatchdogError, hand_over, open_watchdog, take_over

EXIT_CONFIGURATION = 78
_OPEN_AGAIN_NS = 5 * SECOND
_WAKING_NS = SECOND  # for so long after a pause nothing is said of old stamps
_STRIKES_NS = SECOND  # a watchdog is given so long beyond its time
_PRIORITY = realtime.PRIORITY + 1


class Watched(msgspec.Struct):
    """A process whose stamp the feeder watches. `stale_ns`: a stamp that is older is no sign of life."""

    name: str
    stamp: StampReader
    stale_ns: int
    stamped_at: int = 0

    def lives(self, now: int) -> bool:
        """One that has never stamped does not."""
        read = self.stamp.read()
        if read is not None:
            self.stamped_at = read[1]
        return bool(self.stamped_at) and now - self.stamped_at <= self.stale_ns


class Feeder:
    """Feeds the watchdog while the node's processes live. Call `turn(now)`, and again after `wait_ns`; `close` disarms."""

    def __init__(self, device: Path, timeout_ms: int, watched: list[Watched], own: StampWriter, log: Log) -> None:
        table(LANGUAGES[0], "watchdog")  # when a disk hangs, no file can be read
        self._device = device
        self._timeout_ms = timeout_ms
        self._watched = watched
        self._own = own
        self._log = log
        self._watchdog: Watchdog | None = None
        self._open_at = 0
        self._fed_at = 0
        self._starving = ""  # as it was told
        self._starving_since = 0
        self._trouble = ""
        self.every_ns = disk_timing.feed_ms(timeout_ms) * MILLISECOND

    def take(self, watchdog: Watchdog, fed_at: int) -> None:
        """Take over a watchdog that a former feeder has armed, and has last fed at `fed_at`."""
        self._watchdog, self._fed_at = watchdog, fed_at
        self._own.stamp(clock.now(), ARMED)

    def hand_over(self, run: Path) -> bool:
        """Whether another process has the watchdog from now on, and this one nothing more to do."""
        return hand_over(run, self._watchdog, self._fed_at)

    @property
    def is_armed(self) -> bool:
        return self._watchdog is not None

    @property
    def wait_ns(self) -> int:
        """The time until the next turn. It is shorter while somebody is silent: after a pause the watchdog may have little time left."""
        return min(self.every_ns, disk_timing.STAMP_MS * MILLISECOND) if self._starving_since else self.every_ns

    def turn(self, now: int) -> None:
        silent = [each.name for each in self._watched if not each.lives(now)]
        if self._watchdog is None:
            if not silent:
                self._arm(now)
            return
        self._own.stamp(now, ARMED)  # starved it strikes all the more certainly
        if silent:
            self._starve(", ".join(silent), now)
            return
        self._starving_since = 0
        if self._starving:
            self._log.write("notice", "watchdog-fed", {"device": self._watchdog.name})
            self._starving = ""
        self._feed(now)

    def has_missed(self, now: int) -> bool:
        """Whether the watchdog should have taken this node down and has not."""
        return self.is_armed and now - self._fed_at > self._timeout_ms * MILLISECOND + _STRIKES_NS

    def _feed(self, now: int) -> None:
        assert self._watchdog is not None
        self._fed_at = now
        try:
            self._watchdog.feed()
            self._trouble = ""
        except OSError as error:
            if self._trouble != (told := f"{self._watchdog.name}: {error.strerror or error}"):
                self._trouble = told
                self._log.write("critical", "watchdog-fails", {"error": told})
            if isinstance(error, ConnectionError):  # a simulated one that has gone; the kernel's stays, armed, and is fed again
                self._watchdog = None
                self._own.stamp(now, 0)
                self._open_at = now + _OPEN_AGAIN_NS

    def _arm(self, now: int) -> None:
        if now < self._open_at:
            return
        try:
            self._watchdog = open_watchdog(self._device, self._timeout_ms)
        except WatchdogError as error:
            self._open_at = now + _OPEN_AGAIN_NS
            if str(error) != self._trouble:
                self._trouble = str(error)
                self._log.write("error", "watchdog-fails", {"error": self._trouble})
            return
        self._trouble = ""
        fields = {"device": self._watchdog.name, "timeout_ms": str(self._watchdog.timeout_ms)}
        self._log.write("notice", "watchdog-armed", fields)
        if self._watchdog.stays:
            self._log.write("warning", "watchdog-stays", {"device": self._watchdog.name, "why": self._watchdog.stays})
        self._own.stamp(now, ARMED)
        self._feed(now)

    def _starve(self, names: str, now: int) -> None:
        self._starving_since = self._starving_since or now
        if names != self._starving and now - self._starving_since >= _WAKING_NS:
            self._starving = names
            fields = {"names": names, "timeout_ms": str(self._timeout_ms)}
            self._log.write("critical", "watchdog-starves", fields)

    def close(self) -> None:
        """Disarm the watchdog. This node has left: it may live."""
        if self._watchdog is not None:
            if self._watchdog.stays:
                fields = {"device": self._watchdog.name, "timeout_ms": str(self._watchdog.timeout_ms)}
                self._log.write("critical", "watchdog-strikes", fields)
            try:
                self._watchdog.disarm()
            except OSError as error:
                self._log.write("critical", "watchdog-fails", {"error": f"it could not be disarmed: {error.strerror}"})
            self._watchdog = None
            self._own.stamp(clock.now(), 0)


def watched_of(chosen: settings.Settings, where: places.Places) -> list[Watched]:
    stale_ns = disk_timing.STALE_MS * MILLISECOND
    disks = [arbiter.name for arbiter in chosen.arbiters if arbiter.kind == "disk"]
    return [
        Watched("the manager", StampReader(where.stamp), chosen.manager_stall_ms * MILLISECOND),
        *(Watched(f"the disk process of {name}", StampReader(stamp_of(where.run, name)), stale_ns) for name in disks),
    ]


def run(chosen: settings.Settings, waits: bool = False) -> int:
    """Run the feeder. `waits`: it first waits for the watchdog of the feeder that runs."""
    where = places.places(chosen)
    log = Log(chosen.node, "watchdog", chosen.log_file)
    stop = is_followed = False

    def stopping(*_: object) -> None:
        nonlocal stop
        stop = True

    def followed(*_: object) -> None:
        nonlocal is_followed
        is_followed = True

    signal.signal(signal.SIGTERM, stopping)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGHUP, lambda *_: log.reopen())
    signal.signal(HAND_OVER, followed)
    watchdog = chosen.watchdog
    for refused in realtime.become_realtime(_PRIORITY):
        log.write("warning", "realtime-refused", {"what": refused})
    taken = take_over(where.run) if waits else None
    own = StampWriter(watchdog_stamp_of(where.run), 0)
    feeder = Feeder(Path(watchdog.device), watchdog.timeout_ms, watched_of(chosen, where), own, log)
    if taken is not None:
        feeder.take(*taken)
    while not stop:
        if is_followed:
            is_followed = False
            if feeder.hand_over(where.run):
                return 0
        now = clock.now()
        if feeder.has_missed(now):
            missed = {"device": watchdog.device, "timeout_ms": str(watchdog.timeout_ms)}
            at_once(functools.partial(log.write, "critical", "watchdog-missed", missed))
            end_node("reboot", chosen.self_fence_command, log)
        else:
            feeder.turn(now)
        signal.sigtimedwait([], feeder.wait_ns / SECOND)
    feeder.close()
    return 0


def main(arguments: list[str] | None = None) -> int:
    import argparse  # the supervisor has this module, too, and never asks for arguments

    parser = argparse.ArgumentParser(prog="quorate-watchdog", description="The process that feeds a node's watchdog.")
    parser.add_argument("--config", help="quorate.toml of the node")
    parser.add_argument(WAIT, action="store_true", help="take the watchdog over from the process that feeds it")
    chosen = parser.parse_args(arguments)
    try:
        return run(node_settings(places.config_path(chosen.config)), chosen.wait)
    except (places.PlaceError, settings.SettingsError) as error:
        print(error, file=sys.stderr)
        return EXIT_CONFIGURATION


if __name__ == "__main__":
    sys.exit(main())
