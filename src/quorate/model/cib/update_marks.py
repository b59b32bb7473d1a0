"""The state of a rolling update in the CIB, and its marks for the scheduler (docs/decisions/0410).

The state is in an internal property set, which clients cannot read or replace (`core/replication/guard`).
The same set holds the marks: the node that is being drained, and the services that prefer an updated node. Clients that
read the CIB find the same marks on each `node_state`, so that their scheduler decides as the cluster's does. The marks
are separate from `standby`, which belongs to the user.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import msgspec
from lxml import etree

from quorate.model.untrusted import decode_json
from quorate.model.update import Updates

from .document import Cib, Element

SET = "quorate-update"
PREFERENCE_NAME = "quorate-update"  # The name of the preference in the scheduler's explanations.
# Usually more than stickiness and preferences, but less than INFINITY, so that mandatory constraints still win.
SCORE = 500_000
_EMPTIED, _PREFERRED = "update-emptied", "update-preferred"
_NOTHING = Updates()


def property_set_xml(updates: Updates | None) -> bytes:
    """Return the XML of the property set for a CIB change. If `updates` is None, return the XML for deleting the set."""
    element = etree.Element("cluster_property_set", id=SET)
    if updates is not None:
        run = updates.run
        preferred = " ".join(f"{service}={node}" for service, node in run.trial_placements) if run is not None else ""
        for name, value in (
            (SET, updates.text),
            (_EMPTIED, run.emptied if run is not None else ""),
            (_PREFERRED, preferred),
        ):
            etree.SubElement(element, "nvpair", id=f"{SET}-{name}", name=name, value=value)
    return etree.tostring(element)


def proposed_updates(xml: bytes | None) -> Updates | None:
    """Return the update state that a CIB change contains, or None. Raises msgspec.MsgspecError."""
    if not xml or SET.encode() not in xml:
        return None
    text = _value(etree.fromstring(xml), SET)
    return decode_json(text, Updates) if text else None


def updates_in(cib: Cib) -> Updates | None:
    """Return the update state in the CIB, or None if a later release wrote it. The result is cached until the
    configuration changes.
    """
    cached = cib.derived.get(SET)
    if cached is None or cached[0] != cib.configuration_changes:
        cached = cib.derived[SET] = (cib.configuration_changes, _read(_value(cib.section("crm_config"), SET)))
    assert cached[1] is None or isinstance(cached[1], Updates)
    return cached[1]


def _read(text: str) -> Updates | None:
    try:
        return decode_json(text, Updates) if text else _NOTHING
    except msgspec.MsgspecError:
        return None


def _value(options: Element | None, name: str) -> str:
    for pair_set in options.iterchildren("cluster_property_set") if options is not None else ():
        if pair_set.get("id") == SET:
            return next((pair.get("value", "") for pair in pair_set if pair.get("name") == name), "")
    return ""


def drained_node(root: Element) -> str:
    """Return the node that must not run services, or "". `root` may be that of the cluster's own document or of a
    client's copy.
    """
    marked_nodes = (state.get("uname", "") for state in root.iterfind(f"status/node_state[@{_EMPTIED}]"))
    return _value(root.find("configuration/crm_config"), _EMPTIED) or next(marked_nodes, "")


def preferred_nodes(root: Element) -> list[tuple[str, str]]:
    """Return (service, node) for each node that an update prefers for a service, from either kind of document."""
    from_set = [pair.partition("=")[::2] for pair in _value(root.find("configuration/crm_config"), _PREFERRED).split()]
    states = root.iterfind(f"status/node_state[@{_PREFERRED}]")
    return from_set or [
        (service, state.get("uname", "")) for state in states for service in state.get(_PREFERRED, "").split()
    ]


@contextmanager
def with_update_marks(cib: Cib) -> Iterator[None]:
    """Put the marks of an update on the `node_state` of their nodes for the duration of the block."""
    options = cib.section("crm_config")
    if not _value(options, _EMPTIED) and not _value(options, _PREFERRED):
        yield
        return
    node, pairs = drained_node(cib.root), preferred_nodes(cib.root)
    for state in cib.status.iterchildren("node_state"):
        if node and state.get("uname") == node:
            state.set(_EMPTIED, "true")
        if services := " ".join(service for service, name in pairs if name == state.get("uname")):
            state.set(_PREFERRED, services)
    try:
        yield
    finally:
        for state in cib.status.iterchildren("node_state"):
            state.attrib.pop(_EMPTIED, "")
            state.attrib.pop(_PREFERRED, "")
