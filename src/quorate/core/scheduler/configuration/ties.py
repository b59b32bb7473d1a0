"""Finds the harmless primitives that no group, order or colocation ties to data (decision 0631)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

from quorate.model.cib.resolved import Resolver

from ..cluster import PRIMITIVE
from .resources import Inventory, Slot

if TYPE_CHECKING:
    from lxml import etree


def find_data_free_ids(inventory: Inventory) -> frozenset[str]:
    if not inventory.cluster.overlaps.harmless_ids:
        return frozenset()
    primitives = [slot for slot in inventory.slots if slot.settings.kind is PRIMITIVE]
    ties: defaultdict[Slot, list[set[Slot]]] = defaultdict(list)
    resolver = Resolver(inventory.cluster.cib)
    for constraint in inventory.cluster.cib.iterfind("configuration/constraints/*"):
        if constraint.tag in ("rsc_order", "rsc_colocation"):
            tie = set(_list_referenced(inventory, resolver, constraint))
            for slot in tie:
                ties[slot].append(tie)
    tied = {
        _outermost(slot) for slot in primitives if not (slot.settings.skips_fencing or slot.settings.is_fencing_device)
    }
    frontier = tied
    while frontier := {other for slot in frontier for tie in ties[slot] for other in tie} - tied:
        tied |= frontier
    return frozenset(
        slot.settings.definition.id
        for slot in primitives
        if slot.settings.skips_fencing and _outermost(slot) not in tied
    )


def _outermost(slot: Slot) -> Slot:
    return slot.top.parent or slot.top


def _list_referenced(inventory: Inventory, resolver: Resolver, constraint: etree._Element) -> Iterator[Slot]:
    names = [constraint.get(attribute, "") for attribute in ("rsc", "with-rsc", "first", "then")]
    for resource_set in resolver.children(constraint, "resource_set"):
        names += [reference.get("id", "") for reference in resource_set.iterchildren("resource_ref")]
    for name in names:
        for member in inventory.tags.get(name) or inventory.templates.get(name) or [name]:
            if slot := inventory.by_id.get(member) or inventory.by_id.get(f"{member}:0"):
                yield _outermost(slot)
