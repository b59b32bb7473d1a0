# Derived from Pacemaker (unpack.c): find_owner, _find_local, _find_vacancy, _is_abandoned, _adopt.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which primitive a history belongs to, and adds one if the configuration has none.

An anonymous instance is known by its node: all that a node has of a clone belongs to one instance, its seat.

Source: docs/dev/scheduler/state.md, "Owners".
"""

from __future__ import annotations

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
        self._first_vacant: dict[Slot, int] = {}  # By clone. A seat is never given back, so the search goes on here.
        replicas = (replica for _, replicas in self._inventory.bundles.values() for replica in replicas)
        self._bundled = {replica.node.index: replica.child for replica in replicas if replica.node}

    def find_primitive(self, name: str) -> Slot | None:
        """Return the primitive that a history's name means. Of an anonymous one, that may be any instance."""
        return self._named.get(name) or self._anonymous.get(strip_instance_number(name)) or self._removed.get(name)

    def find_owner(self, node: NodeTally, history: History) -> ResourceTally:
        slot = self.find_primitive(history.name)
        if slot is not None and not slot.settings.unique:
            slot = self._find_local(slot, node)
        slot = slot or self._removed.get(history.name) or self._adopt(history)
        if slot.index >= len(self._tallies.resources):
            self._tallies.follow_inventory()
        return self._tallies.resources[slot.index]

    def _find_local(self, primitive: Slot, node: NodeTally) -> Slot | None:
        """Return the node's own copy of an anonymous primitive. Only its replicas have one of a bundled primitive."""
        clone = primitive.top
        if clone.parent is not None:
            child = self._bundled.get(node.index)
            return child if child is not None and child.parent is clone else None
        seat = node.seats.get(clone) or (None if self._is_abandoned(primitive, node) else self._find_vacancy(clone))
        if seat is None or self._tallies.resources[_find_member(seat, primitive).index].running_on:
            seat = self._inventory.add_instance(clone)
        return _find_member(seat, primitive)

    def _find_vacancy(self, clone: Slot) -> Slot | None:
        """Return the first instance that no node has taken."""
        for number in range(self._first_vacant.get(clone, 0), len(clone.children)):
            if clone.children[number] not in self._tallies.seated:
                self._first_vacant[clone] = number
                return clone.children[number]
        return None

    def _is_abandoned(self, primitive: Slot, node: NodeTally) -> bool:
        """Return whether nothing waits for a copy on this node, so that it must not use up a part of `clone-max`."""
        if node.is_healthy or node.container is not None or primitive.settings.requires >= Requires.FENCING:
            return False
        clone = primitive.top.settings.clone
        return clone is not None and clone.clone_max != len(self._tallies.nodes)

    def _adopt(self, history: History) -> Slot:
        """Add a primitive for a history that the configuration does not explain. A connection brings its node along."""
        slot = self._removed[history.name] = self._inventory.add_removed(history.xml)
        if slot.settings.is_fencing_device:  # Without any device, nothing would be managed, not even its own stop.
            self._tallies.cluster = replace(self._tallies.cluster, have_fencing_device=True)
        settings = self._inventory.nodes.ensure_remote(slot.id) if slot.settings.is_remote_connection else None
        self._tallies.follow_inventory()
        if settings is not None:
            self._tallies.connect(self._tallies.nodes[settings.index])
        return slot


def _find_member(instance: Slot, primitive: Slot) -> Slot:
    """Return the counterpart of a primitive in another instance of its clone."""
    return next(slot for slot in instance.children or [instance] if slot.settings is primitive.settings)
