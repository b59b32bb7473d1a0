"""The predicates of those corrections that concern probes, connections, monitors and notifications."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from quorate.core.scheduler.cluster import GROUP, Node, Resource, Role
from quorate.core.scheduler.cluster.queries import primitives_below
from quorate.core.scheduler.steps.connections import is_healthy
from quorate.core.scheduler.steps.probes import is_refreshed
from quorate.model.graph import Action, ActionKind
from quorate.model.values import INFINITY
from tests.campaigns.plan_checker import read_configuration
from tests.property.previous.facts import Fact

if TYPE_CHECKING:
    from tests.property.previous.corrections import Comparison


class _Call(NamedTuple):
    """An action of a resource in the previous plan."""

    action: Action
    rsc: Resource
    node: Node


def _read_calls(comparison: Comparison) -> dict[str, _Call]:
    cluster, calls = comparison.result.cluster, {}
    for action in (action for synapse in comparison.previous_graph.synapses for action in synapse.actions):
        rsc = cluster.resource_by_id.get(action.resource_long_id or action.resource)
        if action.kind is ActionKind.RESOURCE and rsc is not None:
            calls[f"{action.operation}:{action.key}@{action.node}"] = _Call(
                action, rsc, cluster.node_by_name[action.node]
            )
    return calls


def _list_changes(comparison: Comparison, kind: str) -> Iterator[tuple[Fact, _Call]]:
    """Yield the changes of one kind whose subject is in the previous plan."""
    calls = _read_calls(comparison)
    return ((fact, calls[fact.subject]) for fact in comparison.changes if fact.kind == kind and fact.subject in calls)


def explain_stray_monitor(comparison: Comparison) -> set[Fact]:
    """Return the lost monitors on a reconnected node that are not for the resource's next role there."""
    plan, placement = comparison.result.plan, comparison.result.placement

    def is_stray(action: Action, rsc: Resource, node: Node) -> bool:
        ops = [
            op for op in rsc.configured_operations if op.enabled and action.key.endswith(f"_{op.name}_{op.interval_ms}")
        ]
        role = placement.role_of(rsc)
        roles = (role,) if role is Role.PROMOTED else (role, Role.UNKNOWN)
        return not any(op.role in roles for op in ops) or all(
            start.is_pseudo for start in plan.taken(rsc, "start", node)
        )

    return {
        fact
        for fact, (action, rsc, node) in _list_changes(comparison, "action")
        if action.operation == "monitor" and not action.key.endswith("_0")
        if node.is_remote_or_guest and plan.taken(node.remote_resource, "start")
        if plan.taken(rsc, "stop", node) or not placement.assignments[rsc].managed
        if is_stray(action, rsc, node)
    }


def explain_lost_connection(comparison: Comparison) -> set[Fact]:
    """Return the lost cancellations and probes without a connection, and the routers that follow a restarted one."""
    plan, explained = comparison.result.plan, set()
    for fact, (action, _, node) in _list_changes(comparison, "action"):
        if action.operation == "cancel" and node.is_remote_or_guest:
            if not is_healthy(node) or not any(host.online for host in node.remote_resource.running_on):
                explained.add(fact)
        if (
            action.key.endswith("_monitor_0")
            and node.is_remote_or_guest
            and not plan.taken(node.remote_resource, "start")
        ):
            if any(host.unclean for host in node.remote_resource.running_on):
                explained.add(fact)
    for fact, (_, _, node) in _list_changes(comparison, "parameter"):
        for start in plan.taken(node.remote_resource, "start") if fact.detail.startswith(".router_node=") else ():
            wait = Fact("order", fact.subject, f"start:{start.key}@{start.node.name}")
            if {wait, Fact("parameter", fact.subject, f".router_node={start.node.name}")} <= comparison.facts:
                explained.add(fact)
    return explained


def explain_unmanaged_notification(comparison: Comparison) -> set[Fact]:
    """Return what was announced only about unmanaged instances, which get no action."""
    assignments, explained = comparison.result.placement.assignments, set()

    def list_unmanaged(rsc: Resource) -> set[str]:
        return {part.id for part in primitives_below(rsc.top) if not assignments[part].managed}

    def list_announced(action: Action, task: str) -> list[str]:
        return action.attributes.get(f"CRM_meta_notify_{task}_resource", "").split()

    for fact, (action, rsc, _) in _list_changes(comparison, "action"):
        task, unmanaged = action.attributes.get("CRM_meta_notify_operation"), list_unmanaged(rsc)
        if task and unmanaged and unmanaged.issuperset(list_announced(action, task)):
            explained.add(fact)
    for fact, (action, rsc, _) in _list_changes(comparison, "parameter"):
        if match := re.match("CRM_meta_notify_(start|stop|promote|demote)_", fact.detail):
            announced = list_announced(action, match[1])
            kept = [name for name in announced if name not in list_unmanaged(rsc)]
            variable = Fact("parameter", fact.subject, f"{match[0]}resource={' '.join(kept) or ' '}")
            if kept != announced and variable in comparison.facts:
                explained.add(fact)
    return explained


def explain_named_cancellation(comparison: Comparison) -> set[Fact]:
    """Return the changes by which a cancellation gains the monitor's settings, or the call ID of its newest entry."""
    explained = set()
    for fact, (action, rsc, node) in _list_changes(comparison, "parameter"):
        entries = [
            op for op in rsc.operations if op.node is node and action.key.endswith(f"_{op.task}_{op.interval_ms}")
        ]
        if action.operation == "cancel" and entries:
            name = fact.detail.partition("=")[0]
            value = {
                "CRM_meta_name": entries[-1].task,
                "CRM_meta_call_id": entries[-1].call_id,
                "CRM_meta_enabled": "false",
            }.get(name)
            if value is not None and fact._replace(detail=f"{name}={value}") in comparison.facts:
                explained.add(fact)
    return explained


def explain_foreign_replica(comparison: Comparison) -> set[Fact]:
    """Return the lists of available nodes that have lost only the nodes of other bundles."""
    variable, explained = "CRM_meta_notify_available_uname", set()
    for fact, (action, rsc, _) in _list_changes(comparison, "parameter"):
        nodes = map(comparison.result.cluster.node_by_name.get, action.attributes.get(variable, "").split())
        kept = [
            node.name for node in nodes if not node.is_bundle_node or node.remote_resource.parent is rsc.top_with_bundle
        ]
        if (
            fact.detail.startswith(variable)
            and fact._replace(detail=f"{variable}={' '.join(kept)}") in comparison.facts
        ):
            explained.add(fact)
    return explained


def explain_ended_monitor(comparison: Comparison) -> set[Fact]:
    """Return the lost cancellations that have followed the final stop of their resource."""
    plan = comparison.result.plan
    return {
        fact
        for fact, (action, rsc, node) in _list_changes(comparison, "action")
        if action.operation == "cancel" and plan.taken(rsc, "stop", node) and not plan.taken(rsc, "start")
        if Fact("order", fact.subject, f"stop:{rsc.history_id}_stop_0@{node.name}") in comparison.previous_facts
    }


def explain_paused_monitor(comparison: Comparison) -> set[Fact]:
    """Return the further cancellations for a resource in maintenance whose mandatory primary gets no node."""
    result = comparison.result
    return comparison.facts & {
        Fact("action", f"cancel:{rsc.history_id}_{op.task}_{op.interval_ms}@{op.node.name}")
        for tie in result.constraints.colocations
        if tie.score >= INFINITY and not result.placement.nodes_of(tie.primary)
        for rsc in primitives_below(tie.dependent)
        for op in rsc.operations
        if rsc.maintenance or op.node.maintenance
    }


def explain_blocked_unfencing(comparison: Comparison) -> set[Fact]:
    """Return the further unfencings of nodes with a blocked resource, if the previous plan starts or probes there."""
    nodes = {
        call.node for call in _read_calls(comparison).values() if call.action.key.endswith(("_start_0", "_monitor_0"))
    }
    return comparison.facts & {
        Fact("action", f"stonith:stonith-{node.name}-on@{node.name}")
        for node in nodes
        if any(rsc.blocked for rsc in node.running_resources)
    }


def explain_locked_copy(comparison: Comparison) -> set[Fact]:
    """Return the lost deletions of a history that shows a copy on an offline node."""
    return {
        Fact("action", f"lrm_delete:{rsc.history_id}_lrm_delete_0@{node.name}")
        for node in comparison.result.cluster.nodes
        if not node.online
        for rsc in node.running_resources
    } - comparison.facts


def explain_begun_stop(comparison: Comparison) -> set[Fact]:
    """Return the lost waits for a fencing of stops that are in flight."""
    return {
        fact
        for fact, (action, _, _) in _list_changes(comparison, "order")
        if action.operation == "stop" and action.in_flight_key and fact.detail.startswith("stonith:")
    } - comparison.facts


def explain_refreshed_member(comparison: Comparison) -> set[Fact]:
    """Return the further waits of a stop for the probe of a refreshed member of the same group."""
    calls = _read_calls(comparison)
    return {
        fact
        for fact, stop in _list_changes(comparison, "order")
        if fact in comparison.facts and stop.action.operation == "stop" and (probe := calls.get(fact.detail))
        if probe.action.key.endswith("_monitor_0") and is_refreshed(probe.rsc, probe.node)
        if probe.node is stop.node and probe.rsc.parent is stop.rsc.parent is not None
    }


def explain_certain_stop(comparison: Comparison) -> set[Fact]:
    """Return the lost waits of a final stop for a first probe that cannot avert it, and what has followed from them.

    Either the probe is in a group that the stopped resource needs and that cannot start. Or the stopped resource has
    no node, and is a fence device in a cluster that unfences, or must both follow and avoid the probed one. Or it needs
    the probed one, and `stop-all-resources` is set.
    """
    result, calls = comparison.result, _read_calls(comparison)
    configuration = read_configuration(comparison.cib, comparison.now)

    def is_provider(first: Resource, then: Resource) -> bool:
        return configuration.resource_id(then.id) in configuration.later_ids(configuration.resource_id(first.id))

    def is_idle_wait(probe: _Call, stop: _Call) -> bool:
        is_pair = probe.action.key.endswith("_monitor_0") and stop.action.operation == "stop"
        if not is_pair or is_refreshed(probe.rsc, probe.node) or result.plan.taken(stop.rsc, "start"):
            return False
        if probe.rsc.top_with_bundle is stop.rsc.top_with_bundle or stop.rsc.is_remote_connection:
            return False
        if is_provider(stop.rsc, probe.rsc):
            return False
        if result.cluster.stop_all and is_provider(probe.rsc, stop.rsc):
            return True
        if result.placement.node_of(stop.rsc) is not None:
            is_stuck_member = probe.rsc.top.kind is GROUP and not result.plan.taken(probe.rsc, "start")
            return is_stuck_member and is_provider(probe.rsc, stop.rsc)
        rivals = [{tie.dependent, tie.primary} for tie in result.constraints.colocations if tie.score <= -INFINITY]
        is_torn = {probe.rsc, stop.rsc} in rivals and is_provider(probe.rsc, stop.rsc)
        return is_torn or (stop.rsc.is_fencing_device and result.cluster.enable_unfencing)

    lost = [fact for fact in comparison.changes - comparison.facts if {fact.subject, fact.detail} <= calls.keys()]
    idle = {fact for fact in lost if is_idle_wait(calls[fact.detail], calls[fact.subject])}
    return idle | {
        fact
        for fact in lost
        for wait in idle
        if fact.detail == wait.detail and Fact("order", fact.subject, wait.subject) in comparison.facts
        if calls[fact.subject].action.operation == "stop"
        or calls[fact.subject].rsc.top is not calls[fact.detail].rsc.top
        if not is_provider(calls[fact.subject].rsc, calls[fact.detail].rsc)
    }
