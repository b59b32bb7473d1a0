"""A simulated node that uses Corosync for group communication: a `SimulatedNode` with a different engine process, and
Corosync next to it.

This module makes no cluster decisions. The node has three processes instead of two: Corosync (the model in `corosync`),
the engine that is its client (`CorosyncGroup`, driven as `host/engine/corosync` does), and the manager.

Each can be killed or stopped separately. A stopped engine receives Corosync's events when it resumes. A stopped
Corosync blocks the engine at its next call. A killed Corosync is restarted by the supervisor, and the engine connects
to it again. A process's `run_id` changes with each restart, so that stale events are dropped.
"""

from __future__ import annotations

from collections import deque

from quorate.core import effects as fx
from quorate.core.corosync import interface
from quorate.core.corosync.machine import CorosyncGroup
from quorate.core.manager import ManagerConfiguration
from quorate.core.messaging import interface as engine_ev
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, NodeId
from quorate.simulation.ground_truth import SimulatedMachine, SimulatedProcess
from quorate.simulation.network import Network
from quorate.simulation.node import NodeEnvironment, SimulatedNode
from quorate.simulation.world import World

from . import reject_packet
from .corosync import SimulatedCorosync

_CONNECT_RETRY_NS = 50 * MILLISECOND  # How often the engine tries to connect to Corosync.
_CALL_INTERVAL_NS = 500 * MILLISECOND  # How often the engine calls Corosync and waits for the answer.
_RESTART_DELAY_NS = 300 * MILLISECOND


class CorosyncEngines(SimulatedCorosync):
    """The Corosync model as the engine of a simulated cluster."""

    def __init__(self, world: World, network: Network, settings: ManagerConfiguration) -> None:
        super().__init__(world, network, (settings.file_settings or settings).token_ms * MILLISECOND, settings.two_node)

    def node(
        self, machine: SimulatedMachine, environment: NodeEnvironment, settings: ManagerConfiguration
    ) -> SimulatedNode:
        self.network.attach(machine.id, reject_packet)
        return CorosyncSimulatedNode(machine, environment, settings, self)

    def on_network_changed(self) -> None:
        """Do nothing, because the model polls the network itself."""


class CorosyncSimulatedNode(SimulatedNode):
    """A node with a third process, "corosync", which can be stopped and killed like the others."""

    def __init__(
        self,
        machine: SimulatedMachine,
        environment: NodeEnvironment,
        manager: ManagerConfiguration,
        corosync: SimulatedCorosync,
    ) -> None:
        super().__init__(machine, environment, manager)
        self.group: CorosyncGroup | None = None
        self.corosync_process = SimulatedProcess()
        self._corosync = corosync
        self._token_ms = corosync.token_ns // MILLISECOND
        self._client_handle = 0  # The number of the current CPG handle. Events for an older handle are dropped.
        self._is_connected = False
        self._engine_stopped_at = 0
        self._join_request: group.JoinRequest | None = None
        self._last_engine_boot = 0  # The last boot in which an engine has run.
        corosync.add(self)

    @property
    def processes(self) -> dict[str, SimulatedProcess]:
        return {"corosync": self.corosync_process, **super().processes}

    @property
    def is_corosync_running(self) -> bool:
        return self.corosync_process.is_alive and self.corosync_process.stopped_until <= self.environment.world.now

    @property
    def accepts_heartbeats(self) -> bool:
        return self.corosync_process.is_alive

    @property
    def engine_run(self) -> int:
        return self.engine_process.run_id if self.engine_process.is_alive and self._is_connected else 0

    def on_group_event(self, event: interface.Event, client: int) -> None:
        def arrive() -> None:
            if self._client_handle == client:
                self._feed_engine(event)
                self._feed_engine(interface.GroupStreamDrained())

        self._run_in_process(self.engine_process, arrive)

    def on_quorum_event(self, event: interface.Event) -> None:
        self._run_in_process(self.engine_process, lambda: self._feed_engine(event))

    def _start_software(self) -> None:
        super()._start_software()
        self._start_corosync(self.machine.boot_count)

    def _on_engine_power_lost(self) -> None:
        self.group = None
        self._is_connected = False
        self._corosync.on_exited(self.id, orderly=False)

    def kill_corosync(self) -> None:
        """Kill Corosync with SIGKILL. The engine finds its handles dead, and the supervisor restarts Corosync."""
        if not self.corosync_process.is_alive:
            return
        self._terminate_process(self.corosync_process)
        self._corosync.on_exited(self.id, orderly=False)
        self.environment.refuse_heartbeats(self.name)
        run = self.engine_process.run_id
        self._run_in_process(
            self.engine_process, lambda: self._on_corosync_lost() if self.engine_process.run_id == run else None
        )
        boot = self.machine.boot_count
        self.environment.world.after(_RESTART_DELAY_NS, lambda: self._start_corosync(boot))

    def stop_process(self, process_name: str, duration: int, is_killable: bool = True) -> None:
        if self.engine_process.stopped_until <= self.environment.world.now:
            self._engine_stopped_at = self.environment.world.now
        super().stop_process(process_name, duration, is_killable)
        if process_name == "corosync" and self.corosync_process.is_alive:
            next_call_ns = min(duration, self.environment.random_between(0, _CALL_INTERVAL_NS))
            run = self.corosync_process.run_id
            self.environment.world.after(next_call_ns, lambda: self._wait_for_corosync(run))

    def _wait_for_corosync(self, run: int) -> None:
        """Block the engine in a call to Corosync for as long as Corosync is stopped."""
        corosync = self.corosync_process
        if corosync.run_id == run and not self.is_corosync_running and self.engine_process.is_alive:
            now = self.environment.world.now
            if corosync.stopped_until > now >= self.engine_process.stopped_until:
                self._engine_stopped_at = now
                super().stop_process("engine", corosync.stopped_until - now)

    def _wake(self, process: SimulatedProcess, run: int) -> None:
        if (
            process is self.engine_process
            and process.run_id == run
            and process.stopped_until <= self.environment.world.now
        ):
            stalled_ns = self.environment.world.now - self._engine_stopped_at if process.stopped_until else 0
            if stalled_ns > self._token_ms * MILLISECOND // 2:
                process.backlog.insert(
                    0, lambda: self._feed_engine(interface.ProcessPaused(gap_ms=stalled_ns // MILLISECOND))
                )
        super()._wake(process, run)

    def _terminate_process(self, process: SimulatedProcess) -> None:
        super()._terminate_process(process)
        if process is self.engine_process:
            self.group = None
            self._is_connected = False
            self._client_handle += 1
            if self.corosync_process.is_alive:
                self._corosync.on_client_exited(self.id)
            # The node has left the cluster, or its supervisor has given up on the manager.
            if self.has_departed or self.has_given_up:
                run = self.corosync_process.run_id
                self.environment.world.after(
                    self.environment.random_between(20, 500) * MILLISECOND, lambda: self._leave_ring(run)
                )

    def _leave_ring(self, run: int) -> None:
        """Shut Corosync down cleanly, after its last client has exited."""
        if self.corosync_process.run_id == run:
            self._terminate_process(self.corosync_process)
            self._corosync.on_exited(self.id, orderly=True)

    def _start_corosync(self, boot: int) -> None:
        process = self.corosync_process
        if (
            self.machine.is_on
            and self.machine.boot_count == boot
            and not process.is_alive
            and not (self.has_departed or self.has_given_up)
        ):
            process.run_id += 1
            process.is_alive = True
            process.started_at = self.environment.world.now
            self._corosync.on_started(self.id)

    def _start_engine(self) -> None:
        self._incarnation_count += 1
        super()._start_engine()
        # A restarted engine must use higher view numbers than its previous run in this boot, so it counts on from the
        # wall clock.
        first_number = self.wall_time if self._last_engine_boot == self.machine.boot_count else 0
        self._last_engine_boot = self.machine.boot_count
        self.group = CorosyncGroup(NodeId(self.id), self._token_ms, first_number)
        self._connect_to_corosync(self.engine_process.run_id)

    def _connect_to_corosync(self, run: int) -> None:
        process = self.engine_process
        if process.run_id != run or not process.is_alive or self._is_connected:
            return
        if self.is_corosync_running:
            self._is_connected = True
            self._corosync.on_client_attached(self.id)
            self._feed_engine(interface.CorosyncFound())
            return
        self.environment.world.after(
            _CONNECT_RETRY_NS, lambda: self._run_in_process(process, lambda: self._connect_to_corosync(run))
        )

    def _on_corosync_lost(self) -> None:
        if self._is_connected:
            self._is_connected = False
            self._client_handle += 1
            self._feed_engine(interface.CorosyncLost(cause="Corosync is gone"))
            self._connect_to_corosync(self.engine_process.run_id)

    def _send_to_engine(self, event: engine_ev.Event) -> None:
        corosync_event = _translate_event(event)
        if corosync_event is not None:
            self._run_in_process(self.engine_process, lambda: self._feed_engine(corosync_event))

    def _feed_engine(self, event: interface.Event) -> None:
        events: deque[interface.Event] = deque([event])
        while events and self.group is not None:
            for effect in self.group.handle(events.popleft(), self.environment.world.now):
                self._execute_engine_effect(effect, events)

    def _execute_engine_effect(self, effect: interface.Effect, events: deque[interface.Event]) -> None:
        world = self.environment.world
        process = self.engine_process
        match effect:
            case interface.SendMulticast(data=data):
                self._multicast(data, events)
            case interface.ToManager(event=event):
                decoded_event = group.decode_event(group.encode(event))
                run = process.run_id
                world.after(50_000, lambda: self._deliver_to_manager(decoded_event) if process.run_id == run else None)
            case interface.SetTimer(name=name, at=at):
                process.timers[name] = at
                run = process.run_id
                world.after(max(0, at - world.now), lambda: self._on_engine_timer(name, at, run))
            case interface.CancelTimer(name=name):
                process.timers.pop(name, None)
            case interface.CancelWaitForAll():
                self._corosync.cancel_wait_for_all(self.id)
            case interface.JoinGroup():
                self._client_handle += 1
                self._corosync.join(self.id, self._client_handle)
            case interface.LeaveGroup():
                self._client_handle += 1
                if self.corosync_process.is_alive:
                    self._corosync.leave(self.id)
            case interface.EngineReport(code=code, fields=fields):
                self.environment.world.note(self.name, code + " " + " ".join(f"{key}={value}" for key, value in fields))

    def _deliver_to_manager(self, event: group.EngineEvent) -> None:
        """Deliver an event to the manager. If the engine has lost its state, send the manager's join request again, as
        the real manager's socket code does.
        """
        self.on_engine_event(event)
        if isinstance(event, group.EngineDied) and self._join_request is not None:
            self._send_to_engine(engine_ev.ManagerRequest(request=self._join_request))

    def _execute_effect(self, effect: fx.Effect) -> None:
        if isinstance(effect, fx.ToEngine):
            if isinstance(effect.request, group.JoinRequest):
                self._join_request = effect.request
            elif isinstance(effect.request, group.LeaveRequest):
                self._join_request = None
        super()._execute_effect(effect)

    def _multicast(self, data: bytes, events: deque[interface.Event]) -> None:
        """Multicast through Corosync. The call is accepted or refused, or blocks until a stopped Corosync resumes."""
        if not self._is_connected or not self.corosync_process.is_alive:
            return  # The handle is dead, and the engine will be notified of that.
        if self.is_corosync_running:
            events.append(interface.MulticastResult(accepted=self._corosync.multicast(self.id, data)))
            return
        self._wait_for_corosync(self.corosync_process.run_id)
        retry_events: deque[interface.Event] = deque()

        def retry() -> None:
            self._multicast(data, retry_events)
            for event in retry_events:
                self._feed_engine(event)

        self._run_in_process(self.engine_process, retry)


def _translate_event(event: engine_ev.Event) -> interface.Event | None:
    """Convert an event for the built-in engine into the equivalent event for the Corosync engine."""
    match event:
        case engine_ev.ManagerRequest(request=request):
            return interface.ManagerRequest(request=request)
        case engine_ev.ManagerGone(cause=cause):
            return interface.ManagerGone(cause=cause)
        case engine_ev.ManagerRevived():
            return interface.ManagerRevived()
        case engine_ev.TimerFired(name=name):
            return interface.TimerFired(name=name)
        case _:
            return None  # This engine starts and stops with its process.
