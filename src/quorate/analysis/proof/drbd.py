"""Simulates DRBD for `quorate prove`: which nodes have all writes, the agent's promotion scores, and the fence handler.

Replication has a link of its own, and a resynchronization takes no time. A node that cannot safely be promoted in the
real cluster is disconnected for the whole run. With a fence handler, no write completes until the lost peer is banned.
Source: the agent `ocf:linbit:drbd` and crm-fence-peer.sh of drbd-utils 9.22.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from lxml import etree

from quorate.core import effects as fx
from quorate.core.scheduler.drbd import DrbdObstacle
from quorate.diagnosis.doctor.primitives import agent_spec_of, all_primitives, parameters_of, top_level_id_of
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.return_codes import OCF_NOT_RUNNING
from quorate.model.storage.drbd import AGENT, BAN_ID_PREFIX, promotion_scores_of
from quorate.model.values import is_true
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.ground_truth import RunningService
from quorate.simulation.observers import Observer
from quorate.simulation.services import primitive_id

from .drbd_inputs import clones_without_handler, current_obstacles
from .watch import OutageTracker

CHECK_INTERVAL_NS = SECOND  # How soon DRBD notices a lost peer, and how often its handler retries.


class SimulatedDrbd(Observer):
    """One DRBD resource on all nodes."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        tracker: OutageTracker,
        cib: Cib,
        primitive: etree._Element,
        obstacles: Iterable[DrbdObstacle],
    ) -> None:
        self._cluster, self._tracker = cluster, tracker
        self._id = primitive.get("id", "")
        self._clone_id = top_level_id_of(cib, self._id)
        self._scores = promotion_scores_of(parameters_of(cib, primitive))
        self._has_handler = self._clone_id not in clones_without_handler(cib)
        self._ban_id = f"{BAN_ID_PREFIX}-simulated-{self._id}"
        self._initial_obstacles = {item.node: item.kind for item in obstacles if item.primitive_id == self._id}
        self.cut_nodes = set(self._initial_obstacles)  # Nodes without a replication link.
        self._copy_nodes = set(self._initial_obstacles)  # Nodes that have a copy.
        self._stale_nodes = set(self._initial_obstacles)  # Nodes that lack writes.
        self._unconfirmed_nodes: set[str] = set()  # They have started alone, so their disk is only `Consistent`.
        self._has_been_promoted = False
        self.stale_primary = ""  # The first node that was promoted although it lacked writes.
        cluster.world.after(CHECK_INTERVAL_NS, self._check)

    def cut_replication(self, primary: str) -> None:
        """Disconnect all other nodes for the rest of the run."""
        self.cut_nodes |= self._copy_nodes - {primary}

    def promotion_score(self, node: str, operation: str) -> str | None:
        """Return the score that the agent sets at the end of an action on a running instance."""
        if operation == "start":
            self._copy_nodes.add(node)
            if self._has_handler and self._copy_nodes - self._stale_nodes != {node}:
                self._unconfirmed_nodes.add(node)
            self._resynchronize()
        score = self._score(node)
        return str(score) if score > 0 else None

    def _score(self, node: str) -> int:
        instance, obstacle_kind = self._instance(node), self._initial_obstacles.get(node)
        if instance is not None and instance.is_promoted:
            return self._scores.best
        if obstacle_kind is not None:
            # The real primary must be promoted first. DRBD refuses to promote a node whose own disk is not up to date.
            is_promotable = self._has_been_promoted and obstacle_kind in ("banned", "disconnected")
            return self._scores.peer_unknown if is_promotable else 0
        if node in self._unconfirmed_nodes:
            return self._scores.only_consistent
        return self._scores.best if self._reached_from(node) >= self._copy_nodes else self._scores.peer_unknown

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if primitive_id(effect.resource) != self._id:
            return
        host = self._cluster.all_nodes[node]
        if effect.operation == "stop" or (effect.interval_ms and rc == OCF_NOT_RUNNING):
            host.set_promotion_score(effect, None)
        elif effect.meta.get("notify_type") == "post" and self._instance(node) is not None:
            host.set_promotion_score(effect, self.promotion_score(node, effect.operation))

    def on_promoted(self, node: str, resource: str) -> None:
        if primitive_id(resource) != self._id:
            return
        self._has_been_promoted = True
        self._resynchronize()
        self._unconfirmed_nodes.discard(node)
        if node in self._stale_nodes:
            self.stale_primary = self.stale_primary or node

    def _instance(self, node: str) -> RunningService | None:
        machine = self._cluster.all_nodes[node].machine
        services = machine.services.items() if machine.is_on and node not in self._tracker.frozen_nodes else ()
        return next((item for name, item in services if primitive_id(name) == self._id and item.is_fully_started), None)

    def _reached_from(self, node: str) -> set[str]:
        """Return the node and the peers to which it is connected."""
        linked_nodes = {
            name
            for name in self._copy_nodes - self.cut_nodes - self._tracker.unreachable_nodes
            if self._instance(name) is not None
        }
        return linked_nodes if node in linked_nodes else {node}

    def _resynchronize(self) -> None:
        for source in sorted(self._copy_nodes - self._stale_nodes):
            if len(nodes := self._reached_from(source)) > 1:
                self._stale_nodes -= nodes
                self._unconfirmed_nodes -= nodes

    def _check(self) -> None:
        """Let the primary write, and run the handlers."""
        self._cluster.world.after(CHECK_INTERVAL_NS, self._check)
        self._resynchronize()
        primaries = [
            node
            for node in sorted(self._copy_nodes - self._tracker.unreachable_nodes)
            if (instance := self._instance(node)) is not None and instance.is_promoted
        ]
        primary = next((node for node in primaries if node not in self._stale_nodes | self.cut_nodes), None)
        if primary is None:
            return
        lost_nodes = self._copy_nodes - self._reached_from(primary)
        # The real handler has had its chance to ban the nodes that were disconnected from the start.
        nodes_to_ban = lost_nodes - self._initial_obstacles.keys()
        if not self._has_handler or self._update_ban(primary, nodes_to_ban):
            self._stale_nodes |= lost_nodes
        if not self._has_handler and (diverged_nodes := lost_nodes.intersection(primaries)):
            self.stale_primary = self.stale_primary or min(diverged_nodes)

    def _update_ban(self, primary: str, nodes: Collection[str]) -> bool:
        """Request that exactly these nodes are banned, and return whether they already are."""
        members = self._cluster.nodes
        member = members.get(primary) or next((node for node in members.values() if node.manager is not None), None)
        if member is None or member.manager is None or not member.manager.situation.synced:
            return False
        ban = member.manager.state.cib.find_id(self._ban_id)
        exempt_nodes = sorted(self._copy_nodes.difference(nodes)) if nodes else []
        if exempt_nodes == ([] if ban is None else [test.get("value") for test in ban.iter("expression")]):
            return True
        constraint = etree.Element("rsc_location", id=self._ban_id, rsc=self._clone_id)
        if nodes:
            rule = etree.SubElement(constraint, "rule", id=f"{self._ban_id}-rule", role="Promoted", score="-INFINITY")
            for number, name in enumerate(exempt_nodes):
                test_id = f"{self._ban_id}-{number}"
                etree.SubElement(rule, "expression", id=test_id, attribute="#uname", operation="ne", value=name)
        serial, request_id = self._cluster.new_request("drbd")
        kind = "create" if ban is None else "replace" if nodes else "delete"
        xml = etree.tostring(constraint)
        self._cluster.ask(
            member.name,
            protocol.CibChange(serial=serial, request=request_id, kind=kind, section="constraints", xml=xml),
        )
        return False


def simulate_drbd(cluster: SimulatedCluster, tracker: OutageTracker, cib: Cib) -> dict[str, SimulatedDrbd]:
    """Return a simulation of each DRBD resource, by the id of its primitive."""
    obstacles = current_obstacles(cib)
    return {
        primitive.get("id", ""): SimulatedDrbd(cluster, tracker, cib, primitive, obstacles)
        for primitive in all_primitives(cib)
        if agent_spec_of(cib, primitive) == AGENT
    }


def lacks_notifications(effect: fx.RunAgent) -> bool:
    """Return whether the agent refuses to start because its clone lacks `notify=true`."""
    settings = (effect.meta.get("notify"), effect.parameters.get("ignore_missing_notifications"))
    return effect.operation == "start" and not any(is_true(value, False) for value in settings)
