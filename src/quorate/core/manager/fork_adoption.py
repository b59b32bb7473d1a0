"""Makes a fork the cluster's configuration once the partition that wrote it may write.

Both halves of a pair may repair their fencing. Their forks are in the same lineage, so the one with more changes would
win when they meet, even if its node was fenced meanwhile. The first change of a minority that may write begins a new
lineage (`replication/replica`), so the DC makes one.

Source: docs/decisions/0720-a-survivor-repairs-its-fencing.md.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.parts import ClusterEventContext

from .upkeep import ConfigurationUpkeep


class ForkAdoption(ConfigurationUpkeep):
    """Raises the epoch of a forked configuration, which begins a new lineage."""

    name = "fork-adoption"
    _has_seen_no_fork = False  # Until then the fork is one from the disk, which may have lost already.

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        if not self._has_seen_no_fork and self._cluster.situation.synced and not self._cluster.state.fork_name:
            self._has_seen_no_fork = True
        return super().handle(event, moment)

    def _corrections(self) -> list[ManagerOutput]:
        is_own_fork = self._has_seen_no_fork and self._cluster.state.fork_name
        return [self._change("bump", "configuration", b"")] if is_own_fork else []
