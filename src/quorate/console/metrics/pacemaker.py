"""The node and resource metrics of the console's `/metrics` endpoint, from the CIB as `crm_mon` interprets it.

Source: the documentation of ha_cluster_exporter, which takes its values from the XML output of `crm_mon`. Unlike in
that exporter, the members of bundles and of cloned groups have samples too.
"""

from __future__ import annotations

import math
import time

from lxml import etree

from quorate.core.scheduler.cluster import Node, Resource, ResourceVariant
from quorate.core.scheduler.cluster.queries import is_active_now
from quorate.model.values import parse_score
from quorate.tools.monitor.resources import Activity, activity_of, bundle_parts, display_id, shown_state
from quorate.tools.monitor.status import (
    ClusterStatus,
    constrained_resources,
    location_scores,
    resource_histories_by_node,
    sorted_nodes,
)

from ..reading.status import shown_attributes
from .samples import MetricFamily, MetricSamples

INFINITY = 1_000_000  # Pacemaker's infinite score.

NODES = MetricFamily(
    name="ha_cluster_pacemaker_nodes", labels=("node", "type", "status"), help_text="Whether the node is in this status"
)
NODE_ATTRIBUTES = MetricFamily(
    name="ha_cluster_pacemaker_node_attributes",
    labels=("node", "name", "value"),
    help_text="An attribute of a node that is online. Always 1",
)
RESOURCES = MetricFamily(
    name="ha_cluster_pacemaker_resources",
    labels=("node", "resource", "role", "managed", "status", "agent", "group", "clone"),
    help_text="Whether the resource is in this status on the node. The node label is empty if it is stopped",
)
STONITH_ENABLED = MetricFamily(name="ha_cluster_pacemaker_stonith_enabled", help_text="Whether lost nodes are fenced")
MAINTENANCE = MetricFamily(
    name="ha_cluster_pacemaker_maintenance_mode_enabled", help_text="Whether the whole cluster is in maintenance mode"
)
FAIL_COUNT = MetricFamily(
    name="ha_cluster_pacemaker_fail_count",
    labels=("node", "resource"),
    kind="untyped",
    help_text="How often the resource has failed on the node",
)
MIGRATION_THRESHOLD = MetricFamily(
    name="ha_cluster_pacemaker_migration_threshold",
    labels=("node", "resource"),
    help_text="Number of failures after which the resource leaves the node",
)
LAST_CHANGE = MetricFamily(
    name="ha_cluster_pacemaker_config_last_change", help_text="When the configuration was last changed, in Unix time"
)
LOCATION_CONSTRAINTS = MetricFamily(
    name="ha_cluster_pacemaker_location_constraints",
    labels=("constraint", "node", "resource", "role"),
    help_text="Score of a location constraint",
)


def add_samples(samples: MetricSamples, status: ClusterStatus) -> None:
    cluster = status.cluster
    samples.put(STONITH_ENABLED, cluster.fencing_enabled)
    samples.put(MAINTENANCE, cluster.maintenance_mode)
    dc = status.reply.dc if status.reply is not None else None
    for node in sorted_nodes(cluster):
        _add_node_samples(samples, node, dc)
    for rsc in cluster.resources:
        if not rsc.removed or activity_of(rsc) is Activity.FULL:
            _add_resource_samples(samples, rsc)
    _add_fail_count_samples(samples, status)
    for location in status.cib.iterfind("configuration/constraints/rsc_location"):
        _add_constraint_samples(samples, status, location)
    changed_at = _parse_timestamp(status.cib.get("cib-last-written", ""))
    if changed_at is not None:
        samples.put(LAST_CHANGE, changed_at)


def _add_node_samples(samples: MetricSamples, node: Node, dc: str | None) -> None:
    states = {
        "online": node.online,
        "standby": node.standby,
        "standby_onfail": node.standby_onfail,
        "maintenance": node.maintenance,
        "pending": node.pending,
        "unclean": node.unclean,
        "shutdown": node.shutdown,
        "expected_up": node.expected_up,
        "dc": node.name == dc,
    }
    for state, is_set in states.items():
        samples.put(NODES, bool(is_set), node=node.name, type=node.kind.value, status=state)
    for name, value in shown_attributes(node if node.online else None).items():
        samples.put(NODE_ATTRIBUTES, 1, node=node.name, name=name, value=value)


def _add_resource_samples(samples: MetricSamples, rsc: Resource, group: str = "", clone: str = "") -> None:
    """Add the samples of a resource and its descendants. `clone` may also be the id of a bundle."""
    match rsc.kind:
        case ResourceVariant.PRIMITIVE:
            _add_primitive_samples(samples, rsc, group, clone)
        case ResourceVariant.GROUP:
            for child in rsc.children:
                _add_resource_samples(samples, child, display_id(rsc), clone)
        case ResourceVariant.BUNDLE:
            for part in bundle_parts(rsc):
                _add_resource_samples(samples, part, group, rsc.id)
        case _:
            for child in rsc.children:
                _add_resource_samples(samples, child, group, rsc.id)


def _add_primitive_samples(samples: MetricSamples, rsc: Resource, group: str, clone: str) -> None:
    states = {
        "active": is_active_now(rsc),
        "orphaned": rsc.removed,
        "blocked": rsc.blocked,
        "failed": rsc.failed,
        "failure_ignored": rsc.failure_ignored,
    }
    for node in [host.name for host in rsc.running_on] or [""]:
        for state, is_set in states.items():
            samples.put(
                RESOURCES,
                bool(is_set),
                node=node,
                resource=display_id(rsc),
                role=shown_state(rsc).lower(),
                managed="true" if rsc.managed else "false",
                status=state,
                agent=rsc.agent,
                group=group,
                clone=clone,
            )


def _add_fail_count_samples(samples: MetricSamples, status: ClusterStatus) -> None:
    for node, entries in resource_histories_by_node(status, with_operations=True):
        for entry in entries:
            count = math.inf if entry.fail_count >= INFINITY else entry.fail_count
            samples.put(FAIL_COUNT, count, node=node.name, resource=entry.id)
            samples.put(MIGRATION_THRESHOLD, entry.migration_threshold, node=node.name, resource=entry.id)


def _add_constraint_samples(samples: MetricSamples, status: ClusterStatus, location: etree._Element) -> None:
    """Add a location constraint. One with rules, resource sets or patterns is added as it currently evaluates."""
    role = (location.get("role") or "").lower()
    resource, node = location.get("rsc"), location.get("node")
    if resource and node:
        score = _score_as_metric(parse_score(location.get("score"), 0) or 0)
        samples.put(
            LOCATION_CONSTRAINTS, score, constraint=location.get("id", ""), node=node, resource=resource, role=role
        )
        return
    names = [resource] if resource else [rsc.id for rsc in constrained_resources(status.cluster, location)]
    for constraint_id, target_node, weight, is_promoted in location_scores(status.cluster, location):
        for name in names:
            samples.put(
                LOCATION_CONSTRAINTS,
                _score_as_metric(weight),
                constraint=constraint_id,
                node=target_node.name,
                resource=name,
                role=role or "promoted" * is_promoted,
            )


def _score_as_metric(score: int) -> float:
    return math.copysign(math.inf, score) if abs(score) >= INFINITY else score


def _parse_timestamp(text: str) -> float | None:
    """Return the Unix time for a CIB timestamp such as `Sat Nov 21 11:59:11 2026` (local time), or None if it is
    invalid.
    """
    try:
        return time.mktime(time.strptime(text))
    except (ValueError, OverflowError):
        return None
