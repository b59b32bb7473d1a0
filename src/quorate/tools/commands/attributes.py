"""Find, set and delete node attributes, cluster options and defaults, with the semantics of crm_attribute.

Permanent attributes are nvpairs in the configuration. Transient attributes are sent to the running cluster, as with
attrd, or written to the status section of a CIB file. This module decides in which set, and under which id, a new value
is stored.

The behaviour matches what was observed with Pacemaker 2.1.5, except that resource and operation defaults can be
accessed without naming a node.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.model.cib import parse_fragment
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.text.escaping import escape_one_line

from ..backends import Backend
from ..failure import CommandFailed, Exit
from . import nodes

OPTION_SECTIONS = ("crm_config", "rsc_defaults", "op_defaults")
SECTIONS = (*OPTION_SECTIONS, "nodes", "status", "tickets")
BOOTSTRAP_SET = "cib-bootstrap-options"


class AttributeSelection(msgspec.Struct, frozen=True, kw_only=True):
    """The attributes that an operation applies to. With neither `name` nor `pattern`, all attributes match."""

    section: str
    node: str | None = None  # The node name; needed for the sections nodes and status.
    name: str | None = None
    pattern: str | None = None  # A regular expression that must match at the start of the name.
    set_id: str | None = None
    pair_id: str | None = None
    utilization: bool = False

    def matches(self, name: str) -> bool:
        if self.pattern is not None:
            try:
                return compile_pattern(self.pattern, at_start=True).search(name) is not None
            except PatternError as error:
                raise CommandFailed(Exit.USAGE, f"{self.pattern!r} is not a regular expression: {error}") from None
        return self.name is None or name == self.name


class MatchedAttribute(msgspec.Struct, frozen=True, kw_only=True):
    """An attribute that matches an `AttributeSelection`."""

    name: str
    value: str
    id: str | None = None
    set_id: str | None = None
    host: str | None = None


def promotion_score_name(resource: str) -> str:
    """Return the name of the transient attribute that holds a resource's promotion score. Source:
    pcmk__promotion_score_name.
    """
    return f"master-{resource}"


def find_attributes(backend: Backend, selection: AttributeSelection) -> list[MatchedAttribute]:
    """Return all matching attributes in document order. An unknown node causes CommandFailed(105)."""
    if selection.section == "status" and backend.live and not selection.utilization:
        return _find_transient(backend, selection)
    return list(_matching_pairs(backend, selection))


def _find_transient(backend: Backend, selection: AttributeSelection) -> list[MatchedAttribute]:
    if selection.name is not None and selection.pair_id is None and selection.set_id is None:
        values = backend.attributes(selection.name, node=selection.node)
        return [MatchedAttribute(name=v.name, value=v.value, host=v.node) for v in values]
    return list(_matching_pairs(backend, selection))


def set_attribute_value(backend: Backend, selection: AttributeSelection, value: str) -> None:
    """Set one attribute, or all that match a pattern. An ambiguous name causes CommandFailed(109), which lists the
    candidates.
    """
    if selection.pattern is not None:
        for attribute in list(_matching_pairs(backend, selection)):
            set_attribute_value(
                backend,
                AttributeSelection(
                    section=selection.section,
                    node=selection.node,
                    name=attribute.name,
                    pair_id=attribute.id,
                    set_id=attribute.set_id,
                    utilization=selection.utilization,
                ),
                value,
            )
        return
    _require_name(selection)
    if selection.section == "status" and backend.live:
        backend.set_attribute(
            str(selection.name),
            value,
            node=selection.node,
            set_type="utilization" if selection.utilization else "instance_attributes",
            set_id=selection.set_id,
        )
        return
    existing = _single_match(list(_matching_pairs(backend, selection)))
    if existing is None and selection.pair_id is not None and selection.name is None:
        raise CommandFailed(Exit.NOSUCH, f"There is no attribute with the id {selection.pair_id}")
    update = _build_update_fragment(backend, selection, existing, value)
    section = "status" if selection.section in ("status", "tickets") else selection.section
    backend.change("modify", section=section, xml=etree.tostring(update), allow_create=True)


def _require_name(selection: AttributeSelection) -> None:
    if not selection.name and not selection.pair_id and not selection.pattern:
        raise CommandFailed(Exit.USAGE, "Give the attribute's name with --name")


def delete_attributes(backend: Backend, selection: AttributeSelection) -> list[MatchedAttribute]:
    """Delete the selected attributes and return them. The list is empty for transient attributes of a live cluster.

    Several matches without a pattern cause CommandFailed(109).
    """
    if selection.section == "status" and backend.live:
        _require_name(selection)
        backend.set_attribute(
            str(selection.name or selection.pattern),
            None,
            node=selection.node,
            set_type="utilization" if selection.utilization else "instance_attributes",
            pattern=selection.pattern is not None,
        )
        return []
    _require_name(selection)
    matches = list(_matching_pairs(backend, selection))
    if selection.pattern is None:
        _single_match(matches)
    for match in matches:
        _delete_nvpair(backend, selection.section, match)
    return matches


def _delete_nvpair(backend: Backend, section: str, attribute: MatchedAttribute) -> None:
    pair = etree.Element("nvpair", id=attribute.id or "")
    backend.change(
        "delete", section="status" if section in ("status", "tickets") else section, xml=etree.tostring(pair)
    )


class AmbiguousAttributeError(CommandFailed):
    """The error for a name that matches more than one attribute. Its output lists the candidates."""

    def __init__(self, matches: list[MatchedAttribute]) -> None:
        lines = [f"Multiple attributes match name={matches[0].name}"]
        lines += [f"  Value: {m.value} \t(id={m.id})" for m in matches]
        super().__init__(
            Exit.MULTIPLE,
            "The name is ambiguous: repeat the command with --id and one of the listed ids",
            output="\n".join(map(escape_one_line, lines)) + "\n",
        )


def _single_match(matches: list[MatchedAttribute]) -> MatchedAttribute | None:
    if len(matches) > 1:
        raise AmbiguousAttributeError(matches)
    return matches[0] if matches else None


def _attribute_sets(backend: Backend, selection: AttributeSelection) -> Iterator[etree._Element]:
    section = selection.section
    if section in OPTION_SECTIONS:
        data = backend.query(section=section, pretty=False)
        if data is not None:
            tags = ("cluster_property_set",) if section == "crm_config" else ("meta_attributes",)
            yield from (e for e in parse_fragment(data) if e.tag in tags)
        return
    set_tag = "utilization" if selection.utilization else "instance_attributes"
    if section == "tickets":
        data = backend.query(xpath="/cib/status/tickets", pretty=False)
        if data is not None:
            yield from parse_fragment(data).iter(set_tag)
        return
    node = nodes.require_node(backend, selection.node)
    if section == "nodes":
        data = backend.query(section="nodes", pretty=False)
        for element in parse_fragment(data or b"<nodes/>").iterchildren("node"):
            if element.get("id") == node.id:
                yield from element.iterchildren(set_tag)
        return
    data = backend.query(section="status", pretty=False)
    for element in parse_fragment(data or b"<status/>").iterchildren("node_state"):
        if element.get("id") == node.id or element.get("uname") == node.name:
            for transient in element.iterchildren("transient_attributes"):
                yield from transient.iterchildren(set_tag)


def _matching_pairs(backend: Backend, selection: AttributeSelection) -> Iterator[MatchedAttribute]:
    for attribute_set in _attribute_sets(backend, selection):
        if selection.set_id is not None and attribute_set.get("id") != selection.set_id:
            continue
        for pair in attribute_set.iterchildren("nvpair"):
            name = pair.get("name", "")
            if selection.pair_id is not None and pair.get("id") != selection.pair_id:
                continue
            if selection.pair_id is not None and selection.name is None or selection.matches(name):
                yield MatchedAttribute(
                    name=name, value=pair.get("value", ""), id=pair.get("id"), set_id=attribute_set.get("id")
                )


def _build_update_fragment(
    backend: Backend, selection: AttributeSelection, existing: MatchedAttribute | None, value: str
) -> etree._Element:
    """Return the XML fragment that sets the value when it is merged into its section."""
    section = selection.section
    set_tag = "utilization" if selection.utilization else "instance_attributes"
    if section in OPTION_SECTIONS:
        root = etree.Element(section)
        default_set = BOOTSTRAP_SET if section == "crm_config" else f"{section}-options"
        parent, set_tag = root, "cluster_property_set" if section == "crm_config" else "meta_attributes"
    elif section == "tickets":
        root = etree.Element("status")
        parent, default_set = etree.SubElement(root, "tickets"), "status-tickets"
    else:
        node = nodes.require_node(backend, selection.node)
        default_set = f"{section}-{node.id}" + ("-utilization" if selection.utilization else "")
        if section == "nodes":
            root = etree.Element("nodes")
            parent = etree.SubElement(root, "node", id=node.id)
            if not node.is_configured:  # a remote node gets its <node> entry with its first attribute
                parent.set("type", "remote")
                parent.set("uname", node.name)
        else:
            root = etree.Element("status")
            state = etree.SubElement(root, "node_state", id=node.id)
            state.set("uname", node.name)
            parent = etree.SubElement(state, "transient_attributes", id=node.id)
    set_id = (existing.set_id if existing else None) or selection.set_id or default_set
    attribute_set = etree.SubElement(parent, set_tag, id=set_id)
    name = selection.name or (existing.name if existing else "")
    pair_id = (existing.id if existing else None) or selection.pair_id or xml_id(f"{set_id}-{name}")
    pair = etree.SubElement(attribute_set, "nvpair", id=pair_id)
    pair.set("name", name)
    pair.set("value", value)
    return root


def xml_id(text: str) -> str:
    """Turn `text` into a valid XML id by replacing forbidden characters with dots. Source: pcmk__xe_set_id, as observed
    in crm_attribute.
    """
    cleaned = re.sub(r"[^A-Za-z0-9_.-]", ".", text)
    return cleaned if re.match(r"[A-Za-z_]", cleaned) else f"_{cleaned}"
