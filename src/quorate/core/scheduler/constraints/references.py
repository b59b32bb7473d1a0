"""Resources as constraints name them: by id, by tag or by template."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.sentences import say

from ..working_set import Resource, ResourceVariant, WorkingSet

if TYPE_CHECKING:
    from lxml import etree


def expand_reference(ws: WorkingSet, name: str) -> list[str] | None:
    """Resource ids behind the name of a resource, tag or template; None when it names nothing."""
    if name in ws.resource_by_id and ws.resource_by_id[name].number < 0:
        return [name]
    if name in ws.templates:
        return list(ws.templates[name])
    if name in ws.tags:
        found: list[str] = []
        for member in ws.tags[name]:
            if member in ws.tags or member in ws.templates:
                found += expand_reference(ws, member) or []
            else:
                found.append(member)
        return found
    return None


def find_resource(ws: WorkingSet, name: str | None) -> Resource | None:
    """A resource as constraints name it: an instance of a clone stands for ... its clone."""
    if name is None:
        return None
    rsc = ws.resource_by_id.get(name) or _known_instance(ws, name)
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


def _known_instance(ws: WorkingSet, name: str) -> Resource | None:
    """An instance of the anonymous resource that some node's history knows by that name."""
    first = ws.resource_by_id.get(f"{name}:0")
    clone = first.enclosing_clone if first is not None else None
    if clone is None:
        return None
    work = list(clone.children)
    while work:
        rsc = work.pop(0)
        if rsc.children:
            work += rsc.children
        elif rsc.history_id == name and rsc.operations:
            return rsc
    return None


def set_resources(ws: WorkingSet, members: etree._Element, element: etree._Element) -> list[Resource] | None:
    found: list[Resource] = []
    for reference in members:
        if reference.tag != "resource_ref":
            continue
        name = reference.get("id") or ""
        for member in expand_reference(ws, name) or [name]:
            rsc = find_resource(ws, member)
            if rsc is None:
                ws.warn("constraint-resource", say("warnings.reference", name=str(element.get("id")), resource=member), element.get("id"))
                return None
            found.append(rsc)
    return found
