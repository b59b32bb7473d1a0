"""Stores the state of a rolling update of the nodes in the CIB (docs/decisions/0410).

The state is in an internal property set, which clients cannot read or replace. That set also holds two *marks* for the
scheduler. One names the node that is being drained; `standby` is not used for this, because it belongs to the user. The
other names services that should move to an updated node, so that they are tested there.

A client's copy of the CIB lacks that set, so it gets the marks as attributes of `node_state`. A simulation on that copy
then gives the same result as the cluster's scheduler.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import msgspec
from lxml import etree

from quorate.model.encoding.untrusted import decode_json
from quorate.model.update import Updates

from .document import Cib, Element

UPDATE_SET_ID = "quorate-update"
PREFERENCE_NAME = "quorate-update"  # The name of the preference in the scheduler's explanations.
# Usually more than stickiness and preferences, but less than INFINITY, so that mandatory constraints still win.
PREFERENCE_SCORE = 500_000
_DRAINED_MARK, _PREFERRED_MARK = "update-emptied", "update-preferred"
_NO_UPDATES = Updates()


def property_set_xml(updates: Updates | None) -> bytes:
    """Return the XML of the property set for a CIB change. If `updates` is None, return the XML for deleting the set."""
    element = etree.Element("cluster_property_set", id=UPDATE_SET_ID)
    if updates is not None:
        run = updates.run  # The current rolling update, or None.
        preferences = " ".join(f"{service}={node}" for service, node in run.trial_placements) if run is not None else ""
        for name, value in (
            (UPDATE_SET_ID, updates.text),
            (_DRAINED_MARK, run.drained_node if run is not None else ""),
            (_PREFERRED_MARK, preferences),
        ):
            etree.SubElement(element, "nvpair", id=f"{UPDATE_SET_ID}-{name}", name=name, value=value)
    return etree.tostring(element)


def proposed_update_state(xml: bytes | None) -> Updates | None:
    """Return the update state that a CIB change contains, or None. Raises msgspec.MsgspecError."""
    if not xml or UPDATE_SET_ID.encode() not in xml:
        return None
    text = _update_property(etree.fromstring(xml), UPDATE_SET_ID)
    return decode_json(text, Updates) if text else None


def read_update_state(cib: Cib) -> Updates | None:
    """Return the update state in the CIB, or None if a later release wrote it. The result is cached until the
    configuration changes.
    """
    cached = cib.derived_cache.get(UPDATE_SET_ID)
    if cached is None or cached[0] != cib.configuration_changes:
        cached = cib.derived_cache[UPDATE_SET_ID] = (
            cib.configuration_changes,
            _decode_updates(_update_property(cib.section("crm_config"), UPDATE_SET_ID)),
        )
    assert cached[1] is None or isinstance(cached[1], Updates)
    return cached[1]


def _decode_updates(text: str) -> Updates | None:
    try:
        return decode_json(text, Updates) if text else _NO_UPDATES
    except msgspec.MsgspecError:
        return None


def _update_property(options: Element | None, name: str) -> str:
    for pair_set in options.iterchildren("cluster_property_set") if options is not None else ():
        if pair_set.get("id") == UPDATE_SET_ID:
            return next((pair.get("value", "") for pair in pair_set if pair.get("name") == name), "")
    return ""


def drained_node(root: Element) -> str:
    """Return the node that must not run services, or "". `root` may be that of the cluster's own document or of a
    client's copy.
    """
    marked_nodes = (state.get("uname", "") for state in root.iterfind(f"status/node_state[@{_DRAINED_MARK}]"))
    return _update_property(root.find("configuration/crm_config"), _DRAINED_MARK) or next(marked_nodes, "")


def preferred_nodes(root: Element) -> list[tuple[str, str]]:
    """Return (service, node) for each node that an update prefers for a service. `root` is as for `drained_node`."""
    from_set = [
        pair.partition("=")[::2]
        for pair in _update_property(root.find("configuration/crm_config"), _PREFERRED_MARK).split()
    ]
    states = root.iterfind(f"status/node_state[@{_PREFERRED_MARK}]")
    return from_set or [
        (service, state.get("uname", "")) for state in states for service in state.get(_PREFERRED_MARK, "").split()
    ]


@contextmanager
def with_update_marks(cib: Cib) -> Iterator[None]:
    """Put the marks of an update on the `node_state` of their nodes for the duration of the block."""
    options = cib.section("crm_config")
    if not _update_property(options, _DRAINED_MARK) and not _update_property(options, _PREFERRED_MARK):
        yield
        return
    node, pairs = drained_node(cib.root), preferred_nodes(cib.root)
    for state in cib.status.iterchildren("node_state"):
        if node and state.get("uname") == node:
            state.set(_DRAINED_MARK, "true")
        if services := " ".join(service for service, name in pairs if name == state.get("uname")):
            state.set(_PREFERRED_MARK, services)
    try:
        yield
    finally:
        for state in cib.status.iterchildren("node_state"):
            state.attrib.pop(_DRAINED_MARK, "")
            state.attrib.pop(_PREFERRED_MARK, "")
