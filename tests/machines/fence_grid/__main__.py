"""Run the cells that have no result yet, print the table, and fail if quorate is worse than Pacemaker in one."""

from __future__ import annotations

import signal
import sys
from pathlib import Path

from quorate.model import python
from tests.machines import grids
from tests.machines.grid_stacks import WITHOUT_REAL_TIME
from tests.machines.parity.scenario import ScenarioError
from tests.machines.parity.versions import install_emulators

from .cells import CELLS
from .verdict import Outcome, format_outcome, format_verdict, list_failures

PEER, QUORATE = "pacemaker", "quorate"


def format_command(directory: Path, checkout: Path | None) -> list[str]:
    """Return the command that runs a cell under a checkout, or under Pacemaker."""
    argv = python.module(f"{__package__}.play", directory.name, str(directory), str(checkout or ""))
    return [*WITHOUT_REAL_TIME, *argv]


def summarize(directory: Path) -> str:
    return format_outcome(grids.read_outcome(directory, Outcome))


def main() -> int:
    parser = grids.make_parser(__doc__, "fence-grid", PEER, examples="saved, virsh.moved, libvirt", jobs=16)
    options = parser.parse_args()
    cells = grids.select_cells(parser, options.patterns, CELLS.values(), "tests/machines/fence_grid/cells.py")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The labs are then removed.
    try:
        install_emulators()
        checkout = grids.find_checkout(parser, options)
    except ScenarioError as error:
        parser.exit(1, f"fence grid: {error}\n")
    results = options.results.resolve()
    stacks = {PEER: (results / PEER, None), QUORATE: (results / grids.name_results(checkout), checkout)}
    commands = {
        directory / cell.name: format_command(directory / cell.name, stack_checkout)
        for stack, (directory, stack_checkout) in stacks.items()
        for cell in cells
        if options.stack in (None, stack) and (options.again or not grids.read_outcome(directory / cell.name, Outcome))
    }
    grids.run_cells(commands, summarize, options.jobs, options.minutes)
    theirs, ours = (grids.read_outcomes(directory, Outcome) for directory, _ in stacks.values())
    if options.stack == PEER:
        return int(any(cell.name not in theirs for cell in cells))
    print(format_verdict(cells, ours, theirs))
    return int(any(list_failures(cell, ours.get(cell.name), theirs.get(cell.name)) for cell in cells))


if __name__ == "__main__":
    sys.exit(main())
