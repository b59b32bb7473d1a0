"""Notices at once when a process of a service (a resource) exits, so that the cluster need not wait for the next
recurring monitor. This module selects the processes to watch, and reports each exit as a `ServiceStopHint`.

It watches each *main process*: one that an agent's action left running and whose parent is not part of the service.
Below that it watches the only child, that child's only child, and so on. For example, both mysqld_safe and its child
mysqld are watched.

The watched ancestors of a process (here mysqld_safe) are its *supervisors*, because they may restart it. An exit is
*benign* if the service keeps running.

Watching is optional: after an internal error it is disabled, and methods marked `@guarded(x)` then return x.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable

import msgspec

from quorate.core.events import ServiceStopHint
from quorate.host.event_loop.optional_parts import OptionalPartGuard, guarded
from quorate.host.event_loop.timers import Loop

from .exit_status import is_crash
from .processes import Process, boot_ticks_before_now, children, only_child_chain, read_process
from .watching import KernelWatch

BENIGN_EXITS_MAX = 3  # after this many benign exits below a main process, only the main processes are watched
# Per service, oldest first; each costs file descriptors, and this process has only 1024.
WATCHED_MAIN_PROCESSES_MAX = 16
NOTICE_DELAY_S = 1.0  # how long it may take to notice an exit; a supervisor may fork a replacement meanwhile


class ProcessExit(msgspec.Struct, frozen=True, kw_only=True):
    """The exit of a watched process, kept until a monitor finds the service running again."""

    noticed_at: int  # when the exit was noticed, in clock ticks since boot
    supervisors: tuple[Process, ...]  # its living ancestors among the watched processes
    has_crashed: bool
    wait_status: int | None = None


class ServiceExitWatcher:
    """Watches the services of this node. `report` is called when a process has exited, or when an address or a mount is
    gone.
    """

    def __init__(self, loop: Loop, report: Callable[[ServiceStopHint], None], guard: OptionalPartGuard) -> None:
        self.guard = guard
        self.kernel_watch = KernelWatch(
            loop,
            self._on_exit,
            lambda address: report(ServiceStopHint(subject_kind="address", name=address)),
            lambda mount_point: report(ServiceStopHint(subject_kind="mount", name=mount_point)),
            guard,
        )
        self._report = report
        self._chains: dict[
            str, tuple[tuple[Process, ...], ...]
        ] = {}  # the watched chains of processes; each process is the child of the one before
        self._changed_services: set[str] = set()  # services that have had an event since their processes were selected
        self._benign_exits: Counter[str] = Counter()  # how often the exit of a descendant had no consequence
        self._exits: dict[str, dict[Process, ProcessExit]] = {}

    @guarded(None)
    def watch_service(self, service: str, main_processes: Iterable[Process]) -> None:
        """Watch the main processes of a service. Below each, also watch its only child, that child's only child, and so
        on.
        """
        oldest_main_processes = sorted(main_processes, key=lambda main: (main.start_ticks, main.pid))[
            :WATCHED_MAIN_PROCESSES_MAX
        ]
        # Some services, such as a script that runs one program after another, have children that exit all the time.
        has_churn = self._benign_exits[service] >= BENIGN_EXITS_MAX
        self._chains[service] = tuple(
            (main,) if has_churn else only_child_chain(main) for main in oldest_main_processes
        )
        self.kernel_watch.watch(service, dict.fromkeys(process for chain in self._chains[service] for process in chain))

    @guarded(False)
    def is_watch_up_to_date(self, service: str) -> bool:
        """Return whether a service is watched and has had no event since its processes were selected."""
        return service not in self._changed_services and self.kernel_watch.is_watched(service)

    @guarded(False)
    def has_exit_within(self, service: str, seconds: float) -> bool:
        return any(
            exit.noticed_at > boot_ticks_before_now(seconds) + 1 for exit in self._exits.get(service, {}).values()
        )

    @guarded(False)
    def has_died(self, service: str) -> bool:
        chains, exits = self._chains.get(service, ()), self._exits.get(service, {})
        return bool(chains) and all(chain[0] in exits for chain in chains)

    @guarded(False)
    def is_recovering(self, service: str) -> bool:
        """Return whether a supervisor seems to be restarting the service: it has forked a new child since an exit."""
        watched_pids = {process.pid for chain in self._chains.get(service, ()) for process in chain}
        notice_delay_ticks = boot_ticks_before_now(0) - boot_ticks_before_now(NOTICE_DELAY_S)
        return any(
            child not in watched_pids
            and (child_info := read_process(child)) is not None
            and child_info[0].start_ticks >= exit.noticed_at - notice_delay_ticks
            for exit in self._exits.get(service, {}).values()
            for supervisor in exit.supervisors
            if supervisor.is_alive()
            for child in children(supervisor.pid)
        )

    def supervisors_of_crashed(self, service: str) -> list[Process]:
        """Return the supervisors of the service's crashed processes."""
        return [
            process
            for exit in self._exits.get(service, {}).values()
            if exit.has_crashed
            for process in exit.supervisors
        ]

    def watched_processes(self, service: str) -> list[Process]:
        return [process for chain in self._chains.get(service, ()) for process in chain]

    def find_fatal_exit(self, service: str) -> tuple[Process, int | None] | None:
        """Return the process whose exit has brought the service down, and its wait status if that is known.

        This is the first that crashed. If none did, it is the first that exited, provided that all main processes have.
        """
        exits = [(process, exit.wait_status) for process, exit in self._exits.get(service, {}).items()]
        crashes = [(process, status) for process, status in exits if is_crash(status)]
        return crashes[0] if crashes else exits[0] if self.has_died(service) else None

    def clear_exits(self, service: str) -> None:
        self._exits.pop(service, None)

    @guarded(None)
    def on_service_survived(self, service: str) -> None:
        """Record that a service still runs although an exit was reported for it."""
        if service in self._changed_services and any(chain[0].is_alive() for chain in self._chains.get(service, ())):
            self._benign_exits[service] += 1
        self._changed_services.discard(service)

    def forget_service(self, service: str) -> None:
        for table in (self._chains, self._benign_exits, self._exits):
            table.pop(service, None)
        self._changed_services.discard(service)
        self.kernel_watch.forget(service)

    def _on_exit(self, service: str, process: Process, status: int | None) -> None:
        has_crashed = is_crash(status)
        was_stopped = status is not None and not has_crashed
        ancestors = [chain[: chain.index(process)] for chain in self._chains.get(service, ()) if process in chain]
        self._changed_services.add(service)
        supervisors = tuple(process for chain in ancestors for process in chain if process.is_alive())
        self._exits.setdefault(service, {})[process] = ProcessExit(
            noticed_at=boot_ticks_before_now(0), supervisors=supervisors, has_crashed=has_crashed, wait_status=status
        )
        event = ServiceStopHint(
            subject_kind="service",
            name=service,
            is_supervised=bool(supervisors),
            has_crashed=has_crashed,
            was_stopped=was_stopped,
        )
        self._report(event)
