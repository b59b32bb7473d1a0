"""Runs the resource agents of one node in the simulator, and starts and stops the services on its simulated machine.

For the invariant checkers, a start or a promotion takes effect when it begins, and a stop or a demotion when it ends.
Whether an action that is killed has done its work is decided at random. Results go to the node's manager as events.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OCF_OK, OCF_PROMOTED

from .addresses.lan import Lans, ip_of
from .ground_truth import RunningAction, RunningService, SimulatedMachine, SimulatedProcess
from .observers import Observer
from .services import AgentFaults, SimulatedAgents, SimulatedResult, apply_notification, node_to_follow
from .world import World

MIGRATION_OPERATIONS = frozenset({"migrate_to", "migrate_from"})


class AgentNode(Protocol):
    """What the agents need from their node."""

    machine: SimulatedMachine
    manager_process: SimulatedProcess

    @property
    def wall_time(self) -> int: ...
    def deliver(self, event: ev.Outer) -> None: ...
    def deliver_later(self, delay: int, event: ev.Event) -> None: ...
    def set_promotion_score(self, effect: fx.RunAgent, score: str | None) -> None: ...
    def set_attribute(self, purpose: str, name: str, value: str | None) -> None: ...


class AgentCluster(Protocol):
    """What the agents need from the cluster."""

    world: World
    lans: Lans
    agents: SimulatedAgents
    agent_faults: AgentFaults

    def draw_with_probability(self, probability: float) -> bool: ...
    def random_between(self, low: int, high: int) -> int: ...
    def notify(self, call_observer: Callable[[Observer], None]) -> None: ...
    def boot_count_of(self, node: str) -> int: ...
    def migrate_service(self, source: str, target: str, resource: str, target_boot: int) -> None: ...
    def crash_service(self, node: str, resource: str) -> None: ...


class SimulatedAgentRunner:
    """The agents of one node. Their results and durations come from `SimulatedAgents`."""

    def __init__(self, node: AgentNode, cluster: AgentCluster) -> None:
        self._node, self._cluster = node, cluster
        self._machine, self._node_name = node.machine, node.machine.name

    def run(self, effect: fx.RunAgent) -> None:
        cluster, machine = self._cluster, self._machine
        outcome = cluster.agents.outcome(self._node_name, effect, machine.services.get(effect.resource))
        action = self._begin(effect)
        cluster.notify(lambda observer: observer.on_action_started(self._node_name, effect))
        if effect.operation == "start" and outcome.rc == 0 and effect.resource not in machine.services:
            service = RunningService(
                started_at=cluster.world.now, agent=effect.agent, parameters=effect.parameters, is_fully_started=False
            )
            service.followed_node = node_to_follow(self._node_name, effect.meta)
            machine.services[effect.resource] = service
            cluster.notify(lambda observer: observer.on_service_started(self._node_name, effect.resource))
        elif effect.operation == "promote" and outcome.rc == 0:
            machine.services[effect.resource].is_promoted = True
            cluster.notify(lambda observer: observer.on_promoted(self._node_name, effect.resource))
        timeout = effect.timeout_ms * MILLISECOND
        boot = machine.boot_count
        cluster.world.after(
            min(outcome.duration_ns, timeout), lambda: self._on_action_end(effect, action, boot, outcome)
        )

    def kill_orphans(self) -> None:
        """Kill the actions that an earlier manager process has left running."""
        for action in list(self._machine.running_actions.values()):
            self._interrupt(action)

    def _begin(self, effect: fx.RunAgent) -> RunningAction:
        now, manager_run = self._cluster.world.now, self._node.manager_process.run_id
        action = RunningAction(
            key=effect.key, resource=effect.resource, operation=effect.operation, began_at=now, manager_run=manager_run
        )
        if effect.operation == "migrate_to":
            action.target = effect.meta.get("migrate_target", "")
            action.target_boot = self._cluster.boot_count_of(action.target)
        self._machine.running_actions[effect.key] = action
        return action

    def _is_current(self, action: RunningAction, boot: int) -> bool:
        return (
            self._machine.is_on
            and self._machine.boot_count == boot
            and self._machine.running_actions.get(action.key) is action
        )

    def _on_action_end(self, effect: fx.RunAgent, action: RunningAction, boot: int, outcome: SimulatedResult) -> None:
        if not self._is_current(action, boot):
            return
        timed_out = outcome.duration_ns > effect.timeout_ms * MILLISECOND
        if timed_out:
            self._interrupt(action)
        else:
            del self._machine.running_actions[action.key]
            if outcome.rc in (OCF_OK, OCF_PROMOTED):
                self._apply_success(effect, action)
        rc = 1 if timed_out else outcome.rc
        if rc == 0 and effect.operation in MIGRATION_OPERATIONS and effect.resource not in self._machine.services:
            rc = 0 if effect.operation == "migrate_to" else 1
        self._cluster.notify(lambda observer: observer.on_action_finished(self._node_name, effect, rc))
        self._report_end(action, rc, timed_out)

    def _report_end(self, action: RunningAction, rc: int, timed_out: bool) -> None:
        """Report the end of an action to the manager process that started it, if that process is still running."""
        if self._node.manager_process.run_id == action.manager_run:
            self._node.deliver(self._exit_event(action, rc, timed_out))

    def _exit_event(self, action: RunningAction, rc: int, timed_out: bool) -> ev.AgentExited:
        execution_ms = (self._cluster.world.now - action.began_at) // MILLISECOND
        return ev.AgentExited(
            key=action.key, rc=rc, timed_out=timed_out, started_at=self._node.wall_time, execution_ms=execution_ms
        )

    def _apply_success(self, effect: fx.RunAgent, action: RunningAction) -> None:
        """Apply the effect of a successful action to the machine."""
        services, resource = self._machine.services, effect.resource
        service = services.get(resource)
        match effect.operation:
            case "stop":
                if services.pop(resource, None) is not None:
                    self._cluster.notify(lambda observer: observer.on_service_stopped(self._node_name, resource))
                    if service is not None and self._cluster.agents.kind(resource, service.agent).is_promotable:
                        self._node.set_promotion_score(effect, None)
                return
            case "migrate_to":
                self._cluster.migrate_service(self._node_name, action.target, resource, action.target_boot)
                return
        if service is None:
            return
        kind = self._cluster.agents.kind(resource, service.agent)
        match effect.operation:
            case "start":
                service.is_fully_started = True
                if ip := ip_of(service):
                    lan = self._cluster.lans.of(ip)
                    lan.announce(lan.nic(self._machine), ip)
                if kind.is_flaky:
                    self._cluster.crash_service(self._node_name, resource)
                    return
            case "demote":
                service.is_promoted = False
            # As in Pacemaker, a migration takes the place of the restart that a changed parameter calls for.
            case "reload" | "reload-agent" | "migrate_from":
                service.parameters = effect.parameters
            case "notify":
                apply_notification(service, self._node_name, effect.meta)
                return
            case "monitor" if kind.attribute_writes:
                self._write_attribute(f"{effect.resource.partition(':')[0]}-seen", kind.attribute_writes)
        if kind.is_promotable:
            self._node.set_promotion_score(
                effect, self._cluster.agents.promotion_score(self._node_name, effect, service)
            )

    def _interrupt(self, action: RunningAction) -> None:
        """Kill an action midway. Whether it has done its work is decided at random."""
        self._machine.running_actions.pop(action.key, None)
        service = self._machine.services.get(action.resource)
        if service is None or not self._cluster.draw_with_probability(0.5):
            return
        if action.operation in ("start", "stop"):
            del self._machine.services[action.resource]
            self._cluster.notify(lambda observer: observer.on_service_stopped(self._node_name, action.resource))
        elif action.operation in ("promote", "demote"):
            service.is_promoted = False

    def kill(self, key: str) -> None:
        action = self._machine.running_actions.get(key)
        if action is not None:
            self._interrupt(action)
            self._node.deliver_later(MILLISECOND, ev.AgentExited(key=key, rc=1, killed=True))

    def _write_attribute(self, name: str, mode: str) -> None:
        """Set an attribute as `attrd_updater` does, even if it already has this value."""
        self._node.set_attribute("written", name, "yes" if mode == "same" else str(self._node.wall_time))
