"""What the cluster has answered to the last acts. The browser is sent on after an act, so that loading the page again repeats nothing; the
answer waits here for the page where it arrives."""

from __future__ import annotations

from ..cluster import Visitor
from ..values import Done

KEPT_MAX = 256


class Receipts:
    def __init__(self) -> None:
        self._kept: dict[str, tuple[Visitor, Done]] = {}

    def keep(self, who: Visitor, done: Done) -> str:
        """Keep a receipt, and return its name, by which only the same visitor finds it."""
        self._kept.pop(done.request, None)
        self._kept[done.request] = who, done
        while len(self._kept) > KEPT_MAX:
            del self._kept[next(iter(self._kept))]
        return done.request

    def find(self, who: Visitor, name: str) -> Done | None:
        asked, done = self._kept.get(name, (None, None))
        return done if asked == who else None
