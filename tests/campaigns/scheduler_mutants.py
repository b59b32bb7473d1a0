"""Mutants of the scheduler, at least one for each stage. The plan checker must catch them all.

Each mutant returns the `mock` patches that introduce the wrong behaviour which its docstring describes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from unittest import mock

from msgspec.structs import replace

from quorate.core.scheduler import constraints, pipeline, policy
from quorate.core.scheduler.cluster.queries import primitives_below
from quorate.core.scheduler.order import planner, probes
from quorate.core.scheduler.order.edges import FORCES, Addition, Edge
from quorate.core.scheduler.placement import placer
from quorate.core.scheduler.state import nodes
from quorate.core.scheduler.steps import lifecycle
from quorate.model.graph import Graph


def without_rule(field: str) -> Any:
    """Return a patch under which a live cluster follows Pacemaker in one field of the scheduler's policy."""
    return mock.patch.object(policy, "QUORATE", replace(policy.QUORATE, **{field: False}))


def alter_result(owner: object, name: str, alter: Callable[[Any], object]) -> Any:
    """Return a patch that passes each result of a function through `alter`."""
    original = getattr(owner, name)
    return mock.patch.object(owner, name, lambda *args, **kwargs: alter(original(*args, **kwargs)))


def lost_node_assumed_off() -> list[Any]:
    """The state ignores what was running on a lost node, and does not have it fenced."""
    return [
        alter_result(nodes, "judge_membership", lambda membership: replace(membership, fence_reason=None)),
        mock.patch.object(nodes, "is_readable", lambda tallies, node: node.online),
    ]


def migration_abandoned() -> list[Any]:
    """A new plan ignores where a migrating guest is going."""
    return [mock.patch.object(pipeline, "are_migrations_continued", lambda *_: True)]


def orders_not_reversed() -> list[Any]:
    """A symmetrical constraint orders only the starts."""
    return [
        alter_result(constraints, "read_orders", lambda orders: (order for order in orders if not order.is_inverse))
    ]


def primaries_not_followed() -> list[Any]:
    """Placement ignores where the primary of a colocation runs."""
    return [mock.patch.object(placer, "follow", lambda decisions, rsc, *_: decisions.scores[rsc].by_node)]


def quorum_not_required() -> list[Any]:
    """The steps of a partition without quorum are as possible as any others."""
    return [mock.patch.object(lifecycle, "lacks_quorum", lambda *_: False)]


def single_ordering_pass() -> list[Any]:
    """A restart that an order causes is not passed on, so that it does not reach the top of several layers."""

    def is_indirect(edge: Edge) -> bool:
        return edge.kind is FORCES and edge.first.is_latent and not edge.first.is_pseudo

    def drop_indirect(addition: Addition) -> Addition:
        return addition._replace(edges=[edge for edge in addition.edges if not is_indirect(edge)])

    return [alter_result(planner, "expand_orders", drop_indirect)]


def probe_blocks_standing_promotion() -> list[Any]:
    """The probe of a joining node blocks a promotion that has already happened, so that its dependents stop."""
    original = probes._list_new_roles

    def list_roles(cluster: Any, steps: Any, rsc: Any) -> list[Any]:
        promotions = (step for part in primitives_below(rsc.top) for step in steps.of(part, "promote"))
        return [*original(cluster, steps, rsc), *promotions]

    return [mock.patch.object(probes, "_list_new_roles", list_roles)]


def inputs_lost() -> list[Any]:
    """The graph lets each action wait for only one of its inputs."""

    def keep_first_inputs(graph: Graph) -> Graph:
        return replace(graph, synapses=tuple(replace(synapse, inputs=synapse.inputs[:1]) for synapse in graph.synapses))

    return [alter_result(pipeline, "build_graph", keep_first_inputs)]


def drafts_not_revised() -> list[Any]:
    """The first draft is final, even if it relies on what cannot happen."""
    return [mock.patch.object(pipeline, "_REVISIONS", ())]
