"""Predicts the outage of a drill (a test failover) for `quorate drill`.

It runs the same move or power cut in the simulator, using the recorded durations of the resource agents. A service's
*home* is the node on which it runs before the drill.
"""

from __future__ import annotations

from collections.abc import Callable

from lxml import etree

from quorate.analysis.proof.cases import FaultCase
from quorate.analysis.proof.inputs import ProofInputs
from quorate.analysis.proof.proof import form_cluster
from quorate.analysis.proof.proved_cluster import SimulatedUserCluster
from quorate.analysis.proof.runs import simulate_case
from quorate.model.messages import protocol
from quorate.model.sentences import say

from .services import DrilledService
from .trial import OUTAGE_STAYS_DOWN

SEEDS = (1,)  # a requested move or power cut has no races, so one seed is enough


def predicted_outage_ms(
    inputs: ProofInputs,
    service: DrilledService,
    start_scenario: Callable[[SimulatedUserCluster], None],
    affected_nodes: tuple[str, ...] = (),
) -> int:
    """Return the longest outage of any of the service's primitives.

    Return -1 if the scenario cannot be simulated, or `OUTAGE_STAYS_DOWN` if a primitive stays down or DRBD
    would lose writes.
    """
    outages_ms = []
    for seed in SEEDS:
        cluster, is_formed = form_cluster(inputs.settings, inputs.cib, inputs.recorded_durations)
        if not is_formed:
            return -1
        run = simulate_case(
            cluster,
            FaultCase(
                description=say("proving.nothing-fails"),
                kind="planned",
                inject=start_scenario,
                downed_nodes=affected_nodes,
            ),
            seed,
        )
        if run.problem:
            return -1
        if run.lost_writes or set(run.down_services) & set(service.primitive_ids):
            return OUTAGE_STAYS_DOWN
        outages_ms.append(
            max((run.outage_ms.get(primitive_id, 0) for primitive_id in service.primitive_ids), default=0)
        )
    return max(outages_ms)


def move_step(service: DrilledService, home: str, target: str) -> Callable[[SimulatedUserCluster], None]:
    """Return the simulator step that moves a service: a client on `home` adds a location constraint for `target`."""
    constraint = etree.Element("rsc_location", id="drill", rsc=service.id, node=target, score="INFINITY")
    if service.is_promotable:
        constraint.set("role", "Promoted")

    def request_move(cluster: SimulatedUserCluster) -> None:
        cluster.outage_tracker.start_measuring()
        serial, request_id = cluster.new_request("drill")
        data = etree.tostring(constraint)
        cluster.ask(
            home, protocol.CibChange(serial=serial, request=request_id, kind="create", section="constraints", xml=data)
        )

    return request_move


def power_cut_step(home: str, requester: str) -> Callable[[SimulatedUserCluster], None]:
    """Return the simulator step in which `requester` has the fence device cut the power of `home`."""

    def request_fencing(cluster: SimulatedUserCluster) -> None:
        cluster.outage_tracker.start_measuring()
        serial, request_id = cluster.new_request("drill")
        cluster.ask(
            requester, protocol.FenceNodeRequest(serial=serial, request=request_id, target=home, action="reboot")
        )

    return request_fencing
