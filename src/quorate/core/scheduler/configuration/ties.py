"""Finds how groups, orders and colocations tie harmless primitives to other services (decision 0631)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from quorate.model.cib.resolved import Resolver
from quorate.model.values import INFINITY, parse_score

from ..cluster import PRIMITIVE, Requires
from .resources import Inventory, Slot

if TYPE_CHECKING:
    from lxml import etree

_DEPENDENT_ENDS, _PROVIDER_ENDS = ("rsc", "then"), ("with-rsc", "first")


def find_data_free_ids(inventory: Inventory) -> frozenset[str]:
    """Return the harmless primitives that nothing ties to data."""
    if not inventory.cluster.overlaps.harmless_ids:
        return frozenset()
    primitives = [slot for slot in inventory.slots if slot.settings.kind is PRIMITIVE]
    ties: defaultdict[Slot, list[set[Slot]]] = defaultdict(list)
    resolver = Resolver(inventory.cluster.cib)
    for constraint in inventory.cluster.cib.iterfind("configuration/constraints/*"):
        if constraint.tag in ("rsc_order", "rsc_colocation"):
            tie = set(_list_referenced(inventory, resolver, constraint, (*_DEPENDENT_ENDS, *_PROVIDER_ENDS)))
            for slot in tie:
                ties[slot].append(tie)
    tied = {
        _outermost(slot) for slot in primitives if not (slot.settings.skips_fencing or slot.settings.is_fencing_device)
    }
    tied = _reach(tied, ties)
    return frozenset(
        slot.settings.definition.id
        for slot in primitives
        if slot.settings.skips_fencing and _outermost(slot) not in tied
    )


def find_quorum_bound_ids(inventory: Inventory) -> frozenset[str]:
    """Return the harmless primitives that need a service with data and quorum, or that such a service needs.

    Only groups and mandatory constraints count. The result is empty while the partition has quorum.
    """
    if inventory.cluster.has_quorum or not inventory.cluster.overlaps.harmless_ids:
        return frozenset()
    providers: defaultdict[Slot, list[set[Slot]]] = defaultdict(list)
    dependents: defaultdict[Slot, list[set[Slot]]] = defaultdict(list)
    resolver = Resolver(inventory.cluster.cib)
    for constraint in inventory.cluster.cib.iterfind("configuration/constraints/*"):
        if _is_mandatory(resolver, constraint):
            # The members of resource sets count as being at both ends.
            needing = set(_list_referenced(inventory, resolver, constraint, _DEPENDENT_ENDS))
            needed = set(_list_referenced(inventory, resolver, constraint, _PROVIDER_ENDS))
            for slot in needing:
                providers[slot].append(needed)
            for slot in needed:
                dependents[slot].append(needing)
    primitives = [slot for slot in inventory.slots if slot.settings.kind is PRIMITIVE]
    waiting = {
        _outermost(slot)
        for slot in primitives
        if slot.settings.requires > Requires.NOTHING
        and not (slot.settings.skips_fencing or slot.settings.is_fencing_device)
    }
    bound = _reach(waiting, providers) | _reach(waiting, dependents)
    return frozenset(
        slot.settings.definition.id for slot in primitives if slot.settings.is_harmless and _outermost(slot) in bound
    )


def _is_mandatory(resolver: Resolver, constraint: etree._Element) -> bool:
    """Return whether this is a mandatory order or colocation, or has a resource set that is one."""
    parts = [constraint, *resolver.children(constraint, "resource_set")]
    if constraint.tag == "rsc_colocation":
        return any(parse_score(part.get("score"), 0) == INFINITY for part in parts)
    default_kind = "mandatory" if parse_score(constraint.get("score"), 1) else "optional"
    kinds = [constraint.get("kind", default_kind), *(part.get("kind", "") for part in parts[1:])]
    return constraint.tag == "rsc_order" and "mandatory" in map(str.lower, kinds)


def _reach(starts: set[Slot], ties: Mapping[Slot, list[set[Slot]]]) -> set[Slot]:
    """Return the slots to which a chain of ties leads, including those at which the chains start."""
    reached, frontier = set(starts), starts
    while frontier := {other for slot in frontier for tie in ties.get(slot, ()) for other in tie} - reached:
        reached |= frontier
    return reached


def _outermost(slot: Slot) -> Slot:
    return slot.top.parent or slot.top


def _list_referenced(
    inventory: Inventory, resolver: Resolver, constraint: etree._Element, ends: Iterable[str]
) -> Iterator[Slot]:
    names = [constraint.get(attribute, "") for attribute in ends]
    for resource_set in resolver.children(constraint, "resource_set"):
        names += [reference.get("id", "") for reference in resource_set.iterchildren("resource_ref")]
    for name in names:
        for member in inventory.tags.get(name) or inventory.templates.get(name) or [name]:
            if slot := inventory.by_id.get(member) or inventory.by_id.get(f"{member}:0"):
                yield _outermost(slot)
