"""The fifth rule: what can run does run in the end, and what may not run does not.

A resource can run if it could be added to the final state without moving anything else.
"""

from __future__ import annotations

from .capacity import demand_of, has_room
from .cluster import Cluster, Migration, Presence
from .configuration import reachable_ids, rival_instances, unmet_needs
from .definitions import has_changed_definition
from .dependents import has_frozen_dependent, outlasts_other_promotion
from .fencing import has_fencing_cause, is_fencing_due
from .needs import follows_incomplete_group, judge_colocations
from .placement import (
    broken_colocations,
    find_ban,
    is_discouraged,
    is_frozen,
    is_in_foreign_bundle,
    is_satisfied,
    is_shutdown_locked,
    is_unmanaged,
    location_score,
    nodes_in_role,
    promotion_score,
)
from .plan import Plan
from .resources import Resource
from .state import Instance, Phase, Role, State
from .verdict import Exemption, Finding, Rule, Unjudged, Verdict


def check_progress(plan: Plan, state: State, verdict: Verdict) -> None:
    """Judge the state in which the plan ends."""
    cluster = plan.cluster
    is_waiting = _is_waiting(plan)

    def record(instance: Instance, finding: Finding) -> None:
        verdict.record(Rule.PROGRESS, instance, Unjudged.NEXT_PLAN if finding and is_waiting else finding)

    for node in cluster.nodes:
        if is_fencing_due(cluster, node):
            is_fenced = bool(plan.find_steps("", "fence", node=node))
            verdict.record(Rule.PROGRESS, Instance("", node), None if is_fenced else "must be fenced, but is not")
    for instance in state.phases:
        record(instance, _judge_remaining(plan, state, instance))
    for resource in cluster.resources.values():
        for role in resource.roles:
            record(*_judge_missing(plan, state, resource, role))


def check_stuck_steps(plan: Plan, verdict: Verdict) -> None:
    if any(_waits_for_itself(plan.cluster, step.instance) for step in plan.stuck_steps):
        verdict.unjudged[Unjudged.CYCLE] += 1
        return
    for step in plan.stuck_steps:
        verdict.record(Rule.PROGRESS, step.instance, f"has a {step.operation} that can never begin")


def _waits_for_itself(cluster: Cluster, instance: Instance) -> bool:
    """Return whether the instance is ordered before itself, or before the bundle on whose node it is to run."""
    if instance.resource and cluster.nodes[instance.node].container == instance.resource:
        return True  # A location rule has put a container on its own node.
    if cluster.configuration.has_promotion_cycle(instance.resource):
        return True
    later_ids = cluster.configuration.later_ids(instance.resource)
    return any(id == instance.resource or instance.node in cluster.resources[id].bundle_nodes for id in later_ids)


def _is_waiting(plan: Plan) -> bool:
    """Return whether the cluster waits for something that this plan does not bring about."""
    cluster = plan.cluster
    for node in cluster.nodes.values():
        if node.is_awaited:
            return True
        if node.is_remote and cluster.is_live and not cluster.options.stonith_enabled:
            if any(history.has_failed for history in cluster.histories_of(node.name).values()):
                return True  # Without fencing, only a new connection shows what the node runs.
            if cluster.options.have_watchdog and node.presence is Presence.OFFLINE and not cluster.is_idle(node):
                return True  # No watchdog proves that a remote node has stopped its services.
        if has_fencing_cause(cluster, node.name) and not plan.find_steps("", "fence", node=node.name):
            return True
    return bool(plan.external_steps) or any(history.is_in_doubt for history in cluster.histories.values())


def _judge_remaining(plan: Plan, state: State, instance: Instance) -> Finding:
    cluster = plan.cluster
    problem = _find_reason_to_stop(plan, state, instance)
    if not problem or is_frozen(cluster, instance):
        return None
    if any(step.is_in_flight for step in plan.find_steps(instance.resource, "migrate_to", "migrate_from")):
        return Unjudged.NEXT_PLAN
    migration = cluster.migrations.get(instance.resource)
    if migration is not None and plan.find_steps(instance.resource, "probe", node=migration.target.node):
        return Unjudged.NEXT_PLAN  # Only the probe shows whether the guest has arrived.
    if migration is not None and _is_held_by_target(cluster, migration):
        return None
    return Exemption.BLOCKED_BY_DEPENDENT if has_frozen_dependent(cluster, state, instance) else problem


def _is_held_by_target(cluster: Cluster, migration: Migration) -> bool:
    """Return whether the guest may be on a target in maintenance. As in Pacemaker, both ends are then unmanaged."""
    is_present = cluster.nodes[migration.target.node].presence in {Presence.ONLINE, Presence.JOINING}
    return is_present and not migration.has_arrived and is_unmanaged(cluster, migration.target)


def _find_reason_to_stop(plan: Plan, state: State, instance: Instance) -> Finding:
    cluster = plan.cluster
    finding: Finding = None
    if state.phases[instance] is Phase.FAILED:
        return "has failed, and is not recovered"
    for role in Role:
        if instance.node not in state.active_nodes(instance.resource, role):
            continue
        if ban := find_ban(cluster, instance, role):
            return f"stays {role} although {ban}"
        for rival in rival_instances(cluster.configuration, state, instance, role):
            if rival.node != instance.node or not is_frozen(cluster, rival):
                return f"stays {role} beside {rival}, above the limit"
        finding = judge_colocations(plan, state, instance, role) or finding
        if isinstance(finding, str):
            return finding
        for need in unmet_needs(cluster.configuration, state, instance, role):
            if need.is_local and is_in_foreign_bundle(cluster, instance):
                finding = Exemption.LOCATION_OPENS_BUNDLE_NODE
            elif need.is_local and cluster.configuration.has_colocation_cycle(instance.resource):
                finding = Unjudged.CYCLE
            elif follows_incomplete_group(plan, need, instance.node):
                finding = Exemption.PART_OF_CLONED_GROUP
            elif need.is_lasting and outlasts_other_promotion(plan, need, instance):
                finding = Exemption.PROMOTION_STANDS
            elif need.is_lasting:
                return (
                    f"stays {role} although {' or '.join(need.providers)} is not {need.provider_role} ({need.source})"
                )
    return finding


def _judge_missing(plan: Plan, state: State, resource: Resource, role: Role) -> tuple[Instance, Finding]:
    """Look for a node where the resource could have the role as well."""
    cluster = plan.cluster
    doubt = None
    active_nodes = state.active_nodes(resource.id, role)
    for node in cluster.nodes if len(active_nodes) < resource.limit(role) else ():
        instance = Instance(resource.id, node)
        if node not in active_nodes and _is_available(plan, state, node) and _can_take(cluster, state, instance, role):
            doubt = _find_doubt(plan, state, instance, role)
            if doubt is None:
                return instance, f"could be {role}, but is not"
    return Instance(resource.id, ""), doubt


def _is_available(plan: Plan, state: State, name: str) -> bool:
    node = plan.cluster.nodes[name]
    if node.is_remote:  # It is in maintenance while its connection is unmanaged.
        return any(
            not is_unmanaged(plan.cluster, Instance(name, host)) for host in state.ready_nodes(name, Role.STARTED)
        )
    return node.presence is Presence.ONLINE and not plan.is_doomed(name)


def _can_take(cluster: Cluster, state: State, instance: Instance, role: Role) -> bool:
    configuration = cluster.configuration
    if role is Role.PROMOTED:
        score = promotion_score(cluster, state, instance)
        if score is None:
            score = location_score(cluster, cluster.resources[instance.resource], cluster.nodes[instance.node], role)
        if state.phases.get(instance) is not Phase.STARTED or score <= 0:
            return False
    return not (
        (cluster.resources[instance.resource].needs_quorum and not cluster.has_quorum)
        or unmet_needs(configuration, state, instance, role)
        or rival_instances(configuration, state, instance, role)
        or find_ban(cluster, instance, role)
        or broken_colocations(cluster, state, instance, role)
        or is_discouraged(cluster, instance, role)
        or is_frozen(cluster, instance)
        or is_shutdown_locked(cluster, instance.resource)
        or not has_room(cluster, state, instance.node, [instance.resource])
    )


def _find_doubt(plan: Plan, state: State, instance: Instance, role: Role) -> Finding:
    """Return what may keep the instance out of a role that nothing forbids."""
    cluster, configuration = plan.cluster, plan.cluster.configuration
    resource = cluster.resources[instance.resource]
    if has_frozen_dependent(cluster, state, instance):
        return Exemption.BLOCKED_BY_DEPENDENT
    if cluster.is_live and role is Role.PROMOTED and plan.find_steps(resource.id, "probe", node=instance.node):
        return Unjudged.NEXT_PLAN  # The promotion score of an instance that has not been probed may be outdated.
    if role is Role.PROMOTED and _recovers_from_failed_promotion(plan, instance):
        return Unjudged.NEXT_PLAN  # As in Pacemaker, it is restarted unpromoted, and only the next plan may promote it.
    if rival_instances(configuration, _restore_unmanaged(plan, state), instance, role):
        return Unjudged.NEXT_PLAN  # As in Pacemaker, an unmanaged instance keeps its role until its node is fenced.
    node = cluster.nodes[instance.node]
    if cluster.is_live and node.is_remote and not node.container and plan.find_steps(node.name, "start"):
        return Unjudged.NEXT_PLAN  # A remote node that was fenced gets nothing until it is connected.
    if cluster.awaits_remote_stop(resource.id):
        return Unjudged.NEXT_PLAN  # A start would make a second copy.
    if any(plan.find_steps(name, "start") for name in cluster.unsearched_remotes(resource.id)):
        return Unjudged.NEXT_PLAN  # Only a probe over the new connection shows whether it still runs there.
    for need in configuration.needs[resource.id]:
        has_provider = any(Instance(id, instance.node) in state.phases for id in need.providers)
        if role is Role.STARTED and need.role is Role.PROMOTED and need.is_local and not has_provider:
            return Exemption.PROMOTION_ORDER_BANS
    if instance in cluster.duplicates:
        return Unjudged.UNCLEAR_HISTORY
    if resource.is_implicit and resource.is_in_bundle:
        return Unjudged.BUNDLE
    for other in (Instance(resource.id, node) for node in cluster.nodes if not resource.bundle_nodes):
        if is_in_foreign_bundle(cluster, other) and not find_ban(cluster, other, role):
            return Exemption.LOCATION_OPENS_BUNDLE_NODE  # It may be waiting for that node.
    if resource.is_connection and any(history.failures for history in cluster.histories_of(resource.id).values()):
        return Unjudged.NEXT_PLAN
    ids = {resource.id, *(id for need in configuration.needs[resource.id] for id in need.providers)}
    ids.update(id for colocation in configuration.colocations[resource.id] for id in colocation.primaries)
    providers = [other for other in state.phases if other.resource in ids and other.resource != resource.id]
    if any(
        (
            _find_reason_to_stop(plan, state, other)
            or (other in cluster.histories and has_changed_definition(cluster, other))
        )
        and has_frozen_dependent(cluster, state, other)
        for other in providers
    ):
        return Exemption.BLOCKED_BY_DEPENDENT
    if any(cluster.has_failure(other) and is_frozen(cluster, other) for other in state.phases if other.resource in ids):
        return Unjudged.UNCLEAR_HISTORY
    competitors = _list_waiting_ids(cluster, state)  # These may already have been given their room.
    if not has_room(cluster, state, instance.node, configuration.colocated_ids(resource.id)):
        return Unjudged.CAPACITY
    if demand_of(cluster, resource.id) and not has_room(cluster, state, instance.node, [resource.id, *competitors]):
        return Unjudged.CAPACITY
    return _find_avoidance(cluster, state, instance)


def _recovers_from_failed_promotion(plan: Plan, instance: Instance) -> bool:
    history = plan.cluster.histories.get(instance)
    if history is None or history.failure is None or history.failure.record.operation != "promote":
        return False
    return bool(plan.find_steps(instance.resource, "start", node=instance.node))


def _restore_unmanaged(plan: Plan, state: State) -> State:
    """Return the final state together with the unmanaged instances whose nodes the plan fences."""
    fenced = {
        instance: phase
        for instance, phase in plan.initial_state.phases.items()
        if plan.is_doomed(instance.node) and is_unmanaged(plan.cluster, instance)
    }
    return State({**state.phases, **fenced})


def _list_waiting_ids(cluster: Cluster, state: State) -> list[str]:
    """Return the stopped resources that may be waiting for another or for quorum, and their stopped followers."""
    needs, followers = cluster.configuration.needs, cluster.configuration.followers
    stopped = {id: resource for id, resource in cluster.resources.items() if not state.active_nodes(id, Role.STARTED)}
    return reachable_ids(
        (id for id, resource in stopped.items() if needs[id] or (resource.needs_quorum and not cluster.has_quorum)),
        lambda id: (colocation.dependent for colocation in followers[id] if colocation.dependent in stopped),
    )


def _find_avoidance(cluster: Cluster, state: State, instance: Instance) -> Finding:
    """Return whether a colocation with a negative score may keep the instance off its node."""
    configuration = cluster.configuration
    for colocation in configuration.colocations[instance.resource]:
        if colocation.score < 0 and not is_satisfied(cluster, state, colocation, instance.node):
            return Unjudged.SCORES
        if colocation.score < 0 and any(
            unmet_needs(configuration, state, Instance(id, instance.node), Role.STARTED) for id in colocation.primaries
        ):
            return Exemption.AVOIDS_WAITING_PRIMARY
    for colocation in configuration.followers[instance.resource]:
        if colocation.score < 0 and instance.node in nodes_in_role(state, colocation.dependent, colocation.role):
            return Unjudged.SCORES
    return None
