"""Damages right plans, to measure how much the plan checker notices.

Each function returns a damaged graph, or None if the plan offers nothing to damage. None of them asks whether the
result is wrong: another node may be just as good, and an ordering may be stricter than the configuration demands.
"""

from __future__ import annotations

from random import Random

from msgspec.structs import replace

from quorate.model.graph import Action, ActionKind, Graph, Synapse
from tests.campaigns.plan_checker import Instance, Phase
from tests.campaigns.plan_checker.cluster import Presence
from tests.campaigns.plan_checker.plan import CHANGING_OPERATIONS, Plan, Step

NEW_ID = 1_000_000


def drop_edge(plan: Plan, graph: Graph, rng: Random) -> Graph | None:
    """Drop an edge without which two changes are no longer ordered."""
    changes = _changes(plan)
    pairs = [(first, then) for first in changes for then in changes if plan.is_before(first, then)]
    edges = [(synapse, id) for synapse in graph.synapses for id in synapse.inputs] if pairs else []
    for synapse, id in rng.sample(edges, len(edges)):
        damaged = _substitute(graph, replace(synapse, inputs=tuple(other for other in synapse.inputs if other != id)))
        damaged_plan = Plan(plan.cluster, damaged)
        if not all(damaged_plan.is_before(*pair) for pair in pairs):
            return damaged
    return None


def drop_action(plan: Plan, graph: Graph, rng: Random) -> Graph | None:
    """Drop a change, but keep the order of the others."""
    changes = _changes(plan)
    return _edit(graph, rng.choice(changes), kind=ActionKind.PSEUDO, operation="nothing") if changes else None


def change_node(plan: Plan, graph: Graph, rng: Random) -> Graph | None:
    choices = [(step, node) for step in _changes(plan) for node in plan.cluster.nodes if node != step.instance.node]
    if not choices:
        return None
    step, node = rng.choice(choices)
    return _edit(graph, step, node=node)


def add_stop(plan: Plan, graph: Graph, rng: Random) -> Graph | None:
    instances = _untouched_instances(plan)
    return _append(graph, ActionKind.RESOURCE, rng.choice(instances), "stop") if instances else None


def add_restart(plan: Plan, graph: Graph, rng: Random) -> Graph | None:
    instances = _untouched_instances(plan)
    return _append(graph, ActionKind.RESOURCE, rng.choice(instances), "stop", "start") if instances else None


def add_fencing(plan: Plan, graph: Graph, rng: Random) -> Graph | None:
    nodes = [
        name
        for name, node in plan.cluster.nodes.items()
        if node.presence is Presence.ONLINE and not plan.is_doomed(name)
    ]
    return _append(graph, ActionKind.CLUSTER, Instance("", rng.choice(nodes)), "stonith") if nodes else None


DAMAGES = (drop_edge, drop_action, change_node, add_stop, add_restart, add_fencing)


def _changes(plan: Plan) -> list[Step]:
    return [step for step in plan.steps if step.operation in (*CHANGING_OPERATIONS, "fence") and not step.is_in_flight]


def _untouched_instances(plan: Plan) -> list[Instance]:
    changed = {step.instance for step in _changes(plan)}
    return [
        instance
        for instance, phase in plan.final_state.phases.items()
        if phase is Phase.STARTED and instance not in changed
    ]


def _substitute(graph: Graph, new: Synapse) -> Graph:
    return replace(graph, synapses=tuple(new if synapse.id == new.id else synapse for synapse in graph.synapses))


def _edit(graph: Graph, step: Step, **changes: object) -> Graph:
    synapse = next(synapse for synapse in graph.synapses if synapse.actions[0].id == step.id)
    return _substitute(graph, replace(synapse, actions=(replace(synapse.actions[0], **changes),)))


def _append(graph: Graph, kind: ActionKind, instance: Instance, *operations: str) -> Graph:
    for id, operation in enumerate(operations, NEW_ID):
        action = Action(id=id, kind=kind, operation=operation, key="", node=instance.node, resource=instance.resource)
        graph = replace(
            graph, synapses=(*graph.synapses, Synapse(id=id, actions=(action,), inputs=tuple(range(NEW_ID, id))))
        )
    return graph
