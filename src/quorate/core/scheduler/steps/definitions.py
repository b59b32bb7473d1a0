"""Compares what runs with what is configured. See "Changed definitions" in docs/dev/scheduler/output.md."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

from ..cluster import Cluster, Node, Operation, Resource
from ..cluster.digests import DigestMatch, compare_digests, needs_container_host_address
from ..cluster.queries import current_node, entries_since_stop, find_configured_operation
from ..placement import Placement
from .connections import is_leaving

_DIGESTED_TASKS = frozenset({"start", "monitor", "promote", "demote", "migrate_from"})


class Remedy(enum.Enum):
    """What brings a history in line with the configuration."""

    DELETE = enum.auto()  # The history is that of another agent.
    RESTART = enum.auto()
    RELOAD = enum.auto()
    RENEW = enum.auto()  # The recurring operation is started anew.
    CANCEL = enum.auto()
    CLEAR = enum.auto()  # The failures no longer count.


class Change(NamedTuple):
    remedy: Remedy
    node: Node
    op: Operation  # The entry that shows the change.


class Changes(msgspec.Struct, frozen=True):
    by_resource: Mapping[Resource, Sequence[Change]]
    restarts: Mapping[Resource, str]  # Each has its reason.


def find_changes(cluster: Cluster, placement: Placement) -> Changes:
    """Return how the histories of all primitives differ from the configuration."""
    by_resource: dict[Resource, list[Change]] = {}
    for primitive in placement.assignments:
        for rsc, change in _list_changes(cluster, placement, primitive) if primitive.operations else ():
            if not rsc.removed:
                by_resource.setdefault(rsc, []).append(change)
    restarts = {
        rsc: "resource definition change"
        for rsc, changes in by_resource.items()
        for remedy, node, _ in changes
        if remedy is Remedy.RESTART or (remedy is Remedy.DELETE and node in rsc.running_on)
    }
    return Changes(by_resource, restarts)


def current_run(rsc: Resource, node: Node) -> Sequence[Operation]:
    """Return the history on the node from the last start on, or from the change of role that has replaced its entry."""
    run = entries_since_stop([op for op in rsc.operations if op.node is node])
    if run and run[0].task in ("start", "migrate_from"):
        return run
    return run[max((index for index, op in enumerate(run) if op.task in ("promote", "demote")), default=0) :]


def container_host(placement: Placement, rsc: Resource) -> Node | None:
    """Return the node on which the resource's container will run, or else the one on which it runs now."""
    container = rsc.container
    return None if container is None else next(iter(placement.nodes_of(container)), current_node(container))


def _list_changes(cluster: Cluster, placement: Placement, rsc: Resource) -> Iterator[tuple[Resource, Change]]:
    arrival = cluster.assumed_arrival(rsc)
    for node, last_op in {op.node: op for op in rsc.operations}.items():
        if _is_compared(node) and _has_other_agent(rsc, last_op):
            # An inactive history of an anonymous clone belongs to the instance whose number it has.
            owner = rsc if node in rsc.running_on else cluster.resource_by_id.get(last_op.history_id, rsc)
            if not owner.failed and not is_leaving(placement, node):
                yield owner, Change(Remedy.DELETE, node, last_op)
    for node in filter(_is_compared, rsc.running_on):
        for op in current_run(rsc, arrival.source if arrival else node):
            remedy = _choose_remedy(cluster, placement, rsc, node, op)
            if remedy is not None and (arrival is None or remedy is Remedy.RESTART):
                yield rsc, Change(remedy, node, op)
    # The state has cleared the other outdated failures. These depend on the placement.
    for op in rsc.failures if needs_container_host_address(rsc) else ():
        match = compare_digests(rsc, op.node, op, container_host(placement, rsc))
        if op.task in ("start", "monitor") and match not in (DigestMatch.MATCH, DigestMatch.UNKNOWN):
            yield rsc, Change(Remedy.CLEAR, op.node, op)


def _is_compared(node: Node) -> bool:
    return node.maintenance or (node.online and not (node.unclean or node.standby or node.shutdown))


def _has_other_agent(rsc: Resource, op: Operation) -> bool:
    history = op.xml.getparent()
    assert history is not None
    return (
        history.get("type") != rsc.agent_type
        or history.get("class") != rsc.agent_class
        or history.get("provider") != rsc.agent_provider
    )


def _choose_remedy(cluster: Cluster, placement: Placement, rsc: Resource, node: Node, op: Operation) -> Remedy | None:
    if op.interval_ms:
        if rsc.maintenance or node.maintenance:
            return Remedy.CANCEL
        if find_configured_operation(rsc, op.task, op.interval_ms) is None:
            return Remedy.CANCEL if cluster.options.stop_orphan_actions else None
    elif op.task not in _DIGESTED_TASKS:
        return None
    match = compare_digests(rsc, node, op, container_host(placement, rsc))
    if match is DigestMatch.ANY_PARAMETER_CHANGED:
        if op.interval_ms:
            return Remedy.RENEW
        return Remedy.RELOAD if "op-restart-digest" in op.xml.attrib and not rsc.start_pending else Remedy.RESTART
    return Remedy.RESTART if match is DigestMatch.RESTART_PARAMETER_CHANGED else None
