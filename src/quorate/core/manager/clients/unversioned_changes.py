"""Detects the changes of the status that subscribed clients cannot see from the CIB version."""

from __future__ import annotations

from quorate.core import events as ev
from quorate.core.arbitration.interface import ArbitrationView
from quorate.model import entries
from quorate.model.state import arbiter_checks

from ..cluster import ClusterView
from ..incidents import IncidentsView
from ..link_facts import LinkReportsView
from ..waiting_for import WaitsView

# Log entries that change the status without necessarily changing the CIB version. `FailoverDecisionMade` is an
# operator's decision on a failover.
_UNVERSIONED_ENTRIES = (entries.FenceRequest, entries.FenceResult, entries.FailoverDecisionMade)


class UnversionedChangeDetector:
    """Detects changes that the CIB version does not reflect, for subscribed clients.

    These are changes of the partition's permissions, links, arbiters, fencing, operators' decisions, and what the
    cluster waits for. The check runs after every event while there is a subscriber, so it compares only values that are
    cheap to get.
    """

    def __init__(
        self,
        cluster: ClusterView,
        arbitration: ArbitrationView,
        waiting_for: WaitsView,
        link_facts: LinkReportsView,
        incidents: IncidentsView,
    ) -> None:
        self._cluster = cluster
        self._incidents = incidents
        self._arbitration = arbitration
        self._waiting_for = waiting_for
        self._link_facts = link_facts
        self._entry_count = 0  # the number of relevant log entries that were applied
        self._change_count = 0
        self._last_snapshot: tuple[object, ...] = ()

    def on_log_event(self, event: ev.EntryApplied | ev.EntryCommitted | ev.EntryLost) -> None:
        entry = event.entry
        if isinstance(event, ev.EntryApplied) and (
            isinstance(entry, _UNVERSIONED_ENTRIES)
            or (isinstance(entry, entries.HistoryCleared) and entry.fences)
            or (isinstance(entry, entries.AttributeUpdate) and entry.name == arbiter_checks.ATTRIBUTE and event.changed)
        ):
            self._entry_count += 1

    def change_count(self) -> int:
        """Return a counter that has increased if anything has changed since the last call."""
        situation, arbitration = self._cluster.situation, self._arbitration
        snapshot = (
            self._entry_count,
            self._incidents.version,
            self._link_facts.link_change_count,
            arbitration.version,
            tuple(
                arbiter_state.last_answer and arbiter_state.last_answer.verdict for arbiter_state in arbitration.states
            ),
            tuple(self._waiting_for.reported_keys),
            (situation.synced, situation.dc, situation.rights, situation.postponed_nodes),
        )
        if snapshot != self._last_snapshot:
            self._last_snapshot = snapshot
            self._change_count += 1
        return self._change_count
