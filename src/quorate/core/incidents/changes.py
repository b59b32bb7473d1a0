"""Says in a few masked lines what a change did to the configuration.

Nearly every element has an id, so two configurations are compared as sets of start tags. Only those that differ are
parsed.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

import msgspec

from quorate.core.replication.stored import is_internal_set
from quorate.model.cib import Cib, CibError
from quorate.model.cib.document import Element, attributes_of, parse_fragment
from quorate.model.cib.update_marks import drained_node, preferred_nodes

from .bounds import clean_text
from .entries import mask_value

LINES_MAX = 8
LINE_CHARACTERS_MAX = 200
TAGS_MAX = 200  # No more of the changed elements are looked at.
_OBJECT_TAGS = (
    *("primitive", "group", "clone", "master", "bundle", "template", "node", "alert", "fencing-level"),
    *("rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket"),
)
_SECTION_NAMES = {"crm_config": "property", "rsc_defaults": "rsc_defaults", "op_defaults": "op_defaults"}


class ConfigurationText(msgspec.Struct, frozen=True):
    """A serialized configuration. It is in a struct so that the masking of a recording finds it."""

    xml: bytes = b""


def describe_changes(before: ConfigurationText, cib: Cib) -> tuple[str, ...]:
    """Return lines such as "vip: ip=10.0.0.9 (was ip=10.0.0.8)".

    Each begins with the object that changed. Every value follows its name, so that the masks of a report find it.
    """
    old_tags, new_tags = set(before.xml.split(b"<")), set(cib.configuration_text().split(b"<"))
    old, new = _index_elements(old_tags - new_tags), _index_elements(new_tags - old_tags)
    lines = list(islice(_list_changes(old, new, before, cib), LINES_MAX + 1))
    return (
        *(clean_text(line)[:LINE_CHARACTERS_MAX] for line in lines[:LINES_MAX]),
        *["..."] * (len(lines) > LINES_MAX),
    )


def describe_update_step(before: ConfigurationText, cib: Cib) -> tuple[str, ...]:
    """Return lines such as "n1: drained" for a step of a rolling update, or none if the step cannot move a service."""
    head, closing, _ = before.xml.partition(b"</crm_config>")
    options = head[head.find(b"<crm_config") :] + closing if closing else b""
    old = _list_update_marks(parse_fragment(b"<cib><configuration>" + options + b"</configuration></cib>"))
    new = _list_update_marks(cib.root)
    lines = [f"{node}: {mark}" for node, mark in sorted(new - old)]
    lines += [f"{node}: no longer {mark}" for node, mark in sorted(old - new)]
    return tuple(line[:LINE_CHARACTERS_MAX] for line in lines[:LINES_MAX])


def _list_update_marks(root: Element) -> set[tuple[str, str]]:
    marks = {(node, f"preferred for {service}") for service, node in preferred_nodes(root)}
    return marks | {(name, "drained")} if (name := drained_node(root)) else marks


def _index_elements(tags: set[bytes]) -> dict[str, Element]:
    """Return the elements by id. If there are too many, only those of whole objects are returned."""
    if len(tags) > TAGS_MAX:
        prefixes = tuple(f"{name} ".encode() for name in _OBJECT_TAGS)
        tags = {tag for tag in tags if tag.startswith(prefixes)} or tags
    elements: dict[str, Element] = {}
    for tag in sorted(tags)[:TAGS_MAX]:
        try:
            element = parse_fragment(b"<" + tag.partition(b">")[0].rstrip(b"/") + b"/>")
        except CibError:  # It is an end tag or a comment.
            continue
        if element_id := element.get("id"):
            elements[element_id] = element
    return elements


def _list_changes(
    old: dict[str, Element], new: dict[str, Element], before: ConfigurationText, cib: Cib
) -> Iterator[str]:
    created = {name for name, element in new.items() if name not in old and element.tag in _OBJECT_TAGS}
    for name, element in new.items():
        owner, values = _find_owner(cib, name), _list_values(element)
        if name in created:
            yield " ".join([f"{owner or name}: created", *(_format_pair(*pair) for pair in values.items())])
        elif owner and owner not in created:
            former = _list_values(old[name]) if name in old else {}
            prefix = f"{owner}: op {element.get('name')} " if element.tag == "op" else f"{owner}: "
            for key, value in values.items():
                if former.get(key) != value:
                    yield (
                        prefix
                        + _format_pair(key, value)
                        + (f" (was {_format_pair(key, former[key])})" if key in former else "")
                    )
            yield from (f"{prefix}{key} deleted" for key in former if key not in values)
    deleted = {name: element for name, element in old.items() if cib.find_configured(name) is None}
    objects = [name for name, element in deleted.items() if element.tag in _OBJECT_TAGS]
    for name in objects or [name for name, element in deleted.items() if _list_values(element)]:
        owner = _find_former_primitive(before, name) if deleted[name].tag == "nvpair" else ""
        yield f"{owner}: {deleted[name].get('name')} deleted" if owner else f"{name}: deleted"


def _find_former_primitive(before: ConfigurationText, element_id: str) -> str:
    """Return the primitive that contained a deleted element, or "" if it was in none."""
    head, found, _ = before.xml.partition(f' id="{element_id}"'.encode())
    _, opening, content = head.rpartition(b"<primitive ")
    attributes = content.partition(b">")[0]
    if not (found and opening) or attributes.endswith(b"/") or b"</primitive>" in content:
        return ""
    return next(iter(_index_elements({b"primitive " + attributes})), "")


def _find_owner(cib: Cib, element_id: str) -> str:
    """Return the name of the object that contains an element, or "" for quorate's own data."""
    element = cib.find_configured(element_id)
    while element is not None and not is_internal_set(element):
        if element.tag in _OBJECT_TAGS:
            return element.get("uname") or element.get("id") or ""
        if element.tag in _SECTION_NAMES:
            return _SECTION_NAMES[str(element.tag)]
        element = element.getparent()
    return ""


def _list_values(element: Element) -> dict[str, str]:
    if "value" in element.attrib:
        return {element.get("name") or element.get("attribute") or "value": element.get("value", "")}
    return {key: value for key, value in attributes_of(element) if key not in ("id", "name")}


def _format_pair(name: str, value: str) -> str:
    return f"{name}={mask_value(name, value)}"
