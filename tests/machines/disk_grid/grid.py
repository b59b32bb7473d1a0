"""The grid of file systems, LVM and DRBD. The rounds of a table share two virtual machines."""

from __future__ import annotations

import contextlib
from collections.abc import Generator, Sequence

from tests.machines.grids.grid import Grid, Job
from tests.machines.vms.site import STACK_IMAGES, add_package, build_base_image

from . import verdict
from .cells import Cell
from .play import TABLES, play_round
from .site import DiskSite
from .verdict import Outcome

_ROUND_OF = {
    cell.name: round_ for table in TABLES.values() for round_ in table.rounds for cell in table.cells_of(round_)
}


def _list_round_cells(cell: Cell) -> list[Cell]:
    return TABLES[cell.table].cells_of(_ROUND_OF[cell.name])


class DiskGrid(Grid[Cell, Outcome]):
    cells = {cell.name: cell for table in TABLES.values() for round_ in table.rounds for cell in table.cells_of(round_)}
    outcome_type = Outcome
    table_file = "files.py and drbd.py in tests/machines/disk_grid"
    examples = "quick, files, drbd.standby, outdated"
    jobs = 2
    tests_package = True
    launcher = ()  # A priority inside a virtual machine does not affect the host.

    def complete_choice(self, cells: Sequence[Cell]) -> Sequence[Cell]:
        names = {other.name for cell in cells for other in _list_round_cells(cell)}
        return [cell for name, cell in self.cells.items() if name in names]

    def name_site(self, cell: Cell, stack: str) -> str:
        return cell.table

    def play(self, job: Job, cells: Sequence[Cell]) -> Generator[tuple[Cell, Outcome]]:
        table = TABLES[cells[0].table]
        rounds = [round_ for round_ in table.rounds if any(_ROUND_OF[cell.name] is round_ for cell in cells)]
        image = add_package(build_base_image(STACK_IMAGES[job.stack]), job.product)
        while rounds and job.has_time:
            with contextlib.closing(DiskSite(table, job.stack, image, job.number)) as site:
                try:
                    site.set_up()
                    while True:
                        outcomes = play_round(site, rounds.pop(0), job.logs)
                        yield from outcomes
                        if not (rounds and job.has_time) or any(outcome.spoils_site for _, outcome in outcomes):
                            break
                        site.gather_services()
                finally:
                    site.save_journals(job.logs)

    def list_failures(self, cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
        return verdict.list_failures(cell, ours, theirs, _list_round_cells(cell))

    def format_outcome(self, cell: Cell, outcome: Outcome) -> str:
        return verdict.format_outcome(cell, outcome, _list_round_cells(cell))


GRID = DiskGrid()
