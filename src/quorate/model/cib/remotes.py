"""Remote and guest nodes in the CIB: their names in the configuration, and their node_state.

Source: Pacemaker Remote; status sections of Pacemaker's clusters: `remote_node`, `in_ccm`, `node_fenced`.
"""

from __future__ import annotations

from typing import Protocol

from .bundles import all_guest_nodes
from .document import Cib, Element, element_xpath
from .resolved import Resolver
from .status import ensure_node_state, find_node_state

CONNECTION_AGENT = ("ocf", "pacemaker", "remote")
GUEST = "remote-node"  # The meta attribute of a resource that provides a guest node.

# These queries leave out the ordinary resources, of which there may be thousands.
_possible_connections = element_xpath(".//primitive[@type='remote' or @template]")
_guest_pairs = element_xpath(f".//meta_attributes/nvpair[@name='{GUEST}']")


class _HasAgent(Protocol):
    """An action request or result, which names its agent."""

    @property
    def agent_class(self) -> str: ...
    @property
    def provider(self) -> str | None: ...
    @property
    def agent(self) -> str: ...


def is_connection(action: _HasAgent) -> bool:
    """Return whether an action belongs to a connection to a remote or guest node."""
    return (action.agent_class, action.provider, action.agent) == CONNECTION_AGENT


def is_connection_element(element: Element) -> bool:
    """Return whether an `lrm_resource` is the history of a remote connection."""
    return (element.get("class"), element.get("provider"), element.get("type")) == CONNECTION_AGENT


def remote_names(cib: Cib) -> frozenset[str]:
    """Return the names of the configured remote and guest nodes. The result is cached until the resources change."""
    return cib.derived(_read_remote_names, "resources")


def _read_remote_names(cib: Cib) -> frozenset[str]:
    resources = cib.section("resources")
    return frozenset(remote_and_guest_names(resources) if resources is not None else ())


def remote_nodes_in(resources: Element) -> list[str]:
    """Return the remote nodes in a resources section. Unlike guest nodes, a fence device can power these off."""
    candidates = map(Resolver(resources).resource, _possible_connections(resources))
    return [primitive.id for primitive in candidates if primitive.is_remote_connection]


def remote_nodes(cib: Cib) -> tuple[str, ...]:
    """Return the names of the remote nodes. Guest nodes, which are resources, are not included."""
    resources = cib.section("resources")
    return tuple(remote_nodes_in(resources)) if resources is not None else ()


def remote_and_guest_names(resources: Element) -> list[str]:
    """Return the names of the remote nodes, guest nodes and bundle nodes, each group in document order.

    `resources` is the resources section or any ancestor.
    """
    remotes = remote_nodes_in(resources)
    return (
        remotes
        + [value for pair in _guest_pairs(resources) if (value := pair.get("value"))]
        + all_guest_nodes(resources)
    )


def mark_connected(cib: Cib, name: str) -> None:
    """Mark a remote node as connected, and clear the mark of any earlier fencing."""
    _set_remote_state(cib, name, in_ccm="true", fenced="0")


def mark_disconnected(cib: Cib, name: str, *, is_fenced: bool = False) -> None:
    """Mark a remote node as not connected. `is_fenced` says that it has just been fenced, which stays marked until it
    reconnects.
    """
    _set_remote_state(cib, name, in_ccm="false", fenced="1" if is_fenced else None)


def clear_fenced_mark(cib: Cib, name: str) -> None:
    """Record that a fenced remote node is no longer known to be off."""
    _set_remote_state(cib, name, in_ccm="false", fenced="0")


def _set_remote_state(cib: Cib, name: str, *, in_ccm: str, fenced: str | None) -> None:
    state = ensure_node_state(cib, name)
    state.set("remote_node", "true")
    state.set("in_ccm", in_ccm)
    if fenced is not None:
        state.set("node_fenced", fenced)


def is_connected(cib: Cib, name: str) -> bool:
    state = find_node_state(cib, name)
    return state is not None and state.get("remote_node") == "true" and state.get("in_ccm") == "true"
