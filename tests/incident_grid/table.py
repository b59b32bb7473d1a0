"""The cells of the grid: a set-up, a fault, and the role of the node that has it."""

from __future__ import annotations

import itertools
import os
from dataclasses import dataclass
from fnmatch import fnmatch


@dataclass(frozen=True)
class Fault:
    """A fault of one node. All other nodes are healthy."""

    name: str
    is_known_to_victim: bool = False  # Its kernel tells the victim that its heartbeat ports are down.
    stops_victim: bool = False  # The victim cannot be asked while the fault lasts.
    needs_service: bool = False
    # No node can observe that the clients have lost the victim, as long as it keeps the service.
    is_unseen_by_cluster: bool = False


FAULTS = (
    Fault("power-cut", stops_victim=True),
    Fault("off-on-direct-cable", stops_victim=True),  # A power cut, after which the peer has no carrier.
    Fault("reset", stops_victim=True),
    Fault("hang", stops_victim=True),
    Fault("pause", stops_victim=True),
    Fault("cables-pulled", is_known_to_victim=True),
    Fault("ports-down", is_known_to_victim=True),  # Only the heartbeats' NICs: clients still reach it.
    Fault("split"),  # The heartbeats are dropped in both directions, and all ports stay up.
    Fault("isolated", is_unseen_by_cluster=True),  # The same, and the clients' packets too.
    Fault("deaf"),
    Fault("mute"),
    Fault("manager-killed"),
    Fault("engine-killed"),
    Fault("crash", needs_service=True),
    Fault("failed-stop", needs_service=True),
)
SETUPS = ("fenced", "broken-device", "third-vote", "watchdog", "virtual-ip", "harmless", "three", "three-watchdogs")
LIVE_SETUPS = ("fenced", "third-vote", "virtual-ip", "three")
ROLES = ("active", "standby")


@dataclass(frozen=True)
class Cell:
    setup: str
    fault: Fault
    role: str

    def __str__(self) -> str:
        return f"{self.setup}.{self.fault.name}.{self.role}"


def choose_cells(setups: tuple[str, ...], sample: str) -> list[Cell]:
    """Return the cells that match a pattern of QUORATE_INCIDENT_CELLS, or else of `sample`."""
    patterns = (os.environ.get("QUORATE_INCIDENT_CELLS") or sample).replace(",", " ").split()
    cells = itertools.starmap(Cell, itertools.product(setups, FAULTS, ROLES))
    return [
        cell
        for cell in cells
        if not (cell.fault.needs_service and cell.role == "standby" and cell.setup != "virtual-ip")
        if not (cell.fault.name == "off-on-direct-cable" and cell.setup.startswith("three"))
        if any(fnmatch(str(cell), pattern) for pattern in patterns)
    ]
