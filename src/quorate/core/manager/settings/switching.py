"""Changes the engine (the membership and messaging layer: quorate's own, or Corosync) of a running cluster.

Nodes on different engines cannot hear each other, so nothing can be agreed during the change. All nodes therefore
switch at the same moment, and keep the new engine if they all meet on it:
- The change is announced through the replicated log while all nodes are online. Each node switches `CHANGE_LEAD_NS`
  later, by asking its supervisor process to run the new engine.
- If a node has not met all others after `REJOIN_TIMEOUT_NS`, it goes back to the former engine. It is then missing from
  the new engine, so the others go back too.
- Once all have met, the DC logs the new engine like any other change of the settings (`steps`).
- A node that fails during the change may come back with the wrong engine. It then searches for the others
  (`EngineSearch`).

The manager and the services keep running. An engine is slow to start on a busy machine. So a node may be without a view
(a membership) for `CHANGE_GRACE_NS` after the switch, which is longer than after an engine crash. That is enough to try
the new engine and return to the former one. No other node takes over its services meanwhile:
- With fencing, nothing starts elsewhere before the node is fenced. The others wait only so that they do not fence a
  healthy node.
- Without fencing, safety depends on timing. The node begins to stop its services `CHANGE_GRACE_NS` after its own
  switch. It may have switched later than the others, by up to `CHANGE_LEAD_NS` plus a token timeout. (A node that hears
  of the change even later sees that the others are gone, and does not switch.) The others therefore wait for the grace
  period, for that margin, and then for all of the node's stops (`lost_nodes/waits`).
- A node that has promised to self-fence within a set time extends that time by `CHANGE_GRACE_NS` before its engine
  exits (`own_promise`).
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core.lost_nodes.engine_restarts import EngineRestartsForSettings
from quorate.core.lost_nodes.waits import engine_change_until
from quorate.core.quorum.stop_timeouts import sequential_stop_ms
from quorate.model import entries
from quorate.model.engine.absences import CHANGE_GRACE_NS, CHANGE_LEAD_NS
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.sentences import LocalizedText, say
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.words import in_words

from ..cluster import ClusterView
from .engine_search import EngineSearch

ENGINE_CHANGE_PREFIX = "settings-engine:"  # the prefix of the request id of the log entry that announces the change
# A node that goes missing within this time before the switch does not abort the change: it may just have switched
# slightly earlier.
EARLY_SWITCH_NS = 500 * MILLISECOND
REJOIN_TIMEOUT_NS = 8 * SECOND  # how long after the switch all nodes have to meet on the new engine
# The new engine's views are held back until all nodes have joined, but at most this long. The limit ends a second
# before the manager would stop its services for lack of a view.
HOLD_VIEWS_NS = CHANGE_GRACE_NS - SECOND
# The minimum time that the nodes get to meet again on the former engine. It matters if all nodes had met on the new
# engine, and one is lost before they have agreed on it.
REVERT_REJOIN_MIN_NS = 4 * SECOND
CHECK_INTERVAL_NS = 100 * MILLISECOND  # the minimum interval between checks of a change in progress


class _EngineChange(msgspec.Struct):
    """An engine change that is in progress and not agreed yet."""

    engine: str  # the new engine
    former_engine: str = msgspec.field(name="former")
    switch_at: int = msgspec.field(name="at")  # when this node switches, in ns
    has_former_exited: bool = msgspec.field(default=False, name="has_left")  # the former engine has exited
    check_at: int = msgspec.field(default=0, name="look_at")  # the time of the next check, in ns


class EngineSwitcher:
    """Changes the engine of a running cluster, and goes back if the nodes do not meet on the new one."""

    def __init__(self, cluster: ClusterView, engine_restarts: EngineRestartsForSettings, search: EngineSearch) -> None:
        self._cluster = cluster
        self._engine_restarts = engine_restarts
        self._search = search
        self._announced_engine = ""  # the engine of an announced change that has not begun yet
        self._change: _EngineChange | None = None
        self.revert_reason: LocalizedText = ""  # why the last change was undone; empty if it was not
        self.engine = cluster.configuration.engine  # the engine that runs on this node
        # Until this time the node may be without a membership and keep its services, because its engine is being
        # changed. It is 0 otherwise.
        self.engine_change_until = 0

    def refusal_reason(self) -> LocalizedText:
        """Return why the engine cannot be changed now, or "" if it can."""
        if self._change is not None:
            return say("refusals.engine-under-way")
        if offline_nodes := self._offline_nodes():
            return say("refusals.engine-needs-all", nodes=tuple(offline_nodes), first=offline_nodes[0])
        return ""

    def _offline_nodes(self) -> list[str]:
        online = self._cluster.situation.online
        return [name for name, _, _ in self._cluster.configuration.nodes if name not in online]

    def _missing_nodes(self) -> list[str]:
        """Return the nodes that are not in the engine's view. That view exists before the managers have synchronized."""
        replica = self._cluster.replica
        members = replica.view.members if replica is not None and replica.view is not None else ()
        return [name for name, node_id, _ in self._cluster.configuration.nodes if node_id not in members]

    def announce(self, request: str, engine: str) -> fx.SubmitEntry:
        """Return the effect that announces a change to this engine through the log."""
        self.revert_reason = ""
        return fx.SubmitEntry(
            entry=entries.RequestOutcomeRecorded(request_id=ENGINE_CHANGE_PREFIX + request, rc=0, message=engine)
        )

    def on_note(self, entry: entries.RequestOutcomeRecorded) -> None:
        """Record the announcement of an engine change. Other notes are ignored."""
        if entry.request_id.startswith(ENGINE_CHANGE_PREFIX):
            self._announced_engine = entry.message

    def on_engine_gone(self) -> None:
        if self._change is not None:
            self._change.has_former_exited, self.engine = True, self._change.engine

    @property
    def is_switch_pending(self) -> bool:
        """Whether the change has been announced and this node's former engine has not exited yet. A node that is
        missing at that point may just have switched earlier.
        """
        return self._change is not None and not self._change.has_former_exited

    @property
    def engine_joined_by_all(self) -> str:
        """The new engine if all nodes have met on it and it is not agreed yet, or else ""."""
        change = self._change
        return (
            change.engine
            if change is not None
            and change.has_former_exited
            and not self._missing_nodes()
            and not self._offline_nodes()
            else ""
        )

    def engine_found_by_search(self, agreed: AgreedSettings) -> str:
        """Return the engine on which the search has found other nodes, if that is not the agreed one, or else ""."""
        search = self._search
        is_found = self._change is None and bool(search.engine_change) and not search.is_alone
        return self.engine if is_found and self.engine != agreed.engine else ""

    def advance(self, agreed: AgreedSettings, is_file_edited: bool, now: int) -> list[fx.Effect]:
        """Take the next step of an engine change: begin it, finish it, go back, or search for the other nodes.

        `is_file_edited` says that this node's settings file differs from the agreed settings.
        """
        effects: list[fx.Effect] = []
        engine = agreed.engine
        if self._announced_engine:
            announced_engine, self._announced_engine = self._announced_engine, ""
            if self._change is None and announced_engine != engine:
                effects += self._begin(announced_engine, engine, now)
        change = self._change
        if change is None:
            # The node may run an outdated engine, if it stopped after the agreement but before its file was updated.
            is_behind = engine != self.engine and not is_file_edited
            if is_behind and (self._search.is_before_first_view or not self._search.engine_change):
                self.engine = engine
                effects.append(fx.SwitchEngine(engine=engine, at=now, engine_change=self._search.engine_change))
            previous_engine = self.engine
            self.engine, search_effects = self._search.advance(agreed, previous_engine, is_file_edited, now)
            if self.engine != previous_engine:
                self.engine_change_until = now + CHANGE_GRACE_NS
            return [*effects, *search_effects]
        if engine == change.engine:
            self._change, self.engine_change_until = None, 0
            return effects
        missing_nodes = self._missing_nodes()
        is_late = now >= change.switch_at + REJOIN_TIMEOUT_NS
        if (
            missing_nodes
            and (now < change.switch_at - EARLY_SWITCH_NS or is_late)
            or is_late
            and not change.has_former_exited
        ):
            return [*effects, *self._revert(change, missing_nodes, now)]
        if now >= change.check_at:
            change.check_at = max(change.switch_at + REJOIN_TIMEOUT_NS, now + CHECK_INTERVAL_NS)
            effects.append(fx.SetTimer(name="settings-engine", at=change.check_at))
        return effects

    def _begin(self, engine: str, former: str, now: int) -> list[fx.Effect]:
        self.revert_reason = ""
        switch_at = now + CHANGE_LEAD_NS
        self._change, self.engine_change_until = _EngineChange(engine, former, switch_at), switch_at + CHANGE_GRACE_NS
        for name in self._other_nodes():
            self._engine_restarts.expect_engine_change(name, self._grace_deadline(name, now))
        self._search.begin(former, engine)
        report = fx.Report(severity="notice", code="engine-changes", fields={"engine": engine, "former": former})
        return [
            report,
            fx.SwitchEngine(
                engine=engine,
                at=switch_at,
                rejoin_deadline=switch_at + HOLD_VIEWS_NS,
                engine_change=self._search.engine_change,
            ),
        ]

    def _grace_deadline(self, node: str, now: int) -> int:
        """Return the time until which another node may keep its services, if the change is announced now."""
        cluster = self._cluster
        stops_ms = 0 if cluster.options.stonith_enabled else sequential_stop_ms(cluster.state.cib, node)
        return engine_change_until(now, cluster.configuration.token_ms, stops_ms)

    def _revert(self, change: _EngineChange, missing_nodes: list[str], now: int) -> list[fx.Effect]:
        """Abort the change, record why, and return to the former engine."""
        self._change, self.engine = None, change.former_engine
        names, meet_ms = tuple(missing_nodes), REJOIN_TIMEOUT_NS // MILLISECOND
        meet_by = max(change.switch_at + HOLD_VIEWS_NS, now + REVERT_REJOIN_MIN_NS)
        if now < change.switch_at:
            self.engine_change_until, meet_by = 0, now
            self.revert_reason = say("refusals.engine-not-begun", nodes=names, former=change.former_engine)
        else:
            # Either the former engine has not exited, or there has been no view since it did.
            if len(missing_nodes) in (
                0,
                len(self._cluster.configuration.nodes),
            ):
                self.revert_reason = say(
                    "refusals.engine-not-met", engine=change.engine, meet_ms=meet_ms, former=change.former_engine
                )
            else:
                self.revert_reason = say(
                    "refusals.engine-missed",
                    nodes=names,
                    engine=change.engine,
                    meet_ms=meet_ms,
                    former=change.former_engine,
                )
        report = fx.Report(severity="error", code="engine-back", fields={"problem": in_words(self.revert_reason)})
        return [
            report,
            fx.SwitchEngine(
                engine=change.former_engine, at=now, rejoin_deadline=meet_by, engine_change=self._search.engine_change
            ),
        ]

    def _other_nodes(self) -> list[str]:
        """Return the names of the other configured nodes."""
        configuration = self._cluster.configuration
        return [name for name, _, _ in configuration.nodes if name != configuration.node]
