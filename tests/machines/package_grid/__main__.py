"""Run the cells that have no result yet, print the table, and fail if quorate is wrong or worse than Pacemaker in one."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from tests.machines import grids
from tests.machines.installation.containers import Containers
from tests.machines.installation.releases import build_release_package
from tests.machines.storage.machines import CONTROLLERS, TOP, Trouble, built, hold_image, say

from .cells import CELLS, DOWNLOADS, Cell
from .site import IMAGE_PACKAGES, PackageSite
from .verdict import Outcome, format_outcome, format_verdict, list_failures

PEER, QUORATE = "pacemaker", "quorate"


def build_image() -> Path:
    """Return the machines' image. Its directory `reinstall` has the packages of the cells, in the installed versions."""
    image = built().with_name(f"{built().name}-packages")
    with hold_image(image, IMAGE_PACKAGES):
        (directory := image / "reinstall").mkdir(exist_ok=True)
        if missing := [name for name in DOWNLOADS if not any(directory.glob(f"{name}_*.deb"))]:
            query = ["dpkg-query", f"--admindir={image}/root/var/lib/dpkg", "-Wf", "${Package}=${Version} ", *missing]
            versions = subprocess.check_output(query, text=True).split()
            if subprocess.run(["apt-get", "download", "-qq", *versions], cwd=directory, check=False).returncode:
                raise Trouble(f"the image's packages are not available: run `apt-get update`, or delete {image}")
    return image


def find_package(release: str | None, checkout: Path) -> Path:
    if release:
        return build_release_package(release)
    if package := max(checkout.glob("dist/quorate_*.deb"), key=os.path.getmtime, default=None):
        return package
    raise Trouble(f"there is no package in {checkout}/dist: run `make deb`")


def play_cells(cells: Sequence[Cell], package: Path | None, results: Path, deadline_s: float) -> None:
    """Play cells on one new site, until the deadline. Without a package it stays with Pacemaker."""
    image = build_image()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
        shared = shutil.copytree(image / "reinstall", Path(directory, "packages"))
        if package:
            shutil.copy(package, shared)
        else:  # Pacemaker's machines need only the lab's fence agent.
            shutil.copytree(TOP / "agents", shared / "agents")
        machines = Containers(f"packages-{os.getpid()}", shared, Path(directory), image=image)
        site = PackageSite(machines)
        try:
            site.start(cells[0].engine if package else "")
            say(f"{results.name}: the site is ready")
            for cell in cells:
                if grids.now_s() < deadline_s:
                    _play_cell(site, cell, results / cell.name)
        finally:
            try:
                _save_journals(machines, results, since=0)
            finally:
                machines.order("down")


def _play_cell(site: PackageSite, cell: Cell, directory: Path) -> None:
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    started_at = time.time()
    outcome = site.play(cell, directory / "scripts.log")
    grids.write_outcome(directory, outcome)
    _save_journals(site.machines, directory, since=started_at)
    say(f"{directory.parent.name} {cell.name}: {format_outcome(outcome)}")


def _save_journals(machines: Containers, directory: Path, *, since: float) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for node in CONTROLLERS:
        journal = machines.ask(node, f"journalctl --merge -o short-precise --since @{since:.0f}")[1]
        (directory / f"{node}.journal").write_text(journal)


def main() -> int:
    parser = grids.make_parser(__doc__, "package-grid", PEER, examples="quick, postgresql, stack.active", jobs=1)
    options = parser.parse_args()
    if options.jobs != 1:
        parser.error("the cells of this grid share a site, so there is only one job")
    cells = grids.select_cells(parser, options.patterns, CELLS.values(), "tests/machines/package_grid/cells.py")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # The machines are then removed.
    deadline_s = grids.now_s() + 60 * options.minutes
    results = options.results.resolve()
    directories = {PEER: results / PEER, QUORATE: results / (options.release or grids.name_results(options.checkout))}
    try:
        for stack, directory in directories.items():
            sites: dict[str, list[Cell]] = {}
            for cell in cells if options.stack in (None, stack) else ():
                if options.again or not grids.read_outcome(directory / cell.name, Outcome):
                    sites.setdefault(cell.engine if stack == QUORATE else "", []).append(cell)
            for site_cells in sites.values():
                if grids.now_s() < deadline_s:
                    package = find_package(options.release, options.checkout) if stack == QUORATE else None
                    play_cells(site_cells, package, directory, deadline_s)
    except (Trouble, ValueError, subprocess.SubprocessError) as error:
        parser.exit(1, f"package grid: {error}\nThe journals are in {results}\n")
    theirs, ours = (grids.read_outcomes(directory, Outcome) for directory in directories.values())
    if options.stack == PEER:
        return int(any(cell.name not in theirs for cell in cells))
    print(format_verdict(cells, ours, theirs))
    return int(any(list_failures(ours.get(cell.name), theirs.get(cell.name)) for cell in cells))


if __name__ == "__main__":
    sys.exit(main())
