"""Changes that no version of the configuration counts: rights, links, arbiters, fencing, words of people, and what is waited for.

Looked at after every event while somebody has subscribed, so only what is at hand is compared.
"""

from __future__ import annotations

from quorate.core import events as ev
from quorate.core.arbitration.machine import Arbitration
from quorate.model import entries

from ..cluster import Cluster
from ..standstill import Standstill
from ..wire import Wire

_TOLD = (entries.FenceRequest, entries.FenceResult, entries.TakeoverWord)


class Beside:
    def __init__(self, cluster: Cluster, arbitration: Arbitration, standstill: Standstill, wire: Wire) -> None:
        self._cluster = cluster
        self._arbitration = arbitration
        self._standstill = standstill
        self._wire = wire
        self._entries = 0
        self._count = 0
        self._seen: tuple[object, ...] = ()

    def inner(self, event: ev.Applied | ev.Committed | ev.EntryLost) -> None:
        entry = event.entry
        if isinstance(event, ev.Applied) and (isinstance(entry, _TOLD) or (isinstance(entry, entries.HistoryCleared) and entry.fences)):
            self._entries += 1

    def count(self) -> int:
        """Another number than before when something has changed."""
        situation, arbitration = self._cluster.situation, self._arbitration
        seen = (
            self._entries,
            self._wire.turns,
            arbitration.version,
            tuple(line.last and line.last.verdict for line in arbitration.lines),
            tuple(self._standstill.told),
            (situation.synced, situation.dc, situation.rights, situation.postponed),
        )
        if seen != self._seen:
            self._seen = seen
            self._count += 1
        return self._count
