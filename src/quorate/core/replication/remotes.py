"""Tracks the boots of remote and guest nodes in the replicated state.

When a connection resource comes up, it reports the boot id of its node (`ActionResult.output`). If the boot id is new,
nothing from before still runs there, and the node's status is erased. If it is unchanged, everything that ran there may
still run: the resources are probed again, and the node keeps its attributes. No probe is needed after a live migration
of the connection.

A cluster node that was cut off from the others may have started and stopped resources on the remote nodes that it was
connected to. When it rejoins, those nodes are probed again too.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.core.quorum.conditions import Presence, is_present, stop_evidence
from quorate.model.cib import Cib, status
from quorate.model.cib.clearing import clear_history
from quorate.model.cib.document import parse_fragment
from quorate.model.cib.holdings import (
    connection_host,
    forget_history,
    may_be_running,
    numeric_attribute,
    possibly_active_resources,
)
from quorate.model.cib.remotes import (
    clear_fenced_mark,
    is_connected,
    is_connection,
    is_connection_element,
    mark_connected,
    mark_disconnected,
    remote_names,
    remote_nodes,
    remote_nodes_in,
)
from quorate.model.cib.resolved import resolved
from quorate.model.cib.shutdown_locks import keeping_locks
from quorate.model.entries import ActionResult, HistoryCleared
from quorate.model.fencing.configuration import started_resources
from quorate.model.return_codes import OP_STATUS_COMPLETE

from .notices import base_resource_id, on_node_lost
from .state import ReplicatedState
from .unseen import is_followed_since_boot, set_followed_since_boot

_CONNECTING_OPERATIONS = frozenset({"start", "migrate_from", "monitor"})


def is_connect_result(result: ActionResult) -> bool:
    """Return whether this is the result of an operation that brought a connection up."""
    is_success = result.rc == 0 and result.status == OP_STATUS_COMPLETE and not result.interval_ms
    return is_success and bool(result.output) and result.operation in _CONNECTING_OPERATIONS and is_connection(result)


def is_late_failure(state: ReplicatedState, result: ActionResult) -> bool:
    """Return whether the host of a connection has given up on an action whose remote node is known to be off.

    Such a record would make the resource seem active there, and restart it where it has been recovered.
    """
    is_given_up = result.node != result.executor and result.status != OP_STATUS_COMPLETE and not result.interval_ms
    return is_given_up and stop_evidence(state.presence(result.node)) is not None


def record_connect(state: ReplicatedState, result: ActionResult) -> None:
    """Record that the connection to a remote or guest node is up, and the boot id that the node reported."""
    name, boot_id = result.resource, result.output
    record = state.record(name)
    is_same_boot = record.boot_id == boot_id and stop_evidence(record.presence) is None
    record.boot_id, record.presence = boot_id, Presence.UNSEEN
    if not is_same_boot or result.operation != "migrate_from":
        for key in [key for key, request in state.pending_actions.items() if request.node == name]:
            del state.pending_actions[key]
    if not is_same_boot:
        on_node_lost(state.live_instances, state.owed_notices, name)
        status.erase_node_history_and_attributes(state.cib, name)
    elif result.operation != "migrate_from":
        reprobe_node(state, name)
    status.set_attribute(state.cib, name, "shutdown", None)
    mark_connected(state.cib, name)
    if not is_same_boot:
        # after a fresh boot, the cluster sees every action on the node, so it knows what was never started there
        set_followed_since_boot(state.cib, name, True)


def follow_new_remotes(cib: Cib, earlier_names: frozenset[str]) -> None:
    """Record that the cluster has started nothing on the remote nodes that were just configured.

    Otherwise a wrong address would block the failover of every service.
    """
    for name in sorted(remote_names(cib) - earlier_names):
        if name in remote_nodes(cib) and status.find_node_state(cib, name) is None:
            mark_disconnected(cib, name)
            set_followed_since_boot(cib, name, True)


def reprobe_remotes_of(state: ReplicatedState, host: str) -> None:
    """Probe again the remote nodes to which `host` may be connected.

    This is called when `host` rejoins from another partition, where it may have started or stopped resources on them.
    """
    for name in sorted(remote_names(state.cib)):
        connection = status.find_history(state.cib, host, name)
        if connection is not None and may_be_running(connection):
            reprobe_node(state, name)
            set_followed_since_boot(state.cib, name, False)


def forget_stops_on_remotes(state: ReplicatedState) -> bool:
    """Forget that remote nodes are off, and that resources are stopped or unpromoted there.

    This is called when another partition may have had quorum. What it has started on remote nodes outlives its members.
    Return whether anything has changed.
    """
    cib, has_changed = state.cib, False
    for name in remote_nodes(cib):
        node_state = status.find_node_state(cib, name)
        if node_state is None:
            continue
        set_followed_since_boot(cib, name, False)
        if stop_evidence(state.record(name).presence) is not None:
            state.record(name).presence, has_changed = Presence.UNSEEN, True
            clear_fenced_mark(cib, name)
        if not is_connected(cib, name) and not possibly_active_resources(cib, name):  # Try to connect again.
            has_changed |= status.set_attribute(cib, name, "shutdown", None)
            has_changed |= clear_history(
                cib, HistoryCleared(request_id="", node=None, resource=name, failures_only=True)
            )
        unpromoted_instances = _unpromoted_instances(cib, name)
        with keeping_locks(cib, name):
            for history in node_state.findall("lrm/lrm_resources/lrm_resource[lrm_rsc_op]"):
                if not may_be_running(history) or history.get("id") in unpromoted_instances:
                    forget_history(history)
                    has_changed = True
    return has_changed


def _unpromoted_instances(cib: Cib, node: str) -> set[str]:
    return {
        name
        for name, is_promoted in started_resources(cib, node)
        if not is_promoted
        and (resource := resolved(cib).find(base_resource_id(name))) is not None
        and any(ancestor.is_promotable for ancestor in resource.lineage)
    }


def open_connections(node_state: bytes) -> list[str]:
    """Return the connections that may be open according to a member's own `node_state`."""
    histories = parse_fragment(node_state).iterfind("lrm/lrm_resources/lrm_resource")
    return [
        history.get("id", "") for history in histories if is_connection_element(history) and may_be_running(history)
    ]


def forget_closed_connections(state: ReplicatedState, host: str, active_resources: Collection[str]) -> None:
    """Forget the connections that a new manager does not have, as after a reboot of `host`.

    They were closed in another partition. Their monitors would fail, and get the remote nodes fenced.
    """
    for name in sorted(remote_names(state.cib)):
        if name not in active_resources and _has_working_connection(state, host, name):
            connection = status.find_history(state.cib, host, name)
            if connection is not None and (parent := connection.getparent()) is not None:
                parent.remove(connection)


def unreachable_remotes(state: ReplicatedState) -> list[str]:
    """Return the remote nodes that cannot be probed, because no member has a working connection to them."""
    resources = state.cib.section("resources")
    members = [name for name, record in state.nodes.items() if is_present(record.presence)]
    return [
        name
        for name in (remote_nodes_in(resources) if resources is not None else ())
        if not any(_has_working_connection(state, member, name) for member in members)
    ]


def is_unprobed(cib: Cib, name: str) -> bool:
    """Return whether nothing is known of what runs on a remote node, as after a restart of the cluster."""
    node_state = status.find_node_state(cib, name)
    return node_state is None or (not is_followed_since_boot(cib, name) and node_state.find(".//lrm_rsc_op") is None)


def _has_working_connection(state: ReplicatedState, member: str, remote: str) -> bool:
    history = status.find_history(state.cib, member, remote)
    records = list(history) if history is not None else []
    # A failed monitor has two records with the same call ID, and only one of them shows the failure.
    call_id = max((numeric_attribute(record, "call-id") for record in records), default=0)
    return bool(records) and all(
        record.get("operation") != "stop" and numeric_attribute(record, "rc-code") == 0
        for record in records
        if numeric_attribute(record, "call-id") == call_id
    )


def reprobe_node(state: ReplicatedState, name: str, resource: str | None = None) -> None:
    """Clear the node's history of one resource or of all, but no fail count, so that the scheduler probes again."""
    clear_history(state.cib, HistoryCleared(request_id="", node=name, resource=resource, failcounts=False))


def record_disconnect(state: ReplicatedState, result: ActionResult) -> None:
    """Record that a connection was stopped. Unless another node has the connection, the remote node is offline.

    Its shutdown request stays until it answers again (`core/remotes/offline`), so that no node makes futile attempts to
    connect. That of a guest node is cleared: if its connection fails, its virtual machine is restarted.
    """
    name, resources = result.resource, state.cib.section("resources")
    if not connection_host(state.cib, name):
        if resources is None or name not in remote_nodes_in(resources):
            status.set_attribute(state.cib, name, "shutdown", None)
        mark_disconnected(state.cib, name)


def is_disconnect_result(result: ActionResult) -> bool:
    """Return whether this is the result of a successful stop of a connection."""
    return (
        result.operation == "stop" and result.rc == 0 and result.status == OP_STATUS_COMPLETE and is_connection(result)
    )
