# Derived from Pacemaker: lib/pengine/unpack.c, pe_actions.c.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Parses operation history entries (lrm_rsc_op), sorts them by when they happened, and finds the resource that they
belong to.
"""

from __future__ import annotations

import functools
from collections.abc import Iterable
from typing import TYPE_CHECKING

from lxml import etree

from quorate.model.return_codes import OCF_UNKNOWN
from quorate.model.values import INFINITY

from ..working_set import Node, NodeKind, Operation, Requires, Resource, ResourceVariant, WorkingSet
from . import nodes
from .activity import require_removed_resource_probe
from .failcounts import parse_score_integer, strip_instance_number
from .nodes import is_quorate_cib
from .options import ms_to_seconds
from .resources import create_clone_instance, unpack_resource

if TYPE_CHECKING:
    from lxml import etree


RC_MAX = 255
_RC_UNKNOWN_TEXT = str(OCF_UNKNOWN)
_cached_integer = functools.lru_cache(256)(
    parse_score_integer
)  # Thousands of entries have the same few intervals, results and states.


def parse_transition_key(text: str | None) -> tuple[int, int, int, str] | None:
    """Return (action id, transition id, target rc, uuid), or None if the key is missing or malformed."""
    if text is None:
        return None
    parts = text.split(":", 3)
    if len(parts) != 4:
        return None
    try:
        return int(parts[0]), int(parts[1]), int(parts[2]), parts[3]
    except ValueError:
        return None


def parse_operation(element: etree._Element, node: Node, history_id: str) -> Operation | None:
    """Return the `Operation` for an lrm_rsc_op element, or None if the element is unusable."""
    get = element.get
    task = get("operation")
    identifier = get("id")
    if task is None or identifier is None:
        return None
    last_change_text = get("last-rc-change")
    transition = parse_transition_key(get("transition-key"))
    target_rc = transition[2] if transition is not None else -1
    return Operation(
        identifier,
        get("operation_key") or identifier,
        task,
        _cached_integer(get("interval") or "0"),
        parse_score_integer(get("call-id") or "0"),
        _cached_integer(get("rc-code") or _RC_UNKNOWN_TEXT),
        _cached_integer(get("op-status") or "0"),
        node,
        history_id,
        element,
        target_rc,
        target_rc,
        get("exit-reason") or "",
        parse_score_integer(last_change_text) if last_change_text is not None else None,
    )


def is_probe(op: Operation) -> bool:
    return op.task == "monitor" and op.interval_ms == 0


def compare_operations(a: Operation, b: Operation, same_node: bool = True) -> int:
    """Return -1 if `a` happened before `b`, 1 if it happened after, and 0 if the order is unknown."""
    if a.id == b.id and a.node is b.node:
        return 0
    if not same_node and a.last_change is not None and b.last_change is not None:
        if a.last_change != b.last_change:
            return -1 if a.last_change < b.last_change else 1
    if a.call_id == -1 and b.call_id == -1:
        return 0
    if a.call_id >= 0 and a.call_id < b.call_id:
        return -1
    if b.call_id >= 0 and a.call_id > b.call_id:
        return 1
    if b.call_id >= 0 and a.call_id == b.call_id:
        time_a = a.last_change if a.last_change is not None else -1
        time_b = b.last_change if b.last_change is not None else -1
        if time_a >= 0 and time_a < time_b:
            return -1
        if time_b >= 0 and time_a > time_b:
            return 1
        return 0
    key_a, key_b = _transition_key(a), _transition_key(b)
    if key_a is None or key_b is None:
        return 0
    if key_a[3] != key_b[3] or key_a[1] == key_b[1]:
        if b.call_id == -1:
            return -1
        if a.call_id == -1:
            return 1
        return 0
    if (key_a[1] >= 0 and key_a[1] < key_b[1]) or key_b[1] == -1:
        return -1
    if (key_b[1] >= 0 and key_a[1] > key_b[1]) or key_a[1] == -1:
        return 1
    return 0


def _transition_key(op: Operation) -> tuple[int, int, int, str] | None:
    text = op.xml.get("transition-magic")
    if text is None:
        return parse_transition_key(op.xml.get("transition-key"))
    _, _, key = text.partition(";")
    return parse_transition_key(key)


_operation_sort_key = functools.cmp_to_key(compare_operations)


def sorted_by_time(operations: list[Operation]) -> list[Operation]:
    """Return the operations sorted by when they happened. Of two simultaneous ones, the later entry in the list comes
    first.
    """
    return operations if len(operations) < 2 else sorted(reversed(operations), key=_operation_sort_key)


def last_start_and_stop_positions(entries: Iterable[etree._Element]) -> tuple[int, int]:
    """Return the positions, in the sorted entries, of the resource's last start and last stop, or -1 where there is
    none.

    If no start is recorded, a promotion, a demotion or a monitor that found the resource running stands in for it.
    """
    start = stop = start_implied_by_monitor = start_implied_by_role_change = -1
    for position, op in enumerate(entries):
        task = op.get("operation")
        if task == "stop" and op.get("op-status") == "0":
            stop = position
        elif task in ("start", "migrate_from"):
            start = position
        elif start_implied_by_monitor <= stop and task == "monitor":
            if op.get("rc-code") in ("0", "8"):
                start_implied_by_monitor = position
        elif task in ("promote", "demote"):
            start_implied_by_role_change = position
    if start == -1:
        start = start_implied_by_role_change if start_implied_by_role_change != -1 else start_implied_by_monitor
    return start, stop


def is_masked_probe(op: Operation) -> bool:
    """Return whether a probe reports that the resource cannot run on the node, which does not count as a failure."""
    if not is_probe(op):
        return False
    rc = op.xml.get("rc-code")
    return rc in ("2", "5") or op.xml.get("op-status") == "7"


# The functions below match an `lrm_resource` history to a resource by name. For an anonymous clone, they choose one of
# its instances. A history without a match belongs to an orphan, a resource that is no longer configured.


def primitive_by_name(ws: WorkingSet, identifier: str) -> Resource | None:
    """Return the primitive with this name. For an anonymous clone, return the first instance, which represents all."""
    rsc = ws.resource_by_id.get(identifier)
    if rsc is not None:
        return rsc if rsc.kind is ResourceVariant.PRIMITIVE else None
    for base in dict.fromkeys((identifier, strip_instance_number(identifier))):
        first_instance = ws.resource_by_id.get(f"{base}:0")
        if (
            first_instance is not None
            and not first_instance.unique
            and first_instance.kind is ResourceVariant.PRIMITIVE
        ):
            return first_instance
    return None


def find_resource_for_history(ws: WorkingSet, node: Node, identifier: str) -> Resource | None:
    """Return the configured resource that a node's history of this name belongs to, and set its `history_id`."""
    rsc = primitive_by_name(ws, identifier)
    if rsc is not None and rsc.removed and node.is_bundle_node and is_quorate_cib(ws):
        rsc = ws.resource_by_id.get(f"{identifier}:0", rsc)  # The orphan of a deleted replica has taken the name.
    top_rsc = rsc.top if rsc is not None else None
    if top_rsc is not None and top_rsc.kind is ResourceVariant.CLONE and not top_rsc.unique:
        assert rsc is not None
        if rsc.is_bundled:
            bundle = rsc.top_with_bundle
            rsc = None
            assert bundle.bundle is not None
            for replica in bundle.bundle.replicas:
                if replica.node is node:
                    rsc = replica.child
        else:
            rsc = _anonymous_instance(ws, node, top_rsc, strip_instance_number(identifier))
    if rsc is not None and identifier != rsc.id and identifier != rsc.history_id:
        rsc.history_id = identifier
    return rsc


def find_member(instance: Resource, base_id: str) -> Resource | None:
    """Return the primitive in `instance` whose configured id is `base_id`."""
    if instance.kind is ResourceVariant.PRIMITIVE:
        return instance if strip_instance_number(instance.id) == base_id else None
    for child in instance.children:
        member = find_member(child, base_id)
        if member is not None:
            return member
    return None


def _locations(rsc: Resource) -> list[Node]:
    """Return the nodes where an instance is active or about to be."""
    if rsc.kind is ResourceVariant.PRIMITIVE:
        locations = list(rsc.running_on)
        if rsc.pending_node is not None and rsc.pending_node not in locations:
            locations.append(rsc.pending_node)
        return locations
    locations = []
    for child in rsc.children:
        for node in _locations(child):
            if node not in locations:
                locations.append(node)
    return locations


def _anonymous_instance(ws: WorkingSet, node: Node, clone: Resource, base_id: str) -> Resource | None:
    """Return the member of the anonymous clone instance to which the node's history is assigned. Create an instance if
    none is free.
    """
    member = _free_instance(ws, node, clone, base_id)
    if (
        member is not None
        and member.requires < Requires.FENCING
        and (not node.online or node.unclean)
        and not node.is_guest
        and not _runs_on_every_node(ws, clone)
    ):
        member = None
    if member is None:
        instance = create_clone_instance(ws, clone)
        if instance is not None:
            member = find_member(instance, base_id)
    return member


def _free_instance(ws: WorkingSet, node: Node, clone: Resource, base_id: str) -> Resource | None:
    """Choose the clone instance that gets the node's history, and return its primitive `base_id`. Return None if no
    instance is free.

    If an instance is already on the node, only that one is considered, and it is free unless the primitive is active.
    Otherwise the first inactive instance is used.
    """
    instance_on_node = ws.stage_cache.setdefault("instance_on", {}).get((clone.index, node.index))
    if instance_on_node is not None:
        member = find_member(instance_on_node, base_id)
        return None if member is None or member.running_on else member
    inactive_member: Resource | None = None
    for child in clone.children:
        locations = _locations(child)
        if locations and locations[0] is node and (member := find_member(child, base_id)) is not None:
            return None if member.running_on else member
        if not locations and inactive_member is None and not child.blocked:
            inactive_member = find_member(child, base_id)
    return inactive_member


def _runs_on_every_node(ws: WorkingSet, clone: Resource) -> bool:
    assert clone.clone is not None
    return not clone.unique and clone.clone.clone_max == len(ws.nodes)


def create_removed_resource(ws: WorkingSet, element: etree._Element) -> Resource | None:
    """Create an orphan: a resource that only exists in the history."""
    primitive = etree.Element("primitive")
    for name in ("id", "class", "provider", "type"):
        value = element.get(name)
        if value is not None:
            primitive.set(name, value)
    identifier = str(element.get("id"))
    rsc = unpack_resource(ws, primitive, None, None, True)
    if rsc is None:
        return None
    if rsc.is_remote_connection and identifier in ws.node_by_name:
        remote_node = ws.node_by_name[identifier]
        if remote_node.remote_resource is None:
            remote_node.remote_resource = rsc
    elif rsc.is_remote_connection:
        remote_node = nodes.add_node(ws, identifier, identifier, NodeKind.REMOTE)
        remote_node.configured = False
        remote_node.remote_resource = rsc
        remote_node.shutdown = True
        ws.have_remote_nodes = True
    if element.get("container") is not None:
        rsc.removed_filler = True
    rsc.removed = True
    if not ws.stop_removed_resources:
        rsc.managed = False
    else:
        for target in ws.nodes:
            rsc.allowed_node_scores[target.index] = -INFINITY
    return rsc


def request_removed_probe(ws: WorkingSet, node: Node, element: etree._Element) -> None:
    """Request a probe for a removed resource on a node where it may be running and nothing else is known.

    Configured resources are probed anyway. A removed one is probed with the agent that its history records.
    """
    rsc = primitive_by_name(ws, str(element.get("id"))) or create_removed_resource(ws, element)
    if rsc is not None and rsc.removed:
        require_removed_resource_probe(ws, rsc, node)


def apply_shutdown_lock(ws: WorkingSet, rsc: Resource, node: Node, lock_time: int) -> None:
    """Lock the resource to the node that was shut down, or record that the lock has expired."""
    expires_at = lock_time + ms_to_seconds(ws.shutdown_lock_ms) + 1
    if ws.shutdown_lock_ms > 0 and ws.now >= expires_at:
        ws.stage_cache.setdefault("expired_locks", []).append((rsc, node))
        return
    if ws.shutdown_lock_ms > 0:
        ws.request_recheck(expires_at)
    rsc.lock_node = node
    rsc.lock_time = lock_time
