"""Read and write a node's transient attributes."""

from __future__ import annotations

from collections.abc import Callable

from lxml import etree

from quorate.model.posix import PatternError, compile_pattern

from ..document import Cib, Element
from .elements import compile_query, set_if_changed, xml_text
from .nodes import ensure_node_state, find_node_state

SET_TYPES = ("instance_attributes", "utilization")
_pair_by_name = compile_query("transient_attributes/*[local-name()=$set]/nvpair[@name=$name]")
_sets_by_tag = compile_query("transient_attributes/*[local-name()=$set]")


def get_attribute(cib: Cib, node: str, name: str, set_type: str = "instance_attributes") -> str | None:
    state = find_node_state(cib, node)
    pairs = _pair_by_name(state, set=set_type, name=name) if state is not None else []
    return pairs[0].get("value") if pairs else None


def transient_attributes(cib: Cib, node: str, set_type: str = "instance_attributes") -> dict[str, str]:
    """Return a node's transient attributes, in document order."""
    state = find_node_state(cib, node)
    sets = _sets_by_tag(state, set=set_type) if state is not None else []
    return {pair.get("name", ""): pair.get("value", "") for part in sets for pair in part.iterchildren("nvpair")}


def set_attribute(
    cib: Cib,
    node: str,
    name: str,
    value: str | None,
    set_type: str = "instance_attributes",
    set_id: str | None = None,
) -> bool:
    """Set a transient attribute, or delete it if `value` is None. `set_type` is instance_attributes or utilization."""
    if value is None:
        state = find_node_state(cib, node)
        return state is not None and _delete_pairs(state, set_type, lambda pair_name: pair_name == name)
    state = ensure_node_state(cib, node)
    pairs = _pair_by_name(state, set=set_type, name=name)
    if pairs:
        return set_if_changed(pairs[0], "value", xml_text(value))
    if set_type not in SET_TYPES:
        return False
    parent = _ensure_attribute_set(state, set_type, set_id)
    pair = etree.SubElement(parent, "nvpair", id=_sanitize_id(f"{parent.get('id')}-{name}"), name=xml_text(name))
    pair.set("value", xml_text(value))
    return True


def delete_attributes(cib: Cib, node: str, pattern: str, set_type: str = "instance_attributes") -> bool:
    """Delete the attributes whose names match a regular expression anywhere. A malformed expression matches nothing."""
    try:
        expression = compile_pattern(pattern)
    except PatternError:
        return False
    state = find_node_state(cib, node)
    return state is not None and _delete_pairs(state, set_type, lambda name: expression.search(name) is not None)


def _ensure_attribute_set(state: Element, set_type: str, set_id: str | None) -> Element:
    top = state.find("transient_attributes")
    if top is None:
        top = etree.SubElement(state, "transient_attributes", id=state.get("id", ""))
    for attribute_set in top.iterchildren(set_type):
        if set_id is None or attribute_set.get("id") == set_id:
            return attribute_set
    base_id = f"status-{state.get('id')}"
    default_id = base_id if set_type == "instance_attributes" else f"{base_id}-{set_type}"
    return etree.SubElement(top, set_type, id=_sanitize_id(set_id or default_id))


def _sanitize_id(id: str) -> str:
    """Make an ID valid for XML as Pacemaker does, by replacing forbidden characters with dots."""
    return xml_text(id).replace(":", ".").replace("#", ".")


def _delete_pairs(state: Element, set_type: str, should_delete: Callable[[str], bool]) -> bool:
    changed = False
    for attribute_set in _sets_by_tag(state, set=set_type):
        for pair in attribute_set.findall("nvpair"):
            if should_delete(pair.get("name", "")):
                attribute_set.remove(pair)
                changed = True
    return changed
