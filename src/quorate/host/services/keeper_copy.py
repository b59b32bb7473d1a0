"""Installs a copy of the *keeper* script in the run directory, so that a package upgrade cannot replace it while the
cluster daemon runs.

The keeper (`keeper_program`) is a wrapper process. It runs an agent action, and writes a record of the processes that
the action leaves running.
"""

from __future__ import annotations

import contextlib
import marshal
import os
from collections.abc import Sequence
from importlib.machinery import SourceFileLoader
from importlib.util import MAGIC_NUMBER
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
# The loaded keeper runs from bytecode, because compiling would add a third to its memory for good. After the magic
# number, the header has 12 bytes about the source, which Python ignores in a script (PEP 552).
_KEEPER_BYTECODE = (
    MAGIC_NUMBER + bytes(12) + marshal.dumps(SourceFileLoader("keeper", keeper_program.__file__).get_code("keeper"))
)


class KeeperInstaller:
    """Installs the keeper at `path`, and builds the command lines that run it."""

    def __init__(self, path: Path, records: KeeperRecords) -> None:
        self.path, self.bytecode_path = path, path.with_suffix(".pyc")
        self._records = records

    def install(self) -> None:
        """Write the copy, and create the directory for its records. Raises OSError; agents then run without a keeper."""
        try:
            directories.own(self._records.directory, 0o700)
            run_reserve.write(self.path, _KEEPER_SOURCE, 0o600)
            run_reserve.write(self.bytecode_path, _KEEPER_BYTECODE, 0o600)
        except OSError:
            for path in (self.path, self.bytecode_path):
                with contextlib.suppress(OSError):
                    path.unlink()  # an older copy may be from another release
            raise

    def record_path(self, service: str) -> Path | None:
        """Return where a keeper writes the service's record, or None if the service cannot have a keeper."""
        return self._records.path_of(service)

    def wrap_command(self, service: str, cgroup: str, argv: Sequence[str]) -> list[str]:
        """Return the command line that runs an agent under the keeper, or the plain `argv` if the keeper cannot be
        used. Raises TryAgain.
        """
        record_path = self.record_path(service)
        command = python.script_argv(str(self.path), cgroup, str(record_path or ""), *argv)
        can_run = (
            record_path is not None and self.path.exists() and read_in_thread(os.access, command[0], os.X_OK)
        )  # an upgrade of Python may be in progress
        return command if can_run else list(argv)
