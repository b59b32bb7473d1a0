"""The search for the other nodes on both engines.

A node that fails during an engine change may come back with the former engine after the others have agreed on the
next one, or with the next one after they have gone back. So each node keeps both engines of the change on disk until
all nodes are together on the agreed engine. While that record exists, a node that has no quorum and runs no services
switches to the other engine briefly from time to time. It spends most of its time on the former engine, as all
searching nodes do, so they meet there.

The search does not change the quorum rules: the node's quorum follows from its views as usual. But a node that has
just started, and would have quorum alone, waits until it has tried both engines. Otherwise it would fence a healthy
node that runs services.

Two nodes may lose each other at the moment when they agree. If neither can fence, each continues alone on its own
engine. As soon as there is a sign that the other node is alive, the node on the next engine also tries the former
one, and keeps its services meanwhile.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.executor.interface import ExecutorView
from quorate.core.manager.signs_of_life import SignsOfLife
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.settings.agreed import AgreedSettings

from ..cluster import ClusterView

# How long a searching node stays on its engine before it first visits the other one. Nodes that abort the change are
# back on the former engine within this time.
INITIAL_STAY_NS = 10 * SECOND
STAY_MAX_NS = 60 * SECOND  # the longest stay; it doubles after each unsuccessful visit
STAY_DOUBLINGS_MAX = 3  # how often the stay is doubled at most
VISIT_NS = 8 * SECOND  # the length of a visit to the other engine
ENGINE_START_TIMEOUT_NS = 30 * SECOND  # after this long without a view, the next engine has failed to start
# The interval at which the request for an engine that is not the agreed one is repeated. Without these repeats, the
# supervisor would go back to the agreed engine.
REPEAT_REQUEST_NS = 20 * SECOND


class EngineSearch:
    """Searches for the other nodes on both engines after an engine change."""

    def __init__(self, cluster: ClusterView, executor: ExecutorView, signs_of_life: SignsOfLife) -> None:
        self._cluster = cluster
        self._executor = executor
        self._signs_of_life = signs_of_life
        # The former and the next engine of a change that may not have finished on all nodes. It is empty if there is
        # none.
        self.engine_change = cluster.configuration.engine_change
        # `is_alone`: no other node has been seen on the current engine
        self.is_before_first_view = self.is_alone = True
        self._withholds_quorum = False
        self._switch_count = 0  # how often the search has switched the engine
        # Whether the node continues alone on the agreed engine, and is only visiting the other one.
        self._is_visiting = False
        self._view_began_at: int | None = None  # when the current view began; None if there is none
        self._requested_at = 0  # when the engine was last requested from the supervisor
        self._timer_at = 0  # the time for which the timer is set

    @property
    def withholds_quorum(self) -> bool:
        """Whether this node has been alone since its start and has not tried both engines yet. Until it has, it has no
        quorum.
        """
        return self._withholds_quorum and bool(self.engine_change)

    def begin(self, former: str, next_engine: str) -> None:
        """Record that all nodes begin to change their engine."""
        self.engine_change, self.is_alone, self._withholds_quorum, self._switch_count = (
            (former, next_engine),
            True,
            False,
            0,
        )

    def on_view_changed(self, view: group.View, now: int) -> None:
        if self.is_before_first_view:
            self.is_before_first_view, self._withholds_quorum = False, not self._executor.active_services()
        self._view_began_at = now
        self.is_alone = self.is_alone and len(view.members) < 2
        self._withholds_quorum = self._withholds_quorum and self.is_alone and self._switch_count < 2

    def on_engine_gone(self) -> None:
        self._view_began_at = None

    def advance(
        self, agreed: AgreedSettings, engine: str, is_file_edited: bool, now: int
    ) -> tuple[str, list[fx.Effect]]:
        """Take the next step of the search. Return the engine that this node should run, which may still be `engine`,
        and the effects.

        `is_file_edited` says that this node's settings file differs from the agreed settings.
        """
        if not self.engine_change:
            return engine, []
        if self._is_search_finished(agreed, engine):
            self.engine_change = ()
            return engine, [fx.SwitchEngine(engine=engine, at=now)]
        switch_at = self._next_switch_at(agreed, engine, is_file_edited, now)
        if switch_at is not None and now >= switch_at:
            other_engine = self.engine_change[engine == self.engine_change[0]]
            self._is_visiting = self._cluster.situation.rights.may_fence and engine == agreed.engine
            self.is_alone, self._view_began_at, self._switch_count = True, None, self._switch_count + 1
            report = fx.Report(
                severity="notice", code="engine-sought", fields={"engine": other_engine, "former": engine}
            )
            return other_engine, [report, *self._request_engine(other_engine, now)]
        if engine == agreed.engine:
            return engine, self._set_timer(switch_at)
        if now >= self._requested_at + REPEAT_REQUEST_NS:
            return engine, self._request_engine(engine, now)
        repeat_at = self._requested_at + REPEAT_REQUEST_NS
        return engine, self._set_timer(repeat_at if switch_at is None else min(repeat_at, switch_at))

    def _is_search_finished(self, agreed: AgreedSettings, engine: str) -> bool:
        """Return whether all nodes are together on the agreed engine, and each has that setting on disk."""
        replica, online = self._cluster.replica, self._cluster.situation.online
        all_present = all(name in online or name in agreed.awaited_nodes for name in agreed.node_names)
        is_agreed = agreed.previous_settings is None and agreed.engine == engine
        return all_present and is_agreed and replica is not None and replica.are_settings_applied_everywhere

    def _next_switch_at(self, agreed: AgreedSettings, engine: str, is_file_edited: bool, now: int) -> int | None:
        """Return when this node switches to the other engine if nothing else happens, or None if it stays."""
        situation, former = self._cluster.situation, self.engine_change[0]
        if self._view_began_at is None:
            return self._requested_at + ENGINE_START_TIMEOUT_NS if engine != former and self._switch_count else None
        if not situation.synced:
            return None
        if situation.rights.may_fence and self.is_alone and engine != agreed.engine and not is_file_edited:
            # This node has quorum alone, so it returns to the agreed engine, where the others will look for it.
            return self._view_began_at + VISIT_NS if self._is_visiting else now
        if situation.rights.is_decision_pending:  # quorum is undecided, as while a tie-breaker has not answered
            return None
        is_active = situation.rights.may_fence or bool(self._executor.active_services())
        if is_active and not (
            self._is_any_missing_node_alive()
            and (not situation.rights.may_fence or engine != former and len(situation.online) == 1)
        ):
            return None
        if engine == former or is_active or not self._switch_count:
            return self._view_began_at + min(
                STAY_MAX_NS, INITIAL_STAY_NS << min(self._switch_count // 2, STAY_DOUBLINGS_MAX)
            )
        return self._view_began_at + VISIT_NS

    def _is_any_missing_node_alive(self) -> bool:
        """Return whether a missing node shows signs of life."""
        return any(self._signs_of_life.shows_sign_of_life(name) for name, _, _ in self._cluster.configuration.nodes)

    def _request_engine(self, engine: str, now: int) -> list[fx.Effect]:
        """Ask the supervisor to run this engine, and set the timer to repeat the request."""
        self._requested_at = now
        return [
            fx.SwitchEngine(engine=engine, at=now, engine_change=self.engine_change),
            *self._set_timer(now + REPEAT_REQUEST_NS),
        ]

    def _set_timer(self, at: int | None) -> list[fx.Effect]:
        if at is None or at == self._timer_at:
            return []
        self._timer_at = at
        return [fx.SetTimer(name="settings-search", at=at)]
