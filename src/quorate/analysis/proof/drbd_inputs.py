"""What `quorate prove` knows about DRBD before it simulates: whether a fence handler is configured, and which nodes lack
current data.

The handler is not in the CIB. If the doctor finds none, that is noted in the simulated copy of the CIB, so that it also
holds when a remedy or a drill is simulated.
"""

from __future__ import annotations

from collections.abc import Collection

from lxml import etree

from quorate.core.scheduler import unpack
from quorate.core.scheduler.constraints import read_constraints
from quorate.core.scheduler.drbd import DrbdObstacle, find_obstacles
from quorate.diagnosis.doctor import drbd_resources
from quorate.model.cib import Cib
from quorate.simulation.node import WALL_EPOCH

_MARK_ID_PREFIX = "prove-drbd-without-handler-"


def drbd_clone_ids(cib: Cib) -> tuple[str, ...]:
    return tuple(dict.fromkeys(resource.clone_id for resource in drbd_resources(cib)))


def mark_without_handler(cib: Cib, clone_ids: Collection[str]) -> Cib:
    """Return the CIB with a mark on each of these DRBD clones."""
    copy = cib.copy()
    for clone in [copy.find_id(name) for name in drbd_clone_ids(cib) if name in clone_ids]:
        assert clone is not None
        clone.insert(0, etree.Element("meta_attributes", id=f"{_MARK_ID_PREFIX}{clone.get('id')}"))
    copy.invalidate_caches()
    return copy


def clones_without_handler(cib: Cib) -> tuple[str, ...]:
    return tuple(name for name in drbd_clone_ids(cib) if cib.find_id(f"{_MARK_ID_PREFIX}{name}") is not None)


def current_obstacles(cib: Cib) -> list[DrbdObstacle]:
    """Return why DRBD nodes cannot safely be promoted, according to the status section."""
    if not drbd_resources(cib):
        return []
    cluster = unpack(cib.root, WALL_EPOCH)
    constraints = read_constraints(cluster)
    return [obstacle for rsc in cluster.resources for obstacle in find_obstacles(cluster, constraints, rsc)]
