"""The table of `make grid ONLY=store`: protections, faults, the node that has the fault, and Patroni's modes."""

from __future__ import annotations

import itertools
from dataclasses import dataclass, replace
from typing import Literal, get_args

from tests.machines.grids.cell import BaseCell

# The protections:
#   bmc       Each node has a power switch.
#   fabric    One level has fence_heuristics_ping, and a switch that closes the node's storage port.
#   watchdog  There are watchdogs and a lock service, and no fence device.
#   disk      The first level is the power switch, and the second a poison pill on the quorum disk.
#   witness   A witness votes, and uses the power switches.
#   none      stonith-enabled=false
Protection = Literal["bmc", "fabric", "watchdog", "disk", "witness", "none"]
# The faults:
#   hang        The store's process gets SIGSTOP.
#   blackout    The node loses its power together with its power switch.
#   power       The node loses its power, and its power switch answers.
#   networks    The node reaches no other machine and no fence device, but still the quorum disk. It keeps its carrier.
#   full        Another program fills the state disk, and takes all space that becomes free.
#   frozen      No write to the state disk returns.
#   slow        The state disk works only for a moment every 4 s.
#   stop        `systemctl stop quorate`
#   firewall    quorate is stopped, and started behind a rule that drops the heartbeats.
#   switchover  `patronictl switchover`, without any fault
Fault = Literal["hang", "blackout", "power", "networks", "full", "frozen", "slow", "stop", "firewall", "switchover"]
Side = Literal["primary", "standby"]
Mode = Literal["sync", "async"]

_SIDES: tuple[Side, ...] = get_args(Side)
_MODES: tuple[Mode, ...] = get_args(Mode)
# Each fault meets `bmc` in both modes, and these in one. Without a power switch, a blackout is the same as `power`.
_OTHER_PROTECTIONS: dict[Fault, tuple[Protection, ...]] = {
    "hang": ("watchdog",),
    "blackout": ("disk", "witness"),
    "power": ("fabric", "watchdog", "disk", "witness", "none"),
    "networks": ("fabric", "watchdog", "disk", "witness", "none"),
    "full": ("none",),
    "frozen": ("watchdog",),
    "slow": ("disk",),
    "stop": ("witness",),
    "firewall": ("watchdog",),
}
# By the side that runs the last release.
_MIXED: dict[Side, tuple[tuple[Fault, Side], ...]] = {
    "primary": (("switchover", "primary"), ("power", "primary"), ("full", "standby"), ("slow", "standby")),
    "standby": (("switchover", "primary"), ("power", "primary"), ("stop", "primary"), ("hang", "primary")),
}


@dataclass(frozen=True, kw_only=True)
class Cell(BaseCell):
    protection: Protection | Literal["etcd"]
    fault: Fault
    side: Side
    mode: Mode
    old_side: Side | None = None  # This node runs the last release.

    @property
    def name(self) -> str:
        words = (self.protection, self.fault, self.side, self.mode)
        return ".".join((*words, f"old-{self.old_side}") if self.old_side else words)

    @property
    def is_peer(self) -> bool:
        return self.protection == "etcd"

    @property
    def peer(self) -> Cell:
        """The same cell with three etcd members, which use no power switch."""
        fault: Fault = "power" if self.fault == "blackout" else self.fault
        return replace(self, protection="etcd", fault=fault, old_side=None)

    @property
    def peers(self) -> tuple[Cell, ...]:
        return (self.peer,)

    @property
    def tags(self) -> tuple[str, ...]:
        return ("mixed" if self.old_side else "unmixed",)


def _list_cells() -> list[Cell]:
    cells = [
        Cell(protection="bmc", fault=fault, side=side, mode=mode)
        for mode, fault, side in itertools.product(_MODES, _OTHER_PROTECTIONS, _SIDES)
    ]
    rows = [(protection, fault) for fault, protections in _OTHER_PROTECTIONS.items() for protection in protections]
    cells += [
        Cell(protection=protection, fault=fault, side=side, mode=_MODES[(row + column) % 2])
        for row, (protection, fault) in enumerate(rows)
        for column, side in enumerate(_SIDES)
    ]
    return cells + [
        Cell(protection="bmc", fault=fault, side=side, mode="sync", old_side=old_side)
        for old_side, faults in _MIXED.items()
        for fault, side in faults
    ]


CELLS = {cell.name: cell for cell in _list_cells()}
PEER_CELLS = {cell.peer.name: cell.peer for cell in CELLS.values()}
