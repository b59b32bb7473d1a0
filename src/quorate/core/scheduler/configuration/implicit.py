"""Writes the XML of resources that the configuration only implies."""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy

from lxml import etree

from quorate.model.cib.resolved import META, PARAMETERS, ResolvedResource

Pairs = Mapping[str, str | None]  # A pair without a value is left out.
_MONITOR = {"name": "monitor", "interval": "60s"}
_CONNECTION_MONITOR = {"name": "monitor", "interval": "30s", "timeout": "30s"}


def build_resource(tag: str, name: str, meta: Pairs, parameters: Pairs) -> etree._Element:
    resource = etree.Element(tag, id=name)
    for set_tag, pairs in ((META, meta), (PARAMETERS, parameters)):
        if values := {key: value for key, value in pairs.items() if value is not None}:
            pair_set = etree.SubElement(resource, set_tag, id=f"{name}-{set_tag}")
            for key, value in values.items():
                etree.SubElement(pair_set, "nvpair", id=f"{name}-{set_tag}-{key}", name=key, value=value)
    return resource


def build_primitive(
    name: str, agent: str, meta: Pairs, parameters: Pairs, *operations: dict[str, str]
) -> etree._Element:
    """Return a primitive with the agent CLASS:PROVIDER:TYPE. By default, it is monitored every minute."""
    primitive = build_resource("primitive", name, meta, parameters)
    primitive.attrib.update(dict(zip(("class", "provider", "type"), agent.split(":"), strict=True)))
    section = etree.SubElement(primitive, "operations")
    for options in operations or [_MONITOR]:
        etree.SubElement(section, "op", options, id=f"{name}-{options['name']}-{options['interval']}")
    return primitive


def build_connection(
    node: str, container: str, meta: Pairs, parameters: Pairs, *operations: dict[str, str]
) -> etree._Element:
    """Return the connection to a guest node, which runs inside the resource `container`."""
    meta = {"container": container, "internal": "true", **meta}  # The status shows an internal one only in detail.
    return build_primitive(node, "ocf:pacemaker:remote", meta, parameters, _CONNECTION_MONITOR, *operations)


def apply_template(definition: ResolvedResource) -> etree._Element:
    """Return a resource's XML together with what it takes from its template, as the tools show it."""
    template = definition.template
    if template is None:
        return definition.xml
    merged_element = deepcopy(definition.xml)
    for key, value in template.attrib.items():
        if key not in ("id", "description"):
            merged_element.set(key, value)
    for position, child in enumerate(child for child in template if child.tag != "operations"):
        merged_element.insert(position, deepcopy(child))
    for inherited in template.iterchildren("operations"):
        operations = merged_element.find("operations")
        if operations is None:
            merged_element.append(deepcopy(inherited))
        else:
            operations.extend(deepcopy(op.xml) for op in definition.operations if op.xml.getparent() is inherited)
    return merged_element
