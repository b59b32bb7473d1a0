"""Finds out since when no member of this partition has heard an absent node.

A node's promise to self-fence is renewed only by a majority that hears it, and every majority shares a node with a
partition that has quorum. So the wait for the promise can count from the last heartbeat that any member received,
instead of from the view change a whole token later. Each member states its own observation in the log.

Source: rule 4 of docs/decisions/0500-self-fencing-promises.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Protocol

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND

from .cluster import ClusterView


class SilencesView(Protocol):
    """What other parts may read of `SilenceTracker`."""

    def silent_since(self, node_id: int, now: int) -> int: ...


class SilenceTracker(ManagerPart):
    """States this node's observation once in each view, and collects those of all members."""

    EVENTS = (group.ViewChanged, ev.ClusterSituation, ev.EntryApplied)

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self.version = 0  # changes with each statement
        self._view: group.View | None = None
        self._unstated_heard_at: dict[int, int] = {}  # by absent node
        self._heard_at: dict[int, dict[int, int]] = {}  # by member, then by absent node
        self._voting_rules: object = None
        self._not_before = 0  # no silence counts from before this time
        self._ordered_at: dict[int, int] = {}  # by node: the last view change at which it had an open action

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        match event:
            case group.ViewChanged():
                self._view, self._heard_at = event.view, {}
                # An engine that has never heard a peer cannot speak for the engine that ran before it.
                self._unstated_heard_at = {peer: at for peer, at, _ in event.last_contacts or () if at}
                self._track_actions(moment.state.pending_actions.values(), moment.now)
                if any(action.operation == "migrate_to" for action in moment.state.pending_actions.values()):
                    self._not_before = moment.now
            case ev.EntryApplied(entry=entries.ActionResult(operation="migrate_to")):
                # The target may have been idle, and so have fed its watchdog, long after its last renewal.
                self._not_before = moment.now
            case ev.EntryApplied(entry=entries.SilenceStated() as statement):
                self._record(statement, moment.now)
            case ev.EntryApplied(entry=entries.Change()) if self._cluster.configuration.watchdog_ms:
                self._track_voting_rules(moment.now)
            case ev.ClusterSituation(synced=True) if self._cluster.configuration.watchdog_ms:
                self._track_voting_rules(moment.now)
                return self._state_silences(moment.now) if event.view == self._view else ()
        return ()

    def silent_since(self, node_id: int, now: int) -> int:
        """Return a time after which no majority has heard the node. It is `now` unless all members know better."""
        if self._view is None or not self._cluster.timing.counts_from_silence:
            return now
        self._track_voting_rules(now)
        return max(self._not_before, *self._observations(self._view, node_id, now))

    def _observations(self, view: group.View, node_id: int, now: int) -> list[int]:
        return [self._heard_at.get(member, {}).get(node_id, now) for member in view.members]

    def _track_actions(self, actions: Iterable[entries.ActionRequest], now: int) -> None:
        """Note the nodes that may have received an action although nobody heard them.

        An idle node then counts its promise from that action, and not from its last renewal.
        """
        for action in actions:
            self._ordered_at[self._cluster.state.record(action.executor).id] = now

    def _track_voting_rules(self, now: int) -> None:
        """Note a change of the voters. Before it, a majority may have consisted of nodes that are not here."""
        voting_rules = self._cluster.electorate, self._cluster.timing.counts_from_silence
        if voting_rules != self._voting_rules:
            self._voting_rules, self._not_before = voting_rules, now

    def _state_silences(self, now: int) -> Sequence[ManagerOutput]:
        cluster, heard_at, self._unstated_heard_at = self._cluster, self._unstated_heard_at, {}
        if not heard_at or not cluster.timing.counts_from_silence:
            return ()
        silences_ms = tuple(
            (peer, (now - max(at, self._not_before, self._ordered_at.get(peer, 0))) // MILLISECOND)
            for peer, at in sorted(heard_at.items())
        )
        statement = entries.SilenceStated(node_id=cluster.configuration.node_id, silences_ms=silences_ms)
        return [fx.SubmitEntry(entry=statement)]

    def _record(self, statement: entries.SilenceStated, now: int) -> None:
        """Convert a statement to this node's clock. Its time in transit only makes the wait longer."""
        self._heard_at[statement.node_id] = {
            peer: now - silence_ms * MILLISECOND for peer, silence_ms in statement.silences_ms
        }
        self.version += 1
