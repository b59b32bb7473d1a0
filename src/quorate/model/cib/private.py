"""Private attributes of nodes (`attrd_updater --private`): all members hold them with the node's state, and nobody sees them there.

They live and end like transient attributes. Whoever reads or changes the configuration or the status gets the document without them
(`private_aside`), and so does the scheduler. An attribute is private on all nodes or on none: who sets it first decides.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from lxml import etree

from quorate.model.posix import PatternError, compiled

from . import status
from .document import Cib, Element, detach


def known_attribute(cib: Cib, node: str, name: str, set_type: str = "instance_attributes") -> str | None:
    """A node's attribute, private or not."""
    pair = _pair(cib, node, name)
    return status.get_attribute(cib, node, name, set_type) if pair is None else pair.get("value")


def is_private(cib: Cib, name: str) -> bool:
    """Whether an attribute is private. One that was deleted counts too: it stays private when it is set again. Asked for each attribute
    that is set: all nodes in one pass."""
    return _is_in(cib, status.PRIVATE, name)


def becomes_private(cib: Cib, name: str) -> bool:
    """Whether `--private` counts for this attribute: it does for a new one."""
    return not any(_is_in(cib, f"transient_attributes/{kind}", name) for kind in status.SET_TYPES)


def _is_in(cib: Cib, part: str, name: str) -> bool:
    text = status.xml_text(name)
    return any(pair.get("name") == text for pair in cib.status.iterfind(f"node_state/{part}/nvpair"))


def set_private(cib: Cib, node: str, name: str, value: str | None) -> bool:
    """Set or delete (None). Tells whether the value changed."""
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
    """Delete the node's private attributes whose names match a regular expression anywhere. A malformed one matches nothing."""
    try:
        expression = compiled(pattern)
    except PatternError:
        return False
    state = status.find_node_state(cib, node)
    pairs = state.findall(f"{status.PRIVATE}/nvpair") if state is not None else []
    doomed = [pair for pair in pairs if "value" in pair.attrib and expression.search(pair.get("name", ""))]
    for pair in doomed:
        del pair.attrib["value"]
    return bool(doomed)


@contextmanager
def private_aside(cib: Cib) -> Iterator[None]:
    """The status section as others see it. Back they go to where they were, on the nodes that are still there."""
    own = [(state.get("uname", ""), state.index(part), part) for state in cib.status for part in state.iterchildren(status.PRIVATE)]
    for _, _, part in own:
        detach(part)
    try:
        yield
    finally:
        for part in [part for state in cib.status for part in state.iterchildren(status.PRIVATE)]:
            detach(part)
        for node, place, part in own:
            state = status.find_node_state(cib, node)
            if state is not None:
                state.insert(place, part)


def _pair(cib: Cib, node: str, name: str) -> Element | None:
    state = status.find_node_state(cib, node)
    found = state.iterfind(f"{status.PRIVATE}/nvpair") if state is not None else ()
    return next((pair for pair in found if pair.get("name") == status.xml_text(name)), None)


def _holder(cib: Cib, node: str) -> Element:
    state = status.made_node_state(cib, node)
    found = state.find(status.PRIVATE)
    return etree.SubElement(state, status.PRIVATE) if found is None else found
