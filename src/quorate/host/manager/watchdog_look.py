"""The manager's look at its node's watchdog: the others count on it, so they are told when it could not be armed.

They count it for armed until they hear otherwise: it is armed within a moment of each start.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from quorate.core import events
from quorate.core.fencing.virtual import UNARMED
from quorate.host.stamp import ARMED, StampReader, watchdog_stamp_of
from quorate.model.ids import SECOND

from .own_word import OwnWord

PATIENCE_NS = 10 * SECOND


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
        elif now - self._unarmed_since >= PATIENCE_NS:
            self._word.say("1")
