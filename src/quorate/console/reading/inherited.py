"""Finds the values that a resource gets if the fields of its form are left empty.

The form's own values are removed from a copy of the CIB, and the one reader (`model/cib/resolved`) says what remains.
"""

from __future__ import annotations

from collections.abc import Mapping

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.cib.resolved import META, PARAMETERS, ResolvedResource, Resolver
from quorate.model.dates.time import parse_interval_ms
from quorate.model.masking.masks import masked_copy
from quorate.tools.shell.language.kinds import Element
from quorate.tools.shell.structure import detach

from ..configuration_values import Definition, Inheritance, InheritedValue
from .definitions import plain_pairs

_INHERITED_OPERATION_OPTIONS = ("timeout", "on-fail")


def inheritance_of(cib: Cib, definition: Definition, now: int) -> Inheritance:
    """Return what an existing or a new resource inherits, with secrets masked."""
    root = masked_copy(cib.root)
    existing = Resolver(root, now).find(definition.id) if definition.id else None
    element = _new_element(definition) if existing is None else existing.xml
    for pair in (*plain_pairs(element, META), *plain_pairs(element, PARAMETERS)):
        detach(pair)
    for operation in element.iterfind("operations/op"):
        for name in _INHERITED_OPERATION_OPTIONS:
            operation.attrib.pop(name, "")
    resource = Resolver(root, now).resource(element)
    meta = _with_sources(resource, META, resource.meta, "rsc_defaults")
    is_cloned = any(owner.xml.tag in ("clone", "master") for owner in resource.lineage)
    if is_cloned or (definition.meta.get("overlap") or resource.meta.get("overlap")) == "harmless":
        meta.setdefault("resource-stickiness", InheritedValue("1"))  # The scheduler's default for these resources.
    actions = [("", ""), *((operation.name, operation.interval) for operation in definition.operations)]
    return Inheritance(
        parameters=_with_sources(resource, PARAMETERS, resource.parameters(), ""),
        meta=meta,
        operations={
            (name, interval): resource.operation_meta(name, parse_interval_ms(interval, 0) or 0)
            for name, interval in actions
        },
    )


def _new_element(definition: Definition) -> Element:
    """Return an element for a new resource. Rules in the defaults may depend on its agent."""
    parts = definition.agent.split(":", 2)
    names = ("class", "provider", "type") if len(parts) == 3 else ("class", "type")
    return etree.Element(definition.kind, dict(zip(names, parts, strict=False)))


def _with_sources(
    resource: ResolvedResource, tag: str, values: Mapping[str, str], last_source: str
) -> dict[str, InheritedValue]:
    sources: dict[str, str] = {}
    for owner in reversed(resource.lineage):
        own_names = Resolver(owner.xml).sets(owner.xml, tag).names()
        for name in owner.own_values(tag):
            sources[name] = owner.id if owner.template is None or name in own_names else owner.template.get("id", "")
    return {name: InheritedValue(value, sources.get(name, last_source)) for name, value in values.items()}
