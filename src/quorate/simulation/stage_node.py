"""A node on the stage: `machine.SimulatedNode` with its engine on `views` and agents that have a truth of their own.

Decided here: nothing about the cluster. An agent's action is true from its begin (start, promote) or at its end (stop, demote); one
that is cut short has done its work or not, by chance.
"""

from __future__ import annotations

from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core import scheduler
from quorate.core.manager import ManagerConfiguration
from quorate.core.membership.configuration import configuration_of
from quorate.core.messaging import interface as engine_ev
from quorate.model.cib import status
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, NodeId
from quorate.model.messages import protocol
from quorate.model.settings import Node, Quorum
from quorate.model.settings.agreed import Agreed

from .ground import Machine, Running
from .machine import SimulatedNode
from .network import Network
from .process import START_NS, Process
from .services import (
    OCF_OK,
    OCF_PROMOTED,
    PROMOTED_SCORE,
    REPLICA_SCORE,
    Agents,
    Kind,
    Life,
    Outcome,
    hear,
    whom_to_follow,
)
from .surroundings import Surroundings
from .views import Views

AGENT_CLIENT = 2  # the connection over which agents ask their manager
NEXT_ENGINE_NS = 50 * MILLISECOND  # until one that waits has taken over
MIGRATIONS = frozenset({"migrate_to", "migrate_from"})


class Audience(Surroundings, Protocol):
    """What a node asks of the stage, and tells it: each method is called when it is so."""

    @property
    def network(self) -> Network: ...
    @property
    def views(self) -> Views: ...
    @property
    def agents(self) -> Agents: ...
    def reach(self, node: StageNode, effect: fx.CallRemote | fx.ToRemote | fx.HangUp) -> None: ...
    def hang_up(self, node: StageNode) -> None: ...
    def begins(self, node: str, effect: fx.RunAgent) -> None: ...
    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None: ...
    def came_to_life(self, node: str, resource: str) -> None: ...
    def promoted(self, node: str, resource: str) -> None: ...
    def ended_life(self, node: str, resource: str) -> None: ...
    def lost_power(self, node: str) -> None: ...
    def ended_itself(self, node: str, cause: str) -> None: ...
    def moves(self, source: str, target: str, resource: str) -> None: ...
    def dies(self, node: str, resource: str) -> None: ...
    def new_request(self, purpose: str) -> tuple[int, str]: ...
    def listed(self, device: str) -> str: ...


class StageMachine(Machine):
    """`lives`: what really runs in this boot, by instance."""

    lives: dict[str, Life] = msgspec.field(default_factory=dict)

    def power_off(self, now: int) -> None:
        super().power_off(now)
        self.lives.clear()


class StageNode(SimulatedNode):
    """As any node. `machine.lives` is what is true of its services."""

    machine: StageMachine
    around: Audience
    plans = 0  # that its manager has asked the scheduler for

    def __init__(self, machine: StageMachine, stage: Audience, manager: ManagerConfiguration) -> None:
        nodes = tuple(Node(name=name, id=number) for name, number, _ in manager.nodes)
        agreed = Agreed(cluster=manager.cluster, nodes=nodes, links=(), engine=manager.engine, token_ms=manager.token_ms, quorum=Quorum())
        super().__init__(machine, stage, configuration_of(agreed, NodeId(machine.id)), manager)
        self._views = stage.views
        self._views.add(self)

    @property
    def id(self) -> int:
        return self.machine.id

    @property
    def wall(self) -> int:
        """Its clock, in wall seconds."""
        return self._wall()

    def learns(self, event: ev.RemoteHeard | ev.RemoteLost | ev.ServiceNews) -> None:
        self._to_manager(event)

    def look_at_file(self) -> None:
        """As the manager's driver does every few seconds (`host/manager/following`)."""
        if self.manager_configuration.file is not None:
            self._to_manager(ev.FileRead(file=self.manager_configuration.file))

    # ---- processes --------------------------------------------------------------------------------------------------

    def power_off(self) -> None:
        was_on = self.machine.is_on
        super().power_off()
        self._views.ended(self.id)
        if was_on:
            self.around.hang_up(self)
            self.around.lost_power(self.name)

    def _stop_node(self, effect: fx.StopNode) -> None:
        if effect.how not in ("exit", "left"):
            self.around.ended_itself(self.name, effect.cause)
        super()._stop_node(effect)

    def start_software(self) -> None:
        """The cluster's own processes are started again on a machine that is on, whatever runs there."""
        if self.machine.is_on and (self.departed or self.gave_up) and not self.is_removed:
            self.departed = self.gave_up = False
            for process in self.processes.values():
                process.forget_failures()
            self.runs_engine = self._agreed_engine
            self._start_engine()
            boot = self.machine.boot
            self.around.clock.after(START_NS, lambda: self._start_manager(boot))

    def replace_engine(self) -> None:
        """As `quorate reload` does: the next one is ready when the former one ends, with a good-bye."""
        if not self.engine_process.alive:
            return
        self._views.ended(self.id, said_goodbye=True)
        self._end(self.engine_process)
        self._to_manager(ev.FromEngine(event=group.EngineGone(cause="replaced")))
        boot = self.machine.boot
        self.around.clock.after(NEXT_ENGINE_NS, lambda: self._restart_engine(boot))

    def replace_manager(self) -> None:
        """As `quorate reload` does."""
        if not self.manager_process.alive:
            return
        self._end(self.manager_process)
        self.manager = None
        self._to_engine(engine_ev.ManagerGone(cause="replaced"))
        boot = self.machine.boot
        self.around.clock.after(START_NS, lambda: self._start_manager(boot))

    def stop_process(self, which: str, duration: int, is_killable: bool = True) -> None:
        super().stop_process(which, duration, is_killable)
        if which in ("engine", "both") and self.engine_process.alive:
            self._views.slept(self.id)

    def _wake(self, process: Process, run: int) -> None:
        if process is self.engine_process and process.run == run and process.stopped_until <= self.around.clock.now:
            self._views.woke(self.id)
        super()._wake(process, run)

    def _end(self, process: Process) -> None:
        super()._end(process)
        if process is self.engine_process:
            self._views.ended(self.id)
        else:
            self.around.hang_up(self)

    def _start_engine(self) -> None:
        process = self.engine_process
        process.run += 1
        process.alive = True
        process.started_at = self.around.clock.now
        agreed, file = self.machine.disk.settings, self.manager_configuration
        if file.file is not None:
            known = [node.id for node in agreed.nodes] if agreed is not None else [number for _, number, _ in file.nodes]
            self.around.network.acquaint(self.id, known, self.runs_engine)
        self._views.started(self.id, agreed)

    def _start_manager(self, boot: int) -> None:
        if self.machine.is_on and self.machine.boot == boot and not self.manager_process.alive and not self.departed:
            for running in list(self.machine.agents.values()):
                self._cut_short(running)
        super()._start_manager(boot)

    def _to_engine(self, event: engine_ev.Event) -> None:
        match event:
            case engine_ev.ManagerRequest(request=request):
                self._guarded(self.engine_process, lambda: self._views.asked(self.id, request))
            case engine_ev.ManagerGone():
                self._guarded(self.engine_process, lambda: self._views.manager_gone(self.id))
            case engine_ev.ManagerBack() if self.manager is not None:
                join = group.Join(incarnation=self._manager_incarnation)
                self._guarded(self.engine_process, lambda: self._views.asked(self.id, join))
            case engine_ev.StopRequested():
                self._views.ended(self.id, said_goodbye=True)
            case _:
                pass

    # ---- the manager's driver ---------------------------------------------------------------------------------------

    def _manager_effects(self, effects: list[fx.Effect]) -> None:
        for effect in effects:
            match effect:
                case fx.ToEngine(request=request):
                    self._guarded(self.engine_process, lambda request=request: self._views.asked(self.id, request))  # type: ignore[misc]
                case fx.Report():
                    self.around.observe(self.name, effect)
                case fx.CallRemote() | fx.ToRemote() | fx.HangUp():
                    self.around.reach(self, effect)
                case fx.LoadMetadata():
                    self._later(5 * MILLISECOND, ev.MetadataLoaded(agent=effect.agent, xml=self.around.agents.metadata(effect.agent)))
                case _:
                    self._manager_effect(effect)
            if not self.manager_process.alive:
                return

    def _kind(self, resource: str, life: Life) -> Kind:
        return self.around.agents.kind(resource, life.agent)

    def _schedule(self, effect: fx.RunScheduler) -> None:
        """On the document itself: it is not changed, and the answer holds nothing of it."""
        self.plans += 1
        graph = scheduler.schedule(effect.cib.root, self._wall()).graph
        self._later(self.around.between(5 * MILLISECOND, 60 * MILLISECOND), ev.Scheduled(key=effect.key, graph=graph))

    def _printed(self, effect: fx.RunFenceAgent) -> str:
        return self.around.listed(effect.device) if effect.action == "list" else ""

    # ---- agents -----------------------------------------------------------------------------------------------------

    def _run_agent(self, effect: fx.RunAgent) -> None:
        around, machine = self.around, self.machine
        outcome = around.agents.outcome(self.name, effect, machine.lives.get(effect.resource))
        running = Running(
            key=effect.key,
            resource=effect.resource,
            operation=effect.operation,
            began_at=around.clock.now,
            manager_run=self.manager_process.run,
        )
        machine.agents[effect.key] = running
        around.begins(self.name, effect)
        if effect.operation == "start" and outcome.rc == 0 and effect.resource not in machine.lives:
            life = Life(since=around.clock.now, agent=effect.agent, parameters=effect.parameters, is_whole=False)
            life.follows = whom_to_follow(self.name, effect.meta)
            machine.lives[effect.resource] = life
            around.came_to_life(self.name, effect.resource)
        elif effect.operation == "promote" and outcome.rc == 0:
            machine.lives[effect.resource].is_promoted = True
            around.promoted(self.name, effect.resource)
        timeout = effect.timeout_ms * MILLISECOND
        boot = machine.boot
        around.clock.after(min(outcome.ns, timeout), lambda: self._ends(effect, running, boot, outcome))

    def _ends(self, effect: fx.RunAgent, running: Running, boot: int, outcome: Outcome) -> None:
        if not self._is_current(running, boot):
            return
        timed_out = outcome.ns > effect.timeout_ms * MILLISECOND
        if timed_out:
            self._cut_short(running)
        else:
            del self.machine.agents[running.key]
            if outcome.rc in (OCF_OK, OCF_PROMOTED):
                self._has_done(effect)
        rc = 1 if timed_out else outcome.rc
        if rc == 0 and effect.operation in MIGRATIONS and effect.resource not in self.machine.lives:
            rc = 0 if effect.operation == "migrate_to" else 1
        self.around.ended(self.name, effect, rc)
        if self.manager_process.run == running.manager_run:
            milliseconds = (self.around.clock.now - running.began_at) // MILLISECOND
            self._to_manager(
                ev.AgentExited(
                    key=effect.key, rc=rc, timed_out=timed_out, started_at=self._wall(), execution_ms=milliseconds
                )
            )

    def _has_done(self, effect: fx.RunAgent) -> None:
        """What a successful end makes true."""
        lives, resource = self.machine.lives, effect.resource
        life = lives.get(resource)
        match effect.operation:
            case "stop":
                if lives.pop(resource, None) is not None:
                    self.around.ended_life(self.name, resource)
                    if life is not None and self._kind(resource, life).is_promotable:
                        self._give_score(effect, None)
                return
            case "migrate_to":
                self.around.moves(self.name, effect.meta.get("migrate_target", ""), resource)
                return
        if life is None:
            return
        kind = self._kind(resource, life)
        match effect.operation:
            case "start":
                life.is_whole = True
                if kind.is_flaky:
                    self.around.dies(self.name, resource)
                    return
            case "demote":
                life.is_promoted = False
            case "reload" | "reload-agent":
                life.parameters = effect.parameters
            case "notify":
                hear(life, self.name, effect.meta)
                return
            case "monitor" if kind.writes:
                self._write(f"{effect.resource.partition(':')[0]}-seen", kind.writes)
        if kind.is_promotable:
            self._give_score(effect, PROMOTED_SCORE if life.is_promoted else REPLICA_SCORE)

    def _cut_short(self, running: Running) -> None:
        """It is killed in the midst: done or not."""
        self.machine.agents.pop(running.key, None)
        life = self.machine.lives.get(running.resource)
        if life is None or not self.around.chance(0.5):
            return
        if running.operation in ("start", "stop"):
            del self.machine.lives[running.resource]
            self.around.ended_life(self.name, running.resource)
        elif running.operation in ("promote", "demote"):
            life.is_promoted = False

    def _kill_agent(self, key: str) -> None:
        running = self.machine.agents.get(key)
        if running is not None:
            self._cut_short(running)
            self._later(MILLISECOND, ev.AgentExited(key=key, rc=1, killed=True))

    def _write(self, name: str, how: str) -> None:
        """As an agent does by `attrd_updater`, which does not look whether the value stands there."""
        self._set_attribute("written", name, "yes" if how == "same" else str(self._wall()))

    def _give_score(self, effect: fx.RunAgent, score: str | None) -> None:
        """As `crm_master` does, when the score is not what stands there."""
        if self.manager is None:
            return
        name = "master-" + effect.resource.partition(":")[0]
        if status.get_attribute(self.manager.state.cib, self.name, name) != score:
            self._set_attribute("score", name, score)

    def _set_attribute(self, purpose: str, name: str, value: str | None) -> None:
        """An agent's wish, to the manager of its node."""
        serial, request = self.around.new_request(purpose)
        asked = protocol.AttributeSet(serial=serial, request=request, name=name, value=value, node=self.name)
        self.ask(AGENT_CLIENT, asked)
