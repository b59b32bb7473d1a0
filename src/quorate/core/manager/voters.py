"""Last man standing: who votes follows who is here.

Decided here: when the DC of a side with quorum puts the next step of the electorate into the log. What that step is says
`core/quorum/last_man`.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.quorum.last_man import change_of_voters, next_voters
from quorate.core.replication.guard import CLIENT
from quorate.core.replication.output import Output
from quorate.model.ids import MILLISECOND

from .cluster import Cluster

VOTERS_TIMER = "arbitration-voters"
VOTERS_RETRY_NS = 500 * MILLISECOND


class Voters:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._away_since: dict[str, int] = {}

    def move(self, now: int) -> list[Output]:
        """Put the next step of the electorate into the log, once the former one is committed. Only the DC of a side with quorum does so."""
        cluster = self._cluster
        window_ms = cluster.configuration.last_man_standing_ms
        situation, replica = cluster.situation, cluster.replica
        if window_ms < 0 or replica is None or not situation.synced:
            return []
        present = (*situation.online, *situation.graced)
        names = tuple(cluster.electorate.votes)
        self._away_since = {name: self._away_since.get(name, now) for name in names if name not in present}
        rights = situation.rights
        if situation.dc != cluster.node or not (rights.quorate and rights.write) or rights.deliberating:
            return []
        if not replica.is_stable():
            return [fx.SetTimer(name=VOTERS_TIMER, at=now + VOTERS_RETRY_NS)]
        away = {name: now - since for name, since in self._away_since.items()}
        window = window_ms * MILLISECOND
        step = next_voters(cluster.electorate, cluster.state.cib, present, away, window)
        if step is None:
            later = [since + window for since in self._away_since.values() if since + window > now]
            return [fx.SetTimer(name=VOTERS_TIMER, at=min(later))] if later else []
        if step.former:
            why = "nodes have stayed away" if len(step.names) < len(step.former) else "nodes are back"
            fields = {"voters": " ".join(step.names), "why": why}
            told: list[Output] = [fx.Report(severity="notice", code="electorate-changes", fields=fields)]
        else:
            told = []
        entry = change_of_voters(step, node=cluster.node, incarnation=situation.incarnation, at=cluster.wall, client=CLIENT)
        return [*told, fx.Log(entry=entry), fx.SetTimer(name=VOTERS_TIMER, at=now + VOTERS_RETRY_NS)]
