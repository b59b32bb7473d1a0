"""Finds what a configuration change takes away from the next failover, for `change_check`.

The predictor lets the cluster settle with the change, and then plays the loss of each node that serves. What fails as
well without the change does not count. Maintenance is left out of account, because a mistake would outlast it.
"""

from __future__ import annotations

import copy
from collections.abc import Container, Iterator

from lxml import etree
from msgspec.structs import replace

from quorate.core.scheduler import Cluster, unpack
from quorate.core.scheduler.constraints import Constraints, list_entangled, read_constraints
from quorate.diagnosis.doctor.order_loops import HiddenLoop, find_hidden_loops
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
from quorate.model.cib.ended_maintenance import cib_without_maintenance
from quorate.model.sentences import LocalizedText, Sentence, say

from .switchover_check import list_exclusions

LOOP_CODES = ("verdict.new-loop", "verdict.new-stop-loop")  # Nobody means to commit these.
# See `_estimate_effort`. At this effort, a commit takes about a third of a second longer.
EFFORT_MAX = 2000


def find_lost_failovers(current: LiveState, target: Cib) -> list[Sentence]:
    """Return a message for each new loop, and for each running service that could fail over and no longer can."""
    try:
        return list(_compare(current, target))
    except Exception as error:  # A bug in the predictor is reported, and must not prevent the change.
        return [say("verdict.not-predicted", resource="cib", why=format_failure(error))]


def _compare(current: LiveState, target: Cib) -> Iterator[Sentence]:
    old_ids = {element.get("id") for element in current.cib.configuration.iterfind("resources//*[@id]")}
    if _serialize_essentials(current.cib, old_ids) == _serialize_essentials(target, old_ids):
        return
    is_played = _estimate_effort(unpack(target.root, current.now)) <= EFFORT_MAX
    if not is_played:
        yield say("verdict.not-predicted", resource="cib", why=say("verdict.too-large"))
    after = _Future(current, target, plays_losses=is_played)
    idle_loops = _list_idle_loops(after.constraints)
    if not (after.loops or after.lost_services or idle_loops):
        return
    before = _Future(current, current.cib, plays_losses=is_played)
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


def _serialize_essentials(cib: Cib, old_ids: Container[str | None]) -> bytes:
    """Return the configuration without what cannot take a failover from a service of `old_ids`."""
    configuration = copy.deepcopy(cib.configuration)
    new_services = [
        top
        for top in configuration.iterfind("resources/*")
        if not any(part.get("id") in old_ids or part.tag == "utilization" for part in top.iter("*"))
    ]
    parameters = (
        element
        for primitive in configuration.iterfind("resources//primitive")
        if primitive.get("class") != "stonith" and not primitive.get("template")
        for element in primitive.iterchildren("instance_attributes")
    )
    for element in [*configuration.iterchildren("alerts", "acls"), *parameters, *new_services]:
        element.tag = "without-effect"
    etree.strip_elements(configuration, "without-effect")
    return b"".join(etree.tostring(configuration).split())


def _estimate_effort(cluster: Cluster) -> int:
    """Each loss schedules every resource, which costs as much as rating four more nodes for it."""
    node_count, resource_count = len(cluster.nodes), len(cluster.all_resources)
    return min(node_count, resource_count) * resource_count * (node_count + 4)


def _list_idle_loops(constraints: Constraints) -> dict[str, LocalizedText]:
    """Return the scheduler's warnings of loops by constraint. They also cover services that are stopped."""
    return {one.object_id or "": one.localized_message for one in constraints.messages if one.code == "order-loop"}


class _Future:
    """A cluster that has settled with a configuration, and what the loss of each node would do to it."""

    def __init__(self, current: LiveState, cib: Cib, *, plays_losses: bool) -> None:
        managed_root = cib_without_maintenance(cib)
        cib = cib if managed_root is None else Cib(managed_root)
        if plays_losses:
            settled = predict_with_transitions(current, CibChanges(cib=cib), separates_pending=False)[1][-1]
            cluster, self.constraints = settled.cluster, settled.constraints
        else:  # The search for loops needs no settled cluster.
            cluster = unpack(cib.root, current.now)
            self.constraints = read_constraints(cluster)
        self._state = replace(current, cib=Cib(cluster.cib))
        self.loops = find_hidden_loops(cluster, self.constraints) or self._find_loops_of_stopped_services(cluster)
        nodes = [
            node.name
            for node in cluster.ordered_nodes
            if plays_losses and node.online and not all(rsc.is_fencing_device for rsc in node.running_resources)
        ]
        self._losses: dict[str, Prediction] = {
            node: predict_with_transitions(self._state, self._loss_of(node), separates_pending=False)[0]
            for node in nodes
        }
        impacts = [(node, one) for node, loss in self._losses.items() for one in loss.services if one.origin_nodes]
        self.served_names = {impact.resource for _, impact in impacts}
        self.lost_services = {one.resource: node for node, one in impacts if one.fate in (Fate.STOPS, Fate.BLOCKED)}

    def _find_loops_of_stopped_services(self, cluster: Cluster) -> list[HiddenLoop]:
        """Return the loops that would show once the operator lets every service run."""
        entangled = list_entangled(self.constraints.orders, self.constraints.colocations)
        running = {rsc.top_with_bundle for node in cluster.ordered_nodes for rsc in node.running_resources}
        if entangled <= running:
            return []
        root = copy.deepcopy(cluster.cib)
        etree.strip_elements(root, "rsc_location")
        for pair in root.iterfind("configuration//nvpair[@name='target-role']"):
            pair.set("value", "Started")
        settled = predict_with_transitions(self._state, CibChanges(cib=Cib(root)), separates_pending=False)[1][-1]
        return find_hidden_loops(settled.cluster, settled.constraints)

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
