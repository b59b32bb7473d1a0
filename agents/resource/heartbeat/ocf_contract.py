"""What an agent is given and what it answers: parameters, exit codes, reasons, commands.

Source: the OCF resource agent API 1.1; the environments that Pacemaker 2.1.5 gives to agents.
"""

from __future__ import annotations

import os
import sys
import time

SUCCESS, GENERIC, ARGS, UNIMPLEMENTED, PERM, INSTALLED, CONFIGURED, NOT_RUNNING, DEGRADED = 0, 1, 2, 3, 4, 5, 6, 7, 190
TIMEOUT_MS_DEFAULT = 60_000


class Failure(Exception):
    """`code`: OCF exit code; the text is the exit reason."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code = code


def parameter(name: str, default: str = "") -> str:
    return os.environ.get("OCF_RESKEY_" + name, "").strip() or default


def meta(name: str, default: str = "") -> str:
    return parameter("CRM_meta_" + name, default)


def resource_name() -> str:
    """ "" for an agent that somebody has called by hand."""
    return os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]


def tell(text: str) -> None:
    """For the log."""
    sys.stderr.write(text + "\n")


def tell_reason(text: str) -> None:
    tell(f"{os.environ.get('OCF_EXIT_REASON_PREFIX', 'ocf-exit-reason:')}{text}")


def patience_seconds() -> float:
    """For one step: a third of the action's time, so that some is left to undo what was done."""
    text = meta("timeout")
    return (int(text) if text.isdecimal() else TIMEOUT_MS_DEFAULT) / 3000


def clock() -> float:
    """Seconds since the machine has booted."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def has_command(name: str) -> bool:
    return any(os.access(os.path.join(place, name), os.X_OK) for place in os.environ.get("PATH", "").split(":"))


def run(*argv: str, data: str = "") -> str:
    """Its output; `data` is its input. Raises Failure with what the command says last."""
    import subprocess  # most monitors start no command, and have ended before this would be loaded

    seconds = patience_seconds()
    try:
        done = subprocess.run(
            argv, input=data, capture_output=True, text=True, errors="replace", timeout=seconds, check=False
        )
    except FileNotFoundError:
        raise Failure(INSTALLED, f"{argv[0]} is not installed: install the package that holds it") from None
    except subprocess.TimeoutExpired:
        raise Failure(GENERIC, f"`{' '.join(argv)}` gave no answer in {seconds:.0f} s") from None
    if done.returncode:
        said = [line.strip() for line in done.stderr.splitlines() if line.strip()]
        raise Failure(GENERIC, f"{argv[0]} failed: {'; '.join(said[-3:]) or f'exit code {done.returncode}'}")
    return done.stdout


class Marker:
    """A file that says, until the next boot, that a resource was started here. `names`: of the disks that it has taken."""

    def __init__(self, name: str) -> None:
        self._path = os.path.join(os.environ.get("HA_RSCTMP") or "/run/resource-agents", name)

    @property
    def exists(self) -> bool:
        return os.path.exists(self._path)

    @property
    def names(self) -> list[str]:
        try:
            with open(self._path, encoding="utf-8") as file:
                return file.read().split()
        except FileNotFoundError:
            return []

    def write(self, names: list[str]) -> None:
        os.makedirs(os.path.dirname(self._path), mode=0o755, exist_ok=True)
        with open(self._path, "w", encoding="utf-8") as file:
            file.write(" ".join(names) + "\n")

    def remove(self) -> None:
        if self.exists:
            os.unlink(self._path)
