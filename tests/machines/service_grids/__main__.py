"""Run the cells of the `remote` or the `clock` grid that have no result yet, print the table, and fail if quorate is
wrong or worse than Pacemaker in one. The first argument names the grid.
"""

from __future__ import annotations

import signal
import sys
from pathlib import Path

from quorate.model import python
from tests.machines import grids
from tests.machines.grid_stacks import WITHOUT_REAL_TIME
from tests.machines.parity.outcome import Outcome
from tests.machines.parity.scenario import ScenarioError

from .play import GRIDS
from .verdict import format_outcome, format_verdict, list_failures

PEER, QUORATE = "pacemaker", "quorate"
_EXAMPLES = {"remote": "quick, bundle, remote.long-cut", "clock": "quick, 1970, lifetime.zone"}


def format_command(grid: str, directory: Path, checkout: str) -> list[str]:
    """Return the command that runs a cell. The kernel shares the CPUs by session, so each cell gets its own."""
    argv = python.module(f"{__package__}.play", grid, directory.name, str(directory), checkout)
    return ["setsid", *WITHOUT_REAL_TIME, *argv]


def summarize(directory: Path) -> str:
    return format_outcome(grids.read_outcome(directory, Outcome))


def main(grid: str = "", *arguments: str) -> int:
    if grid not in GRIDS:
        sys.exit(f"The first argument must be {' or '.join(GRIDS)}.")
    parser = grids.make_parser(__doc__, f"{grid}-grid", PEER, examples=_EXAMPLES[grid], jobs=14)
    options = parser.parse_args(arguments)
    table_file = f"tests/machines/service_grids/{grid}_cells.py"
    cells = grids.select_cells(parser, options.patterns, GRIDS[grid].values(), table_file)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The labs are then removed.
    try:
        checkout = grids.find_checkout(parser, options)
    except ScenarioError as error:
        parser.exit(1, f"{grid} grid: {error}\n")
    results = options.results.resolve()
    our_results, their_results = results / grids.name_results(checkout), results / PEER
    peer_cells = [cell for cell in cells if cell.has_peer]
    runs = {our_results / cell.name: str(checkout) for cell in cells if options.stack in (None, QUORATE)}
    runs |= {their_results / cell.name: "" for cell in peer_cells if options.stack in (None, PEER)}
    commands = {
        directory: format_command(grid, directory, path)
        for directory, path in runs.items()
        if options.again or not grids.read_outcome(directory, Outcome)
    }
    grids.run_cells(commands, summarize, options.jobs, options.minutes)
    ours, theirs = grids.read_outcomes(our_results, Outcome), grids.read_outcomes(their_results, Outcome)
    if options.stack == PEER:
        return int(any(cell.name not in theirs for cell in peer_cells))
    print(f"{format_verdict(cells, ours, theirs)}\nThe logs are in {our_results}")
    return int(any(list_failures(cell, ours.get(cell.name), theirs.get(cell.name)) for cell in cells))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
