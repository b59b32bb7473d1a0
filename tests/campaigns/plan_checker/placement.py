"""Answers where a resource may run: by the options, node states, locations, tickets, failures and colocations.

Source: Pacemaker Explained, "Resource Constraints", "Resource Operations" and "Utilization and Placement Strategy".
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import reduce

from quorate.model.addresses.reports import TROUBLE_ATTRIBUTE_PREFIX
from quorate.model.cib.healing import placement_mark
from quorate.model.cib.shutdown_locks import LOCK_ATTRIBUTE
from quorate.model.return_codes import OCF_NOT_CONFIGURED
from quorate.model.rules import evaluate_rule, rule_score
from quorate.model.state.failed_disks import MOUNTS_ATTRIBUTE
from quorate.model.values import INFINITY, add_scores, is_true, parse_integer, parse_score

from .cluster import Cluster, Node, Presence
from .constraints import UNPROMOTED, Colocation, Reference, base_role, parse_role
from .definitions import has_outdated_failure
from .history import may_have_expired
from .resources import Resource, read_number
from .state import Instance, Role, State, View


def find_ban(cluster: Cluster, instance: Instance, role: Role) -> str:
    """Return why the instance may not have the role, whatever else runs, or "" if it may."""
    resource, node = cluster.resources.get(instance.resource), cluster.nodes[instance.node]
    if resource is None:
        return "it is not configured"
    return (
        _find_node_ban(cluster, node)
        or _find_resource_ban(cluster, resource, role)
        or _find_quorum_ban(cluster, resource, role)
        or _find_location_ban(cluster, resource, node, role)
        or _find_failure_ban(cluster, resource, node)
    )


def _find_node_ban(cluster: Cluster, node: Node) -> str:
    if not node.is_remote and node.presence in (Presence.OFFLINE, Presence.LOST):
        return f"the node is {node.presence.value}"
    if node.has_flag("standby") or node.name == cluster.drained_node:
        return "the node is in standby"
    if node.xml is not None and node.xml.get("type") == "ping":
        return "the node only votes"
    return "the node shuts down" if node.has_flag("shutdown") else ""


def _find_resource_ban(cluster: Cluster, resource: Resource, role: Role) -> str:
    target_role = parse_role(resource.meta.get("target-role"))
    if cluster.options.stop_all_resources or target_role == "stopped":
        return "it is disabled"
    if not resource.limit(role) or not resource.node_max or (role is Role.PROMOTED and target_role == UNPROMOTED):
        return f"no instance may be {role}"
    if not all(_is_spared(cluster, resource, role, policy) for policy in loss_policies(cluster, resource.id, role)):
        return "a ticket is not granted"
    return ""


def _find_quorum_ban(cluster: Cluster, resource: Resource, role: Role) -> str:
    if cluster.has_quorum or not resource.needs_quorum:
        return ""
    return (
        "" if _is_spared(cluster, resource, role, cluster.options.no_quorum_policy) else "the partition has no quorum"
    )


def _is_spared(cluster: Cluster, resource: Resource, role: Role, policy: str) -> bool:
    """Return whether the policy for a lost ticket or quorum lets the resource go on, since it is active already."""
    is_lenient = policy == "freeze" or (policy == "demote" and role is Role.STARTED and resource.promoted_max > 0)
    return is_lenient and bool(cluster.active_nodes(resource.id))


def _find_location_ban(cluster: Cluster, resource: Resource, node: Node, role: Role) -> str:
    if resource.bundle_nodes:
        return "" if node.name in resource.bundle_nodes else "it runs only inside its bundle"
    if is_in_foreign_bundle(cluster, Instance(resource.id, node.name)):
        ids = [
            id
            for id, other in cluster.resources.items()
            if other.definition.lineage[-1].id == resource.definition.lineage[-1].id
        ]
        if not any(any(matching_locations(cluster, cluster.resources[id], node)) for id in ids):
            return "a bundle's nodes run only its own primitive"
    if node.is_remote and resource.needs_cluster_node:
        return "it needs a cluster node"
    if min(location_score(cluster, resource, node, held) for held in {Role.STARTED, role}) <= -INFINITY:
        return "a location constraint bans it"
    if health_score(cluster, resource, node) <= -INFINITY and MOUNTS_ATTRIBUTE not in node.attributes:
        return "the node is unhealthy"
    members = [cluster.resources[id] for id in cluster.configuration.group_members.get(resource.id, (resource.id,))]
    if not cluster.options.symmetric_cluster and not resource.container:
        if not any(any(matching_locations(cluster, member, node)) for member in members):
            return "no location constraint allows it in this opt-in cluster"
    if is_discovery_exclusive(cluster, resource) and "exclusive" not in discovery_modes(cluster, resource, node):
        return "it is limited to other nodes by `resource-discovery`"
    return ""


def is_in_foreign_bundle(cluster: Cluster, instance: Instance) -> bool:
    """Return whether the node belongs to a bundle whose primitive is another resource."""
    is_bundle_node = bool(cluster.nodes[instance.node].container) and cluster.resources[instance.node].is_in_bundle
    return is_bundle_node and instance.node not in cluster.resources[instance.resource].bundle_nodes


def _find_failure_ban(cluster: Cluster, resource: Resource, node: Node) -> str:
    if resource.is_implicit or resource.is_harmless or (resource.is_fence_device and cluster.is_live):
        return ""  # These are tried again (docs/decisions/0631 and 0720), or have no options of their own.
    instance = Instance(resource.id, node.name)
    if has_outdated_failure(cluster, instance):
        return ""
    history = cluster.histories.get(instance)
    for failure in () if history is None else history.failures:
        if failure.on_fail == "ignore":
            return ""
        if failure.record.is_hard_error and not failure.may_be_void:
            return "it has failed there with a hard error"
    if f"last-failure-{resource.id}#startup_0" in node.attributes:
        return ""  # This ban yields if no node remains (docs/decisions/0970).
    failed_at = max(_failure_values(resource, node, "last-failure-"), default=cluster.now)
    if _has_reached_threshold(resource, node) and not may_have_expired(resource, failed_at, cluster.now):
        return "it has reached its migration threshold"
    return ""


def _failure_values(resource: Resource, node: Node, prefix: str) -> Iterator[int]:
    for name, value in node.attributes.items():
        if name.startswith(prefix):
            id = name.removeprefix(prefix).partition("#")[0]
            if resource.id in (id, id.partition(":")[0]):
                yield parse_integer(value) or parse_score(value) or 0


def _has_reached_threshold(resource: Resource, node: Node) -> bool:
    threshold = read_number(resource.meta, "migration-threshold", INFINITY)
    return 0 < threshold <= sum(_failure_values(resource, node, "fail-count-"))


def is_discouraged(cluster: Cluster, instance: Instance, role: Role) -> bool:
    """Return whether the scheduler may keep the instance out of the role, although it need not.

    For example, a negative score excludes a node unless another score outweighs it.
    """
    resource, node = cluster.resources[instance.resource], cluster.nodes[instance.node]
    if (
        node.presence is Presence.JOINING
        or node.name in cluster.failed_standby_nodes
        or is_in_foreign_bundle(cluster, instance)
    ):
        return True
    if any(parse_role(part.meta.get("target-role")) == "stopped" for part in resource.definition.lineage):
        return True
    if loss_policies(cluster, resource.id, role) or placement_mark(node.attributes, resource.id) is not None:
        return True
    if "stop" in loss_policies(cluster, resource.id, Role.PROMOTED):
        return True
    if resource.meta.get("multiple-active") == "stop_only" and is_multiply_active(cluster, resource):
        return True
    if resource.is_connection and cluster.nodes[resource.id].has_flag("shutdown"):
        return True
    if resource.needs_fencing and cluster.lacks_protection:
        return True
    if any(TROUBLE_ATTRIBUTE_PREFIX + resource.id in other.attributes for other in cluster.nodes.values()):
        return True  # A node reports trouble with this virtual IP, such as another machine that uses it.
    connections = [guest.name for guest in cluster.nodes.values() if guest.container == resource.id]
    for id in (*cluster.configuration.group_members.get(resource.id, resource.siblings), *connections):
        member = cluster.resources[id]
        score = location_score(cluster, member, node, role) + health_score(cluster, member, node)
        if score < 0 or _has_reached_threshold(member, node) or _has_lasting_failure(cluster, member, node):
            return True
    return False


def _has_lasting_failure(cluster: Cluster, resource: Resource, node: Node) -> bool:
    return any(
        failure.record.rc == OCF_NOT_CONFIGURED
        or failure.on_fail == "stop"
        or (failure.on_fail == "fence" and not cluster.options.stonith_enabled)
        or (name == node.name and failure.record.is_hard_error)
        for name, history in cluster.histories_of(resource.id).items()
        for failure in history.failures
    )


def is_unmanaged(cluster: Cluster, instance: Instance) -> bool:
    """Return whether the administrator has told the cluster to leave the instance alone."""
    if cluster.options.maintenance_mode or cluster.nodes[instance.node].has_flag("maintenance"):
        return True
    resource = cluster.resources.get(instance.resource)
    if resource is None:
        return not cluster.options.stop_orphan_resources
    return not is_true(resource.meta.get("is-managed"), True) or is_true(resource.meta.get("maintenance"))


def is_frozen(cluster: Cluster, instance: Instance) -> bool:
    """Return whether the instance is unmanaged, or blocked until an administrator acts."""
    resource = cluster.resources.get(instance.resource)
    if is_unmanaged(cluster, instance):
        return True
    for node, history in cluster.histories_of(instance.resource).items():
        if node != instance.node and resource is not None and resource.is_anonymous:
            continue
        hosts = cluster.active_nodes(node) if cluster.nodes[node].is_remote else []
        if history.role is not None and any(cluster.nodes[name].has_flag("maintenance") for name in (node, *hosts)):
            return True
        if (failure := history.failure) is not None:
            is_stuck = failure.record.operation == "stop" and not cluster.options.stonith_enabled
            if is_stuck or failure.on_fail == "block":
                return True
    if resource is None:
        return False
    if resource.meta.get("multiple-active") == "block" and is_multiply_active(cluster, resource):
        return True
    return "freeze" in loss_policies(cluster, resource.id, Role.PROMOTED)


def is_multiply_active(cluster: Cluster, resource: Resource) -> bool:
    """Return whether `multiple-active` applies: the resource or a member of its group was found on several nodes."""
    members = cluster.configuration.group_members.get(resource.id, (resource.id,))
    return not resource.is_anonymous and any(
        len(cluster.active_nodes(id)) > 1 + (id in cluster.migrations) for id in members
    )


def is_shutdown_locked(cluster: Cluster, resource: str) -> bool:
    """Return whether the resource may be waiting for the return of a node that was shut down."""
    if not cluster.options.shutdown_lock:
        return False
    locks = cluster.cib.iterfind(f"status/node_state/lrm/lrm_resources/lrm_resource[@{LOCK_ATTRIBUTE}]")
    is_leaving = any(cluster.nodes[node].has_flag("shutdown") for node in cluster.active_nodes(resource))
    return is_leaving or any(lock.get("id") == resource for lock in locks)


def loss_policies(cluster: Cluster, resource: str, role: Role) -> list[str]:
    """Return the `loss-policy` of each ticket that the resource lacks for the role. Standby always stops in order."""
    policies = []
    for reference in cluster.configuration.constraints.tickets.get(resource, ()):
        ticket = cluster.tickets.get(reference.xml.get("ticket", ""))
        policy = reference.xml.get("loss-policy", "stop")
        if base_role(reference.role) not in (Role.STARTED, role):
            continue
        if ticket is None or not is_true(ticket.get("granted")):
            policies.append(policy)
        elif is_true(ticket.get("standby")):
            policies.append("demote" if policy == "demote" else "stop")
    return policies


def matching_locations(cluster: Cluster, resource: Resource, node: Node) -> Iterator[tuple[Reference, int]]:
    """Yield each location constraint that applies to the resource on the node, with its score."""
    for reference in cluster.configuration.constraints.locations.get(resource.id, ()):
        if reference.xml.get("node", "").lower() == node.name.lower():
            yield reference, parse_score(reference.xml.get("score")) or 0
        for rule in cluster.configuration.resolver.children(reference.xml, "rule"):
            context = resource.definition.rule_input(node.attributes)
            context.pattern_match, context.meta_attributes = reference.match, resource.meta
            context.parameters = resource.definition.parameters_for(node.attributes)
            if evaluate_rule(rule, context):
                yield reference, rule_score(rule, context) or 0


def location_score(cluster: Cluster, resource: Resource, node: Node, role: Role) -> int:
    locations = matching_locations(cluster, resource, node)
    return reduce(add_scores, (score for reference, score in locations if base_role(reference.role) is role), 0)


def discovery_modes(cluster: Cluster, resource: Resource, node: Node) -> set[str | None]:
    return {reference.xml.get("resource-discovery") for reference, _ in matching_locations(cluster, resource, node)}


def is_discovery_exclusive(cluster: Cluster, resource: Resource) -> bool:
    references = cluster.configuration.constraints.locations.get(resource.id, ())
    return any(reference.xml.get("resource-discovery") == "exclusive" for reference in references)


def health_score(cluster: Cluster, resource: Resource, node: Node) -> int:
    options = cluster.options
    strategy = options.node_health_strategy
    if strategy in ("none", "custom") or is_true(resource.meta.get("allow-unhealthy-nodes")):
        return 0
    base, colours = 0, {"red": -INFINITY, "yellow": -INFINITY if strategy == "only-green" else 0}
    if strategy == "progressive":
        base = options.node_health_base
        colours = {
            "red": options.node_health_red,
            "yellow": options.node_health_yellow,
            "green": options.node_health_green,
        }
    values = (value.lower() for name, value in node.attributes.items() if name.startswith("#health"))
    return reduce(add_scores, (colours.get(value, parse_score(value) or 0) for value in values), base)


def promotion_score(cluster: Cluster, view: View, instance: Instance) -> int | None:
    """Return the score that the agents of the instance or its group have set, or None if there is none."""
    resource = cluster.resources[instance.resource]
    uses_host = resource.meta.get("container-attribute-target") == "host"
    attributes = (host_of(cluster, view, instance) if uses_host else cluster.nodes[instance.node]).attributes
    scores = []
    for id in cluster.configuration.group_members.get(resource.id, (resource.id,)):
        history = cluster.histories.get(Instance(id, instance.node))
        names = (id if history is None else history.xml.get("id"), id, id.partition(":")[0])
        if text := next(filter(None, (attributes.get(f"master-{name}") for name in names)), None):
            scores.append(parse_score(text) or 0)
    return reduce(add_scores, scores) if scores else None


def host_of(cluster: Cluster, view: View, instance: Instance) -> Node:
    """Return the instance's node, or inside a bundle the node that runs its container."""
    node = cluster.nodes[instance.node]
    hosts = view.active_nodes(node.container, Role.STARTED) if cluster.resources[instance.resource].bundle_nodes else []
    return cluster.nodes[hosts[0]] if hosts else node


def nodes_in_role(state: State, resource: str, role: str) -> list[str]:
    excluded = state.active_nodes(resource, Role.PROMOTED) if role == UNPROMOTED else []
    return [node for node in state.active_nodes(resource, base_role(role)) if node not in excluded]


def is_satisfied(cluster: Cluster, state: State, colocation: Colocation, node: str) -> bool:
    """Return whether a dependent on this node is where the colocation wants it."""
    value = host_of(cluster, state, Instance(colocation.dependent, node)).attributes.get(colocation.attribute)
    is_together = any(
        host_of(cluster, state, Instance(primary, primary_node)).attributes.get(colocation.attribute) == value
        for primary in colocation.primaries
        for primary_node in nodes_in_role(state, primary, colocation.primary_role)
    )
    return is_together == (colocation.score > 0)


def broken_colocations(cluster: Cluster, state: State, instance: Instance, role: Role) -> list[Colocation]:
    """Return the mandatory colocations that forbid the instance to have the role in this state."""
    is_promoted = instance.node in state.active_nodes(instance.resource, Role.PROMOTED)
    return [
        colocation
        for colocation in cluster.configuration.colocations[instance.resource]
        if colocation.is_mandatory
        and base_role(colocation.role) is role
        and not (colocation.role == UNPROMOTED and is_promoted)
        and not is_satisfied(cluster, state, colocation, instance.node)
    ]
