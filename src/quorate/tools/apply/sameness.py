"""Whether two elements say the same, so that the one in the cluster can stay as it is.

crm, pcs and crm_resource give other ids to the same things, and write them in another order. Neither counts here, nor do comments and empty
sets. The order of members, of rules and of several sets of one kind counts.
"""

from __future__ import annotations

import copy
from collections.abc import Container, Iterable

from lxml import etree

from quorate.model.cib import Cib

from ..shell.language.ids import REFERENCES, taken_ids
from ..shell.language.kinds import RESOURCE_TAGS, Element, members

_UNORDERED = ("nvpair", "op")
_SETS = ("meta_attributes", "instance_attributes", "utilization", "operations")

Meaning = tuple[str, tuple[tuple[str, str], ...], tuple["Meaning", ...]]


def keep_the_same(cib: Cib, objects: Iterable[tuple[Element, Element]]) -> None:
    """Put back the objects whose meaning has not changed. `objects`: each as it was, and as it is in `cib`. Those that say the same become
    what they were, if their ids are still free."""
    cib.touch()
    taken = set(cib.ids())
    referenced = {each.get("id-ref") or "" for each in cib.configuration.iterfind(".//*[@id-ref]")}
    for old, new in objects:
        if _says_the_same(old, new, referenced) and taken.isdisjoint(_own_ids(old) - _own_ids(new)):
            _put_back(old, new)
    cib.touch()


def _says_the_same(old: Element, new: Element, referenced: Container[str]) -> bool:
    """Whether two objects mean the same. Of members only the names count: they are objects of their own. `referenced`: ids that something
    refers to; these count."""
    return _meaning(old, referenced) == _meaning(new, referenced)


def _put_back(old: Element, new: Element) -> None:
    """Make `new`, which says the same as `old`, a copy of it. Its members stay what they are."""
    inside = iter(members(new))
    children = [next(inside) if child.tag in RESOURCE_TAGS else copy.deepcopy(child) for child in old]
    new.attrib.clear()
    new.attrib.update({str(name): str(value) for name, value in old.attrib.items()})
    new[:] = children


def _own_ids(element: Element) -> set[str]:
    """The ids of what is in an object, without its members."""
    return {id for child in element.iterchildren(etree.Element) if child.tag not in RESOURCE_TAGS for id in taken_ids(child)}


def _meaning(element: Element, referenced: Container[str]) -> Meaning:
    keeps_id = element.tag in REFERENCES or element.get("id", "") in referenced
    attributes = tuple(sorted((str(name), str(value)) for name, value in element.attrib.items() if name != "id" or keeps_id))
    children: list[Meaning] = []
    for child in element.iterchildren(etree.Element):
        found = ("member", (("id", child.get("id", "")),), ()) if child.tag in RESOURCE_TAGS else _meaning(child, referenced)
        if found[0] not in _SETS or found[1] or found[2]:
            children.append(found)
    children.sort(key=_place)
    return str(element.tag), attributes, tuple(children)


def _place(child: Meaning) -> tuple[str, str, str]:
    """The key by which a child is sorted. Of two pairs with one name the first one counts, so these keep their order."""
    tag, attributes, _ = child
    values = dict(attributes) if tag in _UNORDERED else {}
    return tag, values.get("name", ""), f"{values.get('interval')} {values.get('role')}"
