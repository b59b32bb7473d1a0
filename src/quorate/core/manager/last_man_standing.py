"""Last man standing: the electorate (the nodes that vote) shrinks and grows with the membership. `LastManStanding`
decides when the DC of a quorate partition logs the next change of the electorate. `core/quorum/last_man` computes
that change.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core.effects import ManagerOutput
from quorate.core.quorum.last_man import next_voters, voters_change_entry
from quorate.core.replication.guard import INTERNAL_CLIENT_NAME
from quorate.model.ids import MILLISECOND

from .cluster import ClusterView

VOTERS_TIMER = "arbitration-voters"
VOTERS_RETRY_NS = 500 * MILLISECOND


class LastManStanding:
    """Tracks how long each voter has been offline, and proposes changes of the electorate on the DC."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self._offline_since: dict[str, int] = {}  # by node name, in ns

    def propose_voter_change(self, now: int) -> list[ManagerOutput]:
        """Log the next change of the electorate once the previous one is committed.

        Only the DC of a quorate partition does this.
        """
        cluster = self._cluster
        window_ms = cluster.configuration.last_man_standing_ms
        situation, replica = cluster.situation, cluster.replica
        if window_ms < 0 or replica is None or not situation.synced:
            return []
        present_nodes = (*situation.online, *situation.nodes_in_grace_period)
        names = tuple(cluster.electorate.votes)
        self._offline_since = {name: self._offline_since.get(name, now) for name in names if name not in present_nodes}
        rights = situation.rights
        if situation.dc != cluster.node or not (rights.quorate and rights.may_write) or rights.is_decision_pending:
            return []
        if not replica.is_stable():
            return [fx.SetTimer(name=VOTERS_TIMER, at=now + VOTERS_RETRY_NS)]
        offline_ns = {name: now - since for name, since in self._offline_since.items()}
        window_ns = window_ms * MILLISECOND
        voter_change = next_voters(cluster.electorate, cluster.state.cib, present_nodes, offline_ns, window_ns)
        if voter_change is None:
            deadlines = [since + window_ns for since in self._offline_since.values() if since + window_ns > now]
            return [fx.SetTimer(name=VOTERS_TIMER, at=min(deadlines))] if deadlines else []
        if voter_change.former:  # a new change begins; `former` has the voters before it
            reason = (
                "nodes have stayed away" if len(voter_change.names) < len(voter_change.former) else "nodes are back"
            )
            fields = {"voters": " ".join(voter_change.names), "why": reason}
            reports: list[ManagerOutput] = [fx.Report(severity="notice", code="electorate-changes", fields=fields)]
        else:
            reports = []
        entry = voters_change_entry(
            voter_change,
            node=cluster.node,
            incarnation=situation.incarnation,
            at=cluster.wall_time,
            client=INTERNAL_CLIENT_NAME,
        )
        return [*reports, fx.SubmitEntry(entry=entry), fx.SetTimer(name=VOTERS_TIMER, at=now + VOTERS_RETRY_NS)]
