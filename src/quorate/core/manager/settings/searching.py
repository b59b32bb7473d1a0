"""A node that may run another engine than the others looks for them on both.

Nodes on different engines do not hear each other. One that fails while all change their engine may come back with the former one when the
others have agreed on the next, or with the next one when they have gone back. So each node keeps on its disk between which engines the
change was, until all nodes are together on the engine that is agreed on. As long as that stands there, a node that has no quorum and runs
nothing changes to the other engine now and then, for a moment. Most of the time it has the former one, as all others that look, so these
meet there.

An engine gives no right: whatever a node finds, its rights follow from views, as after any other end of an engine. But a node that has just
been started, and would have quorum alone, waits until it has looked on both: else it would fence a healthy node that serves.

Two nodes may lose each other in the moment in which they agree. Where nobody can fence, each goes on alone, on its own engine. As soon as
something shows that the other one is alive, the one on the next engine looks on the former, too, and keeps what it runs meanwhile.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.executor import Executor
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.settings.agreed import Agreed

from ..cluster import KnownCluster
from ..signs import Signs

STAY_NS = 10 * SECOND  # at first: by then those who go back to the former engine are there
STAY_MAX_NS = 60 * SECOND  # it doubles each time that nobody was found
DOUBLED_MAX = 3
VISIT_NS = 8 * SECOND
NO_VIEW_NS = 30 * SECOND  # the next engine does not start
SAY_NS = 20 * SECOND  # the supervisor takes back an engine that is not agreed on, and of which it hears nothing more


class Search:
    """Looks for the other nodes on both engines after a change of the engine. `between`: the former and the next engine of a change that
    may not have ended on all nodes; empty: there is none. `is_new`: since this manager began there was no view. `is_alone`: nobody else was
    met on the present engine."""

    def __init__(self, cluster: KnownCluster, executor: Executor, signs: Signs) -> None:
        self._cluster = cluster
        self._executor = executor
        self._signs = signs
        self.between = cluster.configuration.between
        self.is_new = self.is_alone = True
        self._waits = False
        self._changes = 0  # of the engine
        self._visits = False  # it goes on alone on the engine that was agreed on, and looks on the other one
        self._viewed_at: int | None = None  # the present view; None: there is none
        self._said_at = 0
        self._look_at = 0

    @property
    def waits(self) -> bool:
        """Whether this node, alone since it was started, has not looked on both engines yet: until then it has no quorum."""
        return self._waits and bool(self.between)

    def begin(self, former: str, following: str) -> None:
        """All change their engine."""
        self.between, self.is_alone, self._waits, self._changes = (former, following), True, False, 0

    def view_changed(self, view: group.View, now: int) -> None:
        if self.is_new:
            self.is_new, self._waits = False, not self._executor.services()
        self._viewed_at = now
        self.is_alone = self.is_alone and len(view.members) < 2
        self._waits = self._waits and self.is_alone and self._changes < 2

    def engine_left(self) -> None:
        self._viewed_at = None

    def settle(self, agreed: Agreed, engine: str, is_edited: bool, now: int) -> tuple[str, list[fx.Effect]]:
        """The engine that this node is to have instead of `engine`, or the same, and what is to be done. `is_edited`: this node's file says
        something else than was agreed."""
        if not self.between:
            return engine, []
        if self._is_over(agreed, engine):
            self.between = ()
            return engine, [fx.SwitchEngine(engine=engine, at=now)]
        look_at = self._leaves_at(agreed, engine, is_edited, now)
        if look_at is not None and now >= look_at:
            other = self.between[engine == self.between[0]]
            self._visits = self._cluster.situation.rights.fence and engine == agreed.engine
            self.is_alone, self._viewed_at, self._changes = True, None, self._changes + 1
            told = fx.Report(severity="notice", code="engine-sought", fields={"engine": other, "former": engine})
            return other, [told, *self._say(other, now)]
        if engine == agreed.engine:
            return engine, self._look_again(look_at)
        if now >= self._said_at + SAY_NS:
            return engine, self._say(engine, now)
        say_at = self._said_at + SAY_NS
        return engine, self._look_again(say_at if look_at is None else min(say_at, look_at))

    def _is_over(self, agreed: Agreed, engine: str) -> bool:
        """All nodes are together on the engine that is agreed on, and each has that on its disk."""
        replica, online = self._cluster.replica, self._cluster.situation.online
        is_whole = all(name in online or name in agreed.awaited for name in agreed.names)
        is_agreed = agreed.former is None and agreed.engine == engine
        return is_whole and is_agreed and replica is not None and replica.settings_everywhere

    def _leaves_at(self, agreed: Agreed, engine: str, is_edited: bool, now: int) -> int | None:
        """The time at which this node changes to the other engine if nothing happens; None if it does not."""
        situation, former = self._cluster.situation, self.between[0]
        if self._viewed_at is None:
            return self._said_at + NO_VIEW_NS if engine != former and self._changes else None
        if not situation.synced:
            return None
        if situation.rights.fence and self.is_alone and engine != agreed.engine and not is_edited:
            # it goes on alone, and the others look for it on the engine that was agreed on
            return self._viewed_at + VISIT_NS if self._visits else now
        if situation.rights.deliberating:
            return None
        keeps = situation.rights.fence or bool(self._executor.services())
        if keeps and not (self._sees_others() and (not situation.rights.fence or engine != former and len(situation.online) == 1)):
            return None
        if engine == former or keeps or not self._changes:
            return self._viewed_at + min(STAY_MAX_NS, STAY_NS << min(self._changes // 2, DOUBLED_MAX))
        return self._viewed_at + VISIT_NS

    def _sees_others(self) -> bool:
        """Something shows that a node that is missed is alive."""
        return any(self._signs.is_seen(name) for name, _, _ in self._cluster.configuration.nodes)

    def _say(self, engine: str, now: int) -> list[fx.Effect]:
        self._said_at = now
        return [fx.SwitchEngine(engine=engine, at=now, between=self.between), *self._look_again(now + SAY_NS)]

    def _look_again(self, at: int | None) -> list[fx.Effect]:
        if at is None or at == self._look_at:
            return []
        self._look_at = at
        return [fx.SetTimer(name="settings-search", at=at)]
