"""Read and write the `node_state` elements: membership, and all that a node has reported."""

from __future__ import annotations

from lxml import etree

from ..document import Cib, Element, parse_fragment
from .elements import compile_query, set_if_changed

PRIVATE_SET_TAG = "private_attributes"  # See the module `private`.
# The children of a node_state that hold the node's history and attributes.
_NODE_REPORTED_TAGS = ("lrm", "transient_attributes", PRIVATE_SET_TAG)
_configured_node = compile_query("configuration/nodes/node[@uname=$name]")


def find_node_state(cib: Cib, name: str) -> Element | None:
    for state in cib.status.iterchildren("node_state"):
        if state.get("uname") == name:
            return state
    return None


def node_names(cib: Cib) -> list[str]:
    """Return the nodes in the status section, in document order."""
    return [name for state in cib.status.iterchildren("node_state") if (name := state.get("uname"))]


def set_node_state(
    cib: Cib,
    name: str,
    id: str | None = None,
    *,
    in_ccm: bool | None = None,
    crmd: str | None = None,
    join: str | None = None,
    expected: str | None = None,
    origin: str | None = None,
) -> bool:
    """Create or change a node's state. None leaves an attribute unchanged.

    As in Pacemaker 2.1.5, `crmd` is online or offline, `join` is member, down or pending, and `expected` is member or
    down.
    """
    state, changed = _get_or_create_node_state(cib, name, id)
    new_values = (
        ("in_ccm", None if in_ccm is None else ("true" if in_ccm else "false")),
        ("crmd", crmd),
        ("crm-debug-origin", origin),
        ("join", join),
        ("expected", expected),
    )
    for attribute, value in new_values:
        changed |= set_if_changed(state, attribute, value)
    return changed


def erase_node_history_and_attributes(cib: Cib, name: str) -> bool:
    """Remove a node's history and transient attributes, because it was fenced, has left, or has rebooted."""
    state = find_node_state(cib, name)
    if state is None:
        return False
    parts = [part for tag in _NODE_REPORTED_TAGS for part in state.findall(tag)]
    for part in parts:
        state.remove(part)
    return bool(parts)


def replace_node_state(cib: Cib, element: Element | bytes) -> bool:
    """Replace a node's history and transient attributes with those in `element`, its node_state. Its membership state
    is unchanged.

    Raises CibError or ValueError if `element` is not a node_state.
    """
    source = parse_fragment(element) if isinstance(element, bytes) else element
    name = source.get("uname")
    if source.tag != "node_state" or not name:
        raise ValueError(f"<{source.tag}> is not a node_state with a uname")
    state, changed = _get_or_create_node_state(cib, name, source.get("id"))
    old_xml = [etree.tostring(part) for part in _history_and_attributes(state)]
    if not changed and old_xml == [etree.tostring(part) for part in _history_and_attributes(source)]:
        return False
    for part in _history_and_attributes(state):
        state.remove(part)
    for part in _history_and_attributes(source):
        state.append(parse_fragment(etree.tostring(part)))
    return True


def node_state_bytes(cib: Cib, name: str) -> bytes | None:
    """Return a node's node_state as XML, or None if there is none. It is sent to the peers after a membership
    change.
    """
    state = find_node_state(cib, name)
    return None if state is None else etree.tostring(state)


def _history_and_attributes(state: Element) -> list[Element]:
    return [part for part in state if part.tag in _NODE_REPORTED_TAGS]


def ensure_node_state(cib: Cib, name: str) -> Element:
    return _get_or_create_node_state(cib, name)[0]


def _get_or_create_node_state(cib: Cib, name: str, id: str | None = None) -> tuple[Element, bool]:
    """Return a node's node_state, creating it if necessary, and whether that changed anything."""
    state = find_node_state(cib, name)
    if state is not None:
        if id is not None and state.get("id") != id:
            state.set("id", id)
            return state, True
        return state, False
    state = etree.SubElement(cib.status, "node_state")
    state.set("id", id or _configured_id(cib, name))
    state.set("uname", name)
    return state, True


def _configured_id(cib: Cib, name: str) -> str:
    """Return a node's ID. That of a cluster node is in the configuration, and that of a remote node is its name."""
    nodes = _configured_node(cib.root, name=name)
    return (nodes[0].get("id") if nodes else None) or name
