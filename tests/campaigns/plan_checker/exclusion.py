"""The third rule: nothing exclusive is active twice, and a lost node runs its services until it is fenced."""

from __future__ import annotations

from quorate.model.values import is_true

from .cluster import Cluster, Node, Presence
from .placement import discovery_modes, is_discovery_exclusive, is_frozen
from .plan import Plan, Span, Step
from .precedence import peak_weight
from .resources import Resource
from .state import Instance, Role
from .verdict import Exemption, Finding, Rule, Unjudged, Verdict


def check_exclusion(plan: Plan, verdict: Verdict) -> None:
    for span in plan.all_spans():
        step, resource = span.opener, plan.cluster.resources.get(span.instance.resource)
        if step is not None and not step.is_in_flight and resource is not None:
            verdict.record(Rule.EXCLUSIVE, span.instance, _judge_limits(plan, resource, span, step))
            verdict.record(Rule.EXCLUSIVE, span.instance, _judge_unknown_nodes(plan, resource, span, step))
    for step in plan.find_steps("", "fence"):
        if container := plan.cluster.nodes[step.instance.node].container:
            spans = [span for span in plan.spans[container, Role.STARTED] if span.opener is None]
            is_off = all(plan.ends_before(span, step) for span in spans)
            verdict.record(
                Rule.EXCLUSIVE, step.instance, None if is_off else f"counts as fenced while {container} runs"
            )


def _judge_limits(plan: Plan, resource: Resource, span: Span, step: Step) -> Finding:
    others = [
        other
        for id in resource.siblings
        for other in plan.spans[id, span.role]
        if other.instance != span.instance and other is not span.origin and plan.may_overlap(other, step)
    ]
    in_cluster = [other for other in others if span.role is Role.PROMOTED or other.instance.resource == resource.id]
    on_node = [other for other in others if other.instance.node == span.instance.node]
    node_limit = resource.node_max if span.role is Role.STARTED else resource.promoted_node_max
    for rivals, limit in ((in_cluster, resource.limit(span.role)), (on_node, node_limit)):
        if rivals and _can_reach(plan, rivals, limit):
            if {rival.instance for rival in rivals} <= plan.find_unadopted_arrivals(step):
                return Unjudged.NEXT_PLAN
            survivors = [rival for rival in rivals if not plan.is_doomed(rival.instance.node)]
            if resource.is_connection and not survivors:
                return Exemption.CONNECTION_RECOVERY
            if not resource.needs_fencing and not _can_reach(plan, survivors, limit):
                return Exemption.NO_FENCING_REQUIRED
            if (
                rivals is on_node
                and span.role is Role.STARTED
                and all(rival.closers or is_frozen(plan.cluster, rival.instance) for rival in rivals)
            ):
                return Exemption.SIBLING_ON_NODE
            if resource.bundle_nodes and span.role is Role.STARTED:
                if any(rival.closers and rival.instance.node not in plan.cluster.resources for rival in rivals):
                    return Unjudged.BUNDLE  # Nothing says whether a replica that is being removed still counts.
            names = ", ".join(str(rival.instance) for rival in rivals)
            return f"can be {span.role} beside {names}, although the limit is {limit}"
    return None


def _can_reach(plan: Plan, spans: list[Span], limit: int) -> bool:
    """Return whether `limit` of the spans can overlap. The two ends of a migration count as one."""

    def is_before(first: int, then: int) -> bool:
        earlier, later = spans[first], spans[then]
        return plan.ends_before(earlier, later.opener) or earlier is later.origin

    return len(spans) >= limit and peak_weight([1] * len(spans), is_before) >= limit


def _judge_unknown_nodes(plan: Plan, resource: Resource, span: Span, step: Step) -> Finding:
    """A node without a history may run the resource, until it has been probed or fenced."""
    cluster = plan.cluster
    exemption = None
    holders = [
        other.instance.node
        for other in plan.spans[resource.id, span.role]
        if other.opener is None or other.opener.is_in_flight
    ]
    is_recovery = span.instance.node in holders if resource.is_anonymous else bool(holders)
    for node in cluster.nodes.values():
        history = cluster.histories.get(Instance(resource.id, node.name))
        if (history is not None and history.is_known) or not _is_discoverable(cluster, resource, node):
            continue
        if resource.is_anonymous and span.role is Role.STARTED and node.name != span.instance.node:
            continue
        answers = plan.find_steps(resource.id, "probe", "stop", node=node.name) + plan.find_steps(
            "", "fence", node=node.name
        )
        if any(plan.is_before(answer, step) for answer in answers):
            continue
        if span.origin:
            exemption = Exemption.MIGRATION_ADDS_NO_COPY
        elif plan.is_doomed(node.name):
            if resource.needs_fencing:
                return f"can be {span.role} before {node.name}, which may run it, is fenced"
            exemption = Exemption.NO_FENCING_REQUIRED
        elif node.presence is Presence.JOINING and is_recovery:
            exemption = Exemption.RECOVERY_DURING_JOIN
        elif cluster.options.enable_startup_probes:
            return f"can be {span.role} before it has been probed on {node.name}"
    return exemption


def _is_discoverable(cluster: Cluster, resource: Resource, node: Node) -> bool:
    """Return whether the cluster has to find out if the resource runs on the node."""
    if (
        node.presence is Presence.OFFLINE
        or node.is_holding
        or node.container
        or resource.container
        or resource.bundle_nodes
    ):
        return False
    if node.is_remote:
        if node.name not in cluster.resources:
            return False  # Its connection was deleted, as with a replica that a bundle no longer has.
        if resource.needs_cluster_node or not is_true(node.attributes.get("resource-discovery-enabled"), True):
            return False
    modes = discovery_modes(cluster, resource, node)
    return "exclusive" in modes if is_discovery_exclusive(cluster, resource) else "never" not in modes
