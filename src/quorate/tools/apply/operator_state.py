"""The state that operators set while they run a cluster, and how a document of `quorate apply` changes it.

This state consists of standby and maintenance of nodes, stopped and unmanaged resources, moves and bans, cluster-wide
maintenance, and the secrets that `cibsecret` keeps. A document does not undo any of it that it does not name.
"""

from __future__ import annotations

import copy
from collections.abc import Iterator

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.cib.remotes import names_in
from quorate.model.node_names import as_known
from quorate.model.secrets import MARK
from quorate.model.values import boolean, is_true

from ..shell.language.kinds import (
    CONSTRAINT_TAGS,
    CONTAINERS,
    RESOURCE_TAGS,
    Element,
    Object,
    assign,
    members,
    objects,
    taken_ids,
)
from ..shell.language.lexer import LanguageError
from ..shell.levels.configure_load import LoadedLine, put_lines
from ..shell.session import Session
from ..shell.structure import detached, did_you_mean, find
from .document import Resources

OF_NODES = ("standby", "maintenance")
OF_RESOURCES = ("target-role", "maintenance", "is-managed")
OF_CLUSTER = ("maintenance-mode", "stop-all-resources")
# the id prefix of constraints from `crm resource move` and `ban`, and from drills (failover tests)
_BY_COMMAND = "cli-"
META, PARAMETERS = "meta_attributes", "instance_attributes"


def is_move(found: Object) -> bool:
    """Return whether an object is a constraint that a move or ban command has created."""
    return found.element.tag in CONSTRAINT_TAGS and found.id.startswith(_BY_COMMAND)


def _pairs(element: Element, tag: str, name: str) -> list[Element]:
    """Return the nvpairs with this name in all of the element's own sets with this tag."""
    return [pair for pair in element.iterfind(f"{tag}/nvpair") if pair.get("name") == name]


def passing(cib: Cib, node: str, name: str) -> list[Element]:
    """Return the nvpairs of a transient node attribute, which lasts until the node reboots."""
    states = (each for each in cib.status.iterchildren("node_state") if each.get("uname") == node)
    return [pair for state in states for pair in _pairs(state, f"transient_attributes/{PARAMETERS}", name)]


def _add_pair(taken: set[str], element: Element, tag: str, name: str, value: str) -> None:
    """Add an nvpair to the first set without a rule. New ids are added to `used_ids`, the ids of the configuration."""
    plain = (each for each in element.iterchildren(tag) if each.get("id-ref") is None and each.find("rule") is None)
    holder = next(plain, None)
    if holder is None:
        holder = etree.Element(tag)
        element.insert(0, holder)
    etree.SubElement(holder, "nvpair", name=name, value=value)
    assign(element, taken)


def carry_over(taken: set[str], old: Element, new: Element) -> None:
    """Copy operator state that the new definition of a resource does not name from its old definition.

    This includes state that it inherited from a group or clone that it has left.
    """
    holders = {each.get("id") for each in new.iterancestors(*CONTAINERS)}
    left = [each for each in old.iterancestors(*CONTAINERS) if each.get("id") not in holders]
    kept = [(META, pair) for name in OF_RESOURCES for pair in _pairs(old, META, name)]
    kept += [
        (META, pair) for each in left for name in OF_RESOURCES for pair in _pairs(each, META, name) if _is_on(pair)
    ]
    kept += [
        (PARAMETERS, pair)
        for pair in old.iterfind(f"{PARAMETERS}/nvpair")
        if (pair.get("value") or "").startswith(MARK)
    ]
    for tag, pair in kept:
        holder, name = pair.getparent(), pair.get("name") or ""
        has_rule = (
            holder is not None and holder.find("rule") is not None
        )  # no command writes a rule, so the pair is part of the definition
        if not has_rule and not _pairs(new, tag, name):
            _add_pair(taken, new, tag, name, pair.get("value") or "")


def without_it(cib: Cib) -> Cib:
    """Return a copy of the CIB without operator state."""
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
    """Return a short description of each piece of operator state that is active."""
    found = []
    for each in objects(cib.configuration):
        if is_move(each):
            found.append(f"{each.keyword} {each.id}")
        for pair in filter(_is_on, _switches(each)):
            found.append(
                f"{'the cluster' if each.keyword == 'property' else each.id}: {pair.get('name')}={pair.get('value')}"
            )
    for node in (state.get("uname") or "" for state in cib.status.iterchildren("node_state")):
        switches = (pair for name in OF_NODES for pair in passing(cib, node, name) if _is_on(pair))
        found += [f"{node}: {pair.get('name')}={pair.get('value')} until it reboots" for pair in switches]
    return found


def after_maintenance(cib: Cib) -> Element | None:
    """Return a copy of the CIB in which all maintenance has ended and everything is managed, or None if that is already
    so.
    """
    root = copy.deepcopy(cib.root)
    found = [
        pair
        for pair in root.iter("nvpair")
        if pair.get("name") in ("maintenance", "maintenance-mode", "is-managed") and _is_on(pair)
    ]
    for pair in found:
        pair.set("value", "true" if pair.get("name") == "is-managed" else "false")
    return root if found else None


def _switches(found: Object) -> Iterator[Element]:
    """Yield the nvpairs of an object that hold operator state."""
    element = found.element
    if found.keyword == "node":
        yield from (pair for name in OF_NODES for pair in _pairs(element, PARAMETERS, name))
    elif element.tag in RESOURCE_TAGS:
        yield from (pair for name in OF_RESOURCES for pair in _pairs(element, META, name))
    elif found.keyword == "property":
        yield from (pair for pair in element.iterchildren("nvpair") if pair.get("name") in OF_CLUSTER)


def _is_on(pair: Element) -> bool:
    value = pair.get("value") or ""
    if pair.get("name") == "target-role":
        return value.lower() in ("stopped", "unpromoted", "slave")
    return not is_true(value, True) if pair.get("name") == "is-managed" else is_true(value)


# The `node` lines of a document add attributes to a node. They are the only way for a document to end a standby or a
# maintenance.


def put_node(session: Session, line: LoadedLine, element: Element) -> list[tuple[str, str]]:
    """Stage a `node` line, whose parsed form is `element`.

    Return the transient attributes that must be cleared, as (node, attribute). standby=off already holds if standby was
    never set, and `true` means the same as `on`. Raises LanguageError.
    """
    staged = session.staged
    known = staged.node_names()
    name = as_known(element.get("uname") or "", known)
    if name not in known and element.get("type") != "remote":
        remedy = did_you_mean(name, known) or f"; the nodes are {', '.join(known)}"
        raise LanguageError(f"line {line.number}: there is no node {name}{remedy}")
    before = {each: [pair.get("value") for pair in _lasting(staged.cib, name, each)] for each in OF_NODES}
    was_there = _node(staged.cib, name) is not None
    put_lines(session, [line], whole=False)
    node = _node(staged.cib, name)
    assert node is not None
    if not was_there and name in names_in(staged.configuration):
        node.set("type", "remote")
    cleared = []
    for attribute, former in before.items():
        for text in (pair.get("value") or "" for pair in _pairs(element, PARAMETERS, attribute)[-1:]):
            if (is_on := boolean(text)) is None:
                raise LanguageError(
                    f"line {line.number}: {attribute}={text} is neither on nor off",
                    remedy=f"write {attribute}=on or off",
                )
            _settle(_pairs(node, PARAMETERS, attribute), former, text)
            if not is_on and any(is_true(pair.get("value")) for pair in passing(staged.cib, name, attribute)):
                cleared.append((name, attribute))
    if not was_there and node.find(".//nvpair") is None:
        detached(node)
    staged.cib.touch()
    return cleared


def _settle(found: list[Element], former: list[str | None], text: str) -> None:
    """Set all nvpairs of one attribute to `text`, or restore their `former` values if those mean the same."""
    is_so = all(is_true(value) == is_true(text) for value in former) if former else not is_true(text)
    for place, pair in enumerate(found):
        if is_so and len(found) > len(former) and place == 0:  # the line has added this pair to the first set
            detached(pair)
        else:
            pair.set("value", (former[place - len(found)] or "") if is_so else text)


def _node(cib: Cib, name: str) -> Element | None:
    return next((node for node in cib.configuration.iterfind("nodes/node") if node.get("uname") == name), None)


def _lasting(cib: Cib, node: str, name: str) -> list[Element]:
    element = _node(cib, node)
    return [] if element is None else _pairs(element, PARAMETERS, name)


# The lists `started` and `stopped` of a document set target roles. A role is changed only where it differs.


def set_roles(configuration: Element, wanted: Resources) -> None:
    """Set the target roles as `crm resource stop` and `start` do: a role applies to everything inside the resource.
    Raises LanguageError.
    """
    for key, name in (*(("stopped", each) for each in wanted.stopped), *(("started", each) for each in wanted.started)):
        found = find(configuration, name)
        if found is None or found.element.tag not in RESOURCE_TAGS:
            known = [each.id for each in objects(configuration) if each.element.tag in RESOURCE_TAGS]
            remedy = did_you_mean(name, known) or "; define it, or remove it from the list"
            raise LanguageError(f"resources.{key}: there is no resource {name}{remedy}")
        if key == "stopped":
            _stop(configuration, found.element)
        elif holder := next(
            (each.get("id") for each in found.element.iterancestors(*CONTAINERS) if _stops(each)), None
        ):
            raise LanguageError(f"resources.started: {name} is in {holder}, which is stopped", remedy=f"start {holder}")
        else:
            _start(configuration, found.element, set(wanted.stopped))


def _stops(element: Element, tag: str = META) -> list[Element]:
    return [pair for pair in _pairs(element, tag, "target-role") if (pair.get("value") or "").lower() == "stopped"]


def _stop(configuration: Element, element: Element) -> None:
    for each in element.iter(*RESOURCE_TAGS):
        for pair in _pairs(each, META, "target-role"):
            if pair not in _stops(each):
                pair.set("value", "Stopped")
    if not _is_stopped(element):
        _add_pair(taken_ids(configuration), element, META, "target-role", "Stopped")


def _is_stopped(element: Element) -> bool:
    return bool(_stops(element)) or (bool(members(element)) and all(map(_is_stopped, members(element))))


def _start(configuration: Element, element: Element, but: set[str]) -> None:
    for each in element.iter(*RESOURCE_TAGS):
        for pair in _stops(each) if each.get("id") not in but else ():
            pair.set("value", "Started")
    if _stops(configuration, f"rsc_defaults/{META}") and not _pairs(element, META, "target-role"):
        _add_pair(taken_ids(configuration), element, META, "target-role", "Started")
