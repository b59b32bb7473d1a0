"""Samples from the host's /proc which nodes run, which processes they have, and which hold the virtual IP.

It starts nothing inside a node, so it also sees nodes that are paused or out of processes. An address can go and
return between two samples, so its periods are those of the kernel's events, which the lab records. The samples only say
how long each has lasted, because a paused node records its events late.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

import msgspec

from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP
from quorate.lab.timeline import holding_periods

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
        self._address_periods: dict[tuple[str, int], Period] = {}  # The key is the node and the time of the event.
        self.periods: list[Period] = []

    def sample(self) -> None:
        previous_periods, self._open_periods = self._open_periods, {}
        for node, state in self._lab.send_command("state")["nodes"].items():
            # A period begins after a read and ends before one, so a slow sample cannot invent an overlap.
            began = boottime_ns()
            address_period = self._read_address_events(node)
            for subject, pid in self._inspect(Path(f"/proc/{state['pid']}")) if state["runs"] else ():
                key = (state["boot_id"], subject, pid)
                period = address_period if subject == ADDRESS else previous_periods.get(key)
                if period is None:
                    if subject == ADDRESS:
                        continue  # Its event is not recorded yet.
                    period = Period(subject=subject, node=node, first_seen=boottime_ns(), last_seen=began)
                    self.periods.append(period)
                period.last_seen, period.has_ended = began, False
                self._open_periods[key] = period
        for key, period in previous_periods.items():
            period.has_ended = self._open_periods.get(key) is not period

    def current(self, node: str, subject: str) -> Period | None:
        periods = self._open_periods.values()
        return next((period for period in periods if (period.node, period.subject) == (node, subject)), None)

    def excuse(self, node: str, subject: str | None = None) -> None:
        """Note that the scenario is about to end this subject, or everything, on the node."""
        self.sample()
        for period in self._open_periods.values():
            if period.node == node and subject in (None, period.subject):
                period.is_excused = True

    def _read_address_events(self, node: str) -> Period | None:
        """Add a period for each time that the node got the address, and return the one that no event has ended."""
        lines = Path(self._lab.directory, node, "observations").read_text().splitlines()
        # The lab's own polls can overtake the events, and would then count one removal twice.
        events = "\n".join(line for line in lines if " seen " not in line and " gone " not in line)
        for holding in holding_periods(node, events, VIRTUAL_IP, ()):
            at = holding.begin
            if (node, at) not in self._address_periods:
                self.periods.append(Period(subject=ADDRESS, node=node, first_seen=at, last_seen=at, has_ended=True))
                self._address_periods[node, at] = self.periods[-1]
            if holding.end is None:
                return self._address_periods[node, at]
        return None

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
