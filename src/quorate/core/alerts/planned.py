"""Losses that are no news: `quorate reload` replaces the engine of a node, and the node and its links are back within a moment.

Decided here: of which losses nobody is told, and for how long. What is not back by then is told of as lost.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.handovers import is_replaced
from quorate.model.engine.group import ENGINE_ENDED
from quorate.model.ids import SECOND

TIMER = "alerts-planned"
BACK_NS = 5 * SECOND  # so long the others wait for an engine that has ended


class Planned:
    def __init__(self, node: str) -> None:
        self._node = node
        self._until: dict[str, int] = {}  # ns, by node that is away
        self._links: dict[tuple[str, str], tuple[int, fx.Report]] = {}  # that are down: until when nobody is told, and what then

    def awaits(self, name: str, state: ReplicatedState, now: int) -> bool:
        """Whether this node, which is not in the view, is expected back. Who is replaced itself misses all others for a moment."""
        if name not in self._until and (is_replaced(state.cib, name) or is_replaced(state.cib, self._node)):
            self._until[name] = now + BACK_NS
        return now < self._until.get(name, 0)

    def is_back(self, name: str) -> None:
        self._until.pop(name, None)

    def timers(self, now: int) -> list[fx.Effect]:
        """The timer for the next look, if something still waits."""
        waiting = [until for until in (*self._until.values(), *(until for until, _ in self._links.values())) if now < until]
        return [fx.SetTimer(name=TIMER, at=min(waiting))] if waiting else []

    def holds_back(self, report: fx.Report, state: ReplicatedState, now: int) -> bool:
        """Whether it says that a link is down because the engine at one end is replaced."""
        peer = report.fields.get("peer", "")
        link = peer, report.fields.get("link", "")
        if report.code == "link-up":
            self._links.pop(link, None)
        if report.code != "link-down":
            return False
        is_of_peer = report.fields.get("cause") in ENGINE_ENDED and is_replaced(state.cib, peer)
        if not is_of_peer and not is_replaced(state.cib, self._node):
            return False
        self._links[link] = now + BACK_NS, report
        return True

    def still_down(self, now: int) -> list[fx.Report]:
        """Links that have had their time, once each."""
        over = [link for link, (until, _) in self._links.items() if now >= until]
        return [self._links.pop(link)[1] for link in over]
