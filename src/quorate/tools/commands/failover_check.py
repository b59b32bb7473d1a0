"""Finds what a configuration change takes away from the next failover, for `change_check`.

The predictor lets the cluster settle with the change, and then plays the loss of each node that serves. What fails as
well without the change does not count. Maintenance is left out of account, because a mistake would outlast it.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from quorate.core.scheduler.constraints import Constraints
from quorate.core.scheduler.pipeline import Schedule
from quorate.diagnosis.doctor.order_loops import find_hidden_loops
from quorate.diagnosis.prediction import (
    CibChanges,
    Fate,
    LiveState,
    NodeFails,
    NodeIsConfirmedOff,
    Prediction,
    predict_with_transitions,
)
from quorate.diagnosis.prediction.text import format_failure
from quorate.model.cib import Cib
from quorate.model.sentences import LocalizedText, Sentence, say

from ..apply.operator_state import cib_without_maintenance
from .switchover_check import list_exclusions

LOOP_CODES = ("verdict.new-loop", "verdict.new-stop-loop")  # Nobody means to commit these.
# The losses that are played, times the nodes, times the resources. Beyond it, a commit would take seconds longer.
EFFORT_MAX = 4000


def find_lost_failovers(current: LiveState, target: Cib) -> list[Sentence]:
    """Return a message for each new loop, and for each running service that could fail over and no longer can."""
    try:
        return list(_compare(current, target))
    except Exception as error:  # A bug in the predictor is reported, and must not prevent the change.
        return [say("verdict.not-predicted", resource="cib", why=format_failure(error))]


def _compare(current: LiveState, target: Cib) -> Iterator[Sentence]:
    after = _Future(current, target)
    idle_loops = _list_idle_loops(after.constraints)
    if not (after.loops or after.lost_services or idle_loops):
        return
    before = _Future(current, current.cib)
    for hidden in after.loops:
        if not any({*hidden.loop.constraints} <= {*known.loop.constraints} for known in before.loops):
            code = "verdict.new-loop" if hidden.blocks_failover else "verdict.new-stop-loop"
            yield say(code, resource=hidden.loop.services[0], loop=hidden.loop.description)
    for name, warning in idle_loops.items() if not after.loops else ():
        if name not in _list_idle_loops(before.constraints):
            yield say("verdict.new-idle-loop", resource=name, warning=warning)
    looped_names = {name for hidden in after.loops for name in hidden.loop.services}
    for name, node in after.lost_services.items():
        if name in before.served_names and name not in before.lost_services and name not in looped_names:
            yield say("verdict.lost-failover", resource=name, node=node, why=after.describe_obstacle(node))


def _list_idle_loops(constraints: Constraints) -> dict[str, LocalizedText]:
    """Return the scheduler's warnings of loops by constraint. They also cover services that are stopped."""
    return {one.object_id or "": one.localized_message for one in constraints.messages if one.code == "order-loop"}


class _Future:
    """A cluster that has settled with a configuration, and what the loss of each node would do to it."""

    def __init__(self, current: LiveState, cib: Cib) -> None:
        managed_root = cib_without_maintenance(cib)
        event = CibChanges(cib=cib if managed_root is None else Cib(managed_root))
        settled: Schedule = predict_with_transitions(current, event, separates_pending=False)[1][-1]
        cluster, self.constraints = settled.cluster, settled.constraints
        self._state = replace(current, cib=Cib(cluster.cib))
        self.loops = find_hidden_loops(cluster, self.constraints)
        nodes = [
            node.name
            for node in cluster.ordered_nodes
            if node.online and not all(rsc.is_fencing_device for rsc in node.running_resources)
        ]
        count_max = EFFORT_MAX // max(1, len(cluster.nodes) * len(cluster.all_resources))
        self._losses: dict[str, Prediction] = {
            node: predict_with_transitions(self._state, self._loss_of(node), separates_pending=False)[0]
            for node in nodes[:count_max]
        }
        impacts = [(node, one) for node, loss in self._losses.items() for one in loss.services if one.origin_nodes]
        self.served_names = {impact.resource for _, impact in impacts}
        self.lost_services = {one.resource: node for node, one in impacts if one.fate in (Fate.STOPS, Fate.BLOCKED)}

    def _loss_of(self, node: str) -> NodeFails | NodeIsConfirmedOff:
        """Only a running cluster says whether a node has promised to stop without a fence device."""
        return NodeIsConfirmedOff(node=node) if self._state.status is None else NodeFails(node=node)

    def describe_obstacle(self, node: str) -> LocalizedText:
        loss = self._losses[node]
        if loss.loses_quorum:
            return say("verdict.no-quorum")
        if say("prediction.cannot-fence", node=node) in loss.unknowns:
            return say("verdict.no-proof", node=node)
        exclusions = list_exclusions(self._state, self._loss_of(node))
        return say("verdict.no-node-why", why=exclusions[0]) if exclusions else say("verdict.no-node")
