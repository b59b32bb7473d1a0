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
from quorate.model.node_names import canonical_name
from quorate.model.secrets import MARK
from quorate.model.values import boolean, is_true

from ..shell.language.kinds import (
    CONSTRAINT_TAGS,
    CONTAINERS,
    RESOURCE_TAGS,
    Element,
    Object,
    assign_ids,
    members,
    objects,
    taken_ids,
)
from ..shell.language.lexer import LanguageError
from ..shell.levels.configure_load import LoadedLine, stage_lines
from ..shell.session import Session
from ..shell.structure import detach, did_you_mean, find
from .document import Resources

NODE_SWITCHES = ("standby", "maintenance")
RESOURCE_SWITCHES = ("target-role", "maintenance", "is-managed")
CLUSTER_SWITCHES = ("maintenance-mode", "stop-all-resources")
# the id prefix of constraints from `crm resource move` and `ban`, and from drills (failover tests)
_CLI_PREFIX = "cli-"
META, PARAMETERS = "meta_attributes", "instance_attributes"


def is_move(item: Object) -> bool:
    """Return whether an object is a constraint that a move or ban command has created."""
    return item.element.tag in CONSTRAINT_TAGS and item.id.startswith(_CLI_PREFIX)


def _pairs(element: Element, tag: str, name: str) -> list[Element]:
    """Return the nvpairs with this name in all of the element's own sets with this tag."""
    return [pair for pair in element.iterfind(f"{tag}/nvpair") if pair.get("name") == name]


def transient_pairs(cib: Cib, node: str, name: str) -> list[Element]:
    """Return the nvpairs of a transient node attribute, which lasts until the node reboots."""
    states = (node_state for node_state in cib.status.iterchildren("node_state") if node_state.get("uname") == node)
    return [pair for state in states for pair in _pairs(state, f"transient_attributes/{PARAMETERS}", name)]


def _add_pair(used_ids: set[str], element: Element, tag: str, name: str, value: str) -> None:
    """Add an nvpair to the first set without a rule. New ids are added to `used_ids`, the ids of the configuration."""
    plain = (
        attribute_set
        for attribute_set in element.iterchildren(tag)
        if attribute_set.get("id-ref") is None and attribute_set.find("rule") is None
    )
    holder = next(plain, None)
    if holder is None:
        holder = etree.Element(tag)
        element.insert(0, holder)
    etree.SubElement(holder, "nvpair", name=name, value=value)
    assign_ids(element, used_ids)


def carry_over(used_ids: set[str], old: Element, new: Element) -> None:
    """Copy operator state that the new definition of a resource does not name from its old definition.

    This includes state that it inherited from a group or clone that it has left.
    """
    holders = {container.get("id") for container in new.iterancestors(*CONTAINERS)}
    left = [container for container in old.iterancestors(*CONTAINERS) if container.get("id") not in holders]
    kept = [(META, pair) for name in RESOURCE_SWITCHES for pair in _pairs(old, META, name)]
    kept += [
        (META, pair)
        for container in left
        for name in RESOURCE_SWITCHES
        for pair in _pairs(container, META, name)
        if _is_on(pair)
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
            _add_pair(used_ids, new, tag, name, pair.get("value") or "")


def without_operator_state(cib: Cib) -> Cib:
    """Return a copy of the CIB without operator state."""
    bare = cib.copy()
    for item in list(objects(bare.configuration)):
        for element in [item.element] if is_move(item) else list(_switches(item)):
            holder = element.getparent()
            assert holder is not None
            holder.remove(element)
            if not len(holder) and holder.getparent() is item.element:
                item.element.remove(holder)
    bare.touch()
    return bare


def in_force(cib: Cib) -> list[str]:
    """Return a short description of each piece of operator state that is active."""
    descriptions = []
    for item in objects(cib.configuration):
        if is_move(item):
            descriptions.append(f"{item.keyword} {item.id}")
        for pair in filter(_is_on, _switches(item)):
            descriptions.append(
                f"{'the cluster' if item.keyword == 'property' else item.id}: {pair.get('name')}={pair.get('value')}"
            )
    for node in (state.get("uname") or "" for state in cib.status.iterchildren("node_state")):
        switches = (pair for name in NODE_SWITCHES for pair in transient_pairs(cib, node, name) if _is_on(pair))
        descriptions += [f"{node}: {pair.get('name')}={pair.get('value')} until it reboots" for pair in switches]
    return descriptions


def after_maintenance(cib: Cib) -> Element | None:
    """Return a copy of the CIB in which all maintenance has ended and everything is managed, or None if that is already
    so.
    """
    root = copy.deepcopy(cib.root)
    pairs = [
        pair
        for pair in root.iter("nvpair")
        if pair.get("name") in ("maintenance", "maintenance-mode", "is-managed") and _is_on(pair)
    ]
    for pair in pairs:
        pair.set("value", "true" if pair.get("name") == "is-managed" else "false")
    return root if pairs else None


def _switches(item: Object) -> Iterator[Element]:
    """Yield the nvpairs of an object that hold operator state."""
    element = item.element
    if item.keyword == "node":
        yield from (pair for name in NODE_SWITCHES for pair in _pairs(element, PARAMETERS, name))
    elif element.tag in RESOURCE_TAGS:
        yield from (pair for name in RESOURCE_SWITCHES for pair in _pairs(element, META, name))
    elif item.keyword == "property":
        yield from (pair for pair in element.iterchildren("nvpair") if pair.get("name") in CLUSTER_SWITCHES)


def _is_on(pair: Element) -> bool:
    """Return whether an nvpair of operator state differs from normal operation, such as standby=on or is-managed=false.
    """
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
    name = canonical_name(element.get("uname") or "", known)
    if name not in known and element.get("type") != "remote":
        remedy = did_you_mean(name, known) or f"; the nodes are {', '.join(known)}"
        raise LanguageError(f"line {line.number}: there is no node {name}{remedy}")
    before = {
        switch: [pair.get("value") for pair in _permanent_pairs(staged.cib, name, switch)] for switch in NODE_SWITCHES
    }
    was_there = _node(staged.cib, name) is not None
    stage_lines(session, [line], whole=False)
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
            _reconcile_pairs(_pairs(node, PARAMETERS, attribute), former, text)
            if not is_on and any(is_true(pair.get("value")) for pair in transient_pairs(staged.cib, name, attribute)):
                cleared.append((name, attribute))
    if not was_there and node.find(".//nvpair") is None:
        detach(node)
    staged.cib.touch()
    return cleared


def _reconcile_pairs(pairs: list[Element], former: list[str | None], text: str) -> None:
    """Set all nvpairs of one attribute to `text`, or restore their `old_values` if those mean the same."""
    is_unchanged = all(is_true(value) == is_true(text) for value in former) if former else not is_true(text)
    for index, pair in enumerate(pairs):
        if is_unchanged and len(pairs) > len(former) and index == 0:  # the line has added this pair to the first set
            detach(pair)
        else:
            pair.set("value", (former[index - len(pairs)] or "") if is_unchanged else text)


def _node(cib: Cib, name: str) -> Element | None:
    return next((node for node in cib.configuration.iterfind("nodes/node") if node.get("uname") == name), None)


def _permanent_pairs(cib: Cib, node: str, name: str) -> list[Element]:
    element = _node(cib, node)
    return [] if element is None else _pairs(element, PARAMETERS, name)


# The lists `started` and `stopped` of a document set target roles. A role is changed only where it differs.


def set_roles(configuration: Element, resources: Resources) -> None:
    """Set the target roles as `crm resource stop` and `start` do: a role applies to everything inside the resource.
    Raises LanguageError.
    """
    for key, name in (
        *(("stopped", resource_id) for resource_id in resources.stopped),
        *(("started", resource_id) for resource_id in resources.started),
    ):
        resource = find(configuration, name)
        if resource is None or resource.element.tag not in RESOURCE_TAGS:
            known = [item.id for item in objects(configuration) if item.element.tag in RESOURCE_TAGS]
            remedy = did_you_mean(name, known) or "; define it, or remove it from the list"
            raise LanguageError(f"resources.{key}: there is no resource {name}{remedy}")
        if key == "stopped":
            _stop(configuration, resource.element)
        elif holder := next(
            (
                container.get("id")
                for container in resource.element.iterancestors(*CONTAINERS)
                if _stopped_pairs(container)
            ),
            None,
        ):
            raise LanguageError(f"resources.started: {name} is in {holder}, which is stopped", remedy=f"start {holder}")
        else:
            _start(configuration, resource.element, set(resources.stopped))


def _stopped_pairs(element: Element, tag: str = META) -> list[Element]:
    return [pair for pair in _pairs(element, tag, "target-role") if (pair.get("value") or "").lower() == "stopped"]


def _stop(configuration: Element, element: Element) -> None:
    for resource in element.iter(*RESOURCE_TAGS):
        for pair in _pairs(resource, META, "target-role"):
            if pair not in _stopped_pairs(resource):
                pair.set("value", "Stopped")
    if not _is_stopped(element):
        _add_pair(taken_ids(configuration), element, META, "target-role", "Stopped")


def _is_stopped(element: Element) -> bool:
    return bool(_stopped_pairs(element)) or (bool(members(element)) and all(map(_is_stopped, members(element))))


def _start(configuration: Element, element: Element, excluded: set[str]) -> None:
    for resource in element.iter(*RESOURCE_TAGS):
        for pair in _stopped_pairs(resource) if resource.get("id") not in excluded else ():
            pair.set("value", "Started")
    if _stopped_pairs(configuration, f"rsc_defaults/{META}") and not _pairs(element, META, "target-role"):
        _add_pair(taken_ids(configuration), element, META, "target-role", "Started")
