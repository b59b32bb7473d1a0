"""What a grid supplies to the runner, and the list of all grids."""

from __future__ import annotations

import argparse
import pkgutil
from abc import ABC, abstractmethod
from collections.abc import Collection, Generator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Generic, TypeVar

from . import now_s
from .cell import BaseCell
from .results import OutcomeT
from .stacks import WITHOUT_REAL_TIME

QUORATE = "quorate"
GRIDS = {
    "clock": "tests.machines.service_grids.grid:CLOCK_GRID",
    "disk": "tests.machines.disk_grid.grid:GRID",
    "fence": "tests.machines.fence_grid.grid:GRID",
    "package": "tests.machines.package_grid.grid:GRID",
    "remote": "tests.machines.service_grids.grid:REMOTE_GRID",
    "store": "tests.machines.store_grid.grid:GRID",
    "unit": "tests.machines.unit_grid.grid:GRID",
}

CellT = TypeVar("CellT", bound=BaseCell)


@dataclass(frozen=True, kw_only=True)
class Job:
    """The cells that one process plays on one site, under one stack."""

    grid: str  # a value of GRIDS
    stack: str
    cell_names: tuple[str, ...]
    product: Path  # The checkout or the package under test. The peer's machines may take a fence agent from it.
    logs: Path  # It is beside the directories of the cells. A cell with a site of its own has only that one.
    number: int  # It differs between the jobs of a run.
    deadline_s: float | None  # No cell starts later.
    settings: dict[str, str]  # what `Grid.prepare` has returned

    @property
    def our_product(self) -> Path | None:
        """The product if the stack is quorate."""
        return self.product if self.stack == QUORATE else None

    @property
    def has_time(self) -> bool:
        return self.deadline_s is None or now_s() < self.deadline_s


class Grid(ABC, Generic[CellT, OutcomeT]):
    """A table of cells, how they are played, and what counts as a failure."""

    cells: Mapping[str, CellT]
    outcome_type: type[OutcomeT]
    table_file: str
    examples: str  # of patterns
    jobs: int  # how many sites run side by side by default
    peer = "pacemaker"
    tests_package = False  # The product is a Debian package, and not a checkout.
    lists_passed_cells = True
    launcher: Sequence[str] = WITHOUT_REAL_TIME  # It starts each job.

    def add_options(self, parser: argparse.ArgumentParser) -> None:
        """Add the options that only this grid has."""
        return

    def name_variant(self, options: argparse.Namespace) -> str:
        """Return a subdirectory for the results of both stacks, if they depend on such an option."""
        return ""

    def complete_choice(self, cells: Sequence[CellT]) -> Sequence[CellT]:
        """Return the chosen cells, and those without which they cannot be played."""
        return cells

    def prepare(self, options: argparse.Namespace, cells: Sequence[CellT], stacks: Collection[str]) -> dict[str, str]:
        """Install what all jobs need, and return their settings. Raise `Trouble` or ScenarioError."""
        return {}

    def name_site(self, cell: CellT, stack: str) -> str:
        """Cells with the same result are played in their order by one job."""
        return cell.name

    @abstractmethod
    def play(self, job: Job, cells: Sequence[CellT]) -> Generator[tuple[CellT, OutcomeT]]:
        """Yield each cell's outcome as soon as it is known."""

    def combine_peers(self, outcomes: Sequence[OutcomeT]) -> OutcomeT:
        """Return what the peer has shown in all of a cell's `peers`."""
        (outcome,) = outcomes
        return outcome

    @abstractmethod
    def list_failures(self, cell: CellT, ours: OutcomeT | None, theirs: OutcomeT | None) -> list[str]:
        """Return why the cell fails. None stands for a missing result."""

    def list_prices(self, cell: CellT, ours: OutcomeT | None, theirs: OutcomeT | None) -> list[str]:
        """Return the ways in which quorate is worse by design. They fail nothing."""
        return []

    @abstractmethod
    def format_outcome(self, cell: CellT, outcome: OutcomeT) -> str: ...


def load_grid(path: str) -> Grid[Any, Any]:
    """Import a value of `GRIDS`."""
    grid: Grid[Any, Any] = pkgutil.resolve_name(path)
    return grid
