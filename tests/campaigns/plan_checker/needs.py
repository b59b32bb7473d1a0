"""The first rule: nothing starts or is promoted before what it needs, or where it may not run."""

from __future__ import annotations

from .capacity import capacity_of, demand_of
from .cluster import Presence
from .configuration import unmet_needs
from .constraints import Dependency
from .dependents import is_reset_with_container
from .placement import broken_colocations, find_ban, is_frozen, is_in_foreign_bundle, is_unmanaged
from .plan import CHANGING_OPERATIONS, During, Plan, Span, Step
from .precedence import peak_weight
from .state import Instance, Role, State
from .verdict import Exemption, Finding, Rule, Unjudged, Verdict


def check_needs(plan: Plan, verdict: Verdict) -> None:
    for span in plan.all_spans():
        if (step := span.opener) is not None and not step.is_in_flight:
            for judge in (_judge_providers, _judge_unfencing, _judge_capacity):
                verdict.record(Rule.NEEDS, span.instance, judge(plan, span, step))
            verdict.record(Rule.NEEDS, span.instance, _judge_place(plan, span))
    for step in plan.steps:
        if step.operation in CHANGING_OPERATIONS and not step.is_in_flight:
            verdict.record(Rule.NEEDS, step.instance, _judge_executor(plan, step) or _judge_life_cycle(plan, step))


def _judge_place(plan: Plan, span: Span) -> Finding:
    if ban := find_ban(plan.cluster, span.instance, span.role):
        return f"is {span.role} although {ban}"
    return judge_colocations(plan, plan.final_state, span.instance, span.role) or (
        Exemption.LOCATION_OPENS_BUNDLE_NODE if is_in_foreign_bundle(plan.cluster, span.instance) else None
    )


def judge_colocations(plan: Plan, state: State, instance: Instance, role: Role) -> Finding:
    """Judge whether the instance keeps its mandatory colocations in the state in which the plan ends."""
    cluster = plan.cluster
    finding: Finding = None
    for colocation in broken_colocations(cluster, state, instance, role):
        primaries = colocation.primaries
        follows_clone = colocation.score > 0 and any(
            cluster.resources[id].clone not in ("", cluster.resources[instance.resource].clone) for id in primaries
        )
        if any(step.instance.resource in primaries for step in plan.external_steps):
            finding = Unjudged.NEXT_PLAN
        elif colocation.score > 0 and cluster.configuration.has_colocation_cycle(instance.resource):
            finding = Unjudged.CYCLE
        elif follows_clone and any(plan.is_group_incomplete(Instance(id, instance.node)) for id in primaries):
            finding = Exemption.PART_OF_CLONED_GROUP
        elif follows_clone and cluster.has_joining_node and not any(plan.spans[id, Role.STARTED] for id in primaries):
            finding = Exemption.PRIMARY_WAITS_FOR_JOIN
        else:
            return f"is {role} against the colocation with {' or '.join(primaries)} ({colocation.source})"
    return finding


def _judge_providers(plan: Plan, span: Span, step: Step) -> Finding:
    finding: Finding = None
    for need in unmet_needs(plan.cluster.configuration, During(plan, step), span.instance, span.role):
        if need.is_local and plan.cluster.configuration.has_colocation_cycle(span.instance.resource):
            return Unjudged.CYCLE
        if not follows_incomplete_group(plan, need, span.instance.node):
            return f"can be {span.role} while {' or '.join(need.providers)} is not {need.provider_role} ({need.source})"
        finding = Exemption.PART_OF_CLONED_GROUP
    return finding


def follows_incomplete_group(plan: Plan, need: Dependency, node: str) -> bool:
    """Return whether only a colocation makes the need local, and the node runs the group without the needed member."""
    providers = [Instance(id, node) for id in need.providers]
    return need not in plan.cluster.configuration.constraints.dependencies and all(
        plan.is_group_incomplete(provider) and not plan.spans_of(provider, Role.STARTED) for provider in providers
    )


def _judge_unfencing(plan: Plan, span: Span, step: Step) -> Finding:
    resource = plan.cluster.resources.get(span.instance.resource)
    if resource is not None and resource.needs_fencing and resource.meta.get("requires") != "fencing":
        unfencings = plan.find_steps("", "unfence", node=span.instance.node)
        if not all(plan.is_before(unfencing, step) for unfencing in unfencings):
            return f"can be {span.role} before its node is unfenced"
    return None


def _judge_capacity(plan: Plan, span: Span, step: Step) -> Finding:
    cluster, node = plan.cluster, span.instance.node
    demand = demand_of(cluster, span.instance.resource)
    if span.role is not Role.STARTED or not demand:
        return None
    spans = [
        other
        for other in plan.all_spans()
        if other.instance.node == node and other.role is Role.STARTED and plan.may_overlap(other, step)
    ]

    def ends_before(first: int, then: int) -> bool:
        return plan.ends_before(spans[first], spans[then].opener)

    capacity = capacity_of(cluster, node)
    for name in demand:
        weights = [demand_of(cluster, other.instance.resource)[name] for other in spans]
        if sum(weights) > capacity[name]:
            peak = peak_weight(weights, ends_before)
            if peak > capacity[name]:
                staying = [
                    weight
                    for other, weight in zip(spans, weights, strict=True)
                    if not any(map(plan.find_arrival, other.closers))
                ]
                if (
                    step.operation == "migrate_to"
                    and sum(staying) <= capacity[name]
                    and any(_crosses(plan, other, step) for other in spans)
                ):
                    return Exemption.MIGRATIONS_CROSS
                managed = [0 if is_frozen(cluster, other.instance) else weights[i] for i, other in enumerate(spans)]
                if peak_weight(managed, ends_before) <= capacity[name]:
                    return Exemption.CAPACITY_OF_BLOCKED
                return f"can raise the node's use of {name} to {peak}, above its capacity of {capacity[name]}"
    return None


def _crosses(plan: Plan, span: Span, departure: Step) -> bool:
    """Return whether the instance migrates to the node of the departure, or can migrate only after it."""
    return any(
        arrival.instance.node == departure.instance.node or plan.is_before(departure, stop)
        for stop in span.closers
        if (arrival := plan.find_arrival(stop)) is not None
    )


def _judge_executor(plan: Plan, step: Step) -> Finding:
    """Judge whether the node can execute the step, and may."""
    node = plan.cluster.nodes[step.instance.node]
    if is_unmanaged(plan.cluster, step.instance) and not _stops_possible_arrival(plan, step):
        return f"gets a {step.operation} although it is not managed"
    history = plan.cluster.histories.get(step.instance)
    if (
        history is not None
        and history.has_failed
        and history.failure is not None
        and history.failure.on_fail == "block"
    ):
        return f"gets a {step.operation} although a failure has blocked it"
    if node.is_remote:
        if not During(plan, step).ready_nodes(node.name, Role.STARTED):
            return f"can get a {step.operation} while the node is not connected"
    elif node.presence is not Presence.ONLINE and not _empties_joining_node(plan, step):
        return f"gets a {step.operation} although the node is {node.presence.value}"
    elif not all(plan.is_before(step, end) for end in plan.find_steps("", "fence", "do_shutdown", node=node.name)):
        return f"can get a {step.operation} after the node is shut down or fenced"
    return None


def _stops_possible_arrival(plan: Plan, step: Step) -> bool:
    """Return whether a loss of quorum stops a guest that is still managed, because it is not known to have arrived."""
    cluster, migration = plan.cluster, plan.cluster.migrations.get(step.instance.resource)
    if step.operation != "stop" or migration is None or step.instance != migration.target:
        return False
    if cluster.has_quorum or cluster.options.effective_no_quorum_policy in ("freeze", "ignore"):
        return False
    resource, records = cluster.resources.get(step.instance.resource), cluster.histories[migration.source].records
    is_being_sent = any(record.operation == "migrate_to" and record.is_pending for record in records)
    return (
        is_being_sent and resource is not None and resource.needs_quorum and not is_unmanaged(cluster, migration.source)
    )


def _empties_joining_node(plan: Plan, step: Step) -> bool:
    """Return whether the step serves the shutdown of a joining node. As in Pacemaker, it need not wait for the join."""
    node = plan.cluster.nodes[step.instance.node]
    is_leaving = node.presence is Presence.JOINING and node.has_flag("shutdown")
    if step.operation == "migrate_from":  # A begun migration is finished, so that the guest can leave again.
        stops = plan.find_steps(step.instance.resource, "stop", node=node.name)
        is_departure = any(plan.is_before(step, stop) for stop in stops)
    else:
        is_departure = step.operation in ("demote", "migrate_to", "stop")
    return is_leaving and plan.cluster.options.stonith_enabled and is_departure


def _judge_life_cycle(plan: Plan, step: Step) -> Finding:
    """Judge whether the instance itself is in a state that allows the step."""
    (resource, node), operation = step.instance, step.operation
    for other in plan.find_steps(resource, *sorted(CHANGING_OPERATIONS - {operation}), node=node):
        if not plan.is_before(other, step) and not plan.is_before(step, other):
            return f"gets a {' and a '.join(sorted((operation, other.operation)))} in no fixed order"
    if operation in ("promote", "migrate_to") and node not in During(plan, step).ready_nodes(resource, Role.STARTED):
        return f"can get a {operation} while it does not run"
    spans = plan.spans_of(step.instance, Role.STARTED)
    history = plan.cluster.histories.get(step.instance)
    if operation == "start" and any(span.completer is step and span.opener is not step for span in spans):
        if is_reset_with_container(plan, step.instance):
            return None
        for name, other_history in plan.cluster.histories_of(resource).items():
            if plan.cluster.is_lost(name) and other_history.pending and other_history.pending.operation == "start":
                return Exemption.REPEATED_START
        if step.instance in plan.find_unadopted_arrivals(step):
            return Unjudged.NEXT_PLAN
        if history is None or (history.pending is None and (history.failure is None or history.has_failed)):
            return Unjudged.NEXT_PLAN if plan.is_migration_unconfirmed(resource) else "is started again without a stop"
    if operation == "migrate_from":
        if not any(span.origin and (span.opener is None or plan.is_before(span.opener, step)) for span in spans):
            return "can get a migrate_from before a migrate_to has ended"
    if operation == "stop":
        if any(span.is_working and step in span.closers for span in plan.spans_of(step.instance, Role.PROMOTED)):
            return "is stopped without a demotion"
        arrival = plan.find_arrival(step)
        if (
            arrival is not None
            and not plan.is_doomed(arrival.instance.node)
            and arrival.completer is not None
            and not plan.is_before(arrival.completer, step)
        ):
            return f"can be stopped before it has arrived on {arrival.instance.node}"
    return None
