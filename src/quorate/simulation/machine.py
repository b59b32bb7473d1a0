"""A whole node in virtual time: engine, manager, supervisor, agents and disk of one machine, driven as the daemons do.

Decided here: nothing about the cluster. This is the driver of `HeartbeatEngine` and `Manager`, with delays and failures
drawn from the world's seed. Faults act on the machine (power), the engine's or the manager's process (kill, stop), its
agents and its disk.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core import scheduler
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.manager.settings.meeting import Meeting
from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.messaging import interface as engine_ev
from quorate.core.messaging import interface as engine_fx
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.model.arbiters import ArbiterAnswer
from quorate.model.engine import group
from quorate.model.entries import Position
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.messages import protocol
from quorate.model.settings.agreed import Agreed

from .ground import Disk, Machine, Running
from .process import MANAGER_FAILURES_MAX, START_NS, Process
from .surroundings import Surroundings

WALL_EPOCH = 1_700_000_000
STALL_NS = 10 * SECOND  # manager_stall_ms
METADATA_OCF = b"""<resource-agent name="Simulated"><version>1.0</version><parameters><parameter name="p" unique="0">
<content type="string"/></parameter></parameters><actions><action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s"/></actions></resource-agent>"""
METADATA_FENCE = b"""<resource-agent name="fence_sim"><parameters><parameter name="port" required="0"><content type="string"/>
</parameter></parameters><actions><action name="on" automatic="0"/><action name="off"/><action name="reboot"/><action name="status"/>
<action name="list"/><action name="monitor"/><action name="metadata"/></actions></resource-agent>"""


class SimulatedNode:
    """One node. `boot`, `power_off`, `kill_manager`, `stop_process` are the faults; the rest runs by itself."""

    def __init__(
        self,
        machine: Machine,
        around: Surroundings,
        engine: EngineConfiguration,
        manager: ManagerConfiguration,
        make_engine: Callable[[EngineConfiguration], HeartbeatEngine] = HeartbeatEngine,
        make_manager: Callable[[ManagerConfiguration], Manager] = Manager,
    ) -> None:
        self.machine = machine
        self.around = around
        self.engine_configuration = engine
        self.manager_configuration = manager
        self._make_engine, self._make_manager = make_engine, make_manager
        self.engine: HeartbeatEngine | None = None
        self.manager: Manager | None = None
        self.engine_process = Process()
        self.manager_process = Process()
        self.departed = False
        self.gave_up = False  # the supervisor: a manager that fails again and again
        self._incarnations = 0
        self.runs_engine = manager.engine
        self._wanted: fx.SwitchEngine | None = None
        self.lacks_engines: set[str] = set()  # that cannot start here
        self.slow_engines: dict[str, int] = {}  # ns that pass until one runs to which all change
        self._engine_ready_at = 0
        self._meeting = Meeting()

    @property
    def processes(self) -> dict[str, Process]:
        return {"engine": self.engine_process, "manager": self.manager_process}

    # ---- power and processes ----------------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        return self.machine.name

    @property
    def takes_heartbeats(self) -> bool:
        """Whether a process has the port of the heartbeats, though it may stand still; else the kernel refuses them."""
        return self.engine_process.alive

    def is_refused(self, peer: NodeId) -> None:
        """This node's kernel hears that a peer's refuses its heartbeats."""
        self._to_manager(ev.FromEngine(event=group.Diagnosis(code="refused", peer=peer, link=None, fields={})))

    def boot(self) -> None:
        if self.machine.is_on or self.unplugged:
            return
        self.machine.power_on()
        self._start_software()

    def start_again(self) -> None:
        """The cluster's software, on a machine that has stayed on since it was stopped."""
        if self.machine.is_on and self.departed:
            for process in self.processes.values():
                process.forget_failures()
            self._start_software()

    @property
    def is_removed(self) -> bool:
        """By its files it is no node of the cluster any more: none of its processes starts (`host/kept_settings`)."""
        agreed = self.machine.disk.settings
        return agreed is not None and agreed.name_of(self.machine.id) is None

    def _start_software(self) -> None:
        self.departed = self.is_removed
        self.gave_up = False
        if self.departed:
            return
        self.runs_engine = self._agreed_engine
        self._start_engine()
        boot = self.machine.boot
        self.around.clock.after(START_NS, lambda: self._start_manager(boot))

    def power_off(self) -> None:
        self.machine.power_off(self.around.clock.now)
        for process in self.processes.values():
            process.alive = False
            process.run += 1
            process.backlog.clear()
            process.timers.clear()
            process.stopped_until = 0
            process.forget_failures()
        self.engine = self.manager = None

    def kill_manager(self) -> None:
        """kill -9: services stay, agents become orphans until the next run ends them; the supervisor starts it
        again."""
        if not self.manager_process.alive:
            return
        self._end(self.manager_process)
        self.manager = None
        self._to_engine(engine_ev.ManagerGone(cause="socket closed"))
        pause = self.manager_process.failed(self.around.clock.now)
        if len(self.manager_process.failed_at) > MANAGER_FAILURES_MAX:
            self._give_up()
            return
        boot = self.machine.boot
        self.around.clock.after(pause, lambda: self._start_manager(boot))
        if self.runs_engine != self._agreed_engine:
            self._change_engine(self._agreed_engine)

    @property
    def _agreed_engine(self) -> str:
        """As this node's files have it."""
        agreed = self.machine.disk.settings
        return agreed.engine if agreed is not None else self.manager_configuration.engine

    def _give_up(self) -> None:
        """The supervisor ends the engine and itself. What runs is left running: the others must fence this node."""
        self.gave_up = True
        self._to_engine(engine_ev.StopRequested(cause="the manager fails again and again"))
        self._end(self.engine_process)
        self.engine = None
        self.around.refuse(self.name)

    def kill_engine(self) -> None:
        if not self.engine_process.alive:
            return
        self._end(self.engine_process)
        self.engine = None
        self.around.refuse(self.name)
        self.hears(group.EngineGone(cause="killed"))
        boot = self.machine.boot
        pause = self.engine_process.failed(self.around.clock.now)
        self.around.clock.after(pause, lambda: self._restart_engine(boot))

    def stop_process(self, which: str, duration: int, is_killable: bool = True) -> None:
        """SIGSTOP for `duration`, then SIGCONT. A manager whose stamp goes stale is reported absent by the engine and
        killed by the supervisor, unless that stands still too; one that cannot be killed is found alive when it wakes."""
        until = self.around.clock.now + duration
        for name, process in self.processes.items():
            if which in (name, "both") and process.alive:
                process.stopped_until = max(process.stopped_until, until)
                run = process.run
                self.around.clock.after(duration, lambda p=process, r=run: self._wake(p, r))  # type: ignore[misc]
                if name == "manager" and which == "manager" and duration > STALL_NS:
                    self.around.clock.after(STALL_NS, lambda r=run: self._guardian(r, is_killable))  # type: ignore[misc]

    def _guardian(self, run: int, is_killable: bool) -> None:
        if self.manager_process.run != run or self.manager_process.stopped_until <= self.around.clock.now:
            return
        if is_killable:
            self.manager_process.stopped_until = 0
            self.kill_manager()
            return
        self._stalled = run
        self._to_engine(engine_ev.ManagerGone(cause="no sign of life"))

    def _end(self, process: Process) -> None:
        process.alive = False
        process.run += 1
        process.backlog.clear()
        process.timers.clear()
        process.stopped_until = 0

    def wake(self, process: Process) -> None:
        """SIGCONT before its time."""
        self._wake(process, process.run)

    def _wake(self, process: Process, run: int) -> None:
        if process.run != run or process.stopped_until > self.around.clock.now:
            return
        process.stopped_until = 0
        if process is self.manager_process and self._stalled == run:
            self._stalled = 0
            self._to_engine(engine_ev.ManagerBack())
        backlog, process.backlog = process.backlog, []
        for action in backlog:
            if process.run == run:
                action()

    def _start_engine(self) -> None:
        self._incarnations += 1
        process = self.engine_process
        process.run += 1
        process.alive = True
        process.started_at = self.around.clock.now
        self.engine = self._make_engine(self.engine_configuration)
        self.engine_incarnation = self.machine.id << 64 | self.machine.boot << 32 | self._incarnations
        started = engine_ev.Started(incarnation=self.engine_incarnation, counter_floor=self.machine.disk.counter)
        self._to_engine(started)

    def _switch_engine(self, wanted: fx.SwitchEngine, run: int) -> None:
        """The same program under another name. The last word counts, and a change ends with the manager that knows of it (`run`)."""
        is_known = self.manager_process.run == run and self.manager_process.alive
        if wanted is self._wanted and is_known and self.runs_engine != wanted.engine:
            self._change_engine(wanted.engine)

    def _change_engine(self, engine: str) -> None:
        self.runs_engine = engine
        boot, late = self.machine.boot, self.slow_engines.get(engine, 0)
        self._engine_ready_at = self.around.clock.now + late
        self.kill_engine()
        self.around.clock.after(late, lambda: self._restart_engine(boot))

    def _restart_engine(self, boot: int) -> None:
        is_here = self.machine.is_on and self.machine.boot == boot and not self.departed and not self.gave_up
        if self.around.clock.now < self._engine_ready_at:
            return  # it is asked again then
        if is_here and not self.engine_process.alive and self.runs_engine not in self.lacks_engines:
            self._start_engine()
            if self.manager is not None:
                self._to_engine(engine_ev.ManagerRequest(request=group.Join(incarnation=self._manager_incarnation)))

    def _start_manager(self, boot: int) -> None:
        machine = self.machine
        if not machine.is_on or machine.boot != boot or self.manager_process.alive or self.departed or self.is_removed:
            return
        self._incarnations += 1
        process = self.manager_process
        process.run += 1
        process.alive = True
        process.started_at = self.around.clock.now
        for running in list(machine.agents.values()):  # the ledger: orphans are ended first
            if self.ends_orphans:
                del machine.agents[running.key]
        self._manager_incarnation = machine.boot * 1000 + self._incarnations
        disk = machine.disk
        self.manager = self._make_manager(self._at_start(disk))
        self._meeting = Meeting()
        self._wall_told = 0
        stored = ev.StoredState(
            promised=disk.promised,
            position=max(disk.position, Position(disk.lineage, 0)),
            cib=disk.cib,
            journal=tuple(disk.journal),
            base=disk.position,
            dirty=disk.dirty,
            forked=disk.forked,
        )
        self._to_manager(
            ev.Started(
                boot_id=machine.boot_id,
                incarnation=self._manager_incarnation,
                stored=stored,
                wall=self._wall(),
                facts=machine.facts,
                alert_records=tuple(machine.disk.alerts),
            )
        )

    _manager_incarnation = 0
    _wall_told = 0
    _stalled = 0  # the run of the manager that the engine holds for absent because of its stamp
    unplugged = False
    engine_incarnation = 0
    ends_orphans = True  # as the ledger has it

    ahead_s = 0  # its clock, of the others'

    def _wall(self) -> int:
        return WALL_EPOCH + self.ahead_s + self.around.clock.now // SECOND

    # ---- the engine's driver ---------------------------------------------------------------------

    def _guarded(self, process: Process, action: Callable[[], None]) -> None:
        """Run now, or when the process wakes, or never if it is dead."""
        if not process.alive:
            return
        if process.stopped_until > self.around.clock.now:
            process.backlog.append(action)
            return
        action()

    def _to_engine(self, event: engine_ev.Event) -> None:
        def run() -> None:
            if self.engine is not None:
                self._engine_effects(self.engine.handle(event, self.around.clock.now))

        self._guarded(self.engine_process, run)

    def receive(self, event: engine_ev.PacketReceived) -> None:
        """A packet from the wire (authenticated)."""
        if self.engine_process.stopped_until > self.around.clock.now and len(self.engine_process.backlog) > 2_000:
            return  # the socket's buffer is full
        self._to_engine(event)

    def _engine_effects(self, effects: list[engine_fx.Effect]) -> None:
        clock = self.around.clock
        process = self.engine_process
        for effect in effects:
            match effect:
                case engine_fx.SendPacket():
                    self.around.send(self.name, effect.link, effect.peers, effect.packet)
                case engine_fx.SetTimer():
                    process.timers[effect.name] = effect.at
                    run = process.run
                    clock.after(
                        max(0, effect.at - clock.now),
                        lambda name=effect.name, at=effect.at, run=run: self._engine_timer(name, at, run),  # type: ignore[misc]
                    )
                case engine_fx.CancelTimer():
                    process.timers.pop(effect.name, None)
                case engine_fx.ToManager():
                    event, run = effect.event, self.manager_process.run
                    clock.after(50_000, lambda event=event, run=run: self._hears(event, run))  # type: ignore[misc]
                case engine_fx.StoreCounter():
                    self.machine.disk.counter = max(self.machine.disk.counter, effect.value)
                case engine_fx.EngineReport():
                    pass

    def _hears(self, event: group.EngineEvent, run: int) -> None:
        """The manager's end of the socket: what was for a former manager is gone with it; an engine that says that it has
        lost everything is joined again."""
        if self.manager_process.run != run:
            return
        self.hears(event)
        if isinstance(event, group.EngineGone):
            self._to_engine(engine_ev.ManagerRequest(request=group.Join(incarnation=self._manager_incarnation)))

    def _engine_timer(self, name: str, at: int, run: int) -> None:
        process = self.engine_process
        if process.run != run or process.timers.get(name) != at:
            return
        if process.stopped_until > self.around.clock.now:
            process.backlog.append(lambda: self._engine_timer(name, at, run))
            return
        del process.timers[name]
        self._to_engine(engine_ev.TimerFired(name=name))

    # ---- the manager's driver --------------------------------------------------------------------

    def hears(self, event: group.EngineEvent) -> None:
        """The manager, from its engine."""
        for each in self._meeting.hear(event, self.around.clock.now):
            self._to_manager(ev.FromEngine(event=each))

    def _meet(self, until: int) -> None:
        """All change their engine."""
        meeting, clock = self._meeting, self.around.clock
        meeting.begin([node for _, node, _ in self.manager_configuration.nodes], until)

        def over() -> None:
            if meeting is self._meeting and meeting.until and clock.now >= meeting.until:
                for event in meeting.over():
                    self._to_manager(ev.FromEngine(event=event))

        clock.after(max(0, until - clock.now), over)

    def _to_manager(self, event: ev.Outer) -> None:
        def run() -> None:
            manager = self.manager
            if manager is None:
                return
            now = self.around.clock.now
            wall = self._wall()
            if wall != self._wall_told:
                self._wall_told = wall
                self._manager_effects(manager.handle(ev.WallClock(wall=wall), now))
            effects = manager.handle(event, now)
            if effects:
                self._manager_effects(effects)

        self._guarded(self.manager_process, run)

    def ask(self, client: int, request: protocol.Request) -> None:
        self._to_manager(ev.Asked(client=client, uid=0, user="root", request=request))

    def ask_to_stop(self) -> None:
        self._to_manager(ev.StopAsked())

    def _later(self, delay: int, event: ev.Event) -> None:
        run = self.manager_process.run
        self.around.clock.after(delay, lambda: self._to_manager(event) if self.manager_process.run == run else None)

    def _manager_effects(self, effects: list[fx.Effect]) -> None:
        for effect in effects:
            self.around.observe(self.name, effect)
            if not self.manager_process.alive:
                return
            self._manager_effect(effect)

    def _manager_effect(self, effect: fx.Effect) -> None:
        clock = self.around.clock
        process = self.manager_process
        match effect:
            case fx.SetTimer():
                process.timers[effect.name] = effect.at
                run = process.run
                clock.after(max(0, effect.at - clock.now), lambda: self._manager_timer(effect.name, effect.at, run))
            case fx.CancelTimer():
                process.timers.pop(effect.name, None)
            case fx.ToEngine():
                request = effect.request
                run = self.engine_process.run
                clock.after(
                    50_000,
                    lambda: (
                        self._to_engine(engine_ev.ManagerRequest(request=request))
                        if self.engine_process.run == run
                        else None
                    ),
                )
            case fx.SaveState() | fx.SavePromise() | fx.AppendJournal():
                self._save(effect)
            case fx.SaveFork():
                self.machine.disk.forks[effect.name] = effect.cib.serialize()
            case fx.SaveSettings():
                self._keep_settings(effect.agreed)
                self.manager_configuration = msgspec.structs.replace(self.manager_configuration, passed=effect.passed)
            case fx.SwitchEngine():
                run, self._wanted = process.run, effect
                self.machine.disk.between = effect.between
                self._meet(effect.meet_by)
                clock.after(max(0, effect.at - clock.now), lambda: self._switch_engine(effect, run))
            case fx.SaveFacts():
                self.machine.facts = effect.data
            case fx.RunAgent():
                self._run_agent(effect)
            case fx.RunFenceAgent():
                self._run_fence_agent(effect)
            case fx.KillAgent():
                self._kill_agent(effect.key)
            case fx.LoadMetadata():
                xml = METADATA_FENCE if effect.agent.startswith("stonith") else METADATA_OCF
                self._later(5 * MILLISECOND, ev.MetadataLoaded(agent=effect.agent, xml=xml))
            case fx.KeepAlert():
                if effect.replaces:
                    self.machine.disk.alerts.clear()
                self.machine.disk.alerts.append(effect.record)
            case fx.RunAlert():
                self._later(20 * MILLISECOND, ev.AlertExited(key=effect.key, rc=0))
            case fx.RunScheduler():
                self._schedule(effect)
            case fx.Answer():
                self.around.answered(self.name, effect.client, effect.answer)
            case fx.AskArbiter():
                self._ask_arbiter(effect)
            case fx.StopNode():
                self._stop_node(effect)
            case fx.Report() | fx.Log():
                pass

    def _at_start(self, disk: Disk) -> ManagerConfiguration:
        """As the daemon reads it from the node's files."""
        known = self.manager_configuration
        is_written = disk.settings is not None and known.file is not None and known.file.says_the_same(disk.settings)
        return msgspec.structs.replace(known, is_file_written=is_written, between=disk.between)

    def _keep_settings(self, agreed: Agreed) -> None:
        """For the next start; the file follows, unless somebody has edited it."""
        file, former = self.manager_configuration, self.machine.disk.settings
        self.machine.disk.settings = agreed
        if file.file is not None and (former is None or file.file.says_the_same(former)):
            self.manager_configuration = msgspec.structs.replace(file.under(agreed), file=agreed.bare)

    def _manager_timer(self, name: str, at: int, run: int) -> None:
        process = self.manager_process
        if process.run != run or process.timers.get(name) != at:
            return
        if process.stopped_until > self.around.clock.now:
            process.backlog.append(lambda: self._manager_timer(name, at, run))
            return
        del process.timers[name]
        self._to_manager(ev.TimerFired(name=name))

    def _ask_arbiter(self, effect: fx.AskArbiter) -> None:
        run = self.manager_process.run

        def answered(answer: ArbiterAnswer) -> None:
            if self.manager_process.run == run:
                self._to_manager(ev.ArbiterAnswered(answer=answer))

        self.around.ask_arbiter(self.name, effect.question, answered)

    def _stop_node(self, effect: fx.StopNode) -> None:
        if effect.how == "exit":
            self.kill_manager()
        elif effect.how == "left":
            self.departed = True
            self.machine.knows_all = False
            self._end(self.manager_process)
            self.manager = None
            self._to_engine(engine_ev.StopRequested(cause="left"))
            self._end(self.engine_process)
            self.engine = None
        else:
            self.power_off()
            if effect.how == "reboot":
                self.around.clock.after(8 * SECOND, self.boot)

    # ---- disk ------------------------------------------------------------------------------------

    def _save(self, effect: fx.SaveState | fx.SavePromise | fx.AppendJournal) -> None:
        """Durable after a moment, in the order of asking (one thread writes); a crash before that loses it."""
        data = effect.document() if isinstance(effect, fx.SaveState) else b""
        run, boot = self.manager_process.run, self.machine.boot
        clock, disk = self.around.clock, self.machine.disk
        disk.busy_until = max(disk.busy_until, clock.now + self.around.between(*disk.delay_ns))
        clock.after(disk.busy_until - clock.now, lambda: self._saved(effect, data, run, boot))

    def _saved(
        self, effect: fx.SaveState | fx.SavePromise | fx.AppendJournal, data: bytes, run: int, boot: int
    ) -> None:
        machine = self.machine
        if not machine.is_on or machine.boot != boot:
            return
        is_over = self.manager_process.run != run or not self.manager_process.alive
        if is_over and not self.departed:
            return  # one that leaves sees its last writes through
        disk = machine.disk
        if disk.is_full:
            self._to_manager(ev.Saved(key=effect.key, error="no space left on device"))
            return
        match effect:
            case fx.SaveState():
                disk.promised, disk.position, disk.cib = effect.promised, effect.position, data
                disk.journal = [record for record in disk.journal if record[0] > effect.position]
            case fx.SavePromise():
                disk.promised = max(disk.promised, effect.promised)
                disk.lineage = max(disk.lineage, effect.lineage)
                disk.dirty, disk.forked = effect.dirty, effect.forked
            case fx.AppendJournal():
                disk.journal.extend(effect.records)
        self._to_manager(ev.Saved(key=effect.key))

    # ---- scheduler, agents -----------------------------------------------------------------------

    def _schedule(self, effect: fx.RunScheduler) -> None:
        import lxml.etree as etree

        root = etree.fromstring(effect.cib.serialize())
        result = scheduler.schedule(root, self._wall())
        self._later(
            self.around.between(5 * MILLISECOND, 60 * MILLISECOND), ev.Scheduled(key=effect.key, graph=result.graph)
        )

    def _run_agent(self, effect: fx.RunAgent) -> None:
        """An action takes some time; a start is true from somewhere within, a stop at its end."""
        around, machine = self.around, self.machine
        now = around.clock.now
        slow = around.chance(around.faults.slow)
        fails = around.chance(around.faults.fail) and effect.operation != "monitor"
        duration = (
            effect.timeout_ms * MILLISECOND + SECOND if slow else around.between(5 * MILLISECOND, 300 * MILLISECOND)
        )
        if around.faults.long_starts and effect.operation == "start" and not slow:
            duration = around.between(2 * SECOND, 12 * SECOND)
        running = Running(
            key=effect.key,
            resource=effect.resource,
            operation=effect.operation,
            began_at=now,
            manager_run=self.manager_process.run,
        )
        machine.agents[effect.key] = running
        boot = machine.boot
        if effect.operation in ("start", "promote") and not (fails and around.chance(0.5)):
            around.clock.after(
                around.between(0, min(duration, effect.timeout_ms * MILLISECOND)),
                lambda: self._becomes_active(running, boot),
            )
        timeout = effect.timeout_ms * MILLISECOND
        around.clock.after(
            min(duration, timeout),
            lambda: self._agent_ends(effect, running, boot, fails=fails, timed_out=duration > timeout),
        )

    def _is_current(self, running: Running, boot: int) -> bool:
        return self.machine.is_on and self.machine.boot == boot and self.machine.agents.get(running.key) is running

    def _becomes_active(self, running: Running, boot: int) -> None:
        if self._is_current(running, boot):
            self.around.ground.activate(self.machine, running.resource, self.around.clock.now)

    def _agent_ends(self, effect: fx.RunAgent, running: Running, boot: int, *, fails: bool, timed_out: bool) -> None:
        if not self._is_current(running, boot):
            return
        machine = self.machine
        del machine.agents[running.key]
        active = effect.resource in machine.services
        rc = 0
        if effect.operation in ("start", "promote"):
            if not fails and not timed_out:
                self.around.ground.activate(machine, effect.resource, self.around.clock.now)
            rc = 1 if fails or timed_out else 0
        elif effect.operation == "stop":
            if not fails and not timed_out:
                self.around.ground.deactivate(machine, effect.resource)
            rc = 1 if fails or timed_out else 0
        elif effect.operation == "monitor":
            rc = 0 if active else 7
        exited = ev.AgentExited(
            key=effect.key,
            rc=rc,
            timed_out=timed_out,
            started_at=self._wall(),
            execution_ms=(self.around.clock.now - running.began_at) // MILLISECOND,
        )
        if self.manager_process.run == running.manager_run:
            self._to_manager(exited)

    def _kill_agent(self, key: str) -> None:
        running = self.machine.agents.pop(key, None)
        if running is not None:
            self._later(MILLISECOND, ev.AgentExited(key=key, rc=1, killed=True))

    def _run_fence_agent(self, effect: fx.RunFenceAgent) -> None:
        run = self.manager_process.run

        def done(rc: int) -> None:
            if self.manager_process.run == run:
                late, output = rc == 124, self._printed(effect)
                self._to_manager(
                    ev.AgentExited(key=effect.key, rc=1 if late else rc, timed_out=late, output=output, started_at=self._wall())
                )

        self.around.fence(self.name, effect, done)

    def _printed(self, effect: fx.RunFenceAgent) -> str:
        """By a fence agent, on standard output."""
        return ""
