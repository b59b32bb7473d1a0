"""The power and the processes of a simulated node. The processes start, exit and hang as under the real supervisor.

A node has two processes: the engine (membership and messaging) and the manager. `SimulatedNode` adds the behaviour of
the manager process, and its subclasses in `engines` add the engine. The feeder is the process that feeds the watchdog.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.messaging import interface as engine_ev
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND

from .agent_runner import AgentCluster
from .ground_truth import MANAGER_FAILURES_MAX, PROCESS_START_NS, SimulatedMachine, SimulatedProcess

# the `manager_stall_ms` setting: a manager that is silent for this long counts as hung
MANAGER_STALL_NS = 10 * SECOND
ENGINE_HANDOVER_NS = 50 * MILLISECOND  # the time until a waiting replacement engine has taken over


class SupervisorEnvironment(AgentCluster, Protocol):
    """The interface that the processes of a node need from their cluster."""

    def refuse_heartbeats(self, node: str) -> None: ...


class SimulatedSupervisor:
    """Starts and restarts the engine and the manager of one machine. Faults call its methods to control power and
    processes.
    """

    is_unplugged = False  # the power cord is out, so the machine does not boot
    _manager_incarnation = 0  # the number with which the current manager process joins the engine
    _member_count = 0  # the size of the last view that a manager has received
    _stalled_run = 0  # the `run_id` of a hung manager that the engine has reported as absent, or 0

    def __init__(
        self, machine: SimulatedMachine, environment: SupervisorEnvironment, manager: ManagerConfiguration
    ) -> None:
        self.machine = machine
        self.environment = environment  # the simulated cluster, as far as the node needs it
        self.manager_configuration = manager
        self.manager: Manager | None = None
        self.engine_process = SimulatedProcess()
        self.manager_process = SimulatedProcess()
        self.has_departed = False  # the cluster software has left the cluster and exited
        self.has_given_up = False  # the supervisor has given up on a manager that keeps failing
        self.engine_name = manager.engine  # the name of the engine that runs now
        self._requested_switch: fx.SwitchEngine | None = None
        self.missing_engines: set[str] = set()  # engines that cannot start here
        self.engine_start_delays_ns: dict[str, int] = {}  # by engine name; they apply during an engine switch
        self._engine_ready_at = 0

    @property
    def processes(self) -> dict[str, SimulatedProcess]:
        return {"engine": self.engine_process, "manager": self.manager_process}

    @property
    def name(self) -> str:
        return self.machine.name

    @property
    def id(self) -> int:
        return self.machine.id

    @property
    def now(self) -> int:
        """The node's BOOTTIME. It equals simulation time, unless the clock was stopped during a pause."""
        machine, now = self.machine, self.environment.world.now
        return machine.clock(now) if machine.clock_lag else now

    @property
    def is_paused(self) -> bool:
        """Whether the whole machine is paused. Then none of its processes can be killed."""
        return self.environment.world.now < self.machine.paused_until

    @property
    def accepts_heartbeats(self) -> bool:
        """Whether a process, even a suspended one, holds the heartbeat port. Otherwise the kernel refuses heartbeats."""
        return self.engine_process.is_alive

    def boot(self) -> None:
        if self.machine.is_on or self.is_unplugged:
            return
        self.machine.power_on()
        self._start_software()

    def start_software(self) -> None:
        """Restart the cluster processes on a machine that has stayed on. Its services may still be running."""
        if self.machine.is_on and (self.has_departed or self.has_given_up) and not self.is_removed:
            for process in self.processes.values():
                process.forget_failures()
            self._start_software()

    @property
    def is_removed(self) -> bool:
        """Whether the node's own files say that it was removed from the cluster.

        Then none of its processes starts (`host/state/kept_settings`).
        """
        agreed_settings = self.machine.disk.settings
        return agreed_settings is not None and agreed_settings.name_of(self.machine.id) is None

    def _start_software(self) -> None:
        self.has_departed = self.is_removed or self.machine.disk.has_removal_mark
        self.has_given_up = False
        self._member_count = 0
        if self.has_departed:
            return
        self.engine_name = self._agreed_engine
        self._start_engine()
        boot = self.machine.boot_count
        self.environment.world.after(PROCESS_START_NS, lambda: self._start_manager(boot))

    def power_off(self) -> None:
        was_on = self.machine.is_on
        self.machine.power_off(self.environment.world.now)
        for process in self.processes.values():
            process.terminate()
            process.forget_failures()
        self.manager = None
        self._terminate_feeder(disarms=True)
        self._on_engine_power_lost()
        if was_on:
            self._close_remote_connections()
            self.environment.notify(lambda observer: observer.on_power_lost(self.name))

    def kill_manager(self) -> None:
        """Kill the manager (kill -9). The supervisor restarts it.

        Services keep running. Agents become orphans until the next manager kills them.
        """
        if not self.manager_process.is_alive or self.is_paused:
            return
        self._terminate_process(self.manager_process)
        self.manager = None
        self._send_to_engine(engine_ev.ManagerGone(cause="socket closed"))
        delay = self.manager_process.record_failure(self.environment.world.now)
        if len(self.manager_process.failure_times) > MANAGER_FAILURES_MAX and self._member_count != 1:
            self._give_up()
            return
        boot = self.machine.boot_count
        self.environment.world.after(delay, lambda: self._start_manager(boot))
        if self.engine_name != self._agreed_engine:
            self._change_engine(self._agreed_engine)

    @property
    def _agreed_engine(self) -> str:
        """The engine that this node's files name."""
        agreed_settings = self.machine.disk.settings
        return agreed_settings.engine if agreed_settings is not None else self.manager_configuration.engine

    def _give_up(self) -> None:
        """Stop the engine and the supervisor. Services keep running, so the other nodes must fence this one."""
        self.has_given_up = True
        self._send_to_engine(engine_ev.StopRequested(cause="the manager fails again and again"))
        self._terminate_process(self.engine_process)
        self._terminate_feeder(disarms=False)
        self.environment.refuse_heartbeats(self.name)

    def kill_engine(self) -> None:
        if not self.engine_process.is_alive or self.is_paused:
            return
        self._terminate_process(self.engine_process)
        self.environment.refuse_heartbeats(self.name)
        self.on_engine_event(group.EngineDied(cause="killed"))
        boot = self.machine.boot_count
        delay = self.engine_process.record_failure(self.environment.world.now)
        self.environment.world.after(delay, lambda: self._restart_engine(boot))

    def replace_engine(self) -> None:
        """Replace the engine as `quorate reload` does. The new engine is ready when the old one leaves."""
        if not self.engine_process.is_alive:
            return
        self._send_to_engine(engine_ev.StopRequested(cause="replaced"))
        self._terminate_process(self.engine_process)
        self.deliver(ev.FromEngine(event=group.EngineDied(cause="replaced")))
        boot = self.machine.boot_count
        self.environment.world.after(ENGINE_HANDOVER_NS, lambda: self._restart_engine(boot))

    def replace_manager(self) -> None:
        """Replace the manager as `quorate reload` does."""
        if not self.manager_process.is_alive:
            return
        self._terminate_process(self.manager_process)
        self.manager = None
        self._send_to_engine(engine_ev.ManagerGone(cause="replaced"))
        boot = self.machine.boot_count
        self.environment.world.after(PROCESS_START_NS, lambda: self._start_manager(boot))

    def stop_process(self, process_name: str, duration: int, is_killable: bool = True) -> None:
        """Send SIGSTOP to "engine", "manager" or "both", and SIGCONT after `duration`.

        If only the manager is stopped, its liveness timestamp goes stale after `MANAGER_STALL_NS`. The supervisor then
        kills it. If it cannot be killed, the engine reports it absent, and finds it alive again when it resumes.
        """
        until = self.environment.world.now + duration
        for name, process in self.processes.items():
            if process_name in (name, "both") and process.is_alive:
                process.stopped_until = max(process.stopped_until, until)
                run = process.run_id
                self.environment.world.after(duration, lambda p=process, r=run: self._wake(p, r))  # type: ignore[misc]
                if name == "manager" and process_name == "manager" and duration > MANAGER_STALL_NS:
                    self.environment.world.after(
                        MANAGER_STALL_NS,
                        lambda r=run: self._on_manager_stalled(r, is_killable),  # type: ignore[misc]
                    )

    def _on_manager_stalled(self, run: int, is_killable: bool) -> None:
        if self.manager_process.run_id != run or self.manager_process.stopped_until <= self.environment.world.now:
            return
        if is_killable:
            self.manager_process.stopped_until = 0
            self.kill_manager()
            return
        self._stalled_run = run
        self._send_to_engine(engine_ev.ManagerGone(cause="no sign of life"))

    def _terminate_process(self, process: SimulatedProcess) -> None:
        process.terminate()
        if process is self.manager_process:
            self._close_remote_connections()

    def resume_process(self, process: SimulatedProcess) -> None:
        """Send SIGCONT early."""
        self._wake(process, process.run_id)

    def _wake(self, process: SimulatedProcess, run: int) -> None:
        if process.run_id != run or process.stopped_until > self.environment.world.now:
            return
        process.stopped_until = 0
        if process is self.manager_process and self._stalled_run == run:
            self._stalled_run = 0
            self._send_to_engine(engine_ev.ManagerRevived())
        backlog, process.backlog = process.backlog, []
        for action in backlog:
            if process.run_id == run:
                action()

    def _switch_engine(self, request: fx.SwitchEngine, run: int) -> None:
        """Switch between Corosync and quorate's own engine. The simulation just restarts its engine under the new name.

        Only the latest request counts, and a request is void once the manager that made it (`run`) has exited.
        """
        is_requester_alive = self.manager_process.run_id == run and self.manager_process.is_alive
        if request is self._requested_switch and is_requester_alive and self.engine_name != request.engine:
            self._change_engine(request.engine)

    def _change_engine(self, engine: str) -> None:
        self.engine_name = engine
        boot, start_delay = self.machine.boot_count, self.engine_start_delays_ns.get(engine, 0)
        self._engine_ready_at = self.environment.world.now + start_delay
        self.kill_engine()
        self.environment.world.after(start_delay, lambda: self._restart_engine(boot))

    def _restart_engine(self, boot: int) -> None:
        is_up = (
            self.machine.is_on and self.machine.boot_count == boot and not self.has_departed and not self.has_given_up
        )
        if self.environment.world.now < self._engine_ready_at:
            return  # another call is scheduled for that time
        if is_up and not self.engine_process.is_alive and self.engine_name not in self.missing_engines:
            self._start_engine()
            if self.manager is not None:
                self._send_to_engine(
                    engine_ev.ManagerRequest(request=group.JoinRequest(incarnation=self._manager_incarnation))
                )

    def _start_manager(self, boot: int) -> None:
        raise NotImplementedError

    def _close_remote_connections(self) -> None:
        raise NotImplementedError

    def _terminate_feeder(self, *, disarms: bool) -> None:
        raise NotImplementedError

    def on_engine_event(self, event: group.EngineEvent) -> None:
        raise NotImplementedError

    def deliver(self, event: ev.Outer) -> None:
        raise NotImplementedError

    def _start_engine(self) -> None:
        """Start the engine's process. A subclass starts the engine in it."""
        process = self.engine_process
        process.run_id += 1
        process.is_alive = True
        process.started_at = self.environment.world.now

    def _send_to_engine(self, event: engine_ev.Event) -> None:
        raise NotImplementedError

    def _on_engine_power_lost(self) -> None:
        raise NotImplementedError

    def _run_in_process(self, process: SimulatedProcess, action: Callable[[], None]) -> None:
        """Run `action` now, or when the process resumes, or never if the process is dead."""
        if not process.is_alive:
            return
        if process.stopped_until > self.environment.world.now:
            process.backlog.append(action)
            return
        action()

    def _on_engine_timer(self, name: str, at: int, run: int) -> None:
        process = self.engine_process
        if process.run_id != run or process.timers.get(name) != at:
            return
        if process.stopped_until > self.environment.world.now:
            process.backlog.append(lambda: self._on_engine_timer(name, at, run))
            return
        if self.machine.clock_lag and self.now < at:
            self.environment.world.after(at - self.now, lambda: self._on_engine_timer(name, at, run))
            return
        del process.timers[name]
        self._send_to_engine(engine_ev.TimerFired(name=name))
