"""The state that operators set while they run a cluster, and how `quorate apply` changes it.

This state consists of standby and maintenance of nodes, stopped and unmanaged resources, moves and bans, cluster-wide
maintenance, and the secrets that `cibsecret` keeps. `quorate apply` reads a *document* that declares the desired
configuration. It changes only the operator state that the document mentions.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.cib.remotes import remote_and_guest_names
from quorate.model.node_names import canonical_name
from quorate.model.secrets import MARK
from quorate.model.values import boolean, is_true

from ..shell.language.kinds import (
    CONSTRAINT_TAGS,
    CONTAINER_TAGS,
    RESOURCE_TAGS,
    ConfigObject,
    Element,
    assign_ids,
    ids_in_use,
    members,
    objects,
)
from ..shell.language.lexer import LanguageError
from ..shell.levels.configure_load import LoadedLine, stage_lines
from ..shell.session import Session
from ..shell.structure import detach, did_you_mean, find_object
from .document import ResourcesTable

NODE_STATE_ATTRIBUTES = ("standby", "maintenance")
RESOURCE_STATE_ATTRIBUTES = ("target-role", "maintenance", "is-managed")
CLUSTER_STATE_OPTIONS = ("maintenance-mode", "stop-all-resources")
# the id prefix of constraints from `crm resource move` and `ban`, and from drills (failover tests)
_CLI_PREFIX = "cli-"
META, PARAMETERS = "meta_attributes", "instance_attributes"


def is_move_constraint(item: ConfigObject) -> bool:
    """Return whether an object is a constraint that a move or ban command has created."""
    return item.element.tag in CONSTRAINT_TAGS and item.id.startswith(_CLI_PREFIX)


def _nvpairs(element: Element, tag: str, name: str) -> list[Element]:
    """Return the nvpairs with this name in all of the element's own sets with this tag."""
    return [pair for pair in element.iterfind(f"{tag}/nvpair") if pair.get("name") == name]


def transient_pairs(cib: Cib, node: str, name: str) -> list[Element]:
    """Return the nvpairs of a transient node attribute, which lasts until the node reboots."""
    states = (node_state for node_state in cib.status.iterchildren("node_state") if node_state.get("uname") == node)
    return [pair for state in states for pair in _nvpairs(state, f"transient_attributes/{PARAMETERS}", name)]


def _add_pair(used_ids: set[str], element: Element, tag: str, name: str, value: str) -> None:
    """Add an nvpair to the first set without a rule. `used_ids` holds all ids in use, and gets the new ones."""
    sets_without_rule = (
        attribute_set
        for attribute_set in element.iterchildren(tag)
        if attribute_set.get("id-ref") is None and attribute_set.find("rule") is None
    )
    target_set = next(sets_without_rule, None)
    if target_set is None:
        target_set = etree.Element(tag)
        element.insert(0, target_set)
    etree.SubElement(target_set, "nvpair", name=name, value=value)
    assign_ids(element, used_ids)


def copy_operator_state(used_ids: set[str], old: Element, new: Element) -> None:
    """Copy operator state from the old definition of a resource to the new one, unless the new one sets it itself.

    If the resource has left a group or clone, the state that it inherited from there is copied too.
    """
    container_ids = {container.get("id") for container in new.iterancestors(*CONTAINER_TAGS)}
    former_containers = [
        container for container in old.iterancestors(*CONTAINER_TAGS) if container.get("id") not in container_ids
    ]
    pairs_to_copy = [(META, pair) for name in RESOURCE_STATE_ATTRIBUTES for pair in _nvpairs(old, META, name)]
    pairs_to_copy += [
        (META, pair)
        for container in former_containers
        for name in RESOURCE_STATE_ATTRIBUTES
        for pair in _nvpairs(container, META, name)
        if _is_active(pair)
    ]
    pairs_to_copy += [
        (PARAMETERS, pair)
        for pair in old.iterfind(f"{PARAMETERS}/nvpair")
        # `MARK` begins the placeholder for a secret that `cibsecret` keeps.
        if (pair.get("value") or "").startswith(MARK)
    ]
    for tag, pair in pairs_to_copy:
        parent_set, name = pair.getparent(), pair.get("name") or ""
        # Operator commands never write rules, so a pair with a rule belongs to the definition and is not copied.
        has_rule = parent_set is not None and parent_set.find("rule") is not None
        if not has_rule and not _nvpairs(new, tag, name):
            _add_pair(used_ids, new, tag, name, pair.get("value") or "")


def without_operator_state(cib: Cib) -> Cib:
    """Return a copy of the CIB without operator state."""
    stripped_cib = cib.copy()
    for item in list(objects(stripped_cib.configuration)):
        for element in [item.element] if is_move_constraint(item) else list(_operator_state_pairs(item)):
            parent = element.getparent()
            assert parent is not None
            parent.remove(element)
            if not len(parent) and parent.getparent() is item.element:
                item.element.remove(parent)
    stripped_cib.invalidate_caches()
    return stripped_cib


def describe_active_state(cib: Cib) -> list[str]:
    """Return a short description of each piece of operator state that is active."""
    descriptions = []
    for item in objects(cib.configuration):
        if is_move_constraint(item):
            descriptions.append(f"{item.keyword} {item.id}")
        for pair in filter(_is_active, _operator_state_pairs(item)):
            descriptions.append(
                f"{'the cluster' if item.keyword == 'property' else item.id}: {pair.get('name')}={pair.get('value')}"
            )
    for node in (state.get("uname") or "" for state in cib.status.iterchildren("node_state")):
        active_pairs = (
            pair for name in NODE_STATE_ATTRIBUTES for pair in transient_pairs(cib, node, name) if _is_active(pair)
        )
        descriptions += [f"{node}: {pair.get('name')}={pair.get('value')} until it reboots" for pair in active_pairs]
    return descriptions


def _operator_state_pairs(item: ConfigObject) -> Iterator[Element]:
    """Yield the nvpairs of an object that hold operator state."""
    element = item.element
    if item.keyword == "node":
        yield from (pair for name in NODE_STATE_ATTRIBUTES for pair in _nvpairs(element, PARAMETERS, name))
    elif element.tag in RESOURCE_TAGS:
        yield from (pair for name in RESOURCE_STATE_ATTRIBUTES for pair in _nvpairs(element, META, name))
    elif item.keyword == "property":
        yield from (pair for pair in element.iterchildren("nvpair") if pair.get("name") in CLUSTER_STATE_OPTIONS)


def _is_active(pair: Element) -> bool:
    """Return whether an nvpair of operator state differs from normal operation, such as standby=on or is-managed=false."""
    value = pair.get("value") or ""
    if pair.get("name") == "target-role":
        return value.lower() in ("stopped", "unpromoted", "slave")
    return not is_true(value, True) if pair.get("name") == "is-managed" else is_true(value)


# The `node` lines of a document add attributes to a node. They are the only way for a document to end a standby or a
# maintenance.


def stage_node_line(session: Session, line: LoadedLine, element: Element) -> list[tuple[str, str]]:
    """Stage a `node` line, whose parsed form is `element`.

    Return the transient attributes that must be cleared, as (node, attribute). Values are compared by meaning:
    standby=off equals an unset standby, and `true` equals `on`. Raises LanguageError.
    """
    staged = session.staged
    node_names = staged.node_names()
    name = canonical_name(element.get("uname") or "", node_names)
    if name not in node_names and element.get("type") != "remote":
        remedy = did_you_mean(name, node_names) or f"; the nodes are {', '.join(node_names)}"
        raise LanguageError(f"line {line.number}: there is no node {name}{remedy}")
    previous_values = {
        attribute_name: [pair.get("value") for pair in _permanent_pairs(staged.cib, name, attribute_name)]
        for attribute_name in NODE_STATE_ATTRIBUTES
    }
    node_existed = _find_node(staged.cib, name) is not None
    stage_lines(session, [line], never_merge=False)
    node = _find_node(staged.cib, name)
    assert node is not None
    if not node_existed and name in remote_and_guest_names(staged.configuration):
        node.set("type", "remote")
    attributes_to_clear = []
    for attribute, old_values in previous_values.items():
        for text in (pair.get("value") or "" for pair in _nvpairs(element, PARAMETERS, attribute)[-1:]):
            if (is_on := boolean(text)) is None:
                raise LanguageError(
                    f"line {line.number}: {attribute}={text} is neither on nor off",
                    remedy=f"write {attribute}=on or off",
                )
            _reconcile_pairs(_nvpairs(node, PARAMETERS, attribute), old_values, text)
            if not is_on and any(is_true(pair.get("value")) for pair in transient_pairs(staged.cib, name, attribute)):
                attributes_to_clear.append((name, attribute))
    if not node_existed and node.find(".//nvpair") is None:
        detach(node)
    staged.cib.invalidate_caches()
    return attributes_to_clear


def _reconcile_pairs(pairs: list[Element], old_values: list[str | None], text: str) -> None:
    """Set all nvpairs of one attribute to `text`, or restore their `old_values` if those mean the same."""
    is_unchanged = all(is_true(value) == is_true(text) for value in old_values) if old_values else not is_true(text)
    for index, pair in enumerate(pairs):
        if (
            is_unchanged and len(pairs) > len(old_values) and index == 0
        ):  # the line has added this pair to the first set
            detach(pair)
        else:
            pair.set("value", (old_values[index - len(pairs)] or "") if is_unchanged else text)


def _find_node(cib: Cib, name: str) -> Element | None:
    return next((node for node in cib.configuration.iterfind("nodes/node") if node.get("uname") == name), None)


def _permanent_pairs(cib: Cib, node: str, name: str) -> list[Element]:
    element = _find_node(cib, node)
    return [] if element is None else _nvpairs(element, PARAMETERS, name)


# The lists `started` and `stopped` of a document set target roles. A role is changed only where it differs.


def set_target_roles(configuration: Element, resources: ResourcesTable) -> None:
    """Set the target roles as `crm resource stop` and `start` do: a role applies to everything inside the resource.
    Raises LanguageError.
    """
    for key, name in (
        *(("stopped", resource_id) for resource_id in resources.stopped),
        *(("started", resource_id) for resource_id in resources.started),
    ):
        resource = find_object(configuration, name)
        if resource is None or resource.element.tag not in RESOURCE_TAGS:
            resource_ids = [item.id for item in objects(configuration) if item.element.tag in RESOURCE_TAGS]
            remedy = did_you_mean(name, resource_ids) or "; define it, or remove it from the list"
            raise LanguageError(f"resources.{key}: there is no resource {name}{remedy}")
        if key == "stopped":
            _set_stopped(configuration, resource.element)
        elif stopped_container := next(
            (
                container.get("id")
                for container in resource.element.iterancestors(*CONTAINER_TAGS)
                if _stopped_pairs(container)
            ),
            None,
        ):
            raise LanguageError(
                f"resources.started: {name} is in {stopped_container}, which is stopped",
                remedy=f"start {stopped_container}",
            )
        else:
            _set_started(configuration, resource.element, set(resources.stopped))


def _stopped_pairs(element: Element, tag: str = META) -> list[Element]:
    return [pair for pair in _nvpairs(element, tag, "target-role") if (pair.get("value") or "").lower() == "stopped"]


def _set_stopped(configuration: Element, element: Element) -> None:
    for resource in element.iter(*RESOURCE_TAGS):
        for pair in _nvpairs(resource, META, "target-role"):
            if pair not in _stopped_pairs(resource):
                pair.set("value", "Stopped")
    if not _is_stopped(element):
        _add_pair(ids_in_use(configuration), element, META, "target-role", "Stopped")


def _is_stopped(element: Element) -> bool:
    return bool(_stopped_pairs(element)) or (bool(members(element)) and all(map(_is_stopped, members(element))))


def _set_started(configuration: Element, element: Element, excluded_ids: set[str]) -> None:
    for resource in element.iter(*RESOURCE_TAGS):
        for pair in _stopped_pairs(resource) if resource.get("id") not in excluded_ids else ():
            pair.set("value", "Started")
    if _stopped_pairs(configuration, f"rsc_defaults/{META}") and not _nvpairs(element, META, "target-role"):
        _add_pair(ids_in_use(configuration), element, META, "target-role", "Started")
