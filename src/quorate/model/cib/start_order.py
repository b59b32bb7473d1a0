"""Reads the order in which primitives start from the groups and the order constraints."""

from __future__ import annotations

from quorate.model.values import is_true

from .document import Cib


def start_successors(cib: Cib) -> dict[str, set[str]]:
    """Map each primitive to the primitives that are started directly after it, and therefore stopped before it."""
    successors: dict[str, set[str]] = {}

    def add_order(first: list[str], then: list[str]) -> None:
        for name in first:
            successors.setdefault(name, set()).update(successor for successor in then if successor != name)

    resources = cib.section("resources")
    for group in resources.iter("group") if resources is not None else ():
        members = [member.get("id", "") for member in group.iterchildren("primitive")]
        for earlier, later in zip(members, members[1:], strict=False):
            add_order([earlier], [later])
    constraints = cib.section("constraints")
    for order in constraints.iterchildren("rsc_order") if constraints is not None else ():
        if order.get("first") and order.get("then"):
            add_order(primitives_in(cib, order.get("first", "")), primitives_in(cib, order.get("then", "")))
        previous_set: list[str] = []
        for resource_set in order.iterchildren("resource_set"):
            members = [reference.get("id", "") for reference in resource_set.iterchildren("resource_ref")]
            if is_true(resource_set.get("sequential"), True):
                for earlier, later in zip(members, members[1:], strict=False):
                    add_order(primitives_in(cib, earlier), primitives_in(cib, later))
            set_primitives = [name for member in members for name in primitives_in(cib, member)]
            add_order(previous_set, set_primitives)
            previous_set = set_primitives
    return successors


def primitives_in(cib: Cib, name: str) -> list[str]:
    """Return the id of the primitive itself, or the ids of the primitives in a group or clone."""
    element = cib.find_id(name)
    return [primitive.get("id", "") for primitive in element.iter("primitive")] if element is not None else []
