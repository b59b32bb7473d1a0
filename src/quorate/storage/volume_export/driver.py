"""Connects the state machine of one volume export (`storage/core`) to the kernel and to the export's resource
agent.

Two storage controllers serve a volume to iSCSI clients, but only its owner may use the disks. On each controller, a
*volume export* is the device between the volume and the iSCSI targets. On the owner it sends I/O to the local volume
(state LOCAL). The other controller *borrows* the volume from the owner over iSCSI, and sends I/O there (state REMOTE).

The state machine receives the agent's actions, and once a second the result of a kernel poll. The poll shows whether
the volume is reachable, whether a client or the borrower has gone silent, and how many copies of the RAID journal are
up to date.

The state machine responds with *steps*, which are kernel operations such as loading a device-mapper table. Each step
runs in its own thread, so a call that hangs delays only this export. This code runs in the *holder*, the one process
that owns all exports of a node.
"""

from __future__ import annotations

import contextlib
import syslog
import threading
from collections.abc import Callable, Mapping, Sequence

import msgspec

from quorate.host import clock
from quorate.host.sockets.connections import TcpConnection, established_connections
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.values import parse_digits
from quorate.storage.core import interface
from quorate.storage.core.clients import ClientConnectionTracker
from quorate.storage.core.interface import ExportState, KernelState
from quorate.storage.core.machine import VolumeExport

from .device import path_states
from .operations import KernelOperations
from .requests import CLIENT_PORT, HolderReply, InitiatorAccess, Volume
from .system import ExportStepFailed, SystemAccess

# The holder process polls paths, connections and journal copies once a second for all exports. `KernelProbe` reads the
# first two, and tests replace it.


BORROWER_SILENCE_MIN_NS = 1500 * MILLISECOND  # A controller that borrows the volume sends something every second.


class KernelProbe:
    """Reads the state of the exports' paths and TCP connections from the kernel."""

    def __init__(self, system: SystemAccess) -> None:
        self._system = system

    def read_path_states(self) -> Mapping[str, bool]:
        """Return whether the path of each export works. Raises ExportStepFailed."""
        return path_states(self._system)

    def connections(self, ports: frozenset[int]) -> Sequence[TcpConnection]:
        """Return the TCP connections to these ports. Raises OSError."""
        return established_connections(ports)


class ConnectionMonitor:
    """Tracks the connections to the targets of one export.

    All exports of a node share its TCP ports, so a client that disconnects from one export counts as lost for all. Any
    export that is queueing I/O at that time will then make its own clients log in again, although they were not
    affected.

    Both the holder's poll and the export's step thread call this class.
    """

    def __init__(self, probe: KernelProbe, volume: Volume, node: str) -> None:
        self._probe = probe
        silence_ns = volume.client_silence_ms * MILLISECOND
        self._borrower_silence_ns = max(silence_ns // 2, BORROWER_SILENCE_MIN_NS)
        self._clients = ClientConnectionTracker(silence_ns)
        self._lock = threading.Lock()
        self._client_ports = frozenset(port_of(portal, CLIENT_PORT) for portal in volume.portals.get(node, ()))
        # `peer_portals` maps each node to the ADDRESS:PORT at which the other controllers reach it.
        self._peer_port = port_of(volume.peer_portals.get(node, ""), 0)

    def poll(self, now: int, *, is_flowing: bool) -> tuple[bool, bool]:
        """Return whether a client was lost, and whether the controller that borrows the volume is silent. Raises
        OSError.
        """
        tcp_connections = self._probe.connections(self._client_ports | {self._peer_port})
        clients = {
            f"{connection.port} {connection.peer}": connection.silent_ns
            for connection in tcp_connections
            if connection.port in self._client_ports
        }
        borrower_silences = [
            connection.silent_ns for connection in tcp_connections if connection.port == self._peer_port
        ]
        with self._lock:
            client_lost = self._clients.poll(clients, now, is_flowing=is_flowing)
        return client_lost, bool(borrower_silences) and min(borrower_silences) >= self._borrower_silence_ns

    def forget(self) -> None:
        with self._lock:
            self._clients.forget()


def port_of(portal: str, default: int) -> int:
    """Return the port of "ADDRESS:PORT", or `default` if it has none."""
    port = portal.rpartition(":")[2]
    return parse_digits(port) if port.isdecimal() else default


SIZE_CHECK_INTERVAL_NS = (
    10 * SECOND
)  # The interval between checks of the volume's size, because it may have been extended.
_PRIORITIES = {"error": syslog.LOG_ERR, "warning": syslog.LOG_WARNING}
MainThreadScheduler = Callable[[Callable[[], None]], None]  # Schedules a call in the holder's main thread.


class ExportDriver:
    """Drives the state machine of one export.

    Everything except the steps runs in the holder's main thread, and `call_in_main_thread` schedules a call there. The
    attribute `access` says which initiators may log in; it is None if the kernel has not accepted the setting.
    """

    def __init__(
        self,
        volume: Volume,
        node: str,
        kernel: KernelOperations,
        monitor: ConnectionMonitor,
        call_in_main_thread: MainThreadScheduler,
        access: InitiatorAccess,
    ) -> None:
        self.volume, self._kernel, self.monitor, self._call_in_main_thread = (
            volume,
            kernel,
            monitor,
            call_in_main_thread,
        )
        peers = [peer for peer in volume.nodes if peer != node]
        kernel.recover()
        kernel.set_access(access)
        self.access: InitiatorAccess | None = access
        self._kernel_state = kernel.read_state()
        self._state_machine = VolumeExport(
            node, peers, self._kernel_state, clock.now(), hold_limit_ns=volume.hold_limit_ms * MILLISECOND
        )
        self._timers: dict[str, int] = {}
        # The reply callbacks of the agents that are waiting, by request number.
        self._reply_callbacks: dict[int, Callable[[HolderReply], None]] = {}
        self._last_request_number = 0
        self._next_size_check_at, self._is_checking_size = clock.now() + SIZE_CHECK_INTERVAL_NS, False
        # Incremented when a step starts or ends. A poll that overlaps a step may have seen either state.
        self.step_counter = 0

    @property
    def is_removed(self) -> bool:
        """Return whether the export has been removed from the kernel, and no step or agent is waiting."""
        return (
            not self._state_machine.kernel_state.exists
            and self._state_machine.step_in_flight is None
            and not self._reply_callbacks
        )

    @property
    def is_flowing(self) -> bool:
        """Return whether I/O is passed on to a volume, local or borrowed."""
        return self._state_machine.state in (ExportState.LOCAL, ExportState.REMOTE)

    @property
    def state(self) -> str:
        return self._state_machine.state.value if self._state_machine.kernel_state.exists else "stopped"

    def submit(self, event: interface.AgentRequest, reply: Callable[[HolderReply], None]) -> None:
        """Pass an agent's action to the state machine. `reply` is called with the answer."""
        self._last_request_number += 1
        self._reply_callbacks[self._last_request_number] = reply
        self._dispatch(msgspec.structs.replace(event, request_number=self._last_request_number))

    def on_poll_result(
        self, step_counter: int, is_path_active: bool | None, client_lost: bool, borrower_silent: bool
    ) -> None:
        """Handle the result of a kernel poll. `step_counter` is the value that the counter had when the poll began."""
        path_works = (
            is_path_active if step_counter == self.step_counter and self._state_machine.step_in_flight is None else None
        )
        # Ask the RAID array only in the state LOCAL. While it starts or stops, it answers no sooner than its slowest
        # disk.
        copies = self._kernel.journal_copy_count() if self._state_machine.state is ExportState.LOCAL else None
        self._dispatch(
            interface.PollResult(
                is_flowing=path_works, client_lost=client_lost, borrower_silent=borrower_silent, journal_copies=copies
            )
        )

    def _check_size(self) -> None:
        """Check whether the volume was resized. This runs in a thread, because it may query the other controller.
        Errors are ignored here, because the regular poll detects a broken path.
        """
        with contextlib.suppress(ExportStepFailed):
            if self._kernel.is_resized():
                self._call_in_main_thread(lambda: self._dispatch(interface.VolumeResized()))
        self._is_checking_size = False

    def set_access(self, access: InitiatorAccess) -> None:
        """Set which initiators may log in.

        This uses a thread, because the kernel waits for the requests of the initiators that it disconnects. After a
        failure, the agent's next call tries again.
        """

        def apply_access() -> None:
            try:
                self._kernel.set_access(access)
            except ExportStepFailed as failure:
                syslog.syslog(syslog.LOG_ERR, f"{self.volume.name}: the list of clients is not in force: {failure}")
                self._call_in_main_thread(lambda: setattr(self, "access", None))

        self.access = access
        threading.Thread(target=apply_access, daemon=True, name=f"{self.volume.name} clients").start()

    def tick(self, now: int) -> None:
        """Fire the timers that are due. Called once a second, and when a timer is due."""
        if (
            now >= self._next_size_check_at
            and self.is_flowing
            and not self._is_checking_size
            and self._state_machine.step_in_flight is None
        ):
            self._next_size_check_at, self._is_checking_size = now + SIZE_CHECK_INTERVAL_NS, True
            threading.Thread(target=self._check_size, daemon=True, name=f"{self.volume.name} size").start()
        due_timers = [name for name, at in self._timers.items() if at <= now]
        for name in due_timers:
            del self._timers[name]
        for name in due_timers or ["tick"]:
            self._dispatch(interface.TimerFired(name=name))

    @property
    def next_timer_at(self) -> int | None:
        return min(self._timers.values(), default=None)

    def _dispatch(self, event: interface.Event) -> None:
        """Pass an event to the state machine, and do what it asks: answer an agent, set a timer, log, or run a step."""
        for effect in self._state_machine.handle(event, clock.now()):
            match effect:
                case interface.AgentAnswer(request_number=number, code=code, reason=reason):
                    self._reply_callbacks.pop(number)(HolderReply(code=int(code), reason=reason))
                case interface.SetTimer(name=name, fires_at=at):
                    self._timers[name] = at
                case interface.LogLine(severity=severity, text=text):
                    syslog.syslog(_PRIORITIES.get(severity, syslog.LOG_NOTICE), f"{self.volume.name}: {text}")
                case _:
                    self.step_counter += 1
                    threading.Thread(target=self._run_step, args=(effect,), daemon=True, name=self.volume.name).start()

    def _run_step(self, step: interface.ExportStep) -> None:
        """Execute a step; this runs in its own thread. Clients may be waiting for the step, so its duration is logged."""
        problem, is_done, kernel_state, started_at = "", True, None, clock.now()
        try:
            is_done = self._kernel.execute(step, self._has_lost_client)
        except ExportStepFailed as failure:
            problem = str(failure)
        # A bug in quorate. The state machine must still learn that its step has ended.
        except Exception as error:
            problem = f"an internal error in {type(step).__name__}: {type(error).__name__}: {error}"
        try:
            kernel_state = self._kernel.read_state()
        except ExportStepFailed as failure:
            problem = problem or str(failure)
        elapsed_ms = (clock.now() - started_at) // MILLISECOND
        # `FindLender` is not logged, because it is repeated until the other controller lends the volume.
        if not isinstance(step, interface.FindLender):
            syslog.syslog(syslog.LOG_INFO, f"{self.volume.name}: {_format_step(step)} took {elapsed_ms} ms")
        self._call_in_main_thread(lambda: self._on_step_done(kernel_state, problem, client_lost=not is_done))

    def _on_step_done(self, kernel_state: KernelState | None, problem: str, *, client_lost: bool) -> None:
        self.step_counter += 1
        self._kernel_state = kernel_state or self._kernel_state
        if self._kernel_state.is_closed:
            self.monitor.forget()
        self._dispatch(interface.StepFinished(kernel_state=self._kernel_state, error=problem, client_lost=client_lost))

    def _has_lost_client(self) -> bool:
        try:
            return self.monitor.poll(clock.now(), is_flowing=False)[0]
        except OSError:
            # If in doubt, assume a lost client. It may have resent its queued requests over another path, so releasing
            # them here could write stale data.
            return True


def _format_step(step: interface.ExportStep) -> str:
    table = f" {step.table.value}" if isinstance(step, interface.LoadTable) else ""
    return f"{type(step).__name__}{table}"
