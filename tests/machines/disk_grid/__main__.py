"""Play the rounds whose cells have no result yet, print the table, and fail where quorate is worse than Pacemaker."""

from __future__ import annotations

import argparse
import os
import signal
import sys
from pathlib import Path

from quorate.model import python
from tests.machines import grids
from tests.machines.installation.releases import build_release_package
from tests.machines.storage.machines import Trouble
from tests.machines.vms.site import STACK_IMAGES, add_package, build_base_image

from .play import TABLES
from .verdict import Outcome, format_verdict

PEER, QUORATE = "pacemaker", "quorate"


def find_package(options: argparse.Namespace) -> Path:
    """Return the package under test. Raise `Trouble` if there is none."""
    if options.release:
        return build_release_package(options.release)
    packages: list[Path] = list(options.checkout.resolve().glob("dist/quorate_*.deb"))
    if not packages:
        raise Trouble(f"there is no package in {options.checkout}/dist: run `make deb`")
    return max(packages, key=os.path.getmtime)


def main() -> int:
    parser = grids.make_parser(__doc__, "disk-grid", PEER, examples="quick, files, drbd.standby, outdated", jobs=2)
    options = parser.parse_args()
    rounds = {
        (table.name, number): table.cells_of(round_)
        for table in TABLES.values()
        for number, round_ in enumerate(table.rounds)
    }
    all_cells = [cell for cells in rounds.values() for cell in cells]
    chosen_cells = grids.select_cells(parser, options.patterns, all_cells, "files.py and drbd.py beside this program")
    rounds = {key: cells for key, cells in rounds.items() if any(cell in chosen_cells for cell in cells)}
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The machines are then removed.
    commands: dict[Path, list[str]] = {}
    try:
        package = find_package(options)
        # The version of a package has the time of its commit.
        results = {QUORATE: options.results.resolve() / package.stem, PEER: options.results.resolve() / PEER}
        for stack in (stack for stack in results if options.stack in (None, stack)):
            outcomes = {} if options.again else grids.read_outcomes(results[stack], Outcome)
            open_rounds = [key for key, cells in rounds.items() if any(cell.name not in outcomes for cell in cells)]
            for table in TABLES:
                if numbers := [str(number) for name, number in open_rounds if name == table]:
                    image = add_package(build_base_image(STACK_IMAGES[stack]), package)
                    logs = results[stack] / f"logs-{table}-{numbers[0]}"
                    arguments = (
                        stack,
                        table,
                        str(image),
                        str(len(commands)),
                        str(logs),
                        str(options.minutes),
                        *numbers,
                    )
                    commands[logs] = python.module(f"{__package__}.play", *arguments)
    except Trouble as trouble:
        parser.exit(1, f"disk grid: {trouble}\n")
    grids.run_cells(commands, lambda _: "ended", options.jobs, options.minutes)
    ours, theirs = grids.read_outcomes(results[QUORATE], Outcome), grids.read_outcomes(results[PEER], Outcome)
    table_text, failed_count = format_verdict(list(rounds.values()), ours, theirs)
    print(f"{table_text}\nThe logs are in {results[QUORATE]}")
    if options.stack == PEER:
        return int(any(cell.name not in theirs for cell in chosen_cells))
    return int(failed_count > 0)


if __name__ == "__main__":
    sys.exit(main())
