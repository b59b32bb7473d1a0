"""Helpers that read primitive resources from the configuration: their agents, parameters and parents."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.resolved import resolved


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
