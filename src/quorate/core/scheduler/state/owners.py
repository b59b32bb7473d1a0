# Derived from Pacemaker (unpack.c): assign, _choose_instance, _find_free_instance, _is_replaced_at_once, _add_removed.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which primitive a history belongs to, and adds one if the configuration has none.

Source: docs/dev/scheduler/state.md, "Owners".
"""

from __future__ import annotations

from collections import Counter

from msgspec.structs import replace

from ..cluster import PRIMITIVE, Requires
from ..cluster.queries import strip_instance_number
from ..configuration.resources import Slot
from .entries import History
from .tallies import NodeTally, ResourceTally, Tallies


class Owners:
    def __init__(self, tallies: Tallies) -> None:
        self._tallies, self._inventory = tallies, tallies.inventory
        primitives = [slot for slot in reversed(self._inventory.slots) if slot.settings.kind is PRIMITIVE]
        self._named = {slot.id: slot for slot in primitives}
        self._anonymous = {slot.settings.definition.id: slot for slot in primitives if not slot.settings.unique}
        self._removed: dict[str, Slot] = {}
        replicas = (replica for _, replicas in self._inventory.bundles.values() for replica in replicas)
        self._bundled = {replica.node.index: replica.child for replica in replicas if replica.node}
        self._active_counts: Counter[Slot] = Counter()  # By clone. All instances below this number are active.

    def find_primitive(self, name: str) -> Slot | None:
        """Return the primitive that a history's name means. Of an anonymous one, that may be any instance."""
        return self._named.get(name) or self._anonymous.get(strip_instance_number(name)) or self._removed.get(name)

    def assign(self, node: NodeTally, history: History) -> ResourceTally:
        slot = self.find_primitive(history.name)
        if slot is not None and not slot.settings.unique:
            slot = self._find_replica(slot, node) if slot.top.parent else self._choose_instance(slot, node)
        slot = slot or self._removed.get(history.name) or self._add_removed(history)
        return self._tallies.resources[slot.index]

    def _find_replica(self, primitive: Slot, node: NodeTally) -> Slot | None:
        child = self._bundled.get(node.index)
        return child if child is not None and child.parent is primitive.parent else None

    def _choose_instance(self, primitive: Slot, node: NodeTally) -> Slot:
        """Return the primitive in the node's own instance of an anonymous clone, in a free one, or in an extra one."""
        clone, tallies = primitive.top, self._tallies
        own = node.first_copies.get(clone)
        instance = clone.children[own.number] if own else self._find_free_instance(clone, node)
        slot = None if instance is None else _find_member(instance, primitive)
        if slot is None or tallies.resources[slot.index].running_on or self._is_replaced_at_once(primitive, node):
            slot = _find_member(self._inventory.add_instance(clone), primitive)
            tallies.follow_inventory()
        return slot

    def _find_free_instance(self, clone: Slot, node: NodeTally) -> Slot | None:
        for instance in clone.children[self._active_counts[clone] :]:
            parts = self._tallies.below(instance)
            if any(part.running_on for part in parts):
                self._active_counts[clone] += instance.number == self._active_counts[clone]
            elif not parts[0].blocked and all(part.pending.node is node for part in parts if part.pending):
                return instance
        return None

    def _is_replaced_at_once(self, primitive: Slot, node: NodeTally) -> bool:
        """Return whether a copy on a lost node leaves its number to a replacement, which need not wait for fencing."""
        if primitive.settings.requires >= Requires.FENCING or node.is_healthy or node.container:
            return False
        clone = primitive.top.settings.clone
        return clone is not None and clone.clone_max != len(self._tallies.nodes)

    def _add_removed(self, history: History) -> Slot:
        tallies = self._tallies
        slot = self._removed[history.name] = self._inventory.add_removed(history.xml)
        remote = self._inventory.nodes.ensure_remote(slot.id) if slot.settings.is_remote_connection else None
        tallies.follow_inventory()
        if remote is not None and remote.is_remote_or_guest:
            node, connection = tallies.nodes[remote.index], tallies.resources[slot.index]
            node.connection, connection.remote, node.is_disconnecting = connection, node, True
        if slot.settings.is_fencing_device:
            tallies.cluster = replace(tallies.cluster, have_fencing_device=True)
        return slot


def _find_member(instance: Slot, primitive: Slot) -> Slot:
    """Return the counterpart of a primitive in another instance of its clone."""
    return next(slot for slot in instance.children or [instance] if slot.settings is primitive.settings)
