# Derived from Pacemaker (unpack.c): _offer, _is_reserved, find_primitive, assign, _add_removed.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Decides to which resource a history belongs.

Source: docs/dev/scheduler/state.md, "Owners".
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from ..cluster import PRIMITIVE, Requires
from ..cluster.queries import strip_instance_number
from ..configuration.resources import Slot
from .entries import History
from .tallies import NodeTally, ResourceTally, Tallies


class _Dispenser:
    """Lends the instances of an anonymous clone to histories, lowest number first. An inactive one comes back."""

    def __init__(self, tallies: Tallies, clone: Slot) -> None:
        self._tallies, self._clone = tallies, clone
        self._free = dict.fromkeys(clone.children)
        self._kept: dict[NodeTally, Slot] = {}
        self._lent: ResourceTally | None = None

    def lend(self, sample: Slot, node: NodeTally) -> ResourceTally:
        """Return the primitive that corresponds to `sample` in the node's instance."""
        if self._lent is not None:
            instance = self._clone.children[self._lent.slot.number]
            for host in self._lent.running_on:
                self._kept.setdefault(host, instance)
                self._free.pop(instance, None)
        offers = (rsc for instance in self._offer(sample, node) for rsc in self._tallies.below(instance))
        self._lent = next(rsc for rsc in offers if rsc.slot.settings is sample.settings and not rsc.running_on)
        return self._lent

    def _offer(self, sample: Slot, node: NodeTally) -> Iterator[Slot]:
        """Yield the instances that the node may have, and at last a new one."""
        tallies, info = self._tallies, self._clone.settings.clone
        # The replacement for a lost instance that needs no fencing starts at once, and needs a number.
        is_replaced = not (node.is_healthy or node.container) and sample.settings.requires < Requires.FENCING
        if not is_replaced or info is None or info.clone_max == len(tallies.nodes):
            free = (instance for instance in self._free if not self._is_reserved(instance, node))
            yield from [self._kept[node]] if node in self._kept else free
        extra = tallies.inventory.add_instance(self._clone)
        tallies.follow_inventory()
        self._free[extra] = None
        yield extra

    def _is_reserved(self, instance: Slot, node: NodeTally) -> bool:
        parts = self._tallies.below(instance)
        return parts[0].blocked or any(part.pending is not None and part.pending.node is not node for part in parts)


class Owners:
    def __init__(self, tallies: Tallies) -> None:
        self._tallies, self._inventory = tallies, tallies.inventory
        self._removed: dict[str, Slot] = {}
        samples = [slot for slot in self._inventory.slots if slot.number == 0 and not slot.settings.unique]
        self._anonymous = {slot.settings.definition.id: slot for slot in reversed(samples)}
        self._dispensers = {clone: _Dispenser(tallies, clone) for clone in {slot.top for slot in samples}}
        self._bundled = {
            (replica.child.top, replica.node.index): replica.child
            for _, replicas in self._inventory.bundles.values()
            for replica in replicas
            if replica.child is not None and replica.node is not None
        }

    def find_primitive(self, name: str) -> Slot | None:
        """Return the primitive with this name, or else the first instance of the anonymous one."""
        slot = self._inventory.by_id.get(name)
        if slot is None or slot.removed:
            slot = self._anonymous.get(strip_instance_number(name), slot)
        return slot if slot is None or slot.settings.kind is PRIMITIVE else self._removed.get(name)

    def assign(self, node: NodeTally, history: History) -> ResourceTally:
        """Return the owner of a history. If the configuration has none, add a removed resource."""
        slot = self.find_primitive(history.name)
        if slot is not None and not slot.settings.unique:
            if slot.top.parent is None:
                return self._dispensers[slot.top].lend(slot, node)
            slot = self._bundled.get((slot.top, node.index))
        slot = slot or self._removed.get(history.name) or self._add_removed(history)
        return self._tallies.resources[slot.index]

    def _add_removed(self, history: History) -> Slot:
        tallies = self._tallies
        slot = self._removed[history.name] = self._inventory.add_removed(history.xml)
        if slot.settings.is_fencing_device:  # It can fence until it has been stopped.
            tallies.cluster = replace(tallies.cluster, have_fencing_device=True)
        settings = self._inventory.nodes.ensure_remote(slot.id) if slot.settings.is_remote_connection else None
        tallies.follow_inventory()
        if settings is not None and settings.is_remote_or_guest:  # Its node is drained, and then disconnected.
            node = tallies.nodes[settings.index]
            node.connection, node.is_disconnecting = tallies.resources[slot.index], True
            node.connection.remote = node
        return slot
