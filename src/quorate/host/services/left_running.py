"""Tracks the processes that a resource has started and that were deliberately not killed at its stop, until they exit.

An example is a daemon such as rpcbind, which an agent starts on demand but which serves the whole machine.
`core/leftovers` decides which processes are spared, and a node attribute reports them to the cluster.

They are stored in the run directory, so that a restarted cluster daemon knows them until the next reboot. A failed
write is retried at each poll.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from pathlib import Path

import msgspec

from quorate.host import run_reserve
from quorate.host.event_loop.timers import Loop
from quorate.model.encoding.decoding import decoded
from quorate.model.state.left_running import format_attribute

from .clearing import format_processes
from .groups import Groups
from .processes import Process
from .survey import survey

POLL_S = 2.0
_DECODER = msgspec.json.Decoder(dict[str, tuple[Process, ...]])


class LeftRunningProcesses:
    """The processes that were left running on this node, by service. `is_started` returns whether a service has been
    started here again.
    """

    def __init__(self, loop: Loop, file: Path, cgroups: Groups, is_started: Callable[[str], bool]) -> None:
        # the topmost processes: those whose parent is not left running too
        self.roots: dict[str, tuple[Process, ...]] = {}
        self.on_change: Callable[[], None] = lambda: None  # called whenever `roots` has changed
        self._loop, self._file, self._cgroups, self._is_started = loop, file, cgroups, is_started
        self._processes: dict[str, tuple[Process, ...]] = {}
        self._stored_roots: dict[str, tuple[Process, ...]] = {}  # what the file holds now
        self._is_polling = False
        self._is_closed = False

    def load(self) -> None:
        with contextlib.suppress(OSError, msgspec.MsgspecError):
            self._stored_roots = decoded(_DECODER, self._file.read_bytes())
        self._processes = dict(self._stored_roots)
        self._refresh()

    def processes_of(self, service: str) -> tuple[Process, ...]:
        return self._processes.get(service, ())

    def attribute_value(self) -> str | None:
        """Return the value of the node attribute that reports these processes to the cluster."""
        return format_attribute({service: format_processes(roots) for service, roots in self.roots.items()})

    def record(self, service: str, processes: Iterable[Process]) -> None:
        """Replace the set of processes that are left running for a service."""
        if (left_processes := tuple(processes)) or service in self._processes:
            self._processes[service] = left_processes
            self._refresh()

    def close(self) -> None:
        self._is_closed = True

    def _poll(self) -> None:
        self._is_polling = False
        if not self._is_closed:
            self._refresh()

    def _refresh(self) -> None:
        """Forget the processes that have exited, and add those that they have forked."""
        roots = {}
        for service, known_processes in list(self._processes.items()):
            if live_processes := survey(self._cgroups, service, known_processes, include_cgroup_members=False):
                self._processes[service] = tuple(entry.process for entry in live_processes.values())
                roots[service] = tuple(
                    entry.process
                    for _, entry in sorted(live_processes.items())
                    if entry.stat.parent_pid not in live_processes
                )
            else:
                del self._processes[service]
                if not self._is_started(service):
                    self._cgroups.remove(service)
        if roots != self._stored_roots:
            with contextlib.suppress(OSError):
                # `run_reserve` keeps spare files, so that writing works even if /run is full. The replaced file becomes
                # a spare.
                run_reserve.write(self._file, msgspec.json.encode(roots), 0o600, recycles=True)
                self._stored_roots = roots
        if self._processes and not self._is_polling:
            self._is_polling = True
            self._loop.call_later(POLL_S, self._poll)
        if roots != self.roots:
            self.roots = roots
            self.on_change()
