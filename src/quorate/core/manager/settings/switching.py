"""Another group layer under a running cluster: all nodes change it at one moment, and keep it when they meet on it.

Decided here: when the engines change, that the others are awaited meanwhile, and when everybody goes back. Nodes on different engines
do not hear each other, so neither can be agreed on in between. Word of the change goes through the log while all are here; each node
changes its engine `CHANGE_LEAD_NS` later. Whoever then misses a node for `MEET_NS` goes back to the former engine, and the others, who
miss this one, do so too. Once all have met, the DC has the cluster agree on the engine, as on any other setting (`settings`). A node that
fails in between may come back with the wrong engine: it looks for the others (`Search`).

Managers and services run on. On a busy machine an engine takes long to start, so a node may be without a group for longer than after
the end of an engine that nobody wanted: for `CHANGE_AWAY_NS` from the change on, there and back. Nobody takes its services meanwhile:

* With fencing nothing starts elsewhere before the node is fenced, however long anybody waits. The others only wait so that they do not
  fence a healthy node.
* Where the operator has done without fencing, time must do. The node begins to stop `CHANGE_AWAY_NS` after its change. The others count
  from their own, and it may be later by `CHANGE_LEAD_NS` and a token: a node that hears of the change later than that sees that the others
  are gone, and does not begin. So they wait for that, too, and then for all of its stops (`arbitration/lost_node_waits`).
* A node that has made a self-fencing promise makes it longer by `CHANGE_AWAY_NS` before its engine ends (`own_promise`).
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core.arbitration.lost_node_waits import CHANGE_AWAY_NS, CHANGE_LEAD_NS, engine_change_until
from quorate.core.executor import Executor
from quorate.core.quorum.conditions import all_stops_ms
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.sentences import Said, say
from quorate.model.settings.agreed import Agreed
from quorate.model.words import in_words

from ..cluster import KnownCluster
from ..engine_restarts import EngineRestarts
from ..signs import Signs

# A node that may run another engine than the others looks for them on both.
# Nodes on different engines do not hear each other. One that fails while all change their engine may come back with the former one when
# the others have agreed on the next, or with the next one when they have gone back. So each node keeps on its disk between which engines
# the change was, until all nodes are together on the engine that is agreed on. As long as that stands there, a node that has no quorum
# and runs nothing changes to the other engine now and then, for a moment. Most of the time it has the former one, as all others that
# look, so these meet there.
# An engine gives no right: whatever a node finds, its rights follow from views, as after any other end of an engine. But a node that has
# just been started, and would have quorum alone, waits until it has looked on both: else it would fence a healthy node that serves.
# Two nodes may lose each other in the moment in which they agree. Where nobody can fence, each goes on alone, on its own engine. As soon
# as something shows that the other one is alive, the one on the next engine looks on the former, too, and keeps what it runs meanwhile.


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
        if keeps and not (
            self._sees_others() and (not situation.rights.fence or engine != former and len(situation.online) == 1)
        ):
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


WORD = "settings-engine:"  # begins the request of the note that tells all nodes to change it
SURE_NS = 500 * MILLISECOND  # before the change: who is missed then may be ahead by a moment
MEET_NS = 8 * SECOND
TOLD_NS = (
    CHANGE_AWAY_NS - SECOND
)  # then a node hears who is there, though not all are: before it would stop what it runs
RETURN_NS = 4 * SECOND  # at least: all had met, and lose one before they have agreed
LOOK_NS = 100 * MILLISECOND


class _Trial(msgspec.Struct):
    """A change of the engine that is under way and not agreed on yet. `has_left`: the former engine has ended."""

    engine: str
    former: str
    at: int
    has_left: bool = False
    look_at: int = 0


class Switching:
    """Changes the engine under a running cluster, and goes back if the nodes do not meet on the new one. `engine` is the one that runs
    here. `problem`: why the last change of it was undone; empty: it was not. `away_until`: until then this node may be without a group and
    keep what it runs, because its engine is changed; 0: it is not."""

    def __init__(self, cluster: KnownCluster, engine_restarts: EngineRestarts, search: Search) -> None:
        self._cluster = cluster
        self._engine_restarts = engine_restarts
        self._search = search
        self._word = ""
        self._trial: _Trial | None = None
        self.problem: Said = ""
        self.engine = cluster.configuration.engine
        self.away_until = 0

    def objection(self) -> Said:
        """Why the engine cannot be changed at present; "" when it can."""
        if self._trial is not None:
            return say("refusals.engine-under-way")
        if away := self._away():
            return say("refusals.engine-needs-all", nodes=tuple(away), first=away[0])
        return ""

    def _away(self) -> list[str]:
        online = self._cluster.situation.online
        return [name for name, _, _ in self._cluster.configuration.nodes if name not in online]

    def _missing(self) -> list[str]:
        """The nodes that are not in the engine's view, which is there before the managers have talked."""
        replica = self._cluster.replica
        members = replica.view.members if replica is not None and replica.view is not None else ()
        return [name for name, node_id, _ in self._cluster.configuration.nodes if node_id not in members]

    def asked(self, request: str, engine: str) -> fx.Log:
        self.problem = ""
        return fx.Log(entry=entries.Noted(request=WORD + request, rc=0, message=engine))

    def told(self, entry: entries.Noted) -> None:
        if entry.request.startswith(WORD):
            self._word = entry.message

    def engine_left(self) -> None:
        if self._trial is not None:
            self._trial.has_left, self.engine = True, self._trial.engine

    @property
    def is_awaited(self) -> bool:
        """The change has been told, and the former engine has not ended here. Who is missed then may be ahead."""
        return self._trial is not None and not self._trial.has_left

    @property
    def met_on(self) -> str:
        """The engine on which all nodes are together, and that is not agreed on yet."""
        trial = self._trial
        return trial.engine if trial is not None and trial.has_left and not self._missing() and not self._away() else ""

    def found_on(self, agreed: Agreed) -> str:
        """The engine on which nodes have found each other, where another one is agreed on."""
        search = self._search
        is_found = self._trial is None and bool(search.between) and not search.is_alone
        return self.engine if is_found and self.engine != agreed.engine else ""

    def settle(self, agreed: Agreed, is_edited: bool, now: int) -> list[fx.Effect]:
        """Take the next step of a change of the engine: begin it, end it, go back, or look for the others. `is_edited`: this node's file
        says something else than was agreed."""
        out: list[fx.Effect] = []
        engine = agreed.engine
        if self._word:
            wanted, self._word = self._word, ""
            if self._trial is None and wanted != engine:
                out += self._begin(wanted, engine, now)
        trial = self._trial
        if trial is None:
            is_behind = (
                engine != self.engine and not is_edited
            )  # this node ended when all had agreed, and before its file was written
            if is_behind and (self._search.is_new or not self._search.between):
                self.engine = engine
                out.append(fx.SwitchEngine(engine=engine, at=now, between=self._search.between))
            known = self.engine
            self.engine, sought = self._search.settle(agreed, known, is_edited, now)
            if self.engine != known:
                self.away_until = now + CHANGE_AWAY_NS
            return [*out, *sought]
        if engine == trial.engine:
            self._trial, self.away_until = None, 0
            return out
        missing = self._missing()
        is_late = now >= trial.at + MEET_NS
        if missing and (now < trial.at - SURE_NS or is_late) or is_late and not trial.has_left:
            return [*out, *self._back(trial, missing, now)]
        if now >= trial.look_at:
            trial.look_at = max(trial.at + MEET_NS, now + LOOK_NS)
            out.append(fx.SetTimer(name="settings-engine", at=trial.look_at))
        return out

    def _begin(self, engine: str, former: str, now: int) -> list[fx.Effect]:
        self.problem = ""
        at = now + CHANGE_LEAD_NS
        self._trial, self.away_until = _Trial(engine, former, at), at + CHANGE_AWAY_NS
        for name in self._others():
            self._engine_restarts.changes(name, self._awaited_until(name, now))
        self._search.begin(former, engine)
        told = fx.Report(severity="notice", code="engine-changes", fields={"engine": engine, "former": former})
        return [told, fx.SwitchEngine(engine=engine, at=at, meet_by=at + TOLD_NS, between=self._search.between)]

    def _awaited_until(self, node: str, now: int) -> int:
        """The time until which another node may keep its services, if the change is told now."""
        cluster = self._cluster
        stops_ms = 0 if cluster.options.stonith_enabled else all_stops_ms(cluster.state.cib, node)
        return engine_change_until(now, cluster.configuration.token_ms, stops_ms)

    def _back(self, trial: _Trial, missing: list[str], now: int) -> list[fx.Effect]:
        self._trial, self.engine = None, trial.former
        names, meet_ms = tuple(missing), MEET_NS // MILLISECOND
        told_at = max(trial.at + TOLD_NS, now + RETURN_NS)
        if now < trial.at:
            self.away_until, told_at = 0, now
            self.problem = say("refusals.engine-not-begun", nodes=names, former=trial.former)
        else:
            if len(missing) in (
                0,
                len(self._cluster.configuration.nodes),
            ):  # it has not left, or heard of no view since
                self.problem = say("refusals.engine-not-met", engine=trial.engine, meet_ms=meet_ms, former=trial.former)
            else:
                self.problem = say(
                    "refusals.engine-missed", nodes=names, engine=trial.engine, meet_ms=meet_ms, former=trial.former
                )
        told = fx.Report(severity="error", code="engine-back", fields={"problem": in_words(self.problem)})
        return [told, fx.SwitchEngine(engine=trial.former, at=now, meet_by=told_at, between=self._search.between)]

    def _others(self) -> list[str]:
        """Their engines end as this one does: as good as a sign that the machines are alive."""
        known = self._cluster.configuration
        return [name for name, _, _ in known.nodes if name != known.node]
