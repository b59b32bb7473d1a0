# Derived from Pacemaker (pe_notif.c, clone.c, pcmk_sched_bundle.c): _outlasts_abort.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Turns a plan into the transition graph. See "The graph" in docs/dev/scheduler/output.md."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.model.graph import Action, ActionKind, Graph, Synapse
from quorate.model.values import INFINITY

from ..cluster import BUNDLE, CLONE, GROUP, PRIMITIVE, Cluster, Node, Resource
from ..cluster.queries import guest_connection_in
from ..order.plan import Plan
from ..placement import Placement
from ..steps.connections import router_node
from ..steps.terms import Step
from .attributes import AttributeWriter

_CLUSTER_TASKS = frozenset({"stonith", "do_shutdown", "clear_failcount", "lrm_delete"})
_MILESTONE_RANKS = {"promoted": 1, "promote": 1, "stopped": 2, "stop": 2, "running": 3, "start": 3}


def build_graph(cluster: Cluster, placement: Placement, plan: Plan, recheck_at: int | None) -> Graph:
    """Return the graph with one synapse for each step that is taken."""
    steps = _sort_steps(placement, plan)
    action_ids = {step: number for number, step in enumerate(steps, 1)}
    synapses = []
    for step, action in zip(steps, _build_actions(cluster, placement, plan, steps), strict=True):
        firsts = plan.inputs[step]
        inputs = tuple(sorted(map(action_ids.__getitem__, firsts))) if firsts else ()
        synapses.append(Synapse(id=action.id - 1, actions=(action,), inputs=inputs, priority=action.priority))
    options = cluster.options
    return Graph(
        synapses=tuple(synapses),
        transition_id=1,
        batch_limit=options.batch_limit,
        migration_limit=options.migration_limit,
        cluster_delay_ms=options.cluster_delay_ms,
        stonith_timeout_ms=options.stonith_timeout_ms,
        failed_start_offset="INFINITY" if options.start_failure_is_fatal else "1",
        recheck_at=recheck_at,
        node_pending_timeout_ms=options.node_pending_timeout_ms,
        shutdown_lock_ms=options.shutdown_lock_limit_ms if options.shutdown_lock else 0,
    )


def operation_key(step: Step) -> str:
    """Return the step's key in the graph. It names a resource as its history does."""
    rsc, key = step.resource, step.key
    return key if rsc is None or rsc.history_id == rsc.id else rsc.history_id + key.removeprefix(rsc.id)


def _sort_steps(placement: Placement, plan: Plan) -> list[Step]:
    """Return the taken steps in the order of the synapses, which is close to Pacemaker's."""
    bundles = [rsc for rsc in reversed(placement.resources) if rsc.kind is BUNDLE]
    owners = (*_list_owners(placement.resources), *bundles, None)
    steps: list[Step] = []
    for owner in owners:
        taken = [step for step in reversed(plan.steps.of(owner)) if step in plan.inputs]
        steps += sorted(taken, key=_rank)
    return steps


def _rank(step: Step) -> int:
    """Return the place of a step among those of its resource. Probes come last."""
    return _MILESTONE_RANKS.get(step.task, 0) if step.node is None else step.task == "monitor" and not step.interval_ms


def _list_owners(resources: Sequence[Resource]) -> Iterator[Resource]:
    for rsc in resources:
        if rsc.kind in (PRIMITIVE, GROUP):
            yield rsc
        if rsc.children:
            yield from _list_owners(rsc.children)
        if rsc.kind is CLONE:
            yield rsc


def _build_actions(cluster: Cluster, placement: Placement, plan: Plan, steps: Sequence[Step]) -> list[Action]:
    """Return the action of each step. Most steps of a large plan are probes that differ only in their node."""
    writer = AttributeWriter(cluster, placement, plan)
    actions: list[Action] = []
    previous_likeness = None
    for action_id, step in enumerate(steps, 1):
        rsc, node, likeness = step.resource, step.node, None
        if step.task == "monitor" and rsc and node and not (rsc.parameters_vary or node.is_remote_or_guest):
            likeness = rsc, step.interval_ms, step.meta, step.is_pseudo, plan.marks.get(step), plan.adopted.get(step)
        if node and likeness and likeness == previous_likeness and not step.is_pseudo:
            attributes = actions[-1].attributes | writer.node_parts[node]
            actions.append(replace(actions[-1], id=action_id, node=node.name, node_uuid=node.id, attributes=attributes))
        else:
            actions.append(_build_action(placement, plan, step, action_id, writer.attributes_of(step)))
        previous_likeness = likeness
    return actions


def _build_action(placement: Placement, plan: Plan, step: Step, action_id: int, attributes: dict[str, str]) -> Action:
    rsc, task = step.resource, step.task
    kind = (
        ActionKind.PSEUDO if step.is_pseudo else ActionKind.CLUSTER if task in _CLUSTER_TASKS else ActionKind.RESOURCE
    )
    node = None if step.is_pseudo and task != "stonith" else step.node
    router = router_node(placement, step) if node and node.is_remote_or_guest and not step.is_pseudo else None
    if rsc is None:
        return Action(
            id=action_id,
            kind=kind,
            operation=task,
            key=step.key,
            node=node.name if node else None,
            node_uuid=node.id if node else None,
            router_node=router.name if router else None,
            attributes=attributes,
            downed_nodes=_list_downed_nodes(step, node) if node else (),
            reason=(step.reason or "") if task == "stonith" else "",
        )
    short_id = _short_id(rsc)
    return Action(
        id=action_id,
        kind=kind,
        operation="notified" if task.startswith("confirmed-") else task,
        key=operation_key(step),
        node=node.name if node else None,
        node_uuid=node.id if node else None,
        router_node=router.name if router else None,
        resource=short_id,
        resource_long_id=None if short_id == rsc.id else rsc.id,
        resource_class=rsc.agent_class if rsc.kind is PRIMITIVE else None,
        resource_provider=rsc.agent_provider,
        resource_type=rsc.agent_type if rsc.kind is PRIMITIVE else None,
        attributes=attributes,
        priority=INFINITY if _outlasts_abort(step, rsc) else 0,
        in_flight_key=plan.adopted.get(step, ""),
    )


def _list_downed_nodes(step: Step, node: Node) -> tuple[str, ...]:
    """Return the IDs of the nodes that a shutdown or fencing takes down. A fenced node takes its guests along."""
    if step.meta.get("stonith_action") == "on":
        return ()
    connections = map(guest_connection_in, node.running_resources if step.task == "stonith" else ())
    return (node.id, *sorted(connection.id for connection in connections if connection))


def _short_id(rsc: Resource) -> str:
    """Return the name by which the executor and the agent know the resource."""
    return rsc.history_id if rsc.unique or rsc.removed or rsc.kind is not PRIMITIVE else rsc.definition.id


def _outlasts_abort(step: Step, rsc: Resource) -> bool:
    if step.task == "notify":
        return step.meta["notify_type"] == "post"
    return step.is_pseudo and rsc.kind is not GROUP and step.task.startswith(("promoted", "demoted", "confirmed-post"))
