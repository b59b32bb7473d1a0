"""Where a configuration names a node, and what a new name changes there.

Decided here: which places mean a node by its name (its own element and state, locations, rules on #uname, fencing levels, lists and
maps of fence devices), and that a fence device goes on knowing the machine as before: a power switch's outlet is not renamed with
the node. A parameter of any other kind that holds the name as a word is told and left alone.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say

from .document import Cib, Element

_ATTRIBUTES = {
    "node": "uname",
    "node_state": "uname",
    "lrm_rsc_op": "on_node",
    "rsc_location": "node",
    "fencing-level": "target",
}
_LIST, _MAP = "pcmk_host_list", "pcmk_host_map"
_MAPS = (_MAP, "pcmk_delay_base", "pcmk_delay_max")
_ELECTORATE = "quorate-electorate"
_OWN = ("node", "node_state", "lrm_rsc_op")  # go with the node


class Mention(msgspec.Struct, frozen=True, kw_only=True):
    """A place in the configuration that names a node. `id`: of the constraint, level or resource. `is_meant`: it is known to mean the node;
    else only the word is there."""

    id: str
    what: Said
    is_meant: bool = True


def mentions(cib: Cib, name: str) -> tuple[Mention, ...]:
    """What would go on naming a node that is gone, or had another name; each once, in the order of the document."""
    return tuple(dict.fromkeys(_mentions(cib, name)))


def _mentions(cib: Cib, name: str) -> Iterator[Mention]:
    for element in cib.configuration.iter(etree.Element):
        if element.tag in _OWN:
            continue
        key = element.get("name", "")
        if _names_in_attribute(element, name):
            what = say("configuration.a-level" if element.tag == "fencing-level" else "configuration.a-constraint")
            yield Mention(id=_owner(element), what=what)
        elif element.tag != "nvpair" or not element.get("value") or key in (_ELECTORATE, "quorate-settings"):
            continue
        elif key == _LIST or key in _MAPS:
            if name in names(element.get("value", ""), is_map=key != _LIST):
                yield Mention(id=_owner(element), what=say("configuration.a-device", parameter=key))
        elif name in re.split(r"[\s,;:=@/]+", element.get("value", "")):
            yield Mention(id=_owner(element), what=f"{key}={element.get('value')}", is_meant=False)


def rename_node(cib: Cib, former: str, name: str) -> None:
    """Give a node another name, everywhere at once. The same on every member, for the same document."""
    for element in list(cib.root.iter(etree.Element)):
        if _names_in_attribute(element, former):
            element.set(_attribute(element), name)
        elif element.tag == "nvpair":
            _rename_pair(cib, element, former, name)
    cib.touch()


def _attribute(element: Element) -> str:
    if element.tag == "expression" and element.get("attribute") == "#uname":
        return "value"
    if element.tag == "fencing-level" and element.get("target-attribute") == "#uname":
        return "target-value"
    return _ATTRIBUTES.get(element.tag, "")


def _names_in_attribute(element: Element, name: str) -> bool:
    attribute = _attribute(element)
    return bool(attribute) and element.get(attribute) == name


def _owner(element: Element) -> str:
    """The constraint, level or resource in which it stands."""
    at: Element | None = element
    while at is not None and at.tag not in (
        "rsc_location",
        "fencing-level",
        "primitive",
        "template",
        "group",
        "clone",
        "bundle",
    ):
        at = at.getparent()
    return (element if at is None else at).get("id", "")


def _rename_pair(cib: Cib, pair: Element, former: str, name: str) -> None:
    key, text = pair.get("name", ""), pair.get("value", "")
    if key == _ELECTORATE:
        pair.set("value", " ".join(name if word == former else word for word in text.split(" ")))
        return
    if (key != _LIST and key not in _MAPS) or former not in names(text, is_map=key != _LIST):
        return
    pair.set("value", _rename(text, former, name, is_map=key != _LIST))
    if key == _LIST:
        _keep_alias(cib, pair, former, name)


def _keep_alias(cib: Cib, listed: Element, former: str, name: str) -> None:
    """The device knows the machine by its former name, unless its map says by which one."""
    holder = listed.getparent()
    assert holder is not None
    known = _map_of(cib, holder.getparent())
    if known is None:
        identity = f"{holder.get('id')}-{_MAP}"
        etree.SubElement(holder, "nvpair", {"id": identity, "name": _MAP, "value": f"{name}:{former}"})
    elif not {former, name} & set(names(known.get("value", ""), is_map=True)):
        known.set("value", f"{known.get('value', '').rstrip('; ')};{name}:{former}")


def _map_of(cib: Cib, resource: Element | None) -> Element | None:
    """The resource's own, else its template's."""
    while resource is not None:
        for pair in resource.iterfind("instance_attributes/nvpair"):
            if pair.get("name") == _MAP:
                return pair
        template = resource.get("template")
        resource = cib.find_id(template) if template else None
    return None


# How nodes stand in the parameters of fence devices: a list "n1 n2,n3", a map "n1:7;n2:vm\ two".
# A map's entries end at blanks and semicolons. A backslash before one of them keeps it in the value, and is itself no part of the value,
# as in Pacemaker. A comma belongs to the value: plugs 2 and 3 are "n2:2,3".

LIST_WORD = lazy_pattern(r"[^\s,;]+")
MAP_WORD = lazy_pattern(r"(?s:\\.|[^\s;\\])+")


def read_list(text: str) -> list[str]:
    return [found[0] for found in LIST_WORD.finditer(text)]


def read_map(text: str) -> dict[str, str]:
    """The port of each node in a host map. Entries that are none are passed over."""
    hosts = {}
    for found in MAP_WORD.finditer(text):
        node, *value = re.split("[:=]", found[0], maxsplit=1)
        if node and value and value[0]:
            hosts[node] = value[0].replace("\\", "")
    return hosts


def names(text: str, *, is_map: bool) -> list[str]:
    """The nodes of a list or a map."""
    return [re.split("[:=]", found[0])[0] for found in (MAP_WORD if is_map else LIST_WORD).finditer(text)]


def _rename(text: str, former: str, name: str, *, is_map: bool) -> str:
    """A host list or map with a node's new name; all else stays as it was written."""
    own = re.compile(rf"\A{re.escape(former)}(?=[:=]|\Z)")
    return (MAP_WORD if is_map else LIST_WORD).sub(lambda found: own.sub(lambda _: name, found[0]), text)
