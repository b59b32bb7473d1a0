"""Helpers for an OCF agent: parameters, exit codes, exit reasons and running commands.

Sources: the OCF resource agent API 1.1, and the environment that Pacemaker 2.1.5 passes to agents.
"""

from __future__ import annotations

import os
import sys
import time

SUCCESS, GENERIC, ARGS, UNIMPLEMENTED, PERM, INSTALLED, CONFIGURED, NOT_RUNNING, DEGRADED = 0, 1, 2, 3, 4, 5, 6, 7, 190
TIMEOUT_MS_DEFAULT = 60_000


class Failure(Exception):
    """An action failed. `code` is the OCF exit code, and the message is the exit reason."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code = code


def parameter(name: str, default: str = "") -> str:
    return os.environ.get("OCF_RESKEY_" + name, "").strip() or default


def meta(name: str, default: str = "") -> str:
    return parameter("CRM_meta_" + name, default)


def resource_name() -> str:
    """Return the resource ID without a clone suffix, or "" if the agent was run by hand."""
    return os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]


def log(text: str) -> None:
    """Write a line to standard error, which the cluster logs."""
    sys.stderr.write(text + "\n")


def set_exit_reason(text: str) -> None:
    log(f"{os.environ.get('OCF_EXIT_REASON_PREFIX', 'ocf-exit-reason:')}{text}")


def patience_seconds() -> float:
    """Return the timeout of one step: a third of the action's timeout, which leaves time to roll back."""
    text = meta("timeout")
    return (int(text) if text.isdecimal() else TIMEOUT_MS_DEFAULT) / 3000


def clock() -> float:
    """Return the seconds since boot."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def has_command(name: str) -> bool:
    return any(os.access(os.path.join(directory, name), os.X_OK) for directory in os.environ.get("PATH", "").split(":"))


def run(*argv: str, data: str = "") -> str:
    """Run a command with `data` as its input and return its output. Raises Failure with its last error lines."""
    import subprocess  # imported late: most monitors run no command, and finish faster than this import

    seconds = patience_seconds()
    try:
        result = subprocess.run(
            argv, input=data, capture_output=True, text=True, errors="replace", timeout=seconds, check=False
        )
    except FileNotFoundError:
        raise Failure(INSTALLED, f"{argv[0]} is not installed: install the package that holds it") from None
    except subprocess.TimeoutExpired:
        raise Failure(GENERIC, f"`{' '.join(argv)}` gave no answer in {seconds:.0f} s") from None
    if result.returncode:
        error_lines = [line.strip() for line in result.stderr.splitlines() if line.strip()]
        raise Failure(GENERIC, f"{argv[0]} failed: {'; '.join(error_lines[-3:]) or f'exit code {result.returncode}'}")
    return result.stdout


class Marker:
    """A state file that lasts until the next boot, such as the one that records that a resource was started here.

    `names` are the words in the file, for example the disks that the resource has reserved.
    """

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
