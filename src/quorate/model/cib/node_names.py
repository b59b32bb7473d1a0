"""Find the references to a node in a configuration, and rename a node.

A node's name is referenced by its own element and state, location constraints, rules on #uname, fencing levels, and the
host lists and maps of fence devices. After a rename, a fence device still addresses the machine by its old name,
because a PDU outlet is not renamed with the node. Any other parameter that contains the name as a word is reported and
left unchanged.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.model.sentences import LocalizedText, say
from quorate.model.text.patterns import lazy_pattern

from .document import Cib, Element

_NODE_NAME_ATTRIBUTES = {
    "node": "uname",
    "node_state": "uname",
    "lrm_rsc_op": "on_node",
    "rsc_location": "node",
    "fencing-level": "target",
}
_HOST_LIST, _HOST_MAP = "pcmk_host_list", "pcmk_host_map"
_MAP_PARAMETERS = (_HOST_MAP, "pcmk_delay_base", "pcmk_delay_max")
# A cluster property that lists the names of the voting nodes, separated by spaces.
_VOTERS_PROPERTY = "quorate-electorate"
_NODE_TAGS = ("node", "node_state", "lrm_rsc_op")  # These elements are removed together with the node.


class NodeReference(msgspec.Struct, frozen=True, kw_only=True):
    """A reference to a node in the configuration."""

    id: str  # The ID of the constraint, fencing level or resource.
    description: LocalizedText  # a localized message or plain text
    # True if it certainly refers to the node. False if a value merely contains the name as a word.
    is_certain: bool = True


def node_references(cib: Cib, name: str) -> tuple[NodeReference, ...]:
    """Return the places where the configuration refers to a node, in document order and without duplicates."""
    return tuple(dict.fromkeys(_iter_references(cib, name)))


def _iter_references(cib: Cib, name: str) -> Iterator[NodeReference]:
    for element in cib.configuration.iter(etree.Element):
        if element.tag in _NODE_TAGS:
            continue
        key = element.get("name", "")
        if _refers_to_node(element, name):
            description = say(
                "configuration.a-level" if element.tag == "fencing-level" else "configuration.a-constraint"
            )
            yield NodeReference(id=_owner_id(element), description=description)
        elif element.tag != "nvpair" or not element.get("value") or key in (_VOTERS_PROPERTY, "quorate-settings"):
            continue
        elif key == _HOST_LIST or key in _MAP_PARAMETERS:
            if name in host_names(element.get("value", ""), is_map=key != _HOST_LIST):
                yield NodeReference(id=_owner_id(element), description=say("configuration.a-device", parameter=key))
        elif name in re.split(r"[\s,;:=@/]+", element.get("value", "")):
            yield NodeReference(id=_owner_id(element), description=f"{key}={element.get('value')}", is_certain=False)


def rename_node(cib: Cib, old_name: str, new_name: str) -> None:
    """Rename a node everywhere at once. The result is the same on every member for the same document."""
    for element in list(cib.root.iter(etree.Element)):
        if _refers_to_node(element, old_name):
            element.set(_node_name_attribute(element), new_name)
        elif element.tag == "nvpair":
            _rename_pair(cib, element, old_name, new_name)
    cib.invalidate_caches()


def _node_name_attribute(element: Element) -> str:
    """Return the name of the attribute in which this element can name a node, or "" if it has none."""
    if element.tag == "expression" and element.get("attribute") == "#uname":
        return "value"
    if element.tag == "fencing-level" and element.get("target-attribute") == "#uname":
        return "target-value"
    return _NODE_NAME_ATTRIBUTES.get(element.tag, "")


def _refers_to_node(element: Element, name: str) -> bool:
    attribute = _node_name_attribute(element)
    return bool(attribute) and element.get(attribute) == name


def _owner_id(element: Element) -> str:
    """Return the ID of the constraint, fencing level or resource that contains the element."""
    ancestor: Element | None = element
    while ancestor is not None and ancestor.tag not in (
        "rsc_location",
        "fencing-level",
        "primitive",
        "template",
        "group",
        "clone",
        "bundle",
    ):
        ancestor = ancestor.getparent()
    return (element if ancestor is None else ancestor).get("id", "")


def _rename_pair(cib: Cib, pair: Element, old_name: str, new_name: str) -> None:
    key, text = pair.get("name", ""), pair.get("value", "")
    if key == _VOTERS_PROPERTY:
        pair.set("value", " ".join(new_name if word == old_name else word for word in text.split(" ")))
        return
    if (key != _HOST_LIST and key not in _MAP_PARAMETERS) or old_name not in host_names(text, is_map=key != _HOST_LIST):
        return
    pair.set("value", _rename_host(text, old_name, new_name, is_map=key != _HOST_LIST))
    if key == _HOST_LIST:
        _map_new_name_to_old(cib, pair, old_name, new_name)


def _map_new_name_to_old(cib: Cib, host_list: Element, old_name: str, new_name: str) -> None:
    """Map the node's new name to its old one for a fence device, unless the device's host map already has an entry for
    it.
    """
    pair_set = host_list.getparent()
    assert pair_set is not None
    host_map = _find_host_map(cib, pair_set.getparent())
    if host_map is None:
        pair_id = f"{pair_set.get('id')}-{_HOST_MAP}"
        etree.SubElement(pair_set, "nvpair", {"id": pair_id, "name": _HOST_MAP, "value": f"{new_name}:{old_name}"})
    elif not {old_name, new_name} & set(host_names(host_map.get("value", ""), is_map=True)):
        host_map.set("value", f"{host_map.get('value', '').rstrip('; ')};{new_name}:{old_name}")


def _find_host_map(cib: Cib, resource: Element | None) -> Element | None:
    """Return the host map pair of a resource, or else that of its template."""
    while resource is not None:
        for pair in resource.iterfind("instance_attributes/nvpair"):
            if pair.get("name") == _HOST_MAP:
                return pair
        template = resource.get("template")
        resource = cib.find_id(template) if template else None
    return None


# The syntax of nodes in the parameters of fence devices: a list "n1 n2,n3", or a map "n1:7;n2:vm\ two". Map entries end
# at spaces and semicolons. As in Pacemaker, a backslash before one of those keeps it in the value, and is not itself
# part of the value. A comma belongs to the value: plugs 2 and 3 are "n2:2,3".

HOST_LIST_ENTRY = lazy_pattern(r"[^\s,;]+")
HOST_MAP_ENTRY = lazy_pattern(r"(?s:\\.|[^\s;\\])+")


def parse_host_list(text: str) -> list[str]:
    return [match[0] for match in HOST_LIST_ENTRY.finditer(text)]


def parse_host_map(text: str) -> dict[str, str]:
    """Return the port of each node in a host map. Malformed entries are skipped."""
    hosts = {}
    for match in HOST_MAP_ENTRY.finditer(text):
        node, *value = re.split("[:=]", match[0], maxsplit=1)
        if node and value and value[0]:
            hosts[node] = value[0].replace("\\", "")
    return hosts


def host_names(text: str, *, is_map: bool) -> list[str]:
    """Return the node names in a host list or map."""
    return [re.split("[:=]", match[0])[0] for match in (HOST_MAP_ENTRY if is_map else HOST_LIST_ENTRY).finditer(text)]


def _rename_host(text: str, old_name: str, new_name: str, *, is_map: bool) -> str:
    """Return a host list or map with a node's new name. Everything else stays as it was written."""
    name_pattern = re.compile(rf"\A{re.escape(old_name)}(?=[:=]|\Z)")
    return (HOST_MAP_ENTRY if is_map else HOST_LIST_ENTRY).sub(
        lambda match: name_pattern.sub(lambda _: new_name, match[0]), text
    )
