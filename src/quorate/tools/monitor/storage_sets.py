"""Work out from an unpacked CIB where each storage set runs and which of its parts are up. The functions are pure.

A storage set is a RAID set with its volumes. It runs on one controller (a cluster node) at a time, normally its "home"
node. Clients reach a volume through a volume export (`front`), a promotable resource, or through an NFS share. A state
that cannot be known, because a lost node is not fenced yet, is never reported as stopped.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

import msgspec

from quorate.core.scheduler import WorkingSet
from quorate.core.scheduler.working_set import Node, Resource, Role
from quorate.model.storage_looks import worry_of
from quorate.model.storage_sets import Share, StorageSet, storage_of


class Whereabouts(enum.Enum):
    """Where a storage set runs, relative to its home node."""

    HOME = "home"
    AWAY = "away"  # taken over by another controller
    HOMELESS = "no-home"  # running, but no home node is configured
    TWICE = "twice"  # active on more than one node
    STOPPED = "stopped"
    UNKNOWN = "unknown"


class Cache(enum.Enum):
    """The write cache mode, which determines what the acknowledgement of a client's write means.

    The agent switches to write-through whenever the mirror or the RAID is degraded.
    """

    NONE = "none"
    WRITE_BACK = "write-back"
    WRITE_THROUGH = "write-through"
    UNKNOWN = "unknown"


class Path(msgspec.Struct, frozen=True, kw_only=True):
    """A controller through which clients reach a volume."""

    node: str
    is_best: bool  # the set runs on this controller; the other controller forwards all I/O to it
    worry: str = ""  # why the path does not work at the moment, or ""


class SetState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of one storage set."""

    each: StorageSet  # the set as configured
    whereabouts: Whereabouts
    node: str = ""  # where the set runs or was last seen; "" for nowhere
    task: str = ""  # "Starting" or "Stopping" while that action is in flight
    # interface -> node -> has link; None if not checked yet
    ports: Mapping[str, Mapping[str, bool | None]] = {}
    paths: Mapping[str, tuple[Path, ...]] = {}  # by volume name
    # by NFS share name: the resources that clients need and that are not running
    unserved: Mapping[str, tuple[str, ...]] = {}
    # volumes that clients may still reach through a lost, unfenced controller
    unsure: frozenset[str] = frozenset()
    # why the running set is degraded, from the last monitor; "" if healthy, None if there is no result yet
    worry: str | None = None

    @property
    def cache(self) -> Cache:
        if not self.each.journal:
            return Cache.NONE
        return Cache.UNKNOWN if self.worry is None else Cache.WRITE_THROUGH if self.worry else Cache.WRITE_BACK

    @property
    def sentence(self) -> str:
        """The set's location as a phrase, without the set's name."""
        home, node = self.each.home, self.node
        match self.whereabouts:
            case Whereabouts.HOME:
                said = f"on {node}, its home"
            case Whereabouts.AWAY:
                said = f"on {node}, taken over from {home}, not given back"
            case Whereabouts.HOMELESS:
                said = f"on {node}; it has no home"
            case Whereabouts.TWICE:
                said = f"on {node} at once, which damages data"
            case Whereabouts.STOPPED:
                said = "runs nowhere"
            case Whereabouts.UNKNOWN:
                said = f"not known: {node} does not answer and is not fenced yet"
        return f"{said} ({self.task.lower()})" if self.task else said


def states(ws: WorkingSet) -> list[SetState]:
    """Return the states of all storage sets, sorted by name."""
    return [_state(ws, each) for each in sorted(storage_of(ws.cib).sets, key=lambda each: each.name)]


def _state(ws: WorkingSet, each: StorageSet) -> SetState:
    resource = ws.resource_by_id.get(each.resource)
    where = resource.running_on if resource is not None else []
    whereabouts, node = _whereabouts(ws, each, where)
    paths = {volume.name: _paths(ws, volume.front) for volume in each.volumes}
    unserved = {share.name: _unserved(ws, share) for share in each.shares}
    unsure = {volume.name for volume in each.volumes if _is_unsure(ws, volume.front, paths[volume.name])}
    unsure |= {share.name for share in each.shares if not unserved[share.name] and _idle(ws, share)}
    return SetState(
        each=each,
        whereabouts=whereabouts,
        node=node,
        task=(resource.pending_task or "")
        if resource is not None and resource.pending_task in ("Starting", "Stopping")
        else "",
        ports={
            port.interface: {node.name: _has_link(node, port.attribute) for node in controllers(ws)}
            for port in each.ports
        },
        paths=paths,
        unserved=unserved,
        unsure=frozenset(unsure),
        worry=_worry(ws, each.resource, node),
    )


def controllers(ws: WorkingSet) -> list[Node]:
    return [node for node in ws.nodes if not node.is_remote_or_guest]


def _whereabouts(ws: WorkingSet, each: StorageSet, where: list[Node]) -> tuple[Whereabouts, str]:
    lost = [node.name for node in where if _is_lost(node)]
    if lost:
        return Whereabouts.UNKNOWN, lost[0]
    if len(where) > 1:
        return Whereabouts.TWICE, " and ".join(sorted(node.name for node in where))
    if not where:
        silent = [node.name for node in controllers(ws) if _is_lost(node)]
        return (Whereabouts.UNKNOWN, silent[0]) if silent else (Whereabouts.STOPPED, "")
    node = where[0].name
    return (
        Whereabouts.HOMELESS if not each.home else Whereabouts.HOME if node == each.home else Whereabouts.AWAY
    ), node


def _is_lost(node: Node) -> bool:
    """Return whether a node is lost and not fenced yet, so that its resources may still be running."""
    return node.unclean and not node.online


def _may_run(ws: WorkingSet, rsc: Resource | None) -> bool:
    """Return whether a resource may still be running on a lost controller."""
    return rsc is not None and any(
        _is_lost(node) and (node.unseen or node in rsc.running_on) for node in controllers(ws)
    )


def _worry(ws: WorkingSet, resource: str, name: str) -> str | None:
    """Return why the resource is degraded on the node `name`: "" if it is healthy, None if that is not known."""
    node = ws.node_by_name.get(name)
    return None if node is None or not node.online else worry_of(ws.cib, resource, node.id)


def _has_link(node: Node, attribute: str) -> bool | None:
    value = node.attributes.get(attribute) if node.online else None
    return None if value is None else value not in ("0", "")


def _paths(ws: WorkingSet, front: str) -> tuple[Path, ...]:
    active = [
        (rsc.role is not Role.PROMOTED, node.name)
        for rsc in _instances(ws, front)
        for node in rsc.running_on
        if node.online
    ]
    return tuple(
        Path(node=name, is_best=not is_other, worry=_worry(ws, front, name) or "") for is_other, name in sorted(active)
    )


def _instances(ws: WorkingSet, front: str) -> list[Resource]:
    return [rsc for rsc in ws.all_resources if rsc.id.partition(":")[0] == front]


def _is_unsure(ws: WorkingSet, front: str, paths: tuple[Path, ...]) -> bool:
    """Return whether clients may still reach a volume through a lost controller.

    This is not the case if an online controller has the best path, because the other controller forwards all I/O to
    that one.
    """
    return not any(path.is_best for path in paths) and any(_may_run(ws, rsc) for rsc in _instances(ws, front))


def _idle(ws: WorkingSet, share: Share) -> list[str]:
    """Return the ids of the share's resources that run on no online controller."""
    needed = [(name, ws.resource_by_id.get(name)) for name in (share.mount, share.export, *share.addresses)]
    return [name for name, rsc in needed if rsc is None or not any(node.online for node in rsc.running_on)]


def _unserved(ws: WorkingSet, share: Share) -> tuple[str, ...]:
    """Return the ids of the share's resources that are known not to be running."""
    return tuple(name for name in _idle(ws, share) if not _may_run(ws, ws.resource_by_id.get(name)))
