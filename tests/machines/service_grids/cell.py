"""A cell of either grid. The pair's `home` runs the service, its container or its connection, and `spare` is idle."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal

from tests.machines.grids.cell import BaseCell

if TYPE_CHECKING:
    from .site import Site

NODES, FAR = ("n1", "n2"), "far"
Place = Literal["node", "remote", "guest", "container", "bundle"]
Engine = Literal["heartbeat", "corosync"]
Home = Literal["dc", "not-dc", "n1", "n2"]


@dataclass(frozen=True, kw_only=True)
class Cell(BaseCell):
    name: str
    act: Callable[[Site], None]
    place: Place = "node"
    home: Home = "dc"
    engine: Engine = "heartbeat"
    # These lines are added for `crm configure`. Here and in the next two fields, {home} and {spare} name the nodes.
    configuration: str = ""
    service_options: str = ""
    connection_options: str = ""
    can_fence_far: bool = True
    has_own_clocks: bool = False
    ahead_s: Mapping[str, int] = field(default_factory=dict)  # These machines boot with a wrong clock.
    zones: Mapping[str, str] = field(default_factory=dict)
    part: Literal["", "arbiter", "store"] = ""  # Pacemaker has neither, so such a cell has no peer.
    ordered_fencings: int = 0  # The administrator asks for this many.
    is_quick: bool = False

    @property
    def has_peer(self) -> bool:
        return not self.part

    @property
    def peers(self) -> tuple[Cell, ...]:
        return (self,) if self.has_peer else ()

    @property
    def tags(self) -> tuple[str, ...]:
        return (self.engine, "quick") if self.is_quick else (self.engine,)

    @property
    def label(self) -> str:
        return f"{self.name} ({self.engine})"
