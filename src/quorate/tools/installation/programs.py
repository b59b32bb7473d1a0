"""Runs the system's programs, such as systemctl, for the commands that set up a node."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence

from ..failure import CommandFailed, Exit


def run_command(command: Sequence[str], timeout_seconds: int) -> str:
    """Run a command, and return its output. Raises CommandFailed."""
    try:
        result = subprocess.run(
            command,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=timeout_seconds,
            check=False,
            stdin=subprocess.DEVNULL,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CommandFailed(Exit.OSERR, f"{' '.join(command)}: {error}") from None
    if result.returncode:
        output = " ".join((result.stderr or result.stdout).split())
        raise CommandFailed(Exit.ERROR, f"{' '.join(command)} exited with code {result.returncode}: {output}")
    return result.stdout
