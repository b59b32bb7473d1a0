"""Installs a copy of the *keeper* script in the run directory, so that a package upgrade cannot replace it while the
cluster daemon runs.

The keeper (`keeper_program`) is a wrapper process. It runs an agent action, and writes a record of the processes that
the action leaves running.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Sequence
from pathlib import Path

from quorate.base import directories
from quorate.host import run_reserve
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.model import python

from . import keeper_program
from .records import KeeperRecords

_KEEPER_SOURCE = Path(
    keeper_program.__file__
    # read at import, because an upgrade may replace or remove the file before it is installed
).read_bytes()


class KeeperInstaller:
    """Installs the keeper at `path`, and builds the command lines that run it."""

    def __init__(self, path: Path, records: KeeperRecords) -> None:
        self.path = path
        self._records = records

    def install(self) -> None:
        """Write the copy, and create the directory for its records. Raises OSError; agents then run without a keeper."""
        try:
            directories.own(self._records.directory, 0o700)
            run_reserve.write(self.path, _KEEPER_SOURCE, 0o600)
        except OSError:
            with contextlib.suppress(OSError):
                self.path.unlink()  # an older copy may be from another release
            raise

    def wrap_command(self, service: str, cgroup: str, argv: Sequence[str]) -> tuple[list[str], dict[str, str]]:
        """Return the command line and the further variables that run an agent under the keeper, or the plain `argv` if
        the keeper cannot be used. Raises TryAgain.
        """
        record_path, command = self._records.path_of(service), python.script_argv(str(self.path))
        # An upgrade of Python may be in progress.
        if record_path is None or not (self.path.exists() and read_in_thread(os.access, command[0], os.X_OK)):
            return list(argv), {}
        return command, dict(zip(keeper_program.ARGUMENT_VARIABLES, (cgroup, str(record_path), *argv), strict=True))
