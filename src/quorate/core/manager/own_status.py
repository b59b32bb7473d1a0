"""Carries the tickets and this node's transient attributes over to its next manager, if no other member has them.

Probes rebuild the rest of the status. Without these two, the next plan would stop or demote healthy services. A node that
has peers saves nothing, because they may revoke a ticket while its manager is away.
"""

from __future__ import annotations

import copy

from lxml import etree

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import parse_fragment, status

_FAILURE_PREFIXES = ("fail-count-", "last-failure-")  # Without their failed operations, these would never expire.


def is_only_member(state: ReplicatedState, node: str) -> bool:
    return not any(name != node and record.presence is Presence.ONLINE for name, record in state.nodes.items())


def encode_own_status(state: ReplicatedState, node: str) -> bytes:
    """Return the XML for `restore_own_status`, or nothing if there is nothing to save."""
    if not is_only_member(state, node):
        return b""
    root = etree.Element("status")
    root.extend(copy.deepcopy(tickets) for tickets in state.cib.status.iterchildren("tickets"))
    for set_type in status.SET_TYPES:
        for name, value in status.transient_attributes(state.cib, node, set_type).items():
            if not name.startswith(_FAILURE_PREFIXES):
                etree.SubElement(root, "nvpair", name=name, value=value, set=set_type)
    return etree.tostring(root) if len(root) else b""


def restore_own_status(state: ReplicatedState, node: str, boot_id: str, xml: bytes) -> None:
    root = parse_fragment(xml)
    state.cib.status.extend(root.findall("tickets"))
    for pair in root.iterchildren("nvpair"):
        status.set_attribute(state.cib, node, pair.get("name", ""), pair.get("value"), pair.get("set", ""))
    state.cib.invalidate_caches()
    state.record(node).boot_id = boot_id  # The first view would erase the attributes of another boot.
