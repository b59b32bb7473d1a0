"""Describes the condition of the harmless services on one node, for that node's healer and for the status."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.healing import ServiceCondition
from quorate.model.return_codes import OP_STATUS_PENDING
from quorate.model.sentences import Sentence, say
from quorate.model.values import INFINITY

from . import unpack
from .cluster import Cluster, Node, Resource, Role
from .cluster.healing import can_heal, is_being_retried, is_changing_on, is_free_of_data, is_running_on, marks_on
from .cluster.queries import fail_count, fail_count_name, history_on
from .constraints import Constraints, read_constraints
from .placement.scores import is_node_available

_SHIPPED_PROVIDER = "quorate"
_ADDRESS_TYPES = ("address", "IPaddr", "IPaddr2", "IPv6addr")


def find_conditions(cib: Cib, node_name: str, now: int) -> dict[str, ServiceCondition]:
    """Return the conditions of the services that are free of data, by history ID. Unmanaged clones are left out."""
    cluster = unpack(cib.root, now)
    node = cluster.node_by_name.get(node_name)
    if node is None or node.unclean:
        return {}
    constraints = read_constraints(cluster)
    instances_by_name: dict[str, list[Resource]] = {}
    for rsc in cluster.all_resources:
        if is_free_of_data(cluster, rsc) and (rsc.enclosing_clone is None or _is_managed_on(rsc, node)):
            instances_by_name.setdefault(fail_count_name(rsc), []).append(rsc)
    return {name: _condition(cluster, constraints, instances, node) for name, instances in instances_by_name.items()}


def format_retry(cluster: Cluster, rsc: Resource, nodes: Sequence[Node]) -> Sentence | None:
    """Return when the first of the resource's bans on these nodes expires, or None if no node has announced that."""
    retries = [
        (mark.retry_at, node.name) for node in nodes if node.online for mark in marks_on(rsc, node) if mark.retry_at
    ]
    if not retries:
        return None
    retry_at, name = min(retries, key=lambda retry: (retry[0] < cluster.now, retry))
    if retry_at < cluster.now - 1:
        return say("healing.overdue", node=name)
    return say("healing.retry", node=name, seconds=max(1, retry_at - cluster.now))


def _condition(cluster: Cluster, constraints: Constraints, instances: list[Resource], node: Node) -> ServiceCondition:
    rsc = next((instance for instance in instances if node in instance.running_on), instances[0])
    history, count = history_on(rsc, node), fail_count(rsc, node).count
    failures = [op for op in history if op.failed]
    has_failed_stop = any(op.task == "stop" for op in failures)
    has_hard_error = bool(failures) and any(
        ban.rsc in (rsc, rsc.top) and ban.node in (node, None) for ban in cluster.bans
    )
    runs_elsewhere = rsc.unique and _runs_elsewhere(rsc, node)
    awaits_fencing = (
        has_failed_stop
        and cluster.fencing_enabled
        and cluster.have_fencing_device
        and not is_being_retried(cluster, rsc, node)
    )
    is_stopped = not any(is_running_on(cluster, rsc, host) for host in rsc.running_on)
    return ServiceCondition(
        is_cloned=rsc.enclosing_clone is not None,
        may_heal=can_heal(cluster, rsc) and _is_managed_on(rsc, node) and not awaits_fencing,
        is_wanted=rsc.target_role is not Role.STOPPED and is_node_available(node) and not cluster.stop_all,
        is_running=is_running_on(cluster, rsc, node),
        is_changing=is_changing_on(cluster, rsc, node),
        is_at_rest=(node not in rsc.running_on or rsc.blocked)
        and all(op.status != OP_STATUS_PENDING for op in history),
        has_failures=bool(count) or has_hard_error or rsc.failed and node in rsc.running_on,
        has_failed_stop=has_failed_stop,
        is_banned=has_hard_error or 0 < rsc.migration_threshold <= count,
        runs_elsewhere=runs_elsewhere,
        would_disturb=_serves_without(rsc, node)
        if is_stopped
        else runs_elsewhere and _is_drawn_to(constraints, rsc, node),
    )


def _is_managed_on(rsc: Resource, node: Node) -> bool:
    return (rsc.managed or rsc.blocked) and not (rsc.maintenance or node.maintenance)


def _is_drawn_to(constraints: Constraints, rsc: Resource, node: Node) -> bool:
    """Return whether the server, or a resource beside it, has an infinite score for the node, which no mark outweighs."""
    return rsc.agent != ADDRESS_AGENT and any(
        location.scores.get(node, 0) >= INFINITY
        for other, locations in constraints.locations.items()
        if other.top.clone is None and any(host in rsc.running_on for host in other.running_on)
        for location in locations
    )


def _runs_elsewhere(rsc: Resource, node: Node) -> bool:
    return any(host is not node and host.online for host in rsc.running_on)


def _serves_without(rsc: Resource, node: Node) -> bool:
    """Return whether the resource's group serves on another node. An address without its server serves nobody."""
    return rsc.enclosing_clone is None and any(
        _runs_elsewhere(member, node)
        and (member.agent_type not in _ADDRESS_TYPES or rsc.agent_provider == _SHIPPED_PROVIDER)
        for member in rsc.top.children
    )
