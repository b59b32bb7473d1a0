"""Helpers that read primitive resources from the configuration: their agents, parameters, parents and start order."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.resolved import resolved
from quorate.model.values import is_true


def agent_spec_of(cib: Cib, primitive: Element) -> tuple[str, str, str]:
    """Return the primitive's class, provider and type."""
    resource = resolved(cib).resource(primitive)
    return resource.agent_class, resource.provider or "", resource.agent_type


def parameters_of(cib: Cib, primitive: Element) -> dict[str, str]:
    """Return the primitive's parameters, including those that it inherits."""
    return resolved(cib).resource(primitive).parameters()


def top_level_id_of(cib: Cib, name: str) -> str:
    """Return the id of the outermost group or clone that contains the resource, or its own id."""
    element = cib.find_id(name)
    while (
        element is not None
        and (parent := element.getparent()) is not None
        and parent.tag in ("group", "clone", "master")
    ):
        element = parent
    return (element.get("id") if element is not None else None) or name


def all_primitives(cib: Cib) -> list[Element]:
    resources = cib.section("resources")
    return list(resources.iter("primitive")) if resources is not None else []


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
