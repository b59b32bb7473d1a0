"""Run a program under several values of PYTHONHASHSEED, to check that a simulation does not depend on set order."""

from __future__ import annotations

import os
import subprocess
import sys


def outputs(program: str) -> set[str]:
    """Return the distinct outputs of `python -c program` under each hash seed."""
    return {
        subprocess.run(
            [sys.executable, "-c", program],
            env={**os.environ, "PYTHONHASHSEED": value, "PYTHONPATH": os.pathsep.join(sys.path)},
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        for value in ("1", "4711")
    }
