"""Turns a graph into spans: for each instance and role, the actions between which the instance has that role.

Every action is assumed to succeed, because a failure ends the plan. Pseudo-actions only pass the order on.

Source: docs/decisions/0010-transitions-do-not-wait-for-slow-actions.md, for operations that are in flight.
"""

from __future__ import annotations

from collections import defaultdict

import msgspec

from quorate.model.graph import Action, ActionKind, Graph
from quorate.model.return_codes import OCF_NOT_RUNNING

from .cluster import Cluster, Presence
from .placement import is_frozen, is_unmanaged
from .precedence import Precedence
from .state import ROLE_LEFT_BY, ROLE_TAKEN_BY, Instance, Phase, Role, State

CHANGING_OPERATIONS = frozenset({*ROLE_TAKEN_BY, *ROLE_LEFT_BY, "migrate_to", "migrate_from"})


class Step(msgspec.Struct, frozen=True):
    """An action that has an effect. Besides those of agents, the operation can be "probe", "fence" or "unfence"."""

    id: int
    operation: str
    instance: Instance  # Its resource is empty if the step concerns a whole node.
    is_in_flight: bool = False  # An earlier plan began it, so this plan does not answer for it.
    target: str = ""  # The node that a migration leads to.
    router: str = ""  # The host of the connection through which the step reaches a remote node.

    def awaits(self, external: Step) -> bool:
        """Return whether the controller holds the step back until this operation outside the graph has ended."""
        connection = Instance(self.instance.node, self.router)
        is_connecting = external.instance == connection and external.operation in ("start", "migrate_from")
        return not self.is_in_flight and (external.instance == self.instance or is_connecting)


class Span(msgspec.Struct, eq=False):
    """A time in which an instance has a role."""

    instance: Instance
    role: Role
    opener: Step | None = None  # It is None if the span began before the plan.
    completer: Step | None = None  # The instance is ready after it. Only in a migration is it not the opener.
    closers: list[Step] = []  # Each of these ends the span.
    is_working: bool = True  # It is false if the instance has failed, is lost, or does not finish arriving.
    origin: Span | None = None  # The span that this one continues by a live migration.

    @property
    def is_steady(self) -> bool:
        """Whether the instance is ready from before the plan until after it."""
        return self.is_working and self.completer is None and not self.closers


class Plan:
    """A graph, applied to the state of a cluster."""

    def __init__(self, cluster: Cluster, graph: Graph) -> None:
        self.cluster = cluster
        actions = [action for synapse in graph.synapses for action in synapse.actions]
        steps = [step for action in actions if (step := self._read_step(action)) is not None]
        inputs = {
            action.id: [] if action.in_flight_key else list(synapse.inputs)
            for synapse in graph.synapses
            for action in synapse.actions
        }
        # The operations in flight that the graph has not adopted.
        self.external_steps = self._find_external_steps(steps)
        for external in self.external_steps:
            inputs[external.id] = []
            for step in steps:
                if step.awaits(external):
                    inputs[step.id].append(external.id)
        self._precedence = Precedence(inputs)
        rank = self._precedence.rank
        self.stuck_steps = [step for step in steps if step.id not in rank or step.instance.node not in cluster.nodes]
        steps = [step for step in (*self.external_steps, *steps) if step not in self.stuck_steps]
        self.steps = sorted(steps, key=lambda step: (not step.is_in_flight, rank[step.id]))
        self._steps: defaultdict[tuple[str, str], list[Step]] = defaultdict(list)
        self.spans: defaultdict[tuple[str, Role], list[Span]] = defaultdict(list)
        self._open_initial_spans()
        self.initial_state = self._current_state()
        for step in self.steps:
            self._steps[step.instance.resource, step.operation].append(step)
            self._apply(step)
        self.final_state = self._current_state()

    def find_steps(self, resource: str, *operations: str, node: str | None = None) -> list[Step]:
        """Return the steps with these operations. The resource "" selects those that concern a whole node."""
        steps = (step for operation in operations for step in self._steps.get((resource, operation), ()))
        return [step for step in steps if node in (None, step.instance.node)]

    def all_spans(self) -> list[Span]:
        return [span for spans in self.spans.values() for span in spans]

    def spans_of(self, instance: Instance, role: Role) -> list[Span]:
        return [span for span in self.spans[instance.resource, role] if span.instance == instance]

    def is_before(self, first: Step, then: Step | None) -> bool:
        return then is not None and self._precedence.is_before(first.id, then.id)

    def ends_before(self, span: Span, step: Step | None) -> bool:
        return any(self.is_before(closer, step) for closer in span.closers)

    def may_overlap(self, span: Span, step: Step) -> bool:
        """Return whether the span and the step overlap in some order."""
        return not self.ends_before(span, step) and not self.is_before(step, span.opener)

    def covers(self, span: Span, step: Step) -> bool:
        """Return whether the span's instance is ready throughout the step, in every order."""
        is_ready = span.is_working and (span.completer is None or self.is_before(span.completer, step))
        return is_ready and all(self.is_before(step, closer) for closer in span.closers)

    def find_arrival(self, stop: Step) -> Span | None:
        """Return the span on the target, if this stop is on the source of a migration."""
        spans = self.spans[stop.instance.resource, Role.STARTED]
        return next((span for span in spans if span.origin is not None and stop in span.origin.closers), None)

    def is_migration_unconfirmed(self, resource: str) -> bool:
        """Return whether the target of a begun migration is still probed, for the resource or for what it needs.

        The plan assumes that the probes find nothing, and is replaced if they do.
        """
        migration = self.cluster.migrations.get(resource)
        ids = (resource, *(id for need in self.cluster.configuration.needs[resource] for id in need.providers))
        return migration is not None and any(self.find_steps(id, "probe", node=migration.target.node) for id in ids)

    def find_unadopted_arrivals(self, step: Step) -> set[Instance]:
        """Return the targets of the migrations outside the graph for which the step waits.

        The result of such a migration ends the plan, so the next plan deals with the copy on the target.
        """
        return {
            Instance(other.instance.resource, other.target)
            for other in self.external_steps
            if other.operation == "migrate_to" and self.is_before(other, step)
        }

    def is_group_incomplete(self, instance: Instance) -> bool:
        """Return whether some, but not all members of the instance's group run on its node in the end."""
        members = self.cluster.configuration.group_members.get(instance.resource, ())
        return 0 < sum(Instance(id, instance.node) in self.final_state.phases for id in members) < len(members)

    def is_doomed(self, node: str) -> bool:
        """Return whether the node is lost or is going to be fenced."""
        return self.cluster.is_lost(node) or bool(self.find_steps("", "fence", node=node))

    def _read_step(self, action: Action) -> Step | None:
        operation, node = action.operation, action.node or ""
        if operation == "stonith":  # A guest node is fenced by a pseudo-action that follows the stop of its container.
            is_unfencing = action.attributes.get("CRM_meta_stonith_action") == "on"
            return Step(action.id, "unfence" if is_unfencing else "fence", Instance("", node))
        if action.kind is ActionKind.PSEUDO:
            return None
        if operation == "monitor" and action.key.endswith("_0"):
            operation = "probe"
        instance = Instance(self.cluster.configuration.resource_id(action.resource or ""), node)
        target = action.attributes.get("CRM_meta_migrate_target", "")
        return Step(action.id, operation, instance, bool(action.in_flight_key), target, action.router_node or "")

    def _find_external_steps(self, steps: list[Step]) -> list[Step]:
        adopted = {(step.instance, step.operation) for step in steps if step.is_in_flight}
        externals: list[Step] = []
        for instance, history in self.cluster.histories.items():
            if (record := history.pending) is not None and record.is_in_flight:
                operation = "probe" if record.is_probe else record.operation
                if (instance, operation) not in adopted and not self.cluster.is_lost(instance.node):
                    target = record.xml.get("migrate_target", "")
                    externals.append(Step(-1 - len(externals), operation, instance, True, target))
        return externals

    def _open_initial_spans(self) -> None:
        cluster = self.cluster
        for instance, history in cluster.histories.items():
            is_lost = cluster.is_lost(instance.node)
            held = history.role
            if (
                history.failure is not None
                and history.failure.record.rc == OCF_NOT_RUNNING
                and is_unmanaged(cluster, instance)
            ):
                continue  # It was stopped by hand, and the cluster does not clean up after it.
            if is_lost and history.pending is not None:
                held = ROLE_TAKEN_BY.get(history.pending.operation, held)
            for role in Role if held is Role.PROMOTED else filter(None, [held]):
                only_demotes = history.failure is not None and history.failure.on_fail == "demote"
                has_failed = history.has_failed and not (only_demotes and role is Role.STARTED)
                is_working = not is_lost and (not has_failed or is_frozen(cluster, instance))
                self.spans[instance.resource, role].append(Span(instance, role, is_working=is_working))
        for migration in cluster.migrations.values():
            span = self._find_open_span(migration.target, Role.STARTED)
            is_reachable = cluster.nodes[migration.target.node].presence is not Presence.OFFLINE
            if span is None and not migration.has_arrived and is_reachable:
                span = self._open_span(migration.target, Role.STARTED, None)
            if span is not None:
                span.origin = self._find_open_span(migration.source, Role.STARTED)

    def _find_open_span(self, instance: Instance, role: Role) -> Span | None:
        return next((span for span in self.spans_of(instance, role) if not span.closers), None)

    def _open_span(self, instance: Instance, role: Role, opener: Step | None) -> Span:
        span = self._find_open_span(instance, role)
        if span is None:
            span = Span(instance, role, opener, is_working=False)
            self.spans[instance.resource, role].append(span)
        return span

    def _apply(self, step: Step) -> None:
        instance, operation = step.instance, step.operation
        if operation in ("start", "promote", "migrate_from"):
            span = self._open_span(instance, ROLE_TAKEN_BY.get(operation, Role.STARTED), step)
            span.completer, span.is_working = step, True
            if operation == "start":
                span.origin = None
                self._regain_remote_node(step)
        elif operation == "migrate_to" and step.target in self.cluster.nodes:
            if step.is_in_flight and self.cluster.nodes[step.target].presence is Presence.OFFLINE:
                return  # Nothing arrives on a node that is off.
            arrival = self._open_span(Instance(instance.resource, step.target), Role.STARTED, step)
            arrival.origin = self._find_open_span(instance, Role.STARTED)
        elif operation in ROLE_LEFT_BY:
            for role in (Role.PROMOTED, ROLE_LEFT_BY[operation]):
                if (open_span := self._find_open_span(instance, role)) is not None:
                    open_span.closers.append(step)
        elif (
            operation == "probe"
            and (history := self.cluster.histories.get(instance))
            and (history.is_in_doubt or self.cluster.is_lost(instance.node))
        ):
            for span in self.spans_of(instance, Role.STARTED):
                span.closers.append(step)  # The plan goes on only if the agent now answers "stopped".
        elif operation == "fence":
            hosted_ids = {other.resource for other in self.initial_state.phases if other.node == instance.node}
            names = {
                instance.node,
                *(node.name for node in self.cluster.nodes.values() if node.container in hosted_ids),
            }
            for span in self.all_spans():
                if span.instance.node in names:
                    span.closers.append(step)

    def _regain_remote_node(self, start: Step) -> None:
        """Count the healthy services of a lost remote node as ready again, if this start reconnects it unfenced."""
        node = self.cluster.nodes.get(start.instance.resource)
        if node is None or not node.is_remote or node.container or node.presence is not Presence.LOST:
            return
        for span in self.all_spans():
            if span.instance.node == node.name and not span.closers and not self.cluster.has_failure(span.instance):
                span.completer, span.is_working = start, True

    def _current_state(self) -> State:
        phases = {}
        for role, phase in ((Role.STARTED, Phase.STARTED), (Role.PROMOTED, Phase.PROMOTED)):
            for span in self.all_spans():
                if span.role is role and not span.closers:
                    unready = Phase.DEMOTING if role is Role.PROMOTED else Phase.FAILED
                    phases[span.instance] = phase if span.is_working else unready
        return State(phases)


class During(msgspec.Struct, frozen=True):
    """The view of all states that the cluster can be in while one step runs."""

    plan: Plan
    step: Step

    def active_nodes(self, resource: str, role: Role) -> list[str]:
        spans = self.plan.spans[resource, role]
        return list(dict.fromkeys(span.instance.node for span in spans if self.plan.may_overlap(span, self.step)))

    def ready_nodes(self, resource: str, role: Role) -> list[str]:
        return [span.instance.node for span in self.plan.spans[resource, role] if self.plan.covers(span, self.step)]
