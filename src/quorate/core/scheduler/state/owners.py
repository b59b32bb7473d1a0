"""Decides to which resource a history belongs.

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
        self._removed: dict[str, Slot] = {}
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
            first = self._inventory.by_id.get(f"{strip_instance_number(name)}:0")
            slot = slot if first is None or first.settings.unique else first
        return slot if slot is None or slot.settings.kind is PRIMITIVE else self._removed.get(name)

    def assign(self, node: NodeTally, history: History) -> ResourceTally:
        """Return the owner of a history. If the configuration has none, add a removed resource."""
        slot = self.find_primitive(history.name)
        if slot is not None and not slot.settings.unique:
            clone = slot.top
            slot = self._bundled.get((clone, node.index)) if clone.parent else self._choose_instance(slot, clone, node)
        slot = slot or self._removed.get(history.name) or self._add_removed(history)
        return self._tallies.resources[slot.index]

    def _choose_instance(self, sample: Slot, clone: Slot, node: NodeTally) -> Slot:
        """Return the counterpart of `sample` in the instance that is active on the node, or else in the first free one."""
        tallies = self._tallies
        position = 0 if sample.parent is None or sample.parent is clone else sample.parent.children.index(sample)
        instance = tallies.instance_on.get((clone, node))
        candidates = (
            [instance] if instance else (child for child in clone.children if child not in tallies.busy_instances)
        )
        for candidate in () if self._is_written_off(sample, clone, node) else candidates:
            rsc = tallies.resources[(candidate.children or [candidate])[position].index]
            parts = (tallies.resources[part.index] for part in candidate.children or [candidate])
            is_reserved = tallies.resources[candidate.index].blocked or any(
                part.pending is not None and part.pending.node is not node for part in parts
            )
            if not rsc.running_on and (candidate is instance or not is_reserved):
                return rsc.slot
        extra = self._inventory.add_instance(clone)
        tallies.follow_inventory()
        return (extra.children or [extra])[position]

    def _is_written_off(self, sample: Slot, clone: Slot, node: NodeTally) -> bool:
        """Return whether an instance on a lost node must leave its number free, because a replacement need not wait."""
        if node.is_healthy or node.container is not None or sample.settings.requires >= Requires.FENCING:
            return False
        return clone.settings.clone is not None and clone.settings.clone.clone_max != len(self._tallies.nodes)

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
