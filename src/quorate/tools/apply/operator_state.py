"""What people set while they operate a cluster, and a document does not undo unless it names it.

These are standby and maintenance of nodes, a resource that was stopped or is left alone, moves and bans, maintenance of the whole cluster,
and secrets that `cibsecret` keeps.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.secrets import MARK
from quorate.model.values import is_true

from ..shell.language.ids import assign
from ..shell.language.kinds import CONSTRAINT_TAGS, CONTAINERS, RESOURCE_TAGS, Element, Object, objects

OF_NODES = ("standby", "maintenance")
OF_RESOURCES = ("target-role", "maintenance", "is-managed")
OF_CLUSTER = ("maintenance-mode", "stop-all-resources")
_BY_COMMAND = "cli-"  # ids of the constraints of `crm resource move` and `ban`, and of drills
META, PARAMETERS = "meta_attributes", "instance_attributes"


def is_move(found: Object) -> bool:
    return found.element.tag in CONSTRAINT_TAGS and found.id.startswith(_BY_COMMAND)


def pairs(element: Element, tag: str, name: str) -> list[Element]:
    """The pairs of that name, in all of the element's own sets of one kind."""
    return [pair for pair in element.iterfind(f"{tag}/nvpair") if pair.get("name") == name]


def passing(cib: Cib, node: str, name: str) -> list[Element]:
    """An attribute of a node that holds until it reboots."""
    states = (each for each in cib.status.iterchildren("node_state") if each.get("uname") == node)
    return [pair for state in states for pair in pairs(state, f"transient_attributes/{PARAMETERS}", name)]


def add_pair(taken: set[str], element: Element, tag: str, name: str, value: str) -> None:
    """Add a pair to the first set that holds at all times. `taken`: the ids of the configuration; it grows."""
    plain = (each for each in element.iterchildren(tag) if each.get("id-ref") is None and each.find("rule") is None)
    holder = next(plain, None)
    if holder is None:
        holder = etree.Element(tag)
        element.insert(0, holder)
    etree.SubElement(holder, "nvpair", name=name, value=value)
    assign(element, taken)


def carry_over(taken: set[str], old: Element, new: Element) -> None:
    """Give a resource back what its line does not name, also what it had from a group or clone that it has left."""
    holders = {each.get("id") for each in new.iterancestors(*CONTAINERS)}
    left = [each for each in old.iterancestors(*CONTAINERS) if each.get("id") not in holders]
    kept = [(META, pair) for name in OF_RESOURCES for pair in pairs(old, META, name)]
    kept += [(META, pair) for each in left for name in OF_RESOURCES for pair in pairs(each, META, name) if _is_on(pair)]
    kept += [(PARAMETERS, pair) for pair in old.iterfind(f"{PARAMETERS}/nvpair") if (pair.get("value") or "").startswith(MARK)]
    for tag, pair in kept:
        holder, name = pair.getparent(), pair.get("name") or ""
        has_rule = holder is not None and holder.find("rule") is not None  # no command writes that: it is a part of the definition
        if not has_rule and not pairs(new, tag, name):
            add_pair(taken, new, tag, name, pair.get("value") or "")


def without_it(cib: Cib) -> Cib:
    """A copy with only what a document should say."""
    bare = cib.copy()
    for found in list(objects(bare.configuration)):
        for element in [found.element] if is_move(found) else list(_switches(found)):
            holder = element.getparent()
            assert holder is not None
            holder.remove(element)
            if not len(holder) and holder.getparent() is found.element:
                found.element.remove(holder)
    bare.touch()
    return bare


def in_force(cib: Cib) -> list[str]:
    """A few words for each that is switched on."""
    found = []
    for each in objects(cib.configuration):
        if is_move(each):
            found.append(f"{each.keyword} {each.id}")
        for pair in filter(_is_on, _switches(each)):
            found.append(f"{'the cluster' if each.keyword == 'property' else each.id}: {pair.get('name')}={pair.get('value')}")
    for node in (state.get("uname") or "" for state in cib.status.iterchildren("node_state")):
        switches = (pair for name in OF_NODES for pair in passing(cib, node, name) if _is_on(pair))
        found += [f"{node}: {pair.get('name')}={pair.get('value')} until it reboots" for pair in switches]
    return found


def after_maintenance(cib: Cib) -> Element | None:
    """A copy of the document in which the cluster manages everything again; None: it does so now."""
    root = copy.deepcopy(cib.root)
    found = [pair for pair in root.iter("nvpair") if pair.get("name") in ("maintenance", "maintenance-mode", "is-managed") and _is_on(pair)]
    for pair in found:
        pair.set("value", "true" if pair.get("name") == "is-managed" else "false")
    return root if found else None


def _switches(found: Object) -> Iterator[Element]:
    element = found.element
    if found.keyword == "node":
        yield from (pair for name in OF_NODES for pair in pairs(element, PARAMETERS, name))
    elif element.tag in RESOURCE_TAGS:
        yield from (pair for name in OF_RESOURCES for pair in pairs(element, META, name))
    elif found.keyword == "property":
        yield from (pair for pair in element.iterchildren("nvpair") if pair.get("name") in OF_CLUSTER)


def _is_on(pair: Element) -> bool:
    value = pair.get("value") or ""
    if pair.get("name") == "target-role":
        return value.lower() in ("stopped", "unpromoted", "slave")
    return not is_true(value, True) if pair.get("name") == "is-managed" else is_true(value)
