"""Handles "unseen" resources, whose agent has only ever failed on a node since that node booted.

For example, the probe of a database fails after a reboot because its volume is not mounted yet. Such a resource was
never seen running on the node, but is not known to be stopped either. `model/cib/status_marks` defines the marks in the
status section.

If the resource is active on another node, it is banned from the failing node and stopped there (`actions/unseen`). The
running instance is left alone, but no new one is started until the state on the failing node is known
(`placement/doubts`).

Otherwise the failing node may have the only instance, and its history is unpacked like any other. If the resource
cannot be stopped and the agent keeps failing, the node is fenced as soon as another node could run the resource
(`placement/criteria`).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import msgspec

from quorate.model.cib.holdings import NEVER_STARTED_ATTRIBUTE
from quorate.model.cib.status_marks import (
    NEVER_SEEN_SUSPENDED_ATTRIBUTE,
    RETRY_COUNT_ATTRIBUTE,
    RUNNING_ELSEWHERE,
    never_seen_mark,
)
from quorate.model.return_codes import OP_STATUS_PENDING
from quorate.model.sentences import say

from ..working_set import Node, OnFail, Operation, Resource, ResourceVariant, WorkingSet
from .activity import ban_from_node, hard_error_scope
from .failcounts import parse_score_integer, strip_instance_number
from .fencing import fence_node
from .history_entries import find_member, is_probe, primitive_by_name, sorted_by_time
from .operations import operation_settings

if TYPE_CHECKING:
    from lxml import etree

NEVER_SEEN_REASON = "never-seen"  # The reason that is recorded for the ban.
# The number of repeated probes before the node may be fenced. `actions/unseen` pauses between them.
REPROBES_BEFORE_FENCING = 2


class UnseenResource(msgspec.Struct, frozen=True, eq=False):
    """A resource that was never seen running on a node, because its agent only fails there."""

    rsc: Resource
    node: Node
    operations: list[Operation]  # The failed operations on the node, oldest first, and any that are in flight.
    is_active_elsewhere: bool = msgspec.field(name="is_served")
    was_managed: bool = msgspec.field(name="managed")  # Whether it was managed before these failures counted.

    @property
    def has_failed_stop(self) -> bool:
        return any(op.xml.get(NEVER_STARTED_ATTRIBUTE) == "true" for op in self.operations)

    @property
    def cannot_stop(self) -> bool:
        """Whether the stop has failed, or is not attempted because a cluster member runs an older quorate version."""
        is_stopping = any(op.task == "stop" and op.status == OP_STATUS_PENDING for op in self.operations)
        return not is_stopping and (self.has_failed_stop or self.is_suspended)

    @property
    def reprobe_count(self) -> int:
        """The number of times that the resource was probed again since its stop failed."""
        return max((parse_score_integer(op.xml.get(RETRY_COUNT_ATTRIBUTE) or "0") for op in self.operations), default=0)

    @property
    def is_suspended(self) -> bool:
        """Whether stops and probes are suspended because a cluster member runs an older quorate version.

        An older version does not know the "never seen" marks, and would read a failed stop or probe as "running".
        """
        return any(NEVER_SEEN_SUSPENDED_ATTRIBUTE in op.xml.attrib for op in self.operations)

    @property
    def has_failed_reprobe(self) -> bool:
        """Whether the agent failed again when it was probed after the failed stop."""
        return self.has_failed_stop and is_probe(self.operations[-1])

    @property
    def has_pending_operation(self) -> bool:
        return any(op.status == OP_STATUS_PENDING for op in self.operations)


def unseen_resources_of(ws: WorkingSet) -> list[UnseenResource]:
    entries: list[UnseenResource] = ws.stage_cache.setdefault("unseen", [])
    return entries


def is_unseen(operations: list[Operation]) -> bool:
    """Return whether the agent has failed on the node and nothing else is known.

    `operations` is the resource's complete history on that node.
    """
    is_marked = bool(operations) and all(never_seen_mark(op.xml) is not None for op in operations)
    return is_marked and not all(is_probe(op) and op.status == OP_STATUS_PENDING for op in operations)


def record_unseen(
    ws: WorkingSet, node: Node, element: etree._Element, identifier: str, operations: list[Operation]
) -> UnseenResource | None:
    """Record an unseen resource and return the entry, or None if the resource is no longer configured.

    Call this after the resource's state on the other nodes is known.
    """
    rsc = primitive_by_name(ws, identifier)
    if rsc is None or rsc.removed:
        return None
    is_active_elsewhere = any(never_seen_mark(op.xml) == RUNNING_ELSEWHERE for op in operations) or any(
        active_node is not node for active_node in active_nodes_of(rsc)
    )
    unseen = UnseenResource(rsc, node, sorted_by_time(operations), is_active_elsewhere, rsc.managed)
    unseen_resources_of(ws).append(unseen)
    return unseen


def active_nodes_of(rsc: Resource) -> Iterator[Node]:
    """Yield the nodes on which the resource runs.

    For an anonymous clone, yield the nodes on which any instance runs.
    """
    clone = rsc.enclosing_clone
    if clone is None or clone.unique or rsc.top.kind is not ResourceVariant.CLONE:
        yield from rsc.running_on
        return
    for instance in clone.children:
        member = find_member(instance, strip_instance_number(rsc.id))
        yield from member.running_on if member is not None else ()


def ban_unseen(ws: WorkingSet, unseen: UnseenResource) -> None:
    """Ban an unseen resource that is active elsewhere from its failing node.

    The node is fenced or put in standby only if `on-fail` is set explicitly for the probe or the stop.
    """
    rsc, node = unseen.rsc, unseen.node
    ban_from_node(ws, hard_error_scope(rsc), node, NEVER_SEEN_REASON)
    if node.online and not node.unclean:
        ancestor: Resource | None = rsc
        while ancestor is not None:
            ancestor.known_on.setdefault(node.index, node)
            ancestor = ancestor.parent
    for op in unseen.operations:
        if op.status != OP_STATUS_PENDING:
            op.failed = True
            rsc.failures.append(op)
            ws.failures.append(op)
    settings = operation_settings(ws, rsc, node, "stop" if unseen.has_failed_stop else "monitor", 0)
    if not settings.has_explicit_on_fail or unseen.has_pending_operation or not node.online or not unseen.was_managed:
        return
    if settings.on_fail is OnFail.FENCE:
        fence_node(ws, node, say("reasons.resource-failed", resource=rsc.id))
    elif settings.on_fail is OnFail.STANDBY:
        node.standby = node.standby_onfail = True
