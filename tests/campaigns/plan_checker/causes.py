"""The fourth rule: nothing healthy is stopped or fenced without a cause.

A cause may be another action of the plan, such as the stop of a provider. That action needs a cause of its own.
"""

from __future__ import annotations

from quorate.model.values import INFINITY

from .cluster import Presence
from .configuration import reachable_ids, rival_instances, unmet_needs
from .definitions import has_changed_definition
from .fencing import has_fencing_cause
from .placement import broken_colocations, find_ban, host_of, is_discouraged, is_multiply_active
from .plan import Plan, Span
from .preferences import judge_preference
from .state import ROLE_LEFT_BY, Instance, Role
from .verdict import Exemption, Finding, Rule, Unjudged, Verdict


def check_causes(plan: Plan, verdict: Verdict) -> None:
    for span in plan.all_spans():
        if any(ROLE_LEFT_BY.get(step.operation) is span.role and not step.is_in_flight for step in span.closers):
            verdict.record(Rule.CAUSE, span.instance, _judge_interruption(plan, span))


def _judge_interruption(plan: Plan, span: Span) -> Finding:
    cluster, instance, role = plan.cluster, span.instance, span.role
    resource = cluster.resources.get(instance.resource)
    if resource is None or _needs_recovery(plan, span) or _is_node_interrupted(plan, instance):
        return None
    if role is Role.PROMOTED and plan.find_steps(resource.id, "stop", node=instance.node):
        return None  # The stop is judged instead.
    if instance in cluster.duplicates:
        return Unjudged.UNCLEAR_HISTORY
    if finding := judge_migration(plan, span):
        return finding
    if any(other.origin is span and other.opener is None for other in plan.spans[resource.id, role]):
        return None  # This stop completes a migration.
    if _is_provider_interrupted(plan, instance, role) or _must_leave(plan, instance, role):
        return None
    if role is Role.STARTED and _follows_bundled_start(plan, instance):
        return None
    if resource.is_implicit and resource.is_in_bundle:
        return Unjudged.BUNDLE
    if instance.node not in plan.final_state.active_nodes(resource.id, role):
        return judge_preference(plan, instance, role)
    if resource.is_anonymous and is_discouraged(cluster, instance, role):
        is_any_leaving = any(other.instance not in plan.final_state.phases for other in plan.spans[resource.id, role])
        if is_any_leaving or (resource.promoted_max and cluster.configuration.followers[resource.id]):
            return Exemption.INSTANCES_SHIFT
    return f"is {'restarted' if role is Role.STARTED else 'demoted and promoted again'} without a cause"


def _needs_recovery(plan: Plan, span: Span) -> bool:
    """Return whether the instance has failed, is active too often, or runs with an outdated definition."""
    cluster, instance = plan.cluster, span.instance
    resource, migration = cluster.resources[instance.resource], cluster.migrations.get(instance.resource)
    ends = [instance] if migration is None else [instance, migration.source, migration.target]
    if resource.is_connection and cluster.has_broken_connection(resource.id):
        return True
    for end in ends:
        history = cluster.histories.get(end)
        if plan.is_doomed(end.node) or cluster.nodes[end.node].presence is Presence.OFFLINE:
            return True
        if history is not None and (history.failure is not None or has_changed_definition(cluster, end)):
            return True
        if history is not None and history.pending is not None and not history.pending.is_in_flight:
            return True  # Pacemaker has given up waiting for the result.
    if any(
        rival not in ends for rival in rival_instances(cluster.configuration, plan.initial_state, instance, span.role)
    ):
        return True
    starts = plan.find_steps(resource.id, "start") if resource.limit(Role.STARTED) == 1 else []
    if any(step.is_in_flight and step.instance != instance for step in starts):
        return True  # A second copy is starting, as after a split without fencing.
    if migration is not None and (arrival := cluster.histories.get(migration.target)) is not None:
        if arrival.pending is not None and arrival.pending.operation == "stop":
            return True  # An earlier plan has given the migration up.
        if (migration.has_arrived and arrival.role is None) or any(
            failure.record.operation == "migrate_from" for failure in arrival.failures
        ):
            return True
    return is_multiply_active(cluster, resource) or any(
        node.container == resource.id and has_fencing_cause(cluster, node.name) for node in cluster.nodes.values()
    )


def _is_node_interrupted(plan: Plan, instance: Instance) -> bool:
    """Return whether the node is unfenced again, or loses its connection or container."""
    node = plan.cluster.nodes[instance.node]
    if plan.find_steps("", "unfence", node=node.name):
        return True
    if plan.cluster.resources[instance.resource].is_connection and plan.is_doomed(instance.resource):
        return True
    return node.is_remote and any(_is_interrupted(plan, id, Role.STARTED) for id in (node.name, node.container))


def _is_interrupted(plan: Plan, resource: str, role: Role) -> bool:
    return not all(span.is_steady for span in plan.spans[resource, role])


def _is_provider_interrupted(plan: Plan, instance: Instance, role: Role) -> bool:
    """Return whether something that the instance is ordered after is missing, or changes in this plan."""
    configuration = plan.cluster.configuration
    is_cloned = bool(configuration.resources[instance.resource].clone)
    for need in configuration.needs[instance.resource]:
        spans = [
            span
            for id in need.providers
            for span in plan.spans[id, need.provider_role]
            if span.instance.node == instance.node or not need.is_local
        ]
        changed_nodes = [span.instance.node for span in spans if not span.is_steady]
        if need.role is role and changed_nodes and (need.is_lasting or any(span.completer for span in spans)):
            # A clone that is not interleaved follows every instance, and so does whatever follows a bundle.
            # Others can do without the instances on other nodes.
            if (
                is_cloned
                or configuration.resources[need.providers[0]].is_in_bundle
                or instance.node in changed_nodes
                or len(spans) - len(changed_nodes) < need.minimum
            ):
                return True
    return any(need.is_lasting for need in unmet_needs(configuration, plan.initial_state, instance, role))


def _follows_bundled_start(plan: Plan, instance: Instance) -> bool:
    """Return whether a mandatory order puts the instance after a bundle whose service starts, on this host if local."""
    cluster = plan.cluster
    return any(
        not ordering.is_local or host_of(cluster, plan.final_state, step.instance).name == instance.node
        for ordering in cluster.configuration.constraints.orderings
        if (ordering.kind, ordering.first_operation, ordering.then_operation) == ("Mandatory", "start", "start")
        and instance.resource in ordering.then
        for id in ordering.first
        if cluster.resources[id].bundle_nodes
        for step in plan.find_steps(id, "start")
    )


def _must_leave(plan: Plan, instance: Instance, role: Role) -> bool:
    cluster, state = plan.cluster, plan.final_state
    if instance.node in state.active_nodes(instance.resource, role):
        return False
    if _follows_stranded_primary(plan, instance):
        return True
    return bool(
        find_ban(cluster, instance, role)
        or is_discouraged(cluster, instance, role)
        or broken_colocations(cluster, state, instance, role)
    )


def _follows_stranded_primary(plan: Plan, instance: Instance) -> bool:
    """Return whether the instance must run with something that should leave the node too, but is blocked."""
    cluster = plan.cluster

    def primaries(id: str) -> list[str]:
        colocations = cluster.configuration.colocations[id]
        return [
            primary for colocation in colocations if colocation.score >= INFINITY for primary in colocation.primaries
        ]

    return any(
        find_ban(cluster, span.instance, Role.STARTED) or cluster.has_failure(span.instance)
        for id in reachable_ids(primaries(instance.resource), primaries)
        for span in plan.spans_of(Instance(id, instance.node), Role.STARTED)
        if span.opener is None and not span.closers
    )


def judge_migration(plan: Plan, span: Span) -> Finding:
    """A preference for another node is no cause to reboot a healthy resource that can migrate, or is migrating already."""
    cluster, id = plan.cluster, span.instance.resource
    resource, starts = cluster.resources[id], plan.find_steps(id, "start")
    if not resource.is_migratable or resource.clone or not starts or span.opener is not None:
        return None
    for need in cluster.configuration.needs[id]:
        for provider in need.providers:
            spans = plan.spans[provider, need.provider_role]
            if not cluster.resources[provider].clone or need.provider_role is Role.PROMOTED:
                if _is_interrupted(plan, provider, need.provider_role):
                    return None
            elif not all(other.is_working for other in spans) or len({other.instance for other in spans}) < len(spans):
                return None  # An instance of the clone is recovered or restarted.
    if unmet_needs(cluster.configuration, plan.initial_state, span.instance, Role.STARTED):
        return None
    if plan.is_migration_unconfirmed(id):
        return Unjudged.NEXT_PLAN
    for provider in (provider for need in cluster.configuration.needs[id] for provider in need.providers):
        if any(other.closers for other in plan.spans[provider, Role.STARTED]) and plan.find_steps(provider, "start"):
            return Exemption.PROVIDER_MOVES
    if id in cluster.migrations:
        return "is stopped and started again although its live migration is healthy"
    if starts[0].instance != span.instance:
        return f"is stopped and started on {starts[0].instance.node} although it can migrate live"
    return None
