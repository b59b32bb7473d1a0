# Derived from Pacemaker: lib/pengine/unpack.c.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Interprets live migrations in the operation histories of both nodes: completed, failed or interrupted.

The "departure" is the migrate_to entry on the source, and the "arrival" is the migrate_from entry on the target. A
migration is "dangling" if the resource still has to be stopped on the source.
"""

from __future__ import annotations

from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE, may_be_running
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK, OCF_UNKNOWN, OP_STATUS_COMPLETE, OP_STATUS_PENDING

from ..working_set import Node, Operation, Resource, Role, WorkingSet
from .activity import record_running_on, require_stop_of
from .failcounts import parse_score_integer
from .history_entries import compare_operations, parse_operation
from .in_flight import is_written_by_quorate
from .nodes import is_quorate_cib


class MigrationReader:
    """Interprets the migration entries in one resource's history on `node`."""

    __slots__ = ("ws", "rsc", "node")

    def __init__(self, ws: WorkingSet, rsc: Resource, node: Node) -> None:
        self.ws, self.rsc, self.node = ws, rsc, node

    def _history(self, node_name: str) -> list[Operation]:
        histories: dict[tuple[str, str], list[Operation]] = self.ws.stage_cache.get("histories", {})
        name = self.rsc.history_id
        operations = histories.get((node_name, name))
        if operations is None:
            operations = _parse_history_early(self.ws, node_name, name)
        return operations

    def _has_newer_state(self, node_name: str, departure: Operation | None, arrival: Operation | None) -> bool:
        """Return whether that node's history has something newer than the migration.

        The comparison uses the migration's entry on that same node, because call ids are more reliable than clocks.
        """
        op = arrival or departure
        assert op is not None
        if node_name == op.xml.get("migrate_target") and _is_awaiting_target_report(self.ws, self.rsc.history_id, op):
            return False
        if departure is not None and node_name == op.xml.get("migrate_source"):
            op = departure
        if self._has_acted_after(node_name, op):
            return True
        monitors = [entry for entry in self._history(node_name) if entry.task == "monitor"]
        if len(monitors) != 1 or monitors[0].rc != OCF_NOT_RUNNING or monitors[0].status != OP_STATUS_COMPLETE:
            return False
        return compare_operations(monitors[0], op, node_name == op.node.name) > 0

    def _is_unknown_on(self, node_name: str) -> bool:
        return not any(entry.rc != OCF_UNKNOWN for entry in self._history(node_name))

    def _has_acted_after(self, node_name: str, op: Operation, *, skips_pending_stop: bool = False) -> bool:
        """Return whether the node's history has a start, stop or migration that is newer than `op`.

        With `skips_pending_stop`, a stop in flight does not count, because it is the last step of the migration.
        """
        is_same_node = node_name == op.node.name
        return any(
            entry.task in ("start", "stop", "migrate_to", "migrate_from")
            and entry.xml is not op.xml
            and not (skips_pending_stop and _is_stop_in_flight(entry))
            and compare_operations(entry, op, is_same_node) > 0
            for entry in self._history(node_name)
        )

    def _find_entry(self, node_name: str, task: str, peer_attribute: str, peer_name: str) -> Operation | None:
        """Return the entry for `task` in that node's history whose `peer_attribute` is `peer_name`, or None."""
        return next(
            (
                entry
                for entry in self._history(node_name)
                if entry.task == task and entry.xml.get(peer_attribute) == peer_name
            ),
            None,
        )

    def _arrival(self, departure: Operation, source: str, target: str) -> Operation | None:
        """Return the target's migrate_from entry for this migration, or None.

        While the target has not reported on this migration, any such entry in its history is left over from an earlier
        migration, and is ignored.
        """
        if _is_awaiting_target_report(self.ws, self.rsc.history_id, departure):
            return None
        return self._find_entry(target, "migrate_from", "migrate_source", source)

    def _source_and_target(self, op: Operation) -> tuple[str, str] | None:
        source, target = op.xml.get("migrate_source"), op.xml.get("migrate_target")
        if source is None or target is None:
            return None
        return source, target

    def on_migrate_to_succeeded(self, op: Operation) -> None:
        """Handle a successful migrate_to. Depending on the target's history, the migration is dangling (complete except
        for the stop on the source), partial (still in progress) or failed.
        """
        ws, rsc = self.ws, self.rsc
        endpoints = self._source_and_target(op)
        if endpoints is None:
            return
        source, target = endpoints
        arrival = self._arrival(op, source, target)
        is_source_newer = self._has_acted_after(source, op, skips_pending_stop=_if_succeeded(arrival) is not None)
        if arrival is not None and is_source_newer:
            return
        is_target_newer = self._has_newer_state(target, op, arrival)
        if is_source_newer and is_target_newer:
            return
        if arrival is not None and arrival.xml.get("rc-code") == "0" and arrival.xml.get("op-status", "0") == "0":
            rsc.role = Role.STOPPED
            node = ws.node_by_name.get(source)
            if node is not None:
                rsc.dangling_migration_nodes.append(node)
            return
        rsc.role = Role.STARTED
        online_target = self._online_node(target)
        is_pending = arrival is None or parse_score_integer(arrival.xml.get("op-status") or "0") == OP_STATUS_PENDING
        if is_pending and online_target is not None and self._is_unknown_on(target):
            return  # The history was cleaned up there, so the target will be probed.
        if online_target is not None and not is_target_newer:
            record_running_on(ws, rsc, online_target)
            source_node = self._online_node(source)
            if is_pending and source_node is not None:
                rsc.partial_migration_target = online_target
                rsc.partial_migration_source = source_node
        elif not is_pending or not is_source_newer:
            rsc.mark_failed()
            rsc.migratable = False
        if not is_target_newer:
            self.await_fencing_of(target)

    def on_migrate_to_failed(self, op: Operation) -> None:
        endpoints = self._record_failed_migration(op)
        if endpoints is None:
            return
        source, target = endpoints
        arrival = _if_succeeded(self._arrival(op, source, target))
        if not self._is_unknown_on(target) and not self._has_newer_state(target, op, arrival):
            self._mark_running_on(target)
            self.await_fencing_of(target)
        elif not self._has_acted_after(source, op):
            # The target has newer history, or none and will be probed. So only the stop on the source is left to
            # schedule.
            self.rsc.dangling_migration_nodes.append(self.node)

    def on_migrate_from_failed(self, op: Operation) -> None:
        endpoints = self._record_failed_migration(op)
        if endpoints is None:
            return
        source, target = endpoints
        departure = _if_succeeded(self._find_entry(source, "migrate_to", "migrate_target", target))
        if not self._is_unknown_on(source) and not self._has_newer_state(source, departure, op):
            self._mark_running_on(source)

    def _record_failed_migration(self, op: Operation) -> tuple[str, str] | None:
        """Mark the resource as started, because a failed migration leaves it active somewhere. Return the source and
        the target.
        """
        endpoints = self._source_and_target(op)
        if endpoints is not None:
            self.rsc.role = Role.STARTED
        return endpoints

    def _online_node(self, node_name: str) -> Node | None:
        node = self.ws.node_by_name.get(node_name)
        return node if node is not None and (node.online or self._is_remote_connected(node)) else None

    def _is_remote_connected(self, node: Node) -> bool:
        """Return whether a remote or guest node whose status has not been unpacked yet is connected.

        Its `online` flag is not set until then. So this looks for its connection resource in the histories of the
        online cluster nodes.
        """
        connection = node.remote_resource
        if connection is None or node.is_history_unpacked:
            return False
        hosts = {host.name for host in self.ws.nodes if host.online and not host.is_remote_or_guest}
        states = (
            node_state for node_state in self.ws.cib.iterfind("status/node_state") if node_state.get("uname") in hosts
        )
        histories = (history for state in states for history in state.iterfind("lrm/lrm_resources/lrm_resource"))
        return any(history.get("id") == connection.history_id and may_be_running(history) for history in histories)

    def await_fencing_of(self, target: str) -> None:
        """Keep a frozen partition from restarting a guest that may have arrived on a lost node, which it cannot fence."""
        node = self.ws.node_by_name.get(target)
        if node is not None and node.unclean and not self.ws.has_quorum and is_quorate_cib(self.ws):
            require_stop_of(self.ws, self.rsc, node)

    def _mark_running_on(self, node_name: str) -> None:
        node = self._online_node(node_name)
        if node is not None:
            record_running_on(self.ws, self.rsc, node)


def _is_stop_in_flight(entry: Operation) -> bool:
    return entry.task == "stop" and entry.status == OP_STATUS_PENDING and is_written_by_quorate(entry)


def _if_succeeded(entry: Operation | None) -> Operation | None:
    return entry if entry is not None and entry.rc == OCF_OK and entry.status == OP_STATUS_COMPLETE else None


def _is_awaiting_target_report(ws: WorkingSet, identifier: str, op: Operation) -> bool:
    """Return whether the migration has left the source, and the target has not reported since. quorate records this in
    an attribute of the target's `lrm_resource` element.

    The history entries alone can mislead. A probe that ran on the target during the migration found nothing, and may
    still look newer than the migration by its time and call id.
    """
    for state in ws.cib.iterfind("status/node_state"):
        if state.get("uname") == op.xml.get("migrate_target"):
            histories = (
                history
                for history in state.iterfind("lrm/lrm_resources/lrm_resource")
                if history.get("id") == identifier
            )
            return any(history.get(ARRIVING_FROM_ATTRIBUTE) == op.xml.get("migrate_source") for history in histories)
    return False


def _parse_history_early(ws: WorkingSet, node_name: str, identifier: str) -> list[Operation]:
    """Return the resource's entries on a node whose history has not been unpacked yet."""
    cache: dict[tuple[str, str], list[Operation]] = ws.stage_cache.setdefault("read_ahead", {})
    operations = cache.get((node_name, identifier))
    if operations is not None:
        return operations
    operations = []
    node = ws.node_by_name.get(node_name)
    section = ws.cib.find("status")
    if section is not None and node is not None:
        for state in section:
            if state.tag == "node_state" and state.get("uname") == node_name:
                for element in state.iterfind("lrm/lrm_resources/lrm_resource"):
                    if element.get("id") == identifier:
                        for child in element:
                            operation = parse_operation(child, node, identifier)
                            if operation is not None:
                                operations.append(operation)
    cache[(node_name, identifier)] = operations
    return operations
