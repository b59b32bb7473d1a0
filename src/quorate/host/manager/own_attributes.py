"""The transient attributes in which a manager tells the cluster of its own node, and that everybody counts with: a watchdog that is not
armed, disks that nothing guards, and lost changes of the configuration.

Each is said when it changes, once after each start, and after each change of the view: what a former manager has said is not known, and
who was away from the others has been forgotten by them. The core keeps what it is told until it can be logged.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from quorate.core import events
from quorate.core.fencing.watchdog_fencing import UNARMED
from quorate.host.stamp import ARMED, StampReader, watchdog_stamp_of
from quorate.model.fencing.agents import GUARDS, UNGUARDED, WATCHDOG_SCRIPTS
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.state.history import LOST, LOST_TOLD_MAX, NOTE_SUFFIX, parse_note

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
        said = protocol.AttributeSet(serial=0, request=request, name=self._name, value=value, private=self._private, wait=False)
        self._post(events.Asked(client=_NOBODY, uid=0, user="root", request=said))


# ---- the watchdog ----------------------------------------------------------------------------------------------------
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


# ---- the guard of the disks ------------------------------------------------------------------------------------------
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
            process = int((self._root / PID_FILE.lstrip("/")).read_text())
            there = list((self._root / WATCHDOG_SCRIPTS.lstrip("/")).iterdir())
        except (OSError, ValueError):
            return False
        is_running = process > 0 and Path(f"/proc/{process}").exists()
        return is_running and any(each.name.startswith(script) and os.access(each, os.X_OK) for each in there)


# ---- lost changes ----------------------------------------------------------------------------------------------------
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
        self._found: str | None = None  # names of what nobody has looked at; None: nothing was ever lost, or not read yet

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
