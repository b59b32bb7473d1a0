"""The grid of fence devices. Each cell has a lab of its own."""

from __future__ import annotations

import argparse
from collections.abc import Collection, Generator, Sequence

from tests.machines.grids.grid import Grid, Job
from tests.machines.parity.versions import install_emulators

from . import verdict
from .cells import CELLS, Cell
from .play import play
from .verdict import Outcome


class FenceGrid(Grid[Cell, Outcome]):
    cells = CELLS
    outcome_type = Outcome
    table_file = "tests/machines/fence_grid/cells.py"
    examples = "saved, virsh.moved, libvirt"
    jobs = 16

    def prepare(self, options: argparse.Namespace, cells: Sequence[Cell], stacks: Collection[str]) -> dict[str, str]:
        install_emulators()
        return {}

    def play(self, job: Job, cells: Sequence[Cell]) -> Generator[tuple[Cell, Outcome]]:
        yield cells[0], play(cells[0], job.our_product, job.logs)

    def list_failures(self, cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
        return verdict.list_failures(cell, ours, theirs)

    def format_outcome(self, cell: Cell, outcome: Outcome) -> str:
        return verdict.format_outcome(outcome)


GRID = FenceGrid()
