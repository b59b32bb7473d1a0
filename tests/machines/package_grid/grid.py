"""The grid of package upgrades. The cells of an engine share two containers, and so do all of Pacemaker's."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Generator, Sequence
from pathlib import Path

from tests.machines.grids.grid import QUORATE, Grid, Job
from tests.machines.grids.systemd_site import keeping_journals, save_journals
from tests.machines.installation.containers import Containers
from tests.machines.storage.machines import TOP, Trouble, built, hold_image

from . import verdict
from .cells import CELLS, DOWNLOADS, Cell
from .site import IMAGE_PACKAGES, PackageSite
from .verdict import Outcome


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


class PackageGrid(Grid[Cell, Outcome]):
    cells = CELLS
    outcome_type = Outcome
    table_file = "tests/machines/package_grid/cells.py"
    examples = "quick, postgresql, stack.active"
    jobs = 1
    tests_package = True

    def name_site(self, cell: Cell, stack: str) -> str:
        return cell.engine if stack == QUORATE else stack

    def play(self, job: Job, cells: Sequence[Cell]) -> Generator[tuple[Cell, Outcome]]:
        image, package = build_image(), job.our_product
        with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:  # holds the machines' disks
            shared = shutil.copytree(image / "reinstall", Path(directory, "packages"))
            if package:
                shutil.copy(package, shared)
            else:  # Pacemaker's machines need only the lab's fence agent.
                shutil.copytree(TOP / "agents", shared / "agents")
            machines = Containers(f"packages-{os.getpid()}", shared, Path(directory), image=image)
            with keeping_journals(machines, job.logs):
                site = PackageSite(machines)
                site.start(cells[0].engine if package else "")
                for cell in (cell for cell in cells if job.has_time):
                    logs, started_at = job.logs.with_name(cell.name), time.time()
                    logs.mkdir()
                    yield cell, site.play(cell, logs / "scripts.log")
                    save_journals(machines, logs, since=started_at)

    def list_failures(self, cell: Cell, ours: Outcome | None, theirs: Outcome | None) -> list[str]:
        return verdict.list_failures(ours, theirs)

    def format_outcome(self, cell: Cell, outcome: Outcome) -> str:
        return verdict.format_outcome(outcome)


GRID = PackageGrid()
