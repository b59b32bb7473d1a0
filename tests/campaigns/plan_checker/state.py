"""The plain state of a cluster: which resource is in which phase on which node."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import NamedTuple, Protocol


class Role(enum.StrEnum):
    """A role that an instance takes and gives up. A promoted instance has both."""

    STARTED = "started"
    PROMOTED = "promoted"


ROLE_TAKEN_BY = {"start": Role.STARTED, "promote": Role.PROMOTED}
ROLE_LEFT_BY = {"stop": Role.STARTED, "demote": Role.PROMOTED}


class Instance(NamedTuple):
    """A primitive on a node. Only the instances of a unique clone have a number in `resource`."""

    resource: str
    node: str

    def __str__(self) -> str:
        return f"{self.resource} on {self.node}"


class Phase(enum.Enum):
    """What an instance that is not stopped is doing."""

    STARTING = enum.auto()  # This includes the arrival by a live migration.
    STARTED = enum.auto()
    PROMOTING = enum.auto()
    PROMOTED = enum.auto()
    DEMOTING = enum.auto()
    STOPPING = enum.auto()
    FAILED = enum.auto()  # It may be active, but nothing can rely on it.


class View(Protocol):
    """What is known about the instances, either at one moment or throughout an action of a plan."""

    def active_nodes(self, resource: str, role: Role) -> list[str]:
        """Return the nodes where the resource may have the role, even partly."""
        ...

    def ready_nodes(self, resource: str, role: Role) -> list[str]:
        """Return the nodes where the resource is certain to work in the role."""
        ...


_ACTIVE = {Role.STARTED: set(Phase), Role.PROMOTED: {Phase.PROMOTING, Phase.PROMOTED, Phase.DEMOTING}}
_READY = {Role.STARTED: {Phase.STARTED, *_ACTIVE[Role.PROMOTED]}, Role.PROMOTED: {Phase.PROMOTED}}


class State:
    """The view of one moment. An instance without a phase is stopped."""

    def __init__(self, phases: Mapping[Instance, Phase]) -> None:
        self.phases = dict(phases)
        self._by_resource: dict[str, list[tuple[str, Phase]]] = {}
        for (resource, node), phase in phases.items():
            self._by_resource.setdefault(resource, []).append((node, phase))

    def active_nodes(self, resource: str, role: Role) -> list[str]:
        return [node for node, phase in self._by_resource.get(resource, ()) if phase in _ACTIVE[role]]

    def ready_nodes(self, resource: str, role: Role) -> list[str]:
        return [node for node, phase in self._by_resource.get(resource, ()) if phase in _READY[role]]
