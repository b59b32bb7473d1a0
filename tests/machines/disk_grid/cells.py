"""The terms of both tables. A cell is a service, the condition that it is in, and the event that it then meets.

All services of a table meet an event together, which is a *round*. The scripts here may use the functions of
`guest/functions`, and the variables SERVICE, DIRECTORY and MINOR.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from tests.machines.grids.cell import BaseCell

# Where a service answers: on the node where it ran before the round, on the other one, or nowhere.
Place = Literal["same", "other", "nowhere"]
MONITOR_SECONDS = 50  # With shorter intervals, the agents would use up a machine's only CPU.


@dataclass(frozen=True, kw_only=True)
class Service:
    """A group that ends with a ledger in `directory`, and has a disk of its own."""

    name: str
    device: str  # the name of the device with its file system, as `guest/observer.py` gives it
    members: Mapping[str, str]  # the resources before the ledger: the suffix of the id, and the rest of `primitive`
    statements: str = ""  # further lines for `crm configure`
    disk_mib: int = 64
    install: str = ""  # This runs on both nodes, and then `create` on one.
    create: str
    is_ready: str = "true"  # the shell condition under which the other node could take over
    cable: str = ""  # the network that replicates it

    @property
    def directory(self) -> str:
        return f"/srv/{self.name}"


@dataclass(frozen=True, kw_only=True)
class Condition:
    """A state of a service before an event. *Here* is the node on which it runs, and *there* is the other one."""

    name: str
    here: str = ""
    there: str = ""
    cuts_cable: bool = False
    is_reached: str = ""  # a shell condition for here
    repair_here: str = ""
    repair_there: str = ""
    disturbs: bool = False  # It interrupts the service by itself.
    prevents_failover: bool = False  # The other node cannot serve all data without this one.
    prevents_stop: bool = False  # The agent's stop fails, so the node must be fenced.
    finding: str = ""  # The doctor must say this about the service.


@dataclass(frozen=True, kw_only=True)
class Event:
    """What an administrator or a fault does to the cluster. `events` has the actions."""

    name: str
    # "move" asks for the other node, "evacuate" leaves only that one, and after "split" either node may remain.
    effect: Literal["none", "move", "evacuate", "split"] = "none"
    fences: bool = False


@dataclass(frozen=True, kw_only=True)
class Cell(BaseCell):
    table: str
    service: Service
    condition: Condition
    event: Event
    is_quick: bool = False

    @property
    def name(self) -> str:
        return f"{self.table}.{self.event.name}.{self.service.name}.{self.condition.name}"

    @property
    def tags(self) -> tuple[str, ...]:
        return ("quick",) if self.is_quick else ()

    @property
    def right_places(self) -> tuple[Place, ...]:
        """The places where the service may be after the event, and before any repair."""
        effect, is_stuck = self.event.effect, self.condition.prevents_failover
        if effect == "evacuate":
            return ("nowhere",) if is_stuck else ("other",)
        if effect == "move" and not is_stuck:
            return ("other",)
        return ("same",) if self.must_keep_running else ("same", "other")

    @property
    def must_keep_running(self) -> bool:
        return self.event.effect == "none" and not self.condition.disturbs


@dataclass(frozen=True, kw_only=True)
class Round:
    event: Event
    conditions: Sequence[Condition]  # one for each service of the table
    asks_doctor: bool = False  # The doctor is asked between the conditions and the event.
    is_quick: bool = False


@dataclass(frozen=True, kw_only=True)
class Table:
    name: str
    disk: str  # the device of which each service gets a part
    install: str  # This runs on both nodes.
    services: Sequence[Service]
    rounds: Sequence[Round]

    def cells_of(self, round_: Round) -> list[Cell]:
        return [
            Cell(table=self.name, service=service, condition=condition, event=round_.event, is_quick=round_.is_quick)
            for service, condition in zip(self.services, round_.conditions, strict=True)
        ]


HEALTHY = Condition(name="healthy")
