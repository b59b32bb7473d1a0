# Derived in part from Pacemaker: lib/pengine/unpack.c.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Unpacks the status section: tickets, node states, and then each node's history in dependency order.

This determines whether a node is online, offline or unclean. The state of a remote or guest node follows from its
connection, so its history is unpacked after that of the connection's host.

Some offline nodes are assumed to keep running their resources. Their indexes are collected in `ws.stage_cache`:
"holding" has the nodes that left the cluster with resources running, and "awaited" has those of them that may be about
to return. "waited_for" has the nodes from which not even a harmless service fails over.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.cib import update_marks
from quorate.model.cib.holdings import HOLDING_ATTRIBUTE, RETURN_AWAITED_ATTRIBUTE
from quorate.model.cib.overlap import POSTPONED_ATTRIBUTE
from quorate.model.sentences import say
from quorate.model.values import boolean, is_true, parse_digits, parse_integer

from ..working_set import Node, Role, WorkingSet
from . import history
from .activity import require_stop_of, set_next_role
from .failcounts import parse_score_integer
from .fencing import fence_node
from .nodes import is_fenced_remote, is_guest_being_probed, is_guest_migrating, is_quorate_cib, read_node_attributes
from .options import ms_to_seconds

if TYPE_CHECKING:
    from lxml import etree


def unpack_status(ws: WorkingSet) -> None:
    status = ws.cib.find("status")
    states: list[tuple[Node | None, etree._Element]] = []
    if status is not None:
        for element in status:
            if element.tag == "tickets":
                _unpack_tickets(ws, element)
        for element in status:
            if element.tag == "node_state":
                states.append((_unpack_node_state(ws, element), element))
    _unpack_histories(ws, states)
    for rsc in list(ws.stage_cache.get("containers_to_stop", ())):
        for node in rsc.running_on:
            require_stop_of(ws, rsc, node)
    for node in ws.nodes:
        if not node.is_remote_or_guest:
            continue
        if node.shutdown and node.remote_resource is not None:
            set_next_role(node.remote_resource, Role.STOPPED, "remote shutdown")
        if not node.is_history_unpacked:
            determine_remote_online(ws, node)
    # the node that a rolling update is about to patch counts as in standby
    if (drained_node := ws.node_by_name.get(update_marks.drained_node(ws.cib))) is not None:
        drained_node.standby = drained_node.is_drained_for_update = True


def _unpack_tickets(ws: WorkingSet, element: etree._Element) -> None:
    for child in element:
        if child.tag != "ticket_state" or not child.get("id"):
            continue
        ticket = ws.ticket(str(child.get("id")))
        for name, value in child.attrib.items():
            if name != "id":
                ticket.state[str(name)] = str(value)
        ticket.granted = is_true(child.get("granted"))
        ticket.standby = is_true(child.get("standby"))
        last_granted = child.get("last-granted")
        ticket.last_granted = parse_score_integer(last_granted) if last_granted is not None else None


def _find_node(ws: WorkingSet, node_id: str | None, name: str | None) -> Node | None:
    if node_id is not None:
        node = ws.node_by_id.get(node_id)
        if node is not None and not (node.is_remote_or_guest and node.name != name):
            return node
    return ws.node_by_name.get(name) if name is not None else None


def _unpack_node_state(ws: WorkingSet, element: etree._Element) -> Node | None:
    node_id, name = element.get("id"), element.get("uname")
    if node_id is None:
        ws.warn("node-state", say("warnings.state-without-id"))
        return None
    node = _find_node(ws, node_id, name)
    if node is None:
        ws.warn("node-state", say("warnings.state-unknown", node=name or node_id))
        return None
    if node.is_remote_or_guest:
        node.remote_was_fenced = parse_score_integer(element.get("node_fenced") or "0") > 0
        return node  # Its attributes are read once the state of its connection is known.
    node.unclean = False
    node.lacks_status_entry = False
    _read_transient_attributes(ws, node, element)
    _apply_standard_attributes(ws, node)
    _determine_online(ws, node, element)
    if not ws.has_quorum and node.online and ws.quorum_policy.value == "fence":
        fence_node(ws, node, say("reasons.peer-quorum"))
    return node


def _read_transient_attributes(ws: WorkingSet, node: Node, element: etree._Element) -> None:
    transient = element.find("transient_attributes")
    if transient is not None:
        read_node_attributes(ws, node, transient, True)
    node.attributes["#is_dc"] = "true" if node.is_dc else "false"
    node.feature_set = node.attributes.get("#feature-set")
    for name, value in node.attributes.items():
        if name.startswith("fail-count-"):
            node.fail_counts[name] = parse_score_integer(value)


def _apply_standard_attributes(ws: WorkingSet, node: Node) -> None:
    attributes = node.attributes
    if is_true(attributes.get("standby")):
        node.standby = True
    if is_true(attributes.get("maintenance")):
        node.maintenance = True
    node.shutdown_time = parse_score_integer(attributes.get("shutdown") or "0")
    node.shutdown = _is_leaving(node)
    if not is_true(attributes.get("resource-discovery-enabled"), True):
        ws.warn("resource-discovery", say("warnings.discovery-cluster", node=node.name), node.name)


def _is_leaving(node: Node) -> bool:
    """Return whether the node's shutdown was requested. The attribute holds the time of the request, or 0."""
    return node.attributes.get("shutdown", "0") != "0"


def _member_since(ws: WorkingSet, text: str | None) -> int | None:
    """Return when the node became a member: 0 if it is not one, and None if that is unknown.

    `text` is node_state's in_ccm, which is a boolean or, in newer versions, a timestamp.
    """
    if text is None:
        return None
    is_member = boolean(text)
    if is_member is not None:
        return ws.now if is_member else 0
    return parse_integer(text) if text.isdecimal() else None


def _controller_online_since(text: str | None) -> int:
    """Return a positive number if the node's controller is online, otherwise 0.

    `text` is node_state's crmd: online, offline or, in newer versions, the time since which it is online.
    """
    normalized_text = (text or "").strip().lower()
    if normalized_text == "online":
        return 1
    return parse_digits(normalized_text) if normalized_text.isdecimal() else 0


def _determine_online(ws: WorkingSet, node: Node, state: etree._Element) -> None:
    member_since = _member_since(ws, state.get("in_ccm"))
    in_cluster, is_controller_online = bool(member_since), _controller_online_since(state.get("crmd")) > 0
    join = state.get("join")
    expected = state.get("expected", "down")
    if node.shutdown:
        node.expected_up = False
    elif expected == "member":
        node.expected_up = True
    if ws.fencing_enabled:
        node.online = _determine_online_with_fencing(ws, node, is_controller_online, join, expected, member_since)
    else:
        node.online = False
        if in_cluster and is_controller_online:
            node.online = join == "member"
            # The services of a joining node keep running there. Pacemaker would consider them stopped.
            if join == "pending" and is_quorate_cib(ws):
                node.online = node.standby = node.pending = True
        elif in_cluster and node.expected_up:
            fence_node(ws, node, say("reasons.peer-down"))


def _determine_online_with_fencing(
    ws: WorkingSet,
    node: Node,
    is_controller_online: bool,
    join: str | None,
    expected: str,
    member_since: int | None,
) -> bool:
    """Return whether a cluster node is online when fencing is enabled, and mark it as pending or for fencing as needed."""
    if node.shutdown:
        return is_controller_online
    if member_since is None:
        fence_node(ws, node, say("reasons.peer-unseen"))
        return False
    in_cluster = member_since > 0
    if join == "banned":
        fence_node(ws, node, say("reasons.peer-failed"))
    elif _is_to_be_terminated(node):
        if not in_cluster and not is_controller_online and join == "down":
            return False  # It has already been fenced.
        fence_node(ws, node, say("reasons.peer-requested"))
    elif expected == "down":
        if in_cluster and not is_controller_online and _has_join_timed_out(ws, member_since):
            fence_node(ws, node, say("reasons.peer-joining"))
        elif in_cluster or is_controller_online:
            node.standby = True
            node.pending = True
    elif not in_cluster:
        fence_node(ws, node, say("reasons.peer-gone"), priority_delay=True)
    elif not is_controller_online:
        fence_node(ws, node, say("reasons.peer-process"))
    elif join in ("pending", "down"):
        node.standby = True
        node.pending = True
    elif join != "member":
        fence_node(ws, node, say("reasons.peer-unknown"))
    return in_cluster


def _is_to_be_terminated(node: Node) -> bool:
    """Return whether the node's `terminate` attribute is set. It holds a boolean or a timestamp."""
    text = node.attributes.get("terminate")
    return text is not None and (is_true(text) or parse_score_integer(text) > 0)


def _has_join_timed_out(ws: WorkingSet, member_since: int) -> bool:
    if not ws.node_pending_timeout_ms:
        return False
    deadline = member_since + ms_to_seconds(ws.node_pending_timeout_ms)
    if ws.now < deadline:
        ws.request_recheck(deadline)
    return ws.now >= deadline


def _unpack_histories(ws: WorkingSet, states: list[tuple[Node | None, etree._Element]]) -> None:
    """Unpack the histories of all nodes.

    Cluster nodes come first, then the remote and guest nodes that are known to be connected. The remaining remote and
    guest nodes come last, if fencing is enabled or the guest is being probed.

    A remote node that is no longer configured is discovered through the history of its connection.
    """
    pending_states = list(states)
    made_progress = True
    while pending_states and made_progress:
        made_progress = False
        deferred_states: list[tuple[Node | None, etree._Element]] = []
        for node, element in pending_states:
            if node is None and ws.node_by_name.get(element.get("uname") or "") is not None:
                node = _unpack_node_state(ws, element)
            if node is None:
                deferred_states.append((node, element))
                continue
            if node.is_history_unpacked:
                continue
            if node.pending and is_quorate_cib(ws):
                ws.stage_cache.setdefault("joining", set()).add(node.index)
            if element.get(HOLDING_ATTRIBUTE) is not None or element.get(POSTPONED_ATTRIBUTE) is not None:
                ws.stage_cache.setdefault("waited_for", set()).add(node.index)
            if node.is_remote_or_guest:
                if not _is_connection_known(ws, node):
                    deferred_states.append((node, element))
                    continue
            elif element.get(HOLDING_ATTRIBUTE) is not None or element.get(RETURN_AWAITED_ATTRIBUTE) is not None:
                ws.stage_cache.setdefault("holding", set()).add(node.index)
                if element.get(RETURN_AWAITED_ATTRIBUTE) is not None:
                    ws.stage_cache.setdefault("awaited", set()).add(node.index)
            elif not node.online and not ws.fencing_enabled and not ws.shutdown_lock:
                continue  # Without fencing, the resources on a lost node count as stopped.
            _unpack_history(ws, node, element)
            made_progress = True
        pending_states = deferred_states
    history.unpack_unseen_histories(ws)
    for node, element in pending_states:  # Whatever may run on a lost guest or remote node must be recovered.
        if node is not None and (
            ws.fencing_enabled
            or is_guest_being_probed(ws, node)
            or is_guest_migrating(ws, node)
            or _needs_proof(ws, node)
        ):
            _unpack_history(ws, node, element)
    history.unpack_unseen_histories(ws)
    history.assume_active_on_lost_nodes(ws)


def _needs_proof(ws: WorkingSet, node: Node) -> bool:
    """Return whether this is a remote node that must not be assumed off although fencing is disabled.

    In a cluster that watchdogs protect, services fail over only when a promise has expired. A remote node makes none.
    """
    return node.is_remote and not ws.fencing_enabled and ws.options.have_watchdog and is_quorate_cib(ws)


def _unpack_history(ws: WorkingSet, node: Node, element: etree._Element) -> None:
    if node.is_remote_or_guest:
        determine_remote_online(ws, node)
        if not node.online and _needs_proof(ws, node):
            ws.stage_cache.setdefault("holding", set()).add(node.index)
        _read_transient_attributes(ws, node, element)
        _handle_remote_attributes(ws, node)
        node.remote_maintenance = parse_score_integer(element.get("node_in_maintenance") or "0") > 0
    history.unpack_node_history(ws, node, element)
    if node.is_remote and not node.running_resources:
        ws.stage_cache.get("holding", set()).discard(node.index)
    node.is_history_unpacked = True


def _is_connection_known(ws: WorkingSet, node: Node) -> bool:
    """Return whether a guest or remote node is known to be connected. With shutdown locks, a remote node's history
    always counts.
    """
    rsc = node.remote_resource
    if rsc is None:
        return False
    if node.is_guest:
        container = rsc.container
        assert container is not None
        return container.role is Role.STARTED and rsc.role is Role.STARTED
    return ws.shutdown_lock or rsc.role is Role.STARTED


def determine_remote_online(ws: WorkingSet, node: Node) -> None:
    rsc = node.remote_resource
    if rsc is None:
        node.online = False
        return
    container = rsc.container
    host: Node | None = None
    if container is not None and len(rsc.running_on) == 1:
        host = rsc.running_on[0]
    if rsc.role is Role.STARTED:
        node.online = not (rsc.start_pending and is_fenced_remote(ws, node))
    if rsc.role is Role.STARTED and rsc.next_role is Role.STOPPED:
        node.shutdown = True
    if container is not None and container.failed:
        node.online = False
        node.remote_requires_reset = True
    elif rsc.failed:
        node.online = False
    elif rsc.role is Role.STOPPED or (container is not None and container.role is Role.STOPPED):
        node.online = False
        node.remote_requires_reset = False
    elif host is not None and not host.online and host.unclean:
        node.online = False
        node.remote_requires_reset = True


def _handle_remote_attributes(ws: WorkingSet, node: Node) -> None:
    attributes = node.attributes
    if not node.remote_requires_reset:
        node.unclean = False
        node.lacks_status_entry = False
    if is_true(attributes.get("standby")):
        node.standby = True
    rsc = node.remote_resource
    if is_true(attributes.get("maintenance")) or (rsc is not None and not rsc.managed):
        node.maintenance = True
    if not is_true(attributes.get("resource-discovery-enabled"), True):
        if node.is_remote and not ws.fencing_enabled:
            ws.warn("resource-discovery", say("warnings.discovery-remote", node=node.name), node.name)
        else:
            node.discovery_enabled = False
    if _is_leaving(node):
        node.shutdown = True
