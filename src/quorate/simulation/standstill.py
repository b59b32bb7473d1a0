"""Nobody stands still: a member to which nothing can be said is no member for long.

Watched from outside, about once a second. A node has something to say, or has not heard all, or what it has heard is not confirmed yet,
and nothing moves there for more than two tokens. By then whoever does not answer must have left the view. Processes that somebody has
stopped, and a line that is made slow, do not count.
"""

from __future__ import annotations

import msgspec

from quorate.model.ids import MILLISECOND, SECOND

from .cluster import SimulatedCluster
from .world import Violation

LOOK_NS = 500 * MILLISECOND
TOKENS = 2
SLACK_NS = SECOND  # for the agreement on the next view, and the disks


class _Place(msgspec.Struct):
    """Where a node stood when it last moved."""

    at: tuple[object, ...]
    since: int


class Standstill:
    """`watch` begins it."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._places: dict[str, _Place] = {}

    def watch(self) -> None:
        self._look()
        self._cluster.world.after(LOOK_NS, self.watch)

    def _look(self) -> None:
        cluster, now = self._cluster, self._cluster.world.now
        views = cluster.views
        if _is_any_stopped(cluster, now) or views.is_crowded:
            self._places.clear()
            return
        limit = TOKENS * views.token_ns + SLACK_NS
        for name, node in cluster.nodes.items():
            replication = node.manager.replication if node.manager is not None else None
            position, has_more = views.heard(node.machine.id)
            if replication is None or replication.view is None or (replication.is_stable() and not has_more):
                self._places.pop(name, None)
                continue
            at = (node.manager_process.run, replication.view.id, replication.phase, replication.committed, position)
            place = self._places.get(name)
            if place is None or place.at != at:
                self._places[name] = _Place(at, now)
            elif now - place.since > limit:
                members, seconds = " ".join(map(str, replication.view.members)), (now - place.since) / SECOND
                raise Violation(
                    "stands-still", f"{name} is together with {members}, and for {seconds:.1f} s nothing gets through"
                )


def _is_any_stopped(cluster: SimulatedCluster, now: int) -> bool:
    """Whether somebody has stopped a process of a node."""
    for node in cluster.nodes.values():
        if node.engine_process.stopped_until > now or node.manager_process.stopped_until > now:
            return True
    return False
