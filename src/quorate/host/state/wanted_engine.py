"""Lets the cluster daemon ask for a switch of the *engine*, the membership and messaging layer.

The engine is either quorate's own or Corosync. The request is a small file in the run directory. The supervisor (the
node's parent process) reads it and starts that engine.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate.host import run_reserve

FILE_NAME = "engine"


class EngineRequest(msgspec.Struct, frozen=True):
    """A request to run `engine` from the time `at` on (BOOTTIME ns)."""

    engine: str
    at: int


def request_engine(run_dir: Path, request: EngineRequest) -> None:
    """Write the request for the supervisor. Raises OSError."""
    run_reserve.write(run_dir / FILE_NAME, msgspec.json.encode(request), 0o644)
