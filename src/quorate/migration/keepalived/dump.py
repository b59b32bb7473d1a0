"""Asks the running keepalived for a dump of its state (keepalived(8), SIGUSR1), and reads it."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import time
from collections.abc import Callable
from pathlib import Path

from quorate.tools.failure import CommandFailed, Exit

from . import daemon

_REQUESTS, _POLLS_PER_REQUEST, _POLL_SECONDS = 5, 20, 0.05
_STATE = re.compile(r"^ VRRP (?:Instance = (.*)\n(?:  .*\n)*?   State = |Sync Group = (.*), )([A-Z]+)\n", re.MULTILINE)


def query_dump(pid: int, subject: str, is_complete: Callable[[str], bool]) -> str:
    """Return the dump as soon as it is complete. `subject` names what it must have. Raises CommandFailed, OSError."""
    if not (directory := daemon.environment_of(pid).get("TMPDIR", "")).startswith("/"):
        directory = "/tmp"
    path = Path(f"/proc/{pid}/root{directory}/keepalived.data")  # Its unit may have a private /tmp.
    for _ in range(_REQUESTS):  # The command of another node may ask at the same time, and take the file.
        path.unlink(missing_ok=True)
        os.kill(pid, signal.SIGUSR1)
        for _ in range(_POLLS_PER_REQUEST):
            time.sleep(_POLL_SECONDS)
            with contextlib.suppress(FileNotFoundError):
                # Any user can create a file there.
                descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
                with open(descriptor, encoding="utf-8", errors="replace") as file:
                    if os.fstat(descriptor).st_uid == os.geteuid() and is_complete(dump := file.read()):
                        path.unlink(missing_ok=True)
                        return dump
    raise CommandFailed(
        Exit.UNAVAILABLE,
        f"keepalived has not written {subject} to {directory}/keepalived.data; check that it runs with the imported "
        "file, and without data_use_instance or state_dump_file",
    )


def has_all_scripts(dump: str) -> bool:
    """Return whether the dump has come to the interfaces, which follow the instances and the scripts."""
    return "< Interfaces >" in dump


def dumped_states(dump: str) -> dict[tuple[str, str], str]:
    """Return the states by "instance" or "group" and the name."""
    return {
        ("instance", instance) if instance else ("group", group): state
        for instance, group, state in _STATE.findall(dump)
    }


def dumped_results(dump: str) -> dict[str, str]:
    """Return the status of each check script, such as GOOD or BAD. One that keepalived skips is missing.

    A tracked file has the status FILE.
    """
    files = {section.partition("\n")[0]: "FILE" for section in dump.split("\n Track file = ")[1:]}
    return files | {
        section.partition("\n")[0]: section.partition("\n   Status = ")[2].partition("\n")[0]
        for section in dump.split("\n VRRP Script = ")[1:]
    }


def dumped_ips(dump: str) -> list[str]:
    """Return the virtual IPs of all instances."""
    ips, is_listing = [], False
    for line in filter(str.strip, dump.splitlines()):
        if not line.startswith("     "):
            is_listing = line.startswith("   Virtual IP")
        elif is_listing:
            ips.append(line.split()[0].partition("/")[0])
    return ips
