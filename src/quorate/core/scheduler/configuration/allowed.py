"""Says where each resource may run and be probed before any constraint applies."""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.values import INFINITY

from ..cluster import Discovery
from .resources import Inventory, ReplicaSlots, Slot

_BUNDLE_NODE_SCORE = 500  # A bundled instance has this score on its own node, as in Pacemaker.


class AllowedNodes:
    """The tables are keyed by node index. All ordinary resources share one."""

    def __init__(self, inventory: Inventory) -> None:
        cluster, self._nodes = inventory.cluster, inventory.nodes.nodes[: inventory.configured_node_count]
        replicas = [(info, replica) for info, replicas in inventory.bundles.values() for replica in replicas]
        reserved = {replica.node for _, replica in replicas}
        shared = [node for node in self._nodes if node not in reserved]
        self._default = {node.index: node.base_score for node in shared if cluster.symmetric}
        self._scores: dict[Slot, Mapping[int, int]] = {}
        self.discovery: dict[Slot, Mapping[int, Discovery]] = {}
        for slot in () if cluster.symmetric else inventory.container_ids:
            if slot.settings.is_remote_connection and not slot.removed:  # It may run wherever its container does.
                self._scores[slot] = {node.index: 0 for node in self._nodes}
        listed = {element.get("uname") for element in cluster.cib.iterfind("configuration/nodes/node")}
        unlisted = {node.index for node in reserved if node is not None and node.name not in listed}
        self._ban_from_listed_guests(inventory, [replica for _, replica in replicas], listed)
        for info, (_, _, _, connection, child, guest, _) in replicas:
            if connection is None or child is None or guest is None:
                continue
            self._scores[child] = {guest.index: _BUNDLE_NODE_SCORE}
            self.discovery[child] = {guest.index: Discovery.EXCLUSIVE}
            self._scores[child.top] = {**self.scores(child.top), guest.index: -INFINITY}
            unlisted.discard(guest.index)  # Only the nodes of later replicas get no score.
            self._scores[connection] = {
                index: -INFINITY if self._nodes[index].is_remote_or_guest else score
                for index, score in self.scores(connection).items()
                if index not in unlisted
            }
            if cluster.policy.bundle_daemon and not info.has_quorate_daemon:
                self._scores[connection] = {node.index: -INFINITY for node in self._nodes}
                self.discovery[connection] = {node.index: Discovery.NEVER for node in self._nodes}

    def _ban_from_listed_guests(
        self, inventory: Inventory, replicas: list[ReplicaSlots], listed: set[str | None]
    ) -> None:
        """Ban the resources before a replica from its node, if `nodes` lists that. Later ones merely lack a score."""
        for _, container, _, _, _, guest, _ in replicas if inventory.cluster.symmetric else ():
            if guest is not None and guest.name in listed:
                for slot in (slot for slot in inventory.slots[: container.index + 1] if slot is not container.parent):
                    self._scores[slot] = {**self.scores(slot), guest.index: -INFINITY}
                    self.discovery[slot] = {**self.discovery.get(slot, {}), guest.index: Discovery.NEVER}

    def scores(self, slot: Slot) -> Mapping[int, int]:
        return self._scores.get(slot, self._default)
