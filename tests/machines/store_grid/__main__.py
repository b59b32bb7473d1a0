"""Run the cells that have no result yet, print the table, and fail if quorate breaks a promise in one."""

from __future__ import annotations

import signal
import sys
from pathlib import Path

from quorate.model import python
from tests.machines import grids
from tests.machines.parity.scenario import ScenarioError
from tests.machines.parity.versions import install_release
from tests.machines.patroni import programs

from .cells import CELLS, OLD_RELEASE
from .verdict import Outcome, format_outcome, format_verdict, list_failures

PEER, QUORATE = "etcd", "quorate"


def summarize(directory: Path) -> str:
    return format_outcome(grids.read_outcome(directory, Outcome))


def main() -> int:
    parser = grids.make_parser(__doc__, "store-grid", PEER, examples="hang, bmc.standby.sync, mixed", jobs=5)
    parser.add_argument("--patroni", default="debian", help="debian, newest, or a version on PyPI")
    options = parser.parse_args()
    cells = grids.select_cells(parser, options.patterns, CELLS.values(), "tests/machines/store_grid/cells.py")
    results, stacks = options.results.resolve(), (options.stack,) if options.stack else (PEER, QUORATE)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The labs are then removed.
    try:
        patroni = programs.install(options.patroni, with_etcd=PEER in stacks)
        checkouts = [grids.find_checkout(parser, options)]
        if QUORATE in stacks and any(cell.old_side for cell in cells):
            checkouts.append(install_release(OLD_RELEASE, results))
    except (ScenarioError, programs.Missing) as error:
        parser.exit(1, f"store grid: {error}\n")
    results /= f"patroni-{options.patroni}"
    our_results, their_results = results / grids.name_results(checkouts[0]), results / PEER
    runs: dict[Path, list[Path]] = {their_results / cell.peer.name: [] for cell in cells if PEER in stacks}
    runs |= {our_results / cell.name: checkouts for cell in cells if QUORATE in stacks}
    commands = {
        directory: python.module(f"{__package__}.play", directory.name, str(directory), patroni, *map(str, arguments))
        for directory, arguments in runs.items()
        if options.again or not grids.read_outcome(directory, Outcome)
    }
    grids.run_cells(commands, summarize, options.jobs, options.minutes)
    ours, theirs = grids.read_outcomes(our_results, Outcome), grids.read_outcomes(their_results, Outcome)
    if options.stack == PEER:
        return int(any(cell.peer.name not in theirs for cell in cells))
    print(f"{format_verdict(cells, ours, theirs)}\nThe logs are in {our_results}")
    return int(any(list_failures(cell, ours.get(cell.name), theirs.get(cell.peer.name)) for cell in cells))


if __name__ == "__main__":
    sys.exit(main())
