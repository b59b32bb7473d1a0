"""The manager's look at its node's forks: all nodes tell people of changes that were lost here, until somebody has looked.

The notes beside the forks say so; whoever looks at a fork settles its note, also while no manager runs. The files are read in a
thread: a disk that hangs must not hold up the manager.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from pathlib import Path

from quorate.core import events
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.state.history import LOST, LOST_TOLD_MAX, NOTE_SUFFIX, parse_note

LOOK_EVERY_NS = 2 * SECOND
_NOBODY = -1  # no client waits for the answer


class LossLook:
    """Tells the cluster about changes that this node has lost in a split. Call `look(now)` now and then. `post` takes what this node says
    of itself: a transient attribute."""

    def __init__(self, forks: Path, post: Callable[[events.Event], None]) -> None:
        self._forks = forks
        self._post = post
        self._next = 0
        self._reader: threading.Thread | None = None
        self._found: str | None = None  # names of what nobody has looked at; None: nothing was ever lost, or not read yet
        self._told: str | None = None  # what a former manager has said is not known

    def forget(self) -> None:
        """Forget what was said. It may have been lost, so it is said again."""
        self._told = None

    def look(self, now: int) -> None:
        """Say what the last reading has found, and begin the next one when it is due."""
        if self._reader is not None and not self._reader.is_alive():
            self._reader = None
            self._tell()
        if self._reader is None and now >= self._next:
            self._next = now + LOOK_EVERY_NS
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

    def _tell(self) -> None:
        names = self._found
        if self._told == names:
            return
        self._told = names
        request = f"losses-{os.getpid()}-{os.urandom(6).hex()}"
        said = protocol.AttributeSet(serial=0, request=request, name=LOST, value=names or None, wait=False)
        self._post(events.Asked(client=_NOBODY, uid=0, user="root", request=said))
