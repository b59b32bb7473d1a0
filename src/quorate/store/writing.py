"""Writes for the store without holding it up: a thread does them in order, those that wait together with one sync.

When the thread hangs in the disk, the next `Replace` gets another one, and nobody hears of the former any more. Threads that hang are few:
beyond `HANGING_MAX` an order is refused at once.
"""

from __future__ import annotations

import errno
import queue
import threading
from collections.abc import Callable
from pathlib import Path

from quorate.core.store.effects import Replace, Save
from quorate.core.store.events import NotSaved, Saved
from quorate.host import clock
from quorate.model.ids import SECOND
from quorate.model.store.entries import Record

from .files import Writer

HANGING_MAX = 3
HANGS_NS = 4 * SECOND
Post = Callable[[Saved | NotSaved], None]


class Hand:
    """One thread with its files."""

    def __init__(self, writer: Writer, post: Post) -> None:
        self._writer, self._post = writer, post
        self.orders: queue.SimpleQueue[tuple[Save | Replace, int] | None] = queue.SimpleQueue()
        self.busy_since = 0
        self._is_torn = False
        self.thread = threading.Thread(target=self._run, name="store-disk", daemon=True)
        self.thread.start()

    def _run(self) -> None:
        order = self.orders.get()
        while order is not None:
            self.busy_since = clock.now()
            effect, number = order
            together, following = [effect], None
            if isinstance(effect, Save):
                following, together = self._next(effect)
            try:
                if isinstance(effect, Replace):
                    self._writer.replace(effect.image, number)
                    self._is_torn = False
                elif self._is_torn:
                    raise OSError("an earlier record is missing")
                else:
                    records: list[Record] = [record for save in together if isinstance(save, Save) for record in save.records]
                    self._writer.append(records)
            except OSError as error:
                self._is_torn = True
                code = "disk-full" if error.errno in (errno.ENOSPC, errno.EDQUOT) else "disk"
                for each in together:
                    self._post(NotSaved(each.number, error.strerror or str(error), code))
            else:
                for each in together:
                    self._post(Saved(each.number))
            self.busy_since = 0
            order = following or self.orders.get()

    def _next(self, first: Save) -> tuple[tuple[Save | Replace, int] | None, list[Save | Replace]]:
        """What waits and can be synced with the first; and the order behind it, if one was taken."""
        together: list[Save | Replace] = [first]
        while True:
            try:
                order = self.orders.get_nowait()
            except queue.Empty:
                return None, together
            if order is None:
                self.orders.put(None)  # the end, after this
                return None, together
            if isinstance(order[0], Replace):
                return order, together
            together.append(order[0])


class Disk:
    """Writes the store's files for the state machine. `write` returns at once; the answer is posted from a thread."""

    def __init__(self, directory: Path, number: int, post: Post) -> None:
        self._directory, self._post, self._number = directory, post, number
        self._hand = Hand(Writer(directory, number), post)
        self._left: list[Hand] = []

    def write(self, effect: Save | Replace) -> None:
        since = self._hand.busy_since
        if isinstance(effect, Replace):
            self._number += 1
            if since and clock.now() - since > HANGS_NS:
                self._left = [hand for hand in self._left if hand.busy_since] + [self._hand]
                if len(self._left) > HANGING_MAX:
                    self._left.pop()
                    self._post(NotSaved(effect.number, "the disk hangs", "disk-slow"))
                    return
                self._hand.orders.put(None)
                self._hand = Hand(Writer(self._directory, 0), self._post)
        self._hand.orders.put((effect, self._number))
