"""Play the cells that have no result yet, print the table, and fail if quorate is wrong or worse than its peer in one.

The first argument names the grid.
"""

from __future__ import annotations

import argparse
import os
import signal
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.machines import ROOT
from tests.machines.installation.releases import build_release_package
from tests.machines.parity.scenario import ScenarioError
from tests.machines.parity.versions import install_release
from tests.machines.storage.machines import Trouble

from . import now_s
from .cell import select_cells
from .grid import GRIDS, QUORATE, Grid, Job, load_grid
from .jobs import run_jobs
from .results import name_results, read_outcomes
from .verdict import judge


def make_parser(name: str, grid: Grid[Any, Any]) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=f"make grid ONLY={name}", description=__doc__)
    parser.add_argument("patterns", nargs="*", help=f"words of the table, joined by dots: {grid.examples}")
    parser.add_argument(
        "--stack", choices=(grid.peer, QUORATE, "none"), help="run only this one; none prints the table"
    )
    parser.add_argument("--jobs", type=_parse_count, default=grid.jobs, help="how many sites run side by side")
    parser.add_argument("--minutes", type=float, help="start no cell after this time")
    parser.add_argument("--again", action="store_true", help="also run the cells that have a result")
    parser.add_argument("--list", action="store_true", help="only print the names of the cells")
    parser.add_argument("--results", type=Path, default=Path(ROOT, f"build/{name}-grid"), help="the directory for them")
    product = parser.add_mutually_exclusive_group()
    product.add_argument(
        "--checkout", type=Path, default=Path(ROOT), help="test this checkout, or its package in dist/"
    )
    product.add_argument("--release", help="test this commit")
    grid.add_options(parser)
    return parser


def _parse_count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError("must be 1 or more")
    return int(text)


def find_product(grid: Grid[Any, Any], options: argparse.Namespace) -> Path:
    """Return the checkout or the package under test. Raise `Trouble` or ScenarioError if there is none."""
    if options.release:
        if grid.tests_package:
            return build_release_package(options.release)
        return install_release(options.release, options.results)
    checkout: Path = options.checkout.resolve()
    if not (checkout / "src/quorate").is_dir():
        raise Trouble(f"{checkout} is not a checkout of quorate")
    if not grid.tests_package:
        return checkout
    if package := max(checkout.glob("dist/quorate_*.deb"), key=os.path.getmtime, default=None):
        return package
    raise Trouble(f"there is no package in {checkout}/dist: run `make deb`")


def group_by_site(grid: Grid[Any, Any], cells: Mapping[str, Any], stack: str) -> dict[str, tuple[str, ...]]:
    """Return the names of the cells by the name of their job's directory."""
    sites: dict[str, list[str]] = {}
    for name, cell in cells.items():
        sites.setdefault(grid.name_site(cell, stack), []).append(name)
    # The logs of a resumed site do not replace those of its earlier cells.
    return {site if [site] == names else f"site-{names[0]}": tuple(names) for site, names in sites.items()}


def main(arguments: Sequence[str]) -> int:
    if not arguments or arguments[0] not in GRIDS:
        sys.exit(f"The first argument must be one of: {', '.join(GRIDS)}.")
    name, grid = arguments[0], load_grid(GRIDS[arguments[0]])
    parser = make_parser(name, grid)
    options = parser.parse_args(arguments[1:])
    options.results = options.results.resolve()
    cells = grid.complete_choice(select_cells(parser, options.patterns, grid.cells.values(), grid.table_file))
    if options.list:
        print(*(cell.label for cell in cells), sep="\n")
        return 0
    cells_by_stack = {
        grid.peer: {peer.name: peer for cell in cells for peer in cell.peers},
        QUORATE: {cell.name: cell for cell in cells},
    }
    stacks = [stack for stack in cells_by_stack if options.stack in (None, stack)]
    try:
        product, settings = find_product(grid, options), grid.prepare(options, cells, stacks)
    except (Trouble, ScenarioError) as error:
        parser.exit(1, f"{name} grid: {error}\n")
    results = options.results / grid.name_variant(options)
    directories = {grid.peer: results / grid.peer, QUORATE: results / name_results(product)}
    deadline_s = None if options.minutes is None else now_s() + 60 * options.minutes
    jobs: list[Job] = []
    for stack in stacks:
        finished = {} if options.again else read_outcomes(directories[stack], grid.outcome_type)
        open_cells = {key: cell for key, cell in cells_by_stack[stack].items() if key not in finished}
        for site, cell_names in group_by_site(grid, open_cells, stack).items():
            jobs.append(
                Job(
                    grid=GRIDS[name],
                    stack=stack,
                    cell_names=cell_names,
                    product=product,
                    logs=directories[stack] / site,
                    number=len(jobs),
                    deadline_s=deadline_s,
                    settings=settings,
                )
            )
    is_clean = run_jobs(jobs, grid.launcher, options.jobs)
    theirs, ours = (read_outcomes(directory, grid.outcome_type) for directory in directories.values())
    if options.stack == grid.peer:
        return int(not is_clean or not cells_by_stack[grid.peer].keys() <= theirs.keys())
    verdict = judge(grid, cells, ours, theirs)
    print(f"{verdict.text}\nThe logs are in {directories[QUORATE]}")
    return int(not is_clean or verdict.failed_count > 0)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The jobs are then stopped, and remove their sites.
    sys.exit(main(sys.argv[1:]))
