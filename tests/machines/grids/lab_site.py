"""The site of a cell whose machines are the nodes of a lab. `systemd_site` has the site of machines with systemd."""

from __future__ import annotations

import contextlib
import shutil
import tempfile
from pathlib import Path

from quorate.lab import Laboratory, LabPlan
from quorate.lab.kernel import boottime_ns
from quorate.lab.lab import LABS_DIRECTORY
from tests.machines.parity.stacks import run_script


class LabSite:
    """One cell's machines, which `cleanup` removes. A grid's subclass plans them, and calls `open_lab`."""

    lab: Laboratory
    log_patterns: tuple[str, ...] = ("log/**/*",)  # below each machine's disk

    def __init__(self, cleanup: contextlib.ExitStack) -> None:
        self._cleanup = cleanup
        self.notes: list[tuple[int, str]] = []  # The times are BOOTTIME in nanoseconds.
        # The nodes see this directory of the host if it is among the plan's `keep_paths`.
        self.shared = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="grid-", dir=LABS_DIRECTORY)))
        self.shared.chmod(0o755)

    def open_lab(self, plan: LabPlan) -> None:
        """Create the machines, which are off."""
        self.lab = self._cleanup.enter_context(Laboratory(plan))

    def note(self, text: str) -> None:
        self.notes.append((boottime_ns(), text))

    def configure(self, node: str, statements: str) -> None:
        """Add statements of `crm configure` to the cluster."""
        run_script(self.lab, node, "cat >/tmp/new; crm -F configure load update /tmp/new", statements)

    def keep_logs(self, directory: Path) -> None:
        for machine in self.lab.plan.nodes:
            disk = Path(self.lab.directory, machine)
            for file in (file for pattern in self.log_patterns for file in disk.glob(pattern)):
                with contextlib.suppress(FileNotFoundError):  # The machine still runs, and has deleted it.
                    if file.is_file() and file.stat().st_size:
                        shutil.copyfile(file, directory / "-".join((machine, *file.relative_to(disk).parts[1:])))
