"""The grids of remote nodes and of clocks. Each cell has a lab of its own."""

from __future__ import annotations

from collections.abc import Generator, Mapping, Sequence

from tests.machines.grids.grid import Grid, Job
from tests.machines.grids.stacks import WITHOUT_REAL_TIME
from tests.machines.parity.outcome import Outcome
from tests.machines.parity.player import isolate_process

from . import clock_cells, remote_cells, verdict
from .cell import Cell
from .play import play


class ServiceGrid(Grid[Cell, Outcome]):
    outcome_type = Outcome
    jobs = 14
    launcher = ("setsid", *WITHOUT_REAL_TIME)  # The kernel shares the CPUs by session, so each cell gets its own.

    def __init__(self, name: str, cells: Mapping[str, Cell], examples: str) -> None:
        self.cells, self.examples = cells, examples
        self.table_file = f"tests/machines/service_grids/{name}_cells.py"

    def play(self, job: Job, cells: Sequence[Cell]) -> Generator[tuple[Cell, Outcome]]:
        isolate_process()
        records = play(cells[0], job.our_product, job.logs)
        (job.logs / "timeline.txt").write_text(verdict.format_timeline(records))
        yield cells[0], verdict.judge_records(records)

    def list_failures(self, cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
        return verdict.list_failures(cell, ours, theirs)

    def format_outcome(self, cell: Cell, outcome: Outcome) -> str:
        return verdict.format_outcome(outcome)


REMOTE_GRID = ServiceGrid("remote", remote_cells.CELLS, "quick, bundle, remote.long-cut")
CLOCK_GRID = ServiceGrid("clock", clock_cells.CELLS, "quick, 1970, lifetime.zone")
