# Derived from Pacemaker (bundle.c, complex.c): _score, _shows_ban.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Says where each resource may run and be probed before any constraint applies.

Source: docs/dev/scheduler/configuration.md, "Allowed nodes".
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.values import INFINITY

from ..cluster import CLONE, Discovery, NodeSettings
from .resources import Inventory, Slot


class AllowedNodes:
    """The tables are keyed by node index. Without bundles, all ordinary resources share one."""

    def __init__(self, inventory: Inventory) -> None:
        cluster, self._inventory = inventory.cluster, inventory
        self._nodes = inventory.nodes.nodes[: inventory.configured_node_count]
        self._listed = {element.get("uname") for element in cluster.cib.iterfind("configuration/nodes/node")}
        self._default = {node.index: node.base_score for node in self._nodes if cluster.symmetric}
        replicas = [(info, replica) for info, replicas in inventory.bundles.values() for replica in replicas]
        self._containers = {replica.node: replica.container for _, replica in replicas if replica.node}
        self._homes = {replica.child: replica.node for _, replica in replicas if replica.child and replica.node}
        self._is_supported = {
            replica.remote: info.has_quorate_daemon or not cluster.policy.bundle_daemon
            for info, replica in replicas
            if replica.remote
        }
        self.discovery = {child: {node.index: Discovery.EXCLUSIVE} for child, node in self._homes.items()} | {
            connection: {node.index: Discovery.NEVER for node in self._nodes}
            for connection, is_supported in self._is_supported.items()
            if not is_supported
        }

    def scores(self, slot: Slot) -> Mapping[int, int]:
        if not self._containers and not slot.settings.is_remote_connection:
            return self._default
        if slot in self._homes:
            return {self._homes[slot].index: 0}
        return {node.index: score for node in self._nodes if (score := self._score(slot, node)) is not None}

    def _score(self, slot: Slot, node: NodeSettings) -> int | None:
        """Return the score of anything but a bundled primitive. With None, the node is not allowed either."""
        if not self._is_supported.get(slot, True):
            return -INFINITY
        inventory, is_bundle_connection = self._inventory, slot in self._is_supported
        is_guest_connection = (
            slot.settings.is_remote_connection and slot in inventory.container_ids and not slot.removed
        )
        if is_guest_connection and not is_bundle_connection and not inventory.cluster.symmetric:
            return 0
        if node in self._containers:
            return -INFINITY if self._shows_ban(slot, node) else None
        if is_bundle_connection:
            return -INFINITY if node.is_remote_or_guest else self._default.get(node.index, 0)
        return self._default.get(node.index)

    def _shows_ban(self, slot: Slot, node: NodeSettings) -> bool:
        """Return whether `crm_simulate -s` lists a bundle's node for a resource that cannot run there."""
        container = self._containers[node]
        if slot.settings.kind is CLONE and slot.parent is container.parent:
            return True
        is_listed, is_later = node.name in self._listed, slot.index > container.index
        if self._inventory.cluster.symmetric:
            return is_listed and not is_later and slot is not container.parent
        return slot in self._is_supported and (is_listed or is_later)
