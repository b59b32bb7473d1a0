"""Resolves the references that all kinds of constraints share: resources by id, tag or template, resource sets, and
roles.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.sentences import say

from ..facts.options import resolve_id_ref
from ..facts.resource_options import parse_role
from ..working_set import Resource, ResourceVariant, Role, WorkingSet

if TYPE_CHECKING:
    from lxml import etree


def expand_reference(ws: WorkingSet, name: str) -> list[str] | None:
    """Return the resource ids that the name of a resource, tag or template refers to, or None if the name is unknown."""
    if name in ws.resource_by_id and ws.resource_by_id[name].instance_number < 0:
        return [name]
    if name in ws.templates:
        return list(ws.templates[name])
    if name in ws.tags:
        ids: list[str] = []
        for member in ws.tags[name]:
            if member in ws.tags or member in ws.templates:
                ids += expand_reference(ws, member) or []
            else:
                ids.append(member)
        return ids
    return None


def find_resource(ws: WorkingSet, name: str | None) -> Resource | None:
    """Return the resource that a constraint means by `name`. A clone instance resolves to its clone, and a bundle's
    part to the bundle.
    """
    if name is None:
        return None
    rsc = ws.resource_by_id.get(name) or _instance_by_history_name(ws, name)
    if rsc is None:
        return None
    while rsc.parent is not None:
        clone = rsc.enclosing_clone
        if clone is None:
            break
        rsc = clone
    if rsc.parent is not None and rsc.parent.kind is ResourceVariant.BUNDLE:
        return rsc.parent
    return rsc


def _instance_by_history_name(ws: WorkingSet, name: str) -> Resource | None:
    """Return the instance of an anonymous clone that some node's history records under this name."""
    first_instance = ws.resource_by_id.get(f"{name}:0")
    clone = first_instance.enclosing_clone if first_instance is not None else None
    if clone is None:
        return None
    queue = list(clone.children)
    while queue:
        rsc = queue.pop(0)
        if rsc.children:
            queue += rsc.children
        elif rsc.history_id == name and rsc.operations:
            return rsc
    return None


def find_resource_or_warn(ws: WorkingSet, name: str, kind: str, constraint_id: str | None) -> Resource | None:
    """Return `find_resource(name)`, and warn if there is no such resource. `kind` and `constraint_id` identify the
    constraint.
    """
    rsc = find_resource(ws, name)
    if rsc is None:
        ws.warn(
            "constraint-resource",
            say("warnings.constraint-resource", kind=kind, name=str(constraint_id), resource=name),
            constraint_id,
        )
    return rsc


def constraint_side_resource_ids(ws: WorkingSet, element: etree._Element, kind: str, side: str) -> list[str] | None:
    """Return the ids of the resources on one side of an ordering or colocation. Warn and return None if that side names
    nothing.
    """
    name, constraint_id = element.get(side), element.get("id")
    if name is None:
        ws.warn(
            f"{kind}-incomplete",
            say("warnings.constraint-side", kind=kind, name=str(constraint_id), side=side),
            constraint_id,
            "error",
        )
        return None
    names = expand_reference(ws, name)
    return [name] if names is None and find_resource_or_warn(ws, name, kind, constraint_id) is not None else names


def constraint_role(ws: WorkingSet, text: str | None, constraint_id: str) -> Role:
    role = parse_role(text)
    if text is not None and role is Role.UNKNOWN:
        ws.warn("role", say("warnings.constraint-role", name=constraint_id, role=text), constraint_id, "error")
    return role


def resource_sets(ws: WorkingSet, element: etree._Element) -> list[etree._Element]:
    return [
        resource_set
        for child in element
        if child.tag == "resource_set" and (resource_set := resolve_id_ref(ws, child)) is not None
    ]


def resources_in_set(ws: WorkingSet, resource_set: etree._Element, element: etree._Element) -> list[Resource] | None:
    """Return the resources of a `resource_set`, with tags and templates expanded. Warn and return None if one is
    unknown.
    """
    resources: list[Resource] = []
    for reference in resource_set:
        if reference.tag != "resource_ref":
            continue
        name = reference.get("id") or ""
        for member in expand_reference(ws, name) or [name]:
            rsc = find_resource(ws, member)
            if rsc is None:
                ws.warn(
                    "constraint-resource",
                    say("warnings.reference", name=str(element.get("id")), resource=member),
                    element.get("id"),
                )
                return None
            resources.append(rsc)
    return resources
