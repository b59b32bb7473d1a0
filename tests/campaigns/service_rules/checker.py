"""The observer that judges agent calls, plans and the idle cluster.

An action is judged by the configuration from which it was planned, because a later change cannot call it back.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.core import effects as fx
from quorate.model.cib.document import Element
from quorate.model.graph import ActionKind, Graph
from quorate.model.ids import SECOND
from quorate.simulation import idle
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation
from tests.campaigns import plan_checker
from tests.campaigns.plan_checker import Instance, Phase, Role, Rule
from tests.campaigns.plan_checker.capacity import has_room
from tests.campaigns.plan_checker.cluster import Presence
from tests.campaigns.plan_checker.dependents import judge_dependent
from tests.campaigns.plan_checker.plan import Step
from tests.campaigns.plan_checker.state import ROLE_LEFT_BY, ROLE_TAKEN_BY

from .causes import judge_cause
from .tally import Exemption, Finding, Tally, Unjudged
from .truth import Decision, Phases, read_phases

VIOLATION_CODES = {
    Rule.NEEDS: "begun-too-early",
    Rule.DEPENDENTS: "stopped-too-early",
    Rule.EXCLUSIVE: "too-many-instances",
    Rule.CAUSE: "stopped-in-vain",
    Rule.PROGRESS: "idle-too-early",
}
_JUDGED_OPERATIONS = frozenset({*ROLE_TAKEN_BY, *ROLE_LEFT_BY, "migrate_to"})


class ServiceChecker(Observer):
    """Judges each agent call as it begins. A campaign also calls `check_idle`, and at its end `check_plans`."""

    def __init__(self, cluster: SimulatedCluster, is_split_brain_accepted: Callable[[], bool] = lambda: False) -> None:
        self._cluster = cluster
        self._is_split_brain_accepted = is_split_brain_accepted
        self.tally = Tally()
        self._decisions: list[Decision] = []
        self._origins: dict[tuple[Instance, str], Decision] = {}  # The last plan that had each operation.
        self._last_phases: Phases = {}  # The phase that each instance was last seen in.
        # When each instance died or lost its power, unless the cluster has stopped or started it since.
        self._lost_at: dict[Instance, int] = {}

    def on_plan(self, node: str, cib: Element, graph: Graph) -> None:
        decision = Decision(self._cluster, node, cib, graph)
        self._decisions.append(decision)
        for synapse in graph.synapses:
            for action in synapse.actions:
                if action.kind is ActionKind.RESOURCE and not action.in_flight_key:
                    self._origins[Instance(action.resource or "", action.node or ""), action.operation] = decision

    def on_service_started(self, node: str, resource: str) -> None:
        self._last_phases[Instance(resource, node)] = Phase.STARTED
        self._lost_at.pop(Instance(resource, node), None)

    def on_promoted(self, node: str, resource: str) -> None:
        self._last_phases[Instance(resource, node)] = Phase.PROMOTED

    def on_service_died(self, node: str, resource: str) -> None:
        self._last_phases.setdefault(Instance(resource, node), Phase.STARTED)
        self._lost_at[Instance(resource, node)] = self._cluster.world.now

    def on_service_stopped(self, node: str, resource: str) -> None:
        if Instance(resource, node) not in self._lost_at:
            self._last_phases.pop(Instance(resource, node), None)

    def on_power_lost(self, node: str) -> None:
        for instance in self._last_phases:
            if instance.node == node:
                self._lost_at.setdefault(instance, self._cluster.world.now)

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation not in _JUDGED_OPERATIONS or not self._decisions:
            return
        instance, operation = Instance(effect.resource, node), effect.operation
        decision = self._origins.get((instance, operation), self._decisions[-1])
        manager = self._cluster.all_nodes[node].manager
        if operation == "stop" and manager is not None and manager.executor.is_stopping_all:
            self._judge_local_stop(instance)
        elif operation in ROLE_LEFT_BY:
            self._judge_release(decision, instance, operation)
        else:
            self._judge_acquisition(decision, instance, effect)

    def check_idle(self) -> None:
        """Check that what can run really runs, and nothing else. The cluster must be idle."""
        dc = idle.find_dc(self._cluster)
        assert dc is not None
        if self._is_split_brain_accepted():
            self.tally.add_finding(Rule.PROGRESS, Unjudged.SPLIT_BRAIN)
            return
        decision = Decision(self._cluster, dc.configuration.node, dc.state.cib.root, Graph(synapses=()))
        state = decision.build_state(self._unnoticed_losses(decision) | decision.phases)
        verdict = plan_checker.check_settled(decision.cib, decision.wall_time, state)
        self.tally.add_verdict("run time", verdict)
        if verdict.violations:
            raise Violation(VIOLATION_CODES[Rule.PROGRESS], verdict.violations[0].message)

    def check_plans(self) -> None:
        """Pass every plan through the plan checker. This comes last, so that a run first shows what harm a plan does."""
        for decision in self._decisions:
            verdict = plan_checker.check_plan(decision.cib, decision.wall_time, decision.graph)
            self.tally.add_verdict("plans", verdict)
            if verdict.violations:
                origin = f"the plan of {decision.dc} at {decision.made_at / SECOND:.3f} s"
                raise Violation("bad-plan", f"{verdict.violations[0].message} ({origin})")

    def _unnoticed_losses(self, decision: Decision) -> Phases:
        """Return the dead instances on which a plan could still rely, with their last phase."""
        believed_phases = decision.plan.initial_state.phases
        return {
            instance: self._last_phases[instance]
            for instance, lost_at in self._lost_at.items()
            if lost_at >= decision.made_at
            or believed_phases.get(decision.resolve(instance)) in (Phase.STARTED, Phase.PROMOTED)
            or any(step.is_in_flight and step.instance == instance for step in decision.plan.steps)
        }

    def _judge_acquisition(self, decision: Decision, instance: Instance, effect: fx.RunAgent) -> None:
        """Judge a start, a promotion, or a migration on its target."""
        role, phases = ROLE_TAKEN_BY.get(effect.operation, Role.STARTED), read_phases(self._cluster)
        subject = f"{instance} gets a {effect.operation}"
        if effect.operation == "migrate_to":
            phases.pop(instance, None)
            instance = Instance(instance.resource, effect.meta["migrate_target"])
            subject += f" {instance.node}"
        instance, cluster = decision.resolve(instance), decision.plan.cluster
        self._record(Rule.NEEDS, subject, self._judge_needs(decision, phases, instance, role))
        # Two owners and two promoted instances are left to `ExclusiveResourceChecker`, which relies on no plan.
        if role is Role.STARTED and cluster.resources[instance.resource].is_anonymous:
            rivals = plan_checker.rival_instances(cluster.configuration, decision.build_state(phases), instance, role)
            self._record(Rule.EXCLUSIVE, subject, f"beside {', '.join(map(str, rivals))}" if rivals else None)

    def _judge_needs(self, decision: Decision, phases: Phases, instance: Instance, role: Role) -> Finding:
        cluster, state = decision.plan.cluster, decision.build_state(phases)
        if ban := plan_checker.find_ban(cluster, instance, role):
            return f"although {ban}"
        if action := self._find_awaited_action(decision, instance, role):
            return f"while {action}"
        if not plan_checker.unmet_needs(cluster.configuration, state, instance, role):
            return _judge_capacity(decision, phases, instance) if role is Role.STARTED else None
        state = decision.build_state(phases | self._unnoticed_losses(decision))
        for need in plan_checker.unmet_needs(cluster.configuration, state, instance, role):
            return f"while {' or '.join(need.providers)} is not {need.provider_role} ({need.source})"
        return Exemption.UNNOTICED_LOSS

    def _find_awaited_action(self, decision: Decision, instance: Instance, role: Role) -> str:
        """Describe a running start or promotion of an exclusive provider, or return "".

        The instance must wait for it even if it is going to fail, or if the provider is ready on another node.
        """
        cluster = decision.plan.cluster
        exclusive_providers = {
            (provider, need.provider_role)
            for need in cluster.configuration.needs[instance.resource]
            if need.role is role and len(need.providers) == 1
            for provider in need.providers
            if cluster.resources[provider].limit(need.provider_role) == 1
        }
        for name, node in self._cluster.all_nodes.items():
            for action in node.machine.running_actions.values():
                is_awaited = (action.resource, ROLE_TAKEN_BY.get(action.operation)) in exclusive_providers
                if is_awaited and not _is_presumed_off(decision, name):
                    return f"{action.resource} {action.operation} runs on {name}"
        return ""

    def _judge_release(self, decision: Decision, instance: Instance, operation: str) -> None:
        """Judge a planned stop or demotion. One that only cleans up, as after a migration, takes nothing away."""
        role, phases = ROLE_LEFT_BY[operation], read_phases(self._cluster)
        subject = f"{instance} gets a {operation}"
        if instance in phases or instance in self._lost_at:
            dependents = self._find_dependents(decision, instance, role)
            findings = [_judge_dependent(decision, instance, operation, dependent) for dependent in dependents]
            for finding in findings or [None]:
                self._record(Rule.DEPENDENTS, subject, finding)
        if instance in phases:
            self._record(Rule.CAUSE, subject, judge_cause(decision, decision.resolve(instance), role))
        if role is Role.STARTED and self._lost_at.pop(instance, None) is not None:
            del self._last_phases[instance]
        elif instance in self._last_phases:
            self._last_phases[instance] = Phase.STARTED

    def _judge_local_stop(self, instance: Instance) -> None:
        """Judge a stop that a node makes by itself. To the rest of the cluster, the instance is lost."""
        decision, subject = self._decisions[-1], f"{instance} is stopped by its node"
        if instance not in read_phases(self._cluster):
            return
        for role in Role if self._last_phases.get(instance) is Phase.PROMOTED else [Role.STARTED]:
            for dependent in self._find_dependents(decision, instance, role):
                is_local = dependent.node == instance.node
                finding = (
                    _judge_dependent(decision, instance, "stop", dependent) if is_local else Exemption.OUT_OF_REACH
                )
                self._record(Rule.DEPENDENTS, subject, finding)
        self._record(Rule.CAUSE, subject, Unjudged.LOCAL_STOP)
        self.on_service_died(instance.node, instance.resource)

    def _find_dependents(self, decision: Decision, instance: Instance, role: Role) -> list[Instance]:
        configuration, phases = decision.plan.cluster.configuration, read_phases(self._cluster)
        state = decision.build_state(phases | self._unnoticed_losses(decision))
        dependents = plan_checker.active_dependents(configuration, state, decision.resolve(instance), role)
        return [dependent for dependent in dependents if dependent in map(decision.resolve, phases)]

    def _record(self, rule: Rule, subject: str, finding: Finding) -> None:
        if isinstance(finding, str):
            if rule is Rule.NEEDS or not self._is_split_brain_accepted():
                raise Violation(VIOLATION_CODES[rule], f"{subject} {finding}")
            finding = Unjudged.SPLIT_BRAIN
        self.tally.add_finding(rule, finding)


def _is_presumed_off(decision: Decision, node: str) -> bool:
    cluster = decision.plan.cluster
    return not cluster.options.stonith_enabled and cluster.nodes[node].presence is Presence.OFFLINE


def _judge_capacity(decision: Decision, phases: Phases, instance: Instance) -> Finding:
    plan, (resource, node) = decision.plan, instance
    if has_room(plan.cluster, decision.build_state(phases), node, [resource]):
        return None
    leaving = {step.instance for step in plan.steps if step.operation == "migrate_to"}
    state = decision.build_state({other: phase for other, phase in phases.items() if other not in leaving})
    if plan.find_steps(resource, "migrate_from", node=node) and has_room(plan.cluster, state, node, [resource]):
        return plan_checker.Exemption.MIGRATIONS_CROSS
    return "although the node has no capacity left"


def _judge_dependent(decision: Decision, instance: Instance, operation: str, dependent: Instance) -> Finding:
    """Return the violation, unless an exception applies."""
    if _is_presumed_off(decision, dependent.node):
        return Exemption.FENCING_DISABLED
    finding = judge_dependent(decision.plan, Step(0, operation, decision.resolve(instance)), dependent)
    return f"while {dependent}, which needs it, is active" if isinstance(finding, str) else finding
