"""A simulated node: the supervisor, the manager and the disk of one machine, driven as the daemons drive them.

The node decides nothing about the cluster. A subclass in `engines` adds the engine, and `SimulatedRunner` runs the agents.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

import msgspec
from lxml import etree

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core import scheduler
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.manager.settings.meeting import Meeting
from quorate.core.messaging import interface as engine_ev
from quorate.model.arbiters import ArbiterAnswer, Question
from quorate.model.cib import status
from quorate.model.engine import group
from quorate.model.entries import Position
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.messages import protocol
from quorate.model.settings.agreed import Agreed

from .agent_runner import AgentNode, AgentSurroundings, SimulatedRunner
from .ground_truth import MANAGER_FAILURES_MAX, START_NS, SimulatedDisk, SimulatedMachine, SimulatedProcess
from .network import Network

WALL_EPOCH = 1_700_000_000
STALL_NS = 10 * SECOND  # manager_stall_ms
AGENT_CLIENT = 2  # the connection over which agents ask their manager
NEXT_ENGINE_NS = 50 * MILLISECOND  # until an engine that waits has taken over


class Surroundings(AgentSurroundings, Protocol):
    """What a node needs of its cluster."""

    network: Network

    def runner_for(self, node: AgentNode) -> SimulatedRunner: ...
    def observe(self, node: str, effect: fx.Effect) -> None: ...
    def fence(self, by: str, effect: fx.RunFenceAgent, done: Callable[[int], None]) -> None: ...
    def listed(self, device: str) -> str: ...
    def ask_arbiter(self, node: str, question: Question, answered: Callable[[ArbiterAnswer], None]) -> None: ...
    def new_request(self, purpose: str) -> tuple[int, str]: ...
    def answered(self, answer: protocol.Answer) -> None: ...
    def refuse(self, node: str) -> None: ...
    def reach(self, node: SimulatedNode, effect: fx.CallRemote | fx.ToRemote | fx.HangUp) -> None: ...
    def hang_up(self, node: SimulatedNode) -> None: ...


class SimulatedNode:
    """One node of a simulated cluster. It runs by itself after `boot`. The faults call its methods for power and processes."""

    unplugged = False  # it does not boot
    ahead_s = 0  # by how much its clock is ahead of the others
    plans = 0  # how often its manager has run the scheduler
    ends_orphans = True  # a new manager kills the agents of the former one
    _manager_incarnation = 0
    _wall_told = 0
    _stalled = 0  # the run of the manager that the engine holds for absent because of its stamp

    def __init__(self, machine: SimulatedMachine, around: Surroundings, manager: ManagerConfiguration) -> None:
        self.machine = machine
        self.around = around
        self.manager_configuration = manager
        self.make_manager: Callable[[ManagerConfiguration], Manager] = Manager
        self.runner = around.runner_for(self)
        self.manager: Manager | None = None
        self.engine_process = SimulatedProcess()
        self.manager_process = SimulatedProcess()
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
    def processes(self) -> dict[str, SimulatedProcess]:
        return {"engine": self.engine_process, "manager": self.manager_process}

    # ---- power and processes ----------------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        return self.machine.name

    @property
    def id(self) -> int:
        return self.machine.id

    @property
    def wall(self) -> int:
        """The time of its clock, in seconds since 1970."""
        return WALL_EPOCH + self.ahead_s + self.around.world.now // SECOND

    @property
    def takes_heartbeats(self) -> bool:
        """Whether a process has the port of the heartbeats, though it may stand still; else the kernel refuses them."""
        return self.engine_process.alive

    def is_refused(self, peer: NodeId) -> None:
        """Tells the manager that a peer's kernel refuses the heartbeats."""
        self.learns(ev.FromEngine(event=group.Diagnosis(code="refused", peer=peer, link=None, fields={})))

    def boot(self) -> None:
        if self.machine.is_on or self.unplugged:
            return
        self.machine.power_on()
        self._start_software()

    def start_software(self) -> None:
        """Starts the cluster's processes again on a machine that has stayed on. Its services may still run."""
        if self.machine.is_on and (self.departed or self.gave_up) and not self.is_removed:
            for process in self.processes.values():
                process.forget_failures()
            self._start_software()

    @property
    def is_removed(self) -> bool:
        """Whether its own files say that it is no node of the cluster any more.

        Then none of its processes starts (`host/kept_settings`).
        """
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
        self.around.world.after(START_NS, lambda: self._start_manager(boot))

    def power_off(self) -> None:
        was_on = self.machine.is_on
        self.machine.power_off(self.around.world.now)
        for process in self.processes.values():
            process.alive = False
            process.run += 1
            process.backlog.clear()
            process.timers.clear()
            process.stopped_until = 0
            process.forget_failures()
        self.manager = None
        self._engine_loses_power()
        if was_on:
            self.around.hang_up(self)
            self.around.notify(lambda observer: observer.lost_power(self.name))

    def kill_manager(self) -> None:
        """kill -9: services stay, agents become orphans until the next run ends them; the supervisor starts it
        again."""
        if not self.manager_process.alive:
            return
        self._end(self.manager_process)
        self.manager = None
        self._to_engine(engine_ev.ManagerGone(cause="socket closed"))
        pause = self.manager_process.failed(self.around.world.now)
        if len(self.manager_process.failed_at) > MANAGER_FAILURES_MAX:
            self._give_up()
            return
        boot = self.machine.boot
        self.around.world.after(pause, lambda: self._start_manager(boot))
        if self.runs_engine != self._agreed_engine:
            self._change_engine(self._agreed_engine)

    @property
    def _agreed_engine(self) -> str:
        """The engine that this node's files name."""
        agreed = self.machine.disk.settings
        return agreed.engine if agreed is not None else self.manager_configuration.engine

    def _give_up(self) -> None:
        """The supervisor ends the engine and itself. What runs is left running: the others must fence this node."""
        self.gave_up = True
        self._to_engine(engine_ev.StopRequested(cause="the manager fails again and again"))
        self._end(self.engine_process)
        self.around.refuse(self.name)

    def kill_engine(self) -> None:
        if not self.engine_process.alive:
            return
        self._end(self.engine_process)
        self.around.refuse(self.name)
        self.hears(group.EngineGone(cause="killed"))
        boot = self.machine.boot
        pause = self.engine_process.failed(self.around.world.now)
        self.around.world.after(pause, lambda: self._restart_engine(boot))

    def replace_engine(self) -> None:
        """Replaces the engine as `quorate reload` does: the next one is ready when the former one says good-bye."""
        if not self.engine_process.alive:
            return
        self._to_engine(engine_ev.StopRequested(cause="replaced"))
        self._end(self.engine_process)
        self.learns(ev.FromEngine(event=group.EngineGone(cause="replaced")))
        boot = self.machine.boot
        self.around.world.after(NEXT_ENGINE_NS, lambda: self._restart_engine(boot))

    def replace_manager(self) -> None:
        """Replaces the manager as `quorate reload` does."""
        if not self.manager_process.alive:
            return
        self._end(self.manager_process)
        self.manager = None
        self._to_engine(engine_ev.ManagerGone(cause="replaced"))
        boot = self.machine.boot
        self.around.world.after(START_NS, lambda: self._start_manager(boot))

    def stop_process(self, which: str, duration: int, is_killable: bool = True) -> None:
        """SIGSTOP for `duration`, then SIGCONT. A manager whose stamp goes stale is reported absent by the engine and
        killed by the supervisor, unless that stands still too; one that cannot be killed is found alive when it wakes."""
        until = self.around.world.now + duration
        for name, process in self.processes.items():
            if which in (name, "both") and process.alive:
                process.stopped_until = max(process.stopped_until, until)
                run = process.run
                self.around.world.after(duration, lambda p=process, r=run: self._wake(p, r))  # type: ignore[misc]
                if name == "manager" and which == "manager" and duration > STALL_NS:
                    self.around.world.after(STALL_NS, lambda r=run: self._guardian(r, is_killable))  # type: ignore[misc]

    def _guardian(self, run: int, is_killable: bool) -> None:
        if self.manager_process.run != run or self.manager_process.stopped_until <= self.around.world.now:
            return
        if is_killable:
            self.manager_process.stopped_until = 0
            self.kill_manager()
            return
        self._stalled = run
        self._to_engine(engine_ev.ManagerGone(cause="no sign of life"))

    def _end(self, process: SimulatedProcess) -> None:
        process.alive = False
        process.run += 1
        process.backlog.clear()
        process.timers.clear()
        process.stopped_until = 0
        if process is self.manager_process:
            self.around.hang_up(self)

    def wake(self, process: SimulatedProcess) -> None:
        """SIGCONT before its time."""
        self._wake(process, process.run)

    def _wake(self, process: SimulatedProcess, run: int) -> None:
        if process.run != run or process.stopped_until > self.around.world.now:
            return
        process.stopped_until = 0
        if process is self.manager_process and self._stalled == run:
            self._stalled = 0
            self._to_engine(engine_ev.ManagerBack())
        backlog, process.backlog = process.backlog, []
        for action in backlog:
            if process.run == run:
                action()

    def _switch_engine(self, wanted: fx.SwitchEngine, run: int) -> None:
        """The same program under another name. The last word counts, and a change ends with the manager that knows of it (`run`)."""
        is_known = self.manager_process.run == run and self.manager_process.alive
        if wanted is self._wanted and is_known and self.runs_engine != wanted.engine:
            self._change_engine(wanted.engine)

    def _change_engine(self, engine: str) -> None:
        self.runs_engine = engine
        boot, late = self.machine.boot, self.slow_engines.get(engine, 0)
        self._engine_ready_at = self.around.world.now + late
        self.kill_engine()
        self.around.world.after(late, lambda: self._restart_engine(boot))

    def _restart_engine(self, boot: int) -> None:
        is_here = self.machine.is_on and self.machine.boot == boot and not self.departed and not self.gave_up
        if self.around.world.now < self._engine_ready_at:
            return  # it is asked again then
        if is_here and not self.engine_process.alive and self.runs_engine not in self.lacks_engines:
            self._start_engine()
            if self.manager is not None:
                self._to_engine(engine_ev.ManagerRequest(request=group.Join(incarnation=self._manager_incarnation)))

    def _start_manager(self, boot: int) -> None:
        machine = self.machine
        if not machine.is_on or machine.boot != boot or self.manager_process.alive or self.departed:
            return
        if self.ends_orphans:
            self.runner.end_orphans()
        if self.is_removed:
            return
        self._incarnations += 1
        process = self.manager_process
        process.run += 1
        process.alive = True
        process.started_at = self.around.world.now
        self._manager_incarnation = machine.boot * 1000 + self._incarnations
        disk = machine.disk
        self.manager = self.make_manager(self._at_start(disk))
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
        self.learns(
            ev.Started(
                boot_id=machine.boot_id,
                incarnation=self._manager_incarnation,
                stored=stored,
                wall=self.wall,
                facts=machine.facts,
                alert_records=tuple(machine.disk.alerts),
            )
        )

    # ---- the engine's driver ---------------------------------------------------------------------

    def _start_engine(self) -> None:
        """Starts the engine's process. A subclass starts the engine in it."""
        process = self.engine_process
        process.run += 1
        process.alive = True
        process.started_at = self.around.world.now

    def _to_engine(self, event: engine_ev.Event) -> None:
        raise NotImplementedError

    def _engine_loses_power(self) -> None:
        raise NotImplementedError

    def _guarded(self, process: SimulatedProcess, action: Callable[[], None]) -> None:
        """Run now, or when the process wakes, or never if it is dead."""
        if not process.alive:
            return
        if process.stopped_until > self.around.world.now:
            process.backlog.append(action)
            return
        action()

    def _engine_timer(self, name: str, at: int, run: int) -> None:
        process = self.engine_process
        if process.run != run or process.timers.get(name) != at:
            return
        if process.stopped_until > self.around.world.now:
            process.backlog.append(lambda: self._engine_timer(name, at, run))
            return
        del process.timers[name]
        self._to_engine(engine_ev.TimerFired(name=name))

    # ---- the manager's driver --------------------------------------------------------------------

    def hears(self, event: group.EngineEvent) -> None:
        """The manager, from its engine."""
        for each in self._meeting.hear(event, self.around.world.now):
            self.learns(ev.FromEngine(event=each))

    def _meet(self, until: int) -> None:
        """All change their engine."""
        meeting, clock = self._meeting, self.around.world
        meeting.begin([node for _, node, _ in self.manager_configuration.nodes], until)

        def over() -> None:
            if meeting is self._meeting and meeting.until and clock.now >= meeting.until:
                for event in meeting.over():
                    self.learns(ev.FromEngine(event=event))

        clock.after(max(0, until - clock.now), over)

    def learns(self, event: ev.Outer) -> None:
        """Gives an event to the manager, and carries out its effects."""

        def run() -> None:
            manager = self.manager
            if manager is None:
                return
            now = self.around.world.now
            wall = self.wall
            if wall != self._wall_told:
                self._wall_told = wall
                self._manager_effects(manager.handle(ev.WallClock(wall=wall), now))
            effects = manager.handle(event, now)
            if effects:
                self._manager_effects(effects)

        self._guarded(self.manager_process, run)

    def ask(self, client: int, request: protocol.Request) -> None:
        self.learns(ev.Asked(client=client, uid=0, user="root", request=request))

    def ask_to_stop(self) -> None:
        self.learns(ev.StopAsked())

    def look_at_file(self) -> None:
        """Reads quorate.toml, as the manager's driver does every few seconds (`host/manager/following`)."""
        if self.manager_configuration.file is not None:
            self.learns(ev.FileRead(file=self.manager_configuration.file))

    def learns_later(self, delay: int, event: ev.Event) -> None:
        """Gives an event to this run of the manager after a delay."""
        run = self.manager_process.run
        self.around.world.after(delay, lambda: self.learns(event) if self.manager_process.run == run else None)

    def _manager_effects(self, effects: list[fx.Effect]) -> None:
        for effect in effects:
            self.around.observe(self.name, effect)
            if not self.manager_process.alive:
                return
            self._manager_effect(effect)

    def _manager_effect(self, effect: fx.Effect) -> None:
        clock = self.around.world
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
                self.runner.run(effect)
            case fx.RunFenceAgent():
                self._run_fence_agent(effect)
            case fx.KillAgent():
                self.runner.kill(effect.key)
            case fx.LoadMetadata():
                xml = self.around.agents.metadata(effect.agent)
                self.learns_later(5 * MILLISECOND, ev.MetadataLoaded(agent=effect.agent, xml=xml))
            case fx.KeepAlert():
                if effect.replaces:
                    self.machine.disk.alerts.clear()
                self.machine.disk.alerts.append(effect.record)
            case fx.RunAlert():
                self.learns_later(20 * MILLISECOND, ev.AlertExited(key=effect.key, rc=0))
            case fx.RunScheduler():
                self._schedule(effect)
            case fx.Answer():
                self.around.answered(effect.answer)
            case fx.AskArbiter():
                self._ask_arbiter(effect)
            case fx.StopNode():
                self._stop_node(effect)
            case fx.CallRemote() | fx.ToRemote() | fx.HangUp():
                self.around.reach(self, effect)
            case fx.Report() | fx.Log():
                pass

    def _at_start(self, disk: SimulatedDisk) -> ManagerConfiguration:
        """The manager's configuration, as the daemon reads it from the node's files."""
        known = self.manager_configuration
        is_written = disk.settings is not None and known.file is not None and known.file.says_the_same(disk.settings)
        return msgspec.structs.replace(known, is_file_written=is_written, between=disk.between)

    def _keep_settings(self, agreed: Agreed) -> None:
        """Stores the agreed settings for the next start. The file follows, unless somebody has edited it."""
        file, former = self.manager_configuration, self.machine.disk.settings
        self.machine.disk.settings = agreed
        if file.file is not None and (former is None or file.file.says_the_same(former)):
            self.manager_configuration = msgspec.structs.replace(file.under(agreed), file=agreed.bare)

    def _manager_timer(self, name: str, at: int, run: int) -> None:
        process = self.manager_process
        if process.run != run or process.timers.get(name) != at:
            return
        if process.stopped_until > self.around.world.now:
            process.backlog.append(lambda: self._manager_timer(name, at, run))
            return
        del process.timers[name]
        self.learns(ev.TimerFired(name=name))

    def _ask_arbiter(self, effect: fx.AskArbiter) -> None:
        run = self.manager_process.run

        def answered(answer: ArbiterAnswer) -> None:
            if self.manager_process.run == run:
                self.learns(ev.ArbiterAnswered(answer=answer))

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
        else:
            self.around.notify(lambda observer: observer.ended_itself(self.name, effect.cause))
            self.power_off()
            if effect.how == "reboot":
                self.around.world.after(8 * SECOND, self.boot)

    # ---- disk ------------------------------------------------------------------------------------

    def _save(self, effect: fx.SaveState | fx.SavePromise | fx.AppendJournal) -> None:
        """Durable after a moment, in the order of asking (one thread writes); a crash before that loses it."""
        data = effect.document() if isinstance(effect, fx.SaveState) else b""
        run, boot = self.manager_process.run, self.machine.boot
        clock, disk = self.around.world, self.machine.disk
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
            self.learns(ev.Saved(key=effect.key, error="no space left on device"))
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
        self.learns(ev.Saved(key=effect.key))

    # ---- scheduler, agents -----------------------------------------------------------------------

    def _schedule(self, effect: fx.RunScheduler) -> None:
        self.plans += 1
        graph = scheduler.schedule(self._scheduler_input(effect), self.wall).graph
        self.learns_later(self.around.between(5 * MILLISECOND, 60 * MILLISECOND), ev.Scheduled(key=effect.key, graph=graph))

    def _scheduler_input(self, effect: fx.RunScheduler) -> etree._Element:
        """The CIB as the scheduler's worker gets it: serialized, and parsed again."""
        return etree.fromstring(effect.cib.serialize())

    def _run_fence_agent(self, effect: fx.RunFenceAgent) -> None:
        run = self.manager_process.run

        def done(rc: int) -> None:
            if self.manager_process.run == run:
                late, output = rc == 124, self.around.listed(effect.device) if effect.action == "list" else ""
                self.learns(
                    ev.AgentExited(key=effect.key, rc=1 if late else rc, timed_out=late, output=output, started_at=self.wall)
                )

        self.around.fence(self.name, effect, done)

    def give_score(self, effect: fx.RunAgent, score: str | None) -> None:
        """Sets the promotion score as `crm_master` does, if it has changed."""
        if self.manager is None:
            return
        name = "master-" + effect.resource.partition(":")[0]
        if status.get_attribute(self.manager.state.cib, self.name, name) != score:
            self.set_attribute("score", name, score)

    def set_attribute(self, purpose: str, name: str, value: str | None) -> None:
        """Sets an attribute of this node for one of its agents."""
        serial, request = self.around.new_request(purpose)
        asked = protocol.AttributeSet(serial=serial, request=request, name=name, value=value, node=self.name)
        self.ask(AGENT_CLIENT, asked)
