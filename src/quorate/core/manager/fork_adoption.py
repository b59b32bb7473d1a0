"""Makes a fork the cluster's configuration once the partition that wrote it may write.

Both halves of a pair may repair their fencing. Their forks are in the same lineage, so the one with more changes would
win when they meet, even if its node was fenced meanwhile. The first change of a minority that may write begins a new
lineage (`replication/replica`), so the DC makes one.

Source: docs/decisions/0720-a-survivor-repairs-its-fencing.md.
"""

from __future__ import annotations

from quorate.core.effects import ManagerOutput

from .upkeep import ConfigurationUpkeep


class ForkAdoption(ConfigurationUpkeep):
    """Raises the epoch of a forked configuration, which begins a new lineage."""

    name = "fork-adoption"

    def _corrections(self) -> list[ManagerOutput]:
        return [self._change("bump", "configuration", b"")] if self._cluster.state.fork_name else []
