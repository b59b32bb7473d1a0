"""Finds the primaries that are elected through the store, and the node attributes that move with them.

A program such as Patroni takes a leader key in the store, which publishes it as an attribute of the program's node.
When that node is gone, the program on the store's other node takes the key, and the attribute appears there.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element
from quorate.model.cib.private import get_any_attribute
from quorate.model.cib.remotes import remote_names
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.store import won

from .state import LiveState

_LEADER_SUFFIX = "-leader"  # the end of the attribute of a key such as Patroni's `/service/main/leader`


class LeaderKey(msgspec.Struct, frozen=True, kw_only=True):
    """A leader key that a program holds in the store."""

    attribute: str  # the node attribute that stands for the key; "" if the key is not published
    node: str  # the holder
    successor: str  # the store's other node if it is online and its store is open, or else ""
    is_successor_known: bool = True  # False if nothing says which of several nodes is the store's other one
    outlasts_store: bool = False  # The primary stays if only quorate stops on its node, as in Patroni's failsafe mode.


def leader_keys(state: LiveState) -> tuple[LeaderKey, ...]:
    """Return the leader keys that are held now.

    The status names their attributes. Without it, or if it comes from an older release, an attribute counts that
    looks like the store's: it is transient, has the store's value and ends with "-leader".
    """
    reports = _store_reports(state)
    if reports is None:
        names_by_node = {node: _apparent_attributes(state.cib, node) for node in status.node_names(state.cib)}
    else:
        names_by_node = {
            node: (_apparent_attributes(state.cib, node) if report.attributes is None else report.attributes) or ("",)
            for node, report in reports.items()
            if report.won_keys
        }
    return tuple(
        _leader_key(state, name, node, reports or {}) for node, names in names_by_node.items() for name in names
    )


def rules_following(cib: Cib, attribute: str) -> tuple[str, ...]:
    """Return the IDs of the location constraints whose rules test this node attribute."""
    return tuple(
        location.get("id", "")
        for location in cib.configuration.iterfind("constraints/rsc_location")
        for rules in [[location, *_referenced_rules(cib, location)]]
        if any(test.get("attribute") == attribute for rule in rules for test in rule.iter("expression"))
    )


def resources_following(cib: Cib, keys: Iterable[LeaderKey]) -> frozenset[str]:
    """Return the top-level resources that have a location rule on the attribute of one of these keys."""
    constraint_ids = {id for key in keys if key.attribute for id in rules_following(cib, key.attribute)}
    locations = [
        location
        for location in cib.configuration.iterfind("constraints/rsc_location")
        if location.get("id") in constraint_ids
    ]
    names = {location.get("rsc") for location in locations}
    names |= {reference.get("id") for location in locations for reference in location.iter("resource_ref")}
    names |= {
        reference.get("id")
        for tag in cib.configuration.iterfind("tags/tag")
        if tag.get("id") in names
        for reference in tag
    }
    patterns = [pattern for location in locations if (pattern := location.get("rsc-pattern"))]
    return frozenset(
        top.get("id", "")
        for top in cib.configuration.iterfind("resources/*")
        if any(part.get("id", "") in names for part in top.iter("primitive", "group", "clone", "master", "bundle"))
        or any(_matches(pattern, top.get("id", "")) for pattern in patterns)
    )


def _matches(pattern: str, resource: str) -> bool:
    """Return whether an `rsc-pattern` selects the resource. As in the scheduler, a malformed one selects nothing."""
    try:
        return (compile_pattern(pattern.removeprefix("!")).search(resource) is not None) != pattern.startswith("!")
    except PatternError:
        return False


def _referenced_rules(cib: Cib, location: Element) -> list[Element]:
    references = (rule.get("id-ref") for rule in location.iter("rule"))
    return [rule for reference in references if reference and (rule := cib.find_id(reference)) is not None]


def _store_reports(state: LiveState) -> dict[str, won.WonKeysReport] | None:
    """Return the report of each node's store, or None if neither the status nor the CIB can have any."""
    if state.status is not None:
        return dict(state.status.leader_keys_by_node)
    reports = {  # only a manager's own CIB has these private attributes
        node: won.with_attributes(won.parse_attribute(text), get_any_attribute(state.cib, node, won.INDEX_ATTRIBUTE))
        for node in status.node_names(state.cib)
        if (text := get_any_attribute(state.cib, node, won.ATTRIBUTE))
    }
    return reports or None


def _apparent_attributes(cib: Cib, node: str) -> tuple[str, ...]:
    return tuple(
        name
        for name, value in status.transient_attributes(cib, node).items()
        if name.endswith(_LEADER_SUFFIX) and value == won.PUBLISHED_VALUE and not name.startswith("master-")
    )


def _leader_key(state: LiveState, attribute: str, holder: str, reports: dict[str, won.WonKeysReport]) -> LeaderKey:
    remote_nodes = remote_names(state.cib)
    members = [name for name in status.node_names(state.cib) if name not in remote_nodes]
    store_nodes = state.settings.store.nodes if state.settings is not None else ()
    other_nodes = [name for name in (store_nodes if holder in store_nodes else members) if name != holder]
    outlasts_store = holder in reports and reports[holder].outlasts_store
    key = LeaderKey(attribute=attribute, node=holder, successor="", outlasts_store=outlasts_store)
    if len(other_nodes) != 1:
        return msgspec.structs.replace(key, is_successor_known=not other_nodes)
    (node,) = other_nodes
    is_closed = node in reports and bool(reports[node].closed_reason)
    can_take_over = _is_online(state, node) and not is_closed
    return msgspec.structs.replace(key, successor=node) if can_take_over else key


def _is_online(state: LiveState, node: str) -> bool:
    if state.status is not None:
        return any(member.name == node and member.has_manager for member in state.status.nodes)
    node_state = status.find_node_state(state.cib, node)
    return node_state is not None and node_state.get("crmd") not in (None, "offline", "0")
