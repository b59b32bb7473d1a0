"""Private node attributes (`attrd_updater --private`): stored in the node's state on all members, but hidden from
users.

A *member* is a full cluster node, as opposed to a remote node. Private attributes have the same lifetime as transient
ones. The scheduler, and clients that read or change the CIB, get the document without them
(`without_private_attributes`).

Whether an attribute is private is decided when it is first set. The first member that sets it decides for all members.
If it is private on the members, it is private on remote nodes too. Otherwise each remote node decides for itself.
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
INTERNAL_ATTRIBUTE_NAMES = frozenset(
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
# An XML attribute that marks a member's nvpair as private at the request of a member. Earlier releases did not record
# who had made the request.
_REQUESTED_BY_MEMBER = "chosen"
_PUBLIC_SET_PATHS = tuple(f"transient_attributes/{kind}" for kind in status.SET_TYPES)


def get_any_attribute(cib: Cib, node: str, name: str, set_type: str = "instance_attributes") -> str | None:
    """Return the value of a node's attribute, whether it is private or not."""
    pair = _find_private_pair(cib, node, name)
    return status.get_attribute(cib, node, name, set_type) if pair is None else pair.get("value")


def is_private_on(cib: Cib, node: str, name: str) -> bool:
    """Return whether an attribute is private on this node."""
    return _find_private_pair(cib, node, name) is not None or bool(
        _pairs_of_members(cib, (status.PRIVATE_SET_TAG,), name)
    )


def set_attribute(
    cib: Cib, node: str, name: str, value: str | None, set_type: str, set_id: str | None, *, private_requested: bool
) -> bool:
    """Set an attribute, or delete it if `value` is None. Return whether anything changed.

    The module docstring explains when the attribute becomes private.
    """
    is_remote = _is_remote(cib, status.find_node_state(cib, node), node)
    is_always_private = private_requested and name in INTERNAL_ATTRIBUTE_NAMES  # Every node sets these in each view.
    private_pairs = [] if is_always_private else _pairs_of_members(cib, (status.PRIVATE_SET_TAG,), name)
    changed = False
    if private_pairs and not (
        is_remote
        or private_requested
        or name in INTERNAL_ATTRIBUTE_NAMES
        or any(pair.get(_REQUESTED_BY_MEMBER) for pair in private_pairs)
    ):
        # No member asked for it to be private. An earlier release may have made it private at a remote node's request.
        changed, private_pairs = _make_public(cib, private_pairs), []
    stays_private = bool(private_pairs) or (is_remote and _find_private_pair(cib, node, name) is not None)
    if not stays_private and not (
        private_requested and (name in INTERNAL_ATTRIBUTE_NAMES or not _pairs_of_members(cib, _PUBLIC_SET_PATHS, name))
    ):
        return status.set_attribute(cib, node, name, value, set_type, set_id) or changed
    changed = set_private_attribute(cib, node, name, value) | status.set_attribute(cib, node, name, None, set_type)
    if (
        private_requested
        and not is_remote
        and (pair := _find_private_pair(cib, node, name)) is not None
        and not pair.get(_REQUESTED_BY_MEMBER)
    ):
        pair.set(_REQUESTED_BY_MEMBER, "true")
        changed = True
    return changed


def publish_hidden_by_remotes(cib: Cib) -> None:
    """Repair the effect of the old rules: make members' attributes public if only a remote node wanted them private."""
    remote_states = [
        state for state in cib.status.iterchildren("node_state") if _is_remote(cib, state, state.get("uname", ""))
    ]
    names = {
        pair.get("name", "") for state in remote_states for pair in state.iterfind(f"{status.PRIVATE_SET_TAG}/nvpair")
    } - INTERNAL_ATTRIBUTE_NAMES
    private_pairs: dict[str, list[Element]] = {}
    for state in _states_of_members(cib) if names else ():
        for pair in state.iterfind(f"{status.PRIVATE_SET_TAG}/nvpair"):
            private_pairs.setdefault(pair.get("name", ""), []).append(pair)
    for name in sorted(names & private_pairs.keys()):
        if not any(pair.get(_REQUESTED_BY_MEMBER) for pair in private_pairs[name]):
            _make_public(cib, private_pairs[name])


def _make_public(cib: Cib, pairs: list[Element]) -> bool:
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


def _pairs_of_members(cib: Cib, set_paths: tuple[str, ...], name: str) -> list[Element]:
    text = status.xml_text(name)
    pairs = (
        pair
        for state in _states_of_members(cib)
        for set_path in set_paths
        for pair in state.iterfind(f"{set_path}/nvpair")
    )
    return [pair for pair in pairs if pair.get("name") == text]


def set_private_attribute(cib: Cib, node: str, name: str, value: str | None) -> bool:
    """Set a private attribute, or delete it if `value` is None. Return whether the value changed."""
    pair, text = _find_private_pair(cib, node, name), None if value is None else status.xml_text(value)
    if pair is None:
        if text is None:
            return False
        pair = etree.SubElement(_ensure_private_set(cib, node), "nvpair", name=status.xml_text(name))
    if pair.get("value") == text:
        return False
    if text is None:
        del pair.attrib["value"]
    else:
        pair.set("value", text)
    return True


def delete_private_attributes(cib: Cib, node: str, pattern: str) -> bool:
    """Delete the node's private attributes whose names match a regular expression anywhere. A malformed expression
    matches nothing.
    """
    try:
        expression = compile_pattern(pattern)
    except PatternError:
        return False
    state = status.find_node_state(cib, node)
    pairs = state.findall(f"{status.PRIVATE_SET_TAG}/nvpair") if state is not None else []
    matching_pairs = [pair for pair in pairs if "value" in pair.attrib and expression.search(pair.get("name", ""))]
    for pair in matching_pairs:
        del pair.attrib["value"]
    return bool(matching_pairs)


@contextmanager
def without_private_attributes(cib: Cib) -> Iterator[None]:
    """Hide the private attributes for the duration of the block. Afterwards they are restored on the nodes that still
    exist.
    """
    private_sets = [
        (state.get("uname", ""), state.index(private_set), private_set)
        for state in cib.status
        for private_set in state.iterchildren(status.PRIVATE_SET_TAG)
    ]
    for _, _, private_set in private_sets:
        detach(private_set)
    try:
        yield
    finally:
        for private_set in [
            private_set for state in cib.status for private_set in state.iterchildren(status.PRIVATE_SET_TAG)
        ]:
            detach(private_set)
        for node, position, private_set in private_sets:
            state = status.find_node_state(cib, node)
            if state is not None:
                state.insert(position, private_set)


def _find_private_pair(cib: Cib, node: str, name: str) -> Element | None:
    state = status.find_node_state(cib, node)
    pairs = state.iterfind(f"{status.PRIVATE_SET_TAG}/nvpair") if state is not None else ()
    return next((pair for pair in pairs if pair.get("name") == status.xml_text(name)), None)


def _ensure_private_set(cib: Cib, node: str) -> Element:
    state = status.ensure_node_state(cib, node)
    private_set = state.find(status.PRIVATE_SET_TAG)
    return etree.SubElement(state, status.PRIVATE_SET_TAG) if private_set is None else private_set
