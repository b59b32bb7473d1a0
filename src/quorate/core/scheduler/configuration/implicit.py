# Derived from Pacemaker (remote.c, bundle.c): build_connection, build_monitored_primitive.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""Writes the XML of resources that the configuration only implies."""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy

from lxml import etree

from quorate.model.cib.resolved import META, PARAMETERS, ResolvedResource


def add_nvpair_set(parent: etree._Element, tag: str, suffix: str, pairs: Mapping[str, str | None]) -> None:
    """Add a set with the pairs that have a value, if there are any."""
    if values := {name: value for name, value in pairs.items() if value is not None}:
        identifier = f"{parent.get('id')}-{suffix}"
        nvpair_set = etree.SubElement(parent, tag, id=identifier)
        for name, value in values.items():
            etree.SubElement(nvpair_set, "nvpair", id=f"{identifier}-{name}", name=name, value=value)


def build_connection(
    name: str, container: str, options: Mapping[str, str], more_meta: Mapping[str, str]
) -> etree._Element:
    """Return the connection to a guest node. `options` has the meta attributes with which a resource defines one."""
    primitive = etree.Element("primitive", {"id": name, "class": "ocf", "provider": "pacemaker", "type": "remote"})
    options = {option: value for option, value in options.items() if value}
    inherited = {"allow-migrate": options.get("remote-allow-migrate"), "is-managed": options.get("is-managed")}
    add_nvpair_set(primitive, META, META, {"internal": "true", "container": container, **inherited, **more_meta})
    operations = etree.SubElement(primitive, "operations")
    etree.SubElement(operations, "op", id=f"{name}-monitor-interval-30s", name="monitor", interval="30s", timeout="30s")
    if timeout := options.get("remote-connect-timeout"):
        etree.SubElement(operations, "op", id=f"{name}-start-interval-0s", name="start", interval="0", timeout=timeout)
    endpoint = {"addr": options.get("remote-addr"), "port": options.get("remote-port")}
    add_nvpair_set(primitive, PARAMETERS, PARAMETERS, endpoint)
    return primitive


def build_monitored_primitive(name: str, agent_type: str, parameters: Mapping[str, str | None]) -> etree._Element:
    primitive = etree.Element("primitive", {"id": name, "class": "ocf", "provider": "heartbeat", "type": agent_type})
    add_nvpair_set(primitive, PARAMETERS, "attributes", parameters)
    operations = etree.SubElement(primitive, "operations")
    etree.SubElement(operations, "op", id=f"{name}-monitor-60s", name="monitor", interval="60s")
    return primitive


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
