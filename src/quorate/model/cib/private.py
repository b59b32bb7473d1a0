"""Private node attributes (`attrd_updater --private`). All cluster members store them in the node's state, but they are
hidden from users.

They have the same lifetime as transient attributes. Clients that read or change the configuration or the status get the
document without them (`without_private`), and so does the scheduler.

An attribute is private on all members or on none; the member that sets it first decides. A remote node follows the
members, and decides about other names for itself alone (`set_attribute`). Before version `MEMBERS_PRIVACY` of the
replicated log's rules, the first node of any kind decided for all (`is_private`, `can_become_private`).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from lxml import etree

from quorate.model.posix import PatternError, compile_pattern

from . import status
from .document import Cib, Element, detach
from .remotes import remote_names

# The private attributes that quorate itself uses.
OWN_NAMES = frozenset(
    (
        "#disabled-parts",
        "#faulty-links",
        "#left-running",
        "#link-faults",
        "#reload",
        "#scheduler-fails",
        "#signs-of-life",
        "#store",
        "#store-fault",
        "#store-shown",
        "#usage",
        "quorate-update",
    )
)
# Marks a member's nvpair that is private because a member requested it. Earlier releases did not record who had
# requested it.
_REQUESTED_BY_MEMBER = "chosen"
_PUBLIC = tuple(f"transient_attributes/{kind}" for kind in status.SET_TYPES)


def known_attribute(cib: Cib, node: str, name: str, set_type: str = "instance_attributes") -> str | None:
    """Return the value of a node's attribute, whether it is private or not."""
    pair = _pair(cib, node, name)
    return status.get_attribute(cib, node, name, set_type) if pair is None else pair.get("value")


def is_private(cib: Cib, name: str) -> bool:
    """Return whether an attribute is private. A deleted one counts too, because it stays private when it is set again.

    This is called for every attribute that is set, so it checks all nodes in one pass.
    """
    return _is_in(cib, status.PRIVATE, name)


def becomes_private(cib: Cib, name: str) -> bool:
    """Return whether `--private` takes effect for this attribute, which it does only for a new one."""
    return not any(_is_in(cib, part, name) for part in _PUBLIC)


def _is_in(cib: Cib, part: str, name: str) -> bool:
    text = status.xml_text(name)
    return any(pair.get("name") == text for pair in cib.status.iterfind(f"node_state/{part}/nvpair"))


def is_private_on(cib: Cib, node: str, name: str) -> bool:
    """Return whether an attribute is private on this node."""
    return _pair(cib, node, name) is not None or bool(_pairs_of_members(cib, (status.PRIVATE,), name))


def set_attribute(
    cib: Cib, node: str, name: str, value: str | None, set_type: str, set_id: str | None, *, asks_private: bool
) -> bool:
    """Set an attribute, or delete it if `value` is None, as private or public by the rule `MEMBERS_PRIVACY`. Return
    whether anything changed.
    """
    is_remote = _is_remote(cib, status.find_node_state(cib, node), node)
    hidden = _pairs_of_members(cib, (status.PRIVATE,), name)
    changed = False
    if hidden and not (
        is_remote or asks_private or name in OWN_NAMES or any(pair.get(_REQUESTED_BY_MEMBER) for pair in hidden)
    ):
        # An earlier release may have hidden it at a remote node's request.
        changed, hidden = _publish(cib, hidden), []
    stays_private = bool(hidden) or (is_remote and _pair(cib, node, name) is not None)
    if not stays_private and not (asks_private and (name in OWN_NAMES or not _pairs_of_members(cib, _PUBLIC, name))):
        return status.set_attribute(cib, node, name, value, set_type, set_id) or changed
    changed = set_private(cib, node, name, value) | status.set_attribute(cib, node, name, None, set_type)
    if (
        asks_private
        and not is_remote
        and (pair := _pair(cib, node, name)) is not None
        and not pair.get(_REQUESTED_BY_MEMBER)
    ):
        pair.set(_REQUESTED_BY_MEMBER, "true")
        changed = True
    return changed


def publish_hidden_by_remotes(cib: Cib) -> None:
    """Make the members' attributes public again that an earlier release may have hidden at a remote node's request."""
    remotes = [
        state for state in cib.status.iterchildren("node_state") if _is_remote(cib, state, state.get("uname", ""))
    ]
    names = {
        pair.get("name", "") for state in remotes for pair in state.iterfind(f"{status.PRIVATE}/nvpair")
    } - OWN_NAMES
    hidden: dict[str, list[Element]] = {}
    for state in _states_of_members(cib) if names else ():
        for pair in state.iterfind(f"{status.PRIVATE}/nvpair"):
            hidden.setdefault(pair.get("name", ""), []).append(pair)
    for name in sorted(names & hidden.keys()):
        if not any(pair.get(_REQUESTED_BY_MEMBER) for pair in hidden[name]):
            _publish(cib, hidden[name])


def _publish(cib: Cib, pairs: list[Element]) -> bool:
    for pair in pairs:
        node = next(pair.iterancestors("node_state")).get("uname", "")
        detach(pair)
        status.set_attribute(cib, node, pair.get("name", ""), pair.get("value"))
    return bool(pairs)


def _is_remote(cib: Cib, state: Element | None, node: str) -> bool:
    return (state is not None and state.get("remote_node") == "true") or node in remote_names(cib)


def _states_of_members(cib: Cib) -> list[Element]:
    return [
        state for state in cib.status.iterchildren("node_state") if not _is_remote(cib, state, state.get("uname", ""))
    ]


def _pairs_of_members(cib: Cib, parts: tuple[str, ...], name: str) -> list[Element]:
    text = status.xml_text(name)
    pairs = (pair for state in _states_of_members(cib) for part in parts for pair in state.iterfind(f"{part}/nvpair"))
    return [pair for pair in pairs if pair.get("name") == text]


def set_private(cib: Cib, node: str, name: str, value: str | None) -> bool:
    """Set a private attribute, or delete it if `value` is None. Return whether the value changed."""
    pair, text = _pair(cib, node, name), None if value is None else status.xml_text(value)
    if pair is None:
        if text is None:
            return False
        pair = etree.SubElement(_holder(cib, node), "nvpair", name=status.xml_text(name))
    if pair.get("value") == text:
        return False
    if text is None:
        del pair.attrib["value"]
    else:
        pair.set("value", text)
    return True


def delete_private(cib: Cib, node: str, pattern: str) -> bool:
    """Delete the node's private attributes whose names match a regular expression anywhere. A malformed expression
    matches nothing.
    """
    try:
        expression = compile_pattern(pattern)
    except PatternError:
        return False
    state = status.find_node_state(cib, node)
    pairs = state.findall(f"{status.PRIVATE}/nvpair") if state is not None else []
    matching = [pair for pair in pairs if "value" in pair.attrib and expression.search(pair.get("name", ""))]
    for pair in matching:
        del pair.attrib["value"]
    return bool(matching)


@contextmanager
def without_private(cib: Cib) -> Iterator[None]:
    """Hide the private attributes for the duration of the block. Afterwards they are restored on the nodes that still
    exist.
    """
    hidden_parts = [
        (state.get("uname", ""), state.index(part), part)
        for state in cib.status
        for part in state.iterchildren(status.PRIVATE)
    ]
    for _, _, part in hidden_parts:
        detach(part)
    try:
        yield
    finally:
        for part in [part for state in cib.status for part in state.iterchildren(status.PRIVATE)]:
            detach(part)
        for node, position, part in hidden_parts:
            state = status.find_node_state(cib, node)
            if state is not None:
                state.insert(position, part)


def _pair(cib: Cib, node: str, name: str) -> Element | None:
    state = status.find_node_state(cib, node)
    pairs = state.iterfind(f"{status.PRIVATE}/nvpair") if state is not None else ()
    return next((pair for pair in pairs if pair.get("name") == status.xml_text(name)), None)


def _holder(cib: Cib, node: str) -> Element:
    state = status.ensure_node_state(cib, node)
    holder = state.find(status.PRIVATE)
    return etree.SubElement(state, status.PRIVATE) if holder is None else holder
