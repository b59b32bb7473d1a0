"""What was never seen to run on a node, because its agent only fails since the node has booted (`model/cib/status_marks`).

Where another node serves with it, it is kept off the node and stopped there (`actions/unseen`). The instance that runs is left alone, but
no new one is started before the doubt has ended (`placement/doubts`).

Otherwise it may be the only one, and its history is read like any other. If it cannot be ended, and the agent goes on failing, the
node is fenced as soon as another one could serve with it (`placement/criteria`).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import msgspec

from quorate.model.cib.holdings import NEVER_BEGUN
from quorate.model.cib.status_marks import ASKED, ELSEWHERE, RESTING, mark_of
from quorate.model.sentences import say

from ..working_set import Node, OnFail, Operation, Resource, ResourceVariant, WorkingSet
from .activity import ban, concerned
from .failcounts import parse_score_integer, strip_instance
from .fencing import fence_node
from .history_entries import PENDING, find_member, in_order, is_probe, named
from .operations import operation_settings

if TYPE_CHECKING:
    from lxml import etree

FAILED_THERE = "never-seen"  # why a node is forbidden
PATIENCE = 2  # so often the agent is asked again, with pauses (`actions/unseen`), before its node is fenced


class Unseen(msgspec.Struct, frozen=True, eq=False):
    """A resource that was never seen to run on a node, because its agent only fails there. `operations`: what failed there, oldest first,
    and perhaps what is under way. `is_served`: another node serves with it. `managed`: the cluster was to look after it, before this was
    read."""

    rsc: Resource
    node: Node
    operations: list[Operation]
    is_served: bool
    managed: bool

    @property
    def has_failed_stop(self) -> bool:
        return any(op.xml.get(NEVER_BEGUN) == "true" for op in self.operations)

    @property
    def cannot_stop(self) -> bool:
        """Its stop has failed, or is not tried because a member of an earlier release is here."""
        is_stopping = any(op.task == "stop" and op.status == PENDING for op in self.operations)
        return not is_stopping and (self.has_failed_stop or self.is_resting)

    @property
    def times_asked(self) -> int:
        """Since its stop has failed."""
        return max((parse_score_integer(op.xml.get(ASKED) or "0") for op in self.operations), default=0)

    @property
    def is_resting(self) -> bool:
        """A member of an earlier release is here. It would take what the agent answers for a sign that it runs."""
        return any(RESTING in op.xml.attrib for op in self.operations)

    @property
    def is_lasting(self) -> bool:
        """The agent failed once more when it was asked again."""
        return self.has_failed_stop and is_probe(self.operations[-1])

    @property
    def is_under_way(self) -> bool:
        return any(op.status == PENDING for op in self.operations)


def all_unseen(ws: WorkingSet) -> list[Unseen]:
    found: list[Unseen] = ws.extra.setdefault("unseen", [])
    return found


def is_unseen(operations: list[Operation]) -> bool:
    """Whether the agent has failed there, and nothing else is known. `operations`: all that a node's history has of a resource."""
    is_marked = bool(operations) and all(mark_of(op.xml) is not None for op in operations)
    return is_marked and not all(is_probe(op) and op.status == PENDING for op in operations)


def note_unseen(
    ws: WorkingSet, node: Node, element: etree._Element, identifier: str, operations: list[Operation]
) -> Unseen | None:
    """Once it is known what runs elsewhere. None: of something that is not configured any more."""
    rsc = named(ws, identifier)
    if rsc is None or rsc.removed:
        return None
    is_served = any(mark_of(op.xml) == ELSEWHERE for op in operations) or any(
        place is not node for place in places_of(rsc)
    )
    found = Unseen(rsc, node, in_order(operations), is_served, rsc.managed)
    all_unseen(ws).append(found)
    return found


def places_of(rsc: Resource) -> Iterator[Node]:
    """Where it runs; for instances that are alike, where any of them does."""
    clone = rsc.enclosing_clone
    if clone is None or clone.unique or rsc.top.kind is not ResourceVariant.CLONE:
        yield from rsc.running_on
        return
    for instance in clone.children:
        member = find_member(instance, strip_instance(rsc.id))
        yield from member.running_on if member is not None else ()


def keep_off(ws: WorkingSet, unseen: Unseen) -> None:
    """Keep an unseen resource that is served elsewhere off its node. Only what is configured for the probe or the stop by itself can ask
    for more than that."""
    rsc, node = unseen.rsc, unseen.node
    ban(ws, concerned(rsc), node, FAILED_THERE)
    if node.online and not node.unclean:
        holder: Resource | None = rsc
        while holder is not None:
            holder.known_on.setdefault(node.index, node)
            holder = holder.parent
    for op in unseen.operations:
        if op.status != PENDING:
            op.failed = True
            rsc.failures.append(op)
            ws.failures.append(op)
    settings = operation_settings(ws, rsc, node, "stop" if unseen.has_failed_stop else "monitor", 0)
    if not settings.on_fail_set or unseen.is_under_way or not node.online or not unseen.managed:
        return
    if settings.on_fail is OnFail.FENCE:
        fence_node(ws, node, say("reasons.resource-failed", resource=rsc.id))
    elif settings.on_fail is OnFail.STANDBY:
        node.standby = node.standby_onfail = True
