"""The file in the run directory by which the manager tells the supervisor which engine to run."""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.host import run_reserve

NAME = "engine"


class Wanted(msgspec.Struct, frozen=True):
    """A request to run `engine` from the time `at` on (BOOTTIME ns)."""

    engine: str
    at: int


def want(run: Path, wanted: Wanted) -> None:
    """Write the request for the supervisor. Raises OSError."""
    run_reserve.write(run / NAME, msgspec.json.encode(wanted), 0o644)
