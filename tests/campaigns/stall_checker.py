"""Checks that the simulated cluster never stalls: a member that cannot receive messages must soon leave the view (the
agreed membership).

The check polls from outside. It fails if a node has messages to send, to receive or to commit, and makes no progress
for more than two token timeouts. By then an unresponsive member must have left the view. The check is suspended while a
fault has stopped a process or slowed down a link.
"""

from __future__ import annotations

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.world import Violation

POLL_NS = 500 * MILLISECOND
TOKEN_TIMEOUTS_MAX = 2
STALL_MARGIN_NS = SECOND  # time to agree on the next view and to write to the disks


class _Progress(msgspec.Struct):
    """The state of a node when it last made progress."""

    snapshot: tuple[object, ...]
    since: int


class StallChecker:
    """The stall checker. `start_polling` starts it."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._progress: dict[str, _Progress] = {}

    def start_polling(self) -> None:
        self._check()
        self._cluster.world.after(POLL_NS, self.start_polling)

    def _check(self) -> None:
        cluster, now = self._cluster, self._cluster.world.now
        views = cluster.views
        if _is_any_stopped(cluster, now) or views.is_congested:
            self._progress.clear()
            return
        max_stall_ns = TOKEN_TIMEOUTS_MAX * views.token_ns + STALL_MARGIN_NS
        for name, node in cluster.nodes.items():
            replication = node.manager.replication if node.manager is not None else None
            position, has_more = views.progress(node.machine.id)
            if replication is None or replication.view is None or (replication.is_stable() and not has_more):
                self._progress.pop(name, None)
                continue
            snapshot = (
                node.manager_process.run_id,
                replication.view.id,
                replication.phase,
                replication.committed_index,
                position,
            )
            progress = self._progress.get(name)
            if progress is None or progress.snapshot != snapshot:
                self._progress[name] = _Progress(snapshot, now)
            elif now - progress.since > max_stall_ns:
                members, seconds = " ".join(map(str, replication.view.members)), (now - progress.since) / SECOND
                raise Violation(
                    "stands-still", f"{name} is in a view with {members}, and for {seconds:.1f} s nothing gets through"
                )


def _is_any_stopped(cluster: SimulatedCluster, now: int) -> bool:
    """Return whether a fault has suspended a process on any node."""
    for node in cluster.nodes.values():
        if node.engine_process.stopped_until > now or node.manager_process.stopped_until > now:
            return True
    return False
