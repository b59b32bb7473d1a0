"""Remote and guest nodes in the CIB: who they are, and their node_state.

Source: Pacemaker Remote; status sections of Pacemaker's clusters: `remote_node`, `in_ccm`, `node_fenced`.
"""

from __future__ import annotations

from typing import Protocol

from quorate.model.entries import BUNDLES, REMOTE_NODES

from .bundles import has_nodes, nodes_in
from .document import Cib, Element
from .status import find_node_state, made_node_state

_KEY = "remote-names"
CONNECTION = ("ocf", "pacemaker", "remote")
GUEST = "remote-node"  # meta attribute of a resource that provides a node


class _Of(Protocol):
    @property
    def agent_class(self) -> str: ...
    @property
    def provider(self) -> str | None: ...
    @property
    def agent(self) -> str: ...


def is_connection(what: _Of) -> bool:
    """Whether an action is one of a connection to a remote or guest node."""
    return (what.agent_class, what.provider, what.agent) == CONNECTION


def is_connection_element(element: Element) -> bool:
    """Whether the element names the agent of a remote connection. `element`: a `primitive` without a template, a `template` or an
    `lrm_resource`."""
    return (element.get("class"), element.get("provider"), element.get("type")) == CONNECTION


def remote_names(cib: Cib) -> frozenset[str]:
    """Names of the remote and guest nodes that the configuration has. Read once for each state of the configuration."""
    known = cib.derived.get(_KEY)
    if known is None or known[0] != cib.configuration_changes:
        resources = cib.section("resources")
        known = cib.derived[_KEY] = (
            cib.configuration_changes,
            frozenset(names_in(resources) if resources is not None else ()),
        )
    assert isinstance(known[1], frozenset)
    return known[1]


def least_rules(cib: Cib) -> int:
    """Up to which of the log's later rules a member must know them, where there are remote nodes."""
    return BUNDLES if has_nodes(cib) else REMOTE_NODES


def connected_in(resources: Element) -> list[str]:
    """The remote nodes alone: those that a fence device switches off."""
    templates = {each.get("id") for each in resources.iter("template") if is_connection_element(each)}
    primitives = resources.iter("primitive")
    return [
        each.get("id", "") for each in primitives if is_connection_element(each) or each.get("template") in templates
    ]


def remote_nodes(cib: Cib) -> tuple[str, ...]:
    """The names of the remote nodes, without guest nodes, which are services."""
    resources = cib.section("resources")
    return tuple(connected_in(resources)) if resources is not None else ()


def names_in(resources: Element) -> list[str]:
    """The names of remote nodes, guests and the nodes of bundles, each in the order of the document. `resources`: the section, or anything
    above it."""
    found = connected_in(resources)
    pairs = resources.iterfind(".//meta_attributes/nvpair")
    return (
        found
        + [value for pair in pairs if pair.get("name") == GUEST and (value := pair.get("value"))]
        + nodes_in(resources)
    )


def mark_connected(cib: Cib, name: str) -> None:
    """Mark that the connection of a remote node is up; whatever was fenced before is another matter."""
    _mark(cib, name, in_ccm="true", fenced="0")


def mark_away(cib: Cib, name: str, *, is_fenced: bool = False) -> None:
    """Mark that a remote node is not connected. `is_fenced`: it was fenced just now; that holds until it is connected again."""
    _mark(cib, name, in_ccm="false", fenced="1" if is_fenced else None)


def _mark(cib: Cib, name: str, *, in_ccm: str, fenced: str | None) -> None:
    state = made_node_state(cib, name)
    state.set("remote_node", "true")
    state.set("in_ccm", in_ccm)
    if fenced is not None:
        state.set("node_fenced", fenced)


def is_connected(cib: Cib, name: str) -> bool:
    state = find_node_state(cib, name)
    return state is not None and state.get("remote_node") == "true" and state.get("in_ccm") == "true"
