"""The grid of the store. Each cell has a lab of its own."""

from __future__ import annotations

import argparse
from collections.abc import Collection, Generator, Sequence
from pathlib import Path

from tests.machines.grids.grid import QUORATE, Grid, Job
from tests.machines.parity.scenario import ScenarioError
from tests.machines.parity.versions import install_release
from tests.machines.patroni import programs
from tests.releases import LAST_RELEASE

from . import verdict
from .cells import CELLS, Cell
from .play import play
from .verdict import Outcome


class StoreGrid(Grid[Cell, Outcome]):
    cells = CELLS
    outcome_type = Outcome
    table_file = "tests/machines/store_grid/cells.py"
    examples = "hang, bmc.standby.sync, mixed"
    jobs = 5
    peer = "etcd"
    launcher = ()  # No cell runs Corosync, and the lab's watchdogs need real-time priority.

    def add_options(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("--patroni", default="debian", help="debian, newest, or a version on PyPI")

    def name_variant(self, options: argparse.Namespace) -> str:
        return f"patroni-{options.patroni}"

    def prepare(self, options: argparse.Namespace, cells: Sequence[Cell], stacks: Collection[str]) -> dict[str, str]:
        try:
            settings = {"patroni": programs.install(options.patroni, with_etcd=self.peer in stacks)}
        except programs.Missing as error:
            raise ScenarioError(str(error)) from error
        if QUORATE in stacks and any(cell.old_side for cell in cells):
            settings["old_checkout"] = str(install_release(LAST_RELEASE, options.results))
        return settings

    def play(self, job: Job, cells: Sequence[Cell]) -> Generator[tuple[Cell, Outcome]]:
        old_checkout = Path(job.settings["old_checkout"]) if cells[0].old_side else None
        yield cells[0], play(cells[0], job.logs, job.settings["patroni"], job.our_product, old_checkout)

    def list_failures(self, cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
        return verdict.list_failures(cell, ours, theirs)

    def list_prices(self, cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
        return verdict.list_prices(cell, ours, theirs)

    def format_outcome(self, cell: Cell, outcome: Outcome) -> str:
        return verdict.format_outcome(outcome)


GRID = StoreGrid()
