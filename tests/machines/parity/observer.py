"""Samples from the host's /proc which nodes run, which processes they have, and which hold the virtual IP.

It starts nothing inside a node, so it also sees nodes that are paused or out of processes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

import msgspec

from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP

MACHINE, ADDRESS = "machine", "address"


class Period(msgspec.Struct, kw_only=True):
    """The time in which a machine, a process or the address was seen on a node without interruption."""

    subject: str
    node: str
    first_seen: int
    last_seen: int
    has_ended: bool = False
    is_excused: bool = False  # The scenario itself has ended it.


class Observer:
    """Call `sample` often, and read `periods`."""

    def __init__(self, lab: Laboratory, pid_files: Mapping[str, str]) -> None:
        self._lab, self._pid_files = lab, pid_files
        self._open_periods: dict[tuple[str, str, str], Period] = {}
        self.periods: list[Period] = []

    def sample(self) -> None:
        previous_periods, self._open_periods = self._open_periods, {}
        for node, state in self._lab.send_command("state")["nodes"].items():
            # A period begins after a read and ends before one, so a slow sample cannot invent an overlap.
            began = boottime_ns()
            for subject, pid in self._inspect(Path(f"/proc/{state['pid']}")) if state["runs"] else ():
                key = (state["boot_id"], subject, pid)
                period = previous_periods.pop(key, None)
                if period is None:
                    period = Period(subject=subject, node=node, first_seen=boottime_ns(), last_seen=began)
                    self.periods.append(period)
                period.last_seen = began
                self._open_periods[key] = period
        for period in previous_periods.values():
            period.has_ended = True

    def current(self, node: str, subject: str) -> Period | None:
        periods = self._open_periods.values()
        return next((period for period in periods if (period.node, period.subject) == (node, subject)), None)

    def excuse(self, node: str, subject: str | None = None) -> None:
        """Note that the scenario is about to end this subject, or everything, on the node."""
        self.sample()
        for period in self._open_periods.values():
            if period.node == node and subject in (None, period.subject):
                period.is_excused = True

    def _inspect(self, init: Path) -> Iterator[tuple[str, str]]:
        """Yield each subject that exists on the node with this init process, and its PID if it has one."""
        if not _read(init / "root/run/laboratory/boot_id"):
            return
        yield MACHINE, ""
        if f"-- {VIRTUAL_IP}\n" in _read(init / "net/fib_trie"):
            yield ADDRESS, ""
        for subject, path in self._pid_files.items():
            pid = _read(Path(f"{init}/root{path}")).strip()
            if pid and _read(init / f"root/proc/{pid}/comm"):
                yield subject, pid


def _read(file: Path) -> str:
    """Return the content of a file, or "" if it or its process does not exist."""
    try:
        return file.read_text()
    except (
        FileNotFoundError,
        ProcessLookupError,
        PermissionError,
    ):  # The last one comes from a process that is exiting.
        return ""
