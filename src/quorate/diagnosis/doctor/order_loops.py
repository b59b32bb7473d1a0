"""Finds the loops of constraints that would hold up a failover or a move, although the services run now."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.constraints import Constraints, list_entangled
from quorate.diagnosis.prediction import (
    CibChanges,
    Event,
    LiveState,
    NodeIsConfirmedOff,
    NodesStandBy,
    OrderLoop,
    predict_with_transitions,
)
from quorate.model.cib import Cib
from quorate.model.sentences import say

from .findings import HealthStatement

NODES_MAX = 3  # The loop of a clone is the same on each of its nodes.


class HiddenLoop(msgspec.Struct, frozen=True):
    loop: OrderLoop
    blocks_failover: bool  # Otherwise it holds up only the stops, of which a lost node needs none.


def find_hidden_loops(cluster: Cluster, constraints: Constraints) -> list[HiddenLoop]:
    """Return each loop once. The scheduler runs only if the constraints can form one at all."""
    if not (entangled := list_entangled(constraints.orders, constraints.colocations)):
        return []
    nodes: dict[str, None] = {}
    for top in sorted(entangled, key=lambda rsc: rsc.id):
        hosts = (
            node.name
            for node in cluster.ordered_nodes
            if any(rsc.top_with_bundle is top for rsc in node.running_resources)
        )
        nodes |= dict.fromkeys(list(hosts)[:NODES_MAX])
    state = LiveState(cib=Cib(cluster.cib), now=cluster.now)
    events: list[Event] = [NodeIsConfirmedOff(node=node) for node in nodes]
    events += (NodesStandBy(nodes=(node,)) for node in nodes)
    found: list[HiddenLoop] = []
    for event in events or [CibChanges(cib=state.cib)]:
        for loop in predict_with_transitions(state, event, separates_pending=False)[0].loops:
            if not any({*loop.constraints} <= {*known.loop.constraints} for known in found):
                found.append(HiddenLoop(loop, not isinstance(event, NodesStandBy)))
    return found


def loop_points(cluster: Cluster, constraints: Constraints) -> Iterator[HealthStatement]:
    for hidden in find_hidden_loops(cluster, constraints):
        yield HealthStatement(
            level="warning",
            message=say(
                "verdict.next-loop" if hidden.blocks_failover else "verdict.move-loop", loop=hidden.loop.description
            ),
            services=hidden.loop.services,
            commands=(f"crm configure show {' '.join(hidden.loop.constraints)}",),
        )
