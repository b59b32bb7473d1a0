"""Finds and ranks what keeps a resource stopped. The log, `quorate explain` and the status put the causes into words.

It reads the result of `schedule` or of the cheaper `assess`, and runs no stage itself. It does not decide whether a
resource is down, and does not describe single nodes or failed operations.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Iterator, Sequence
from typing import assert_never

import msgspec

from quorate.model.addresses.reports import AddressTrouble
from quorate.model.values import INFINITY

from .cluster import Cause, Cluster, Node, QuorumPolicy, Reason, Requires, Resource, ResourceVariant, Role
from .cluster.healing import yields_to_quorum
from .cluster.queries import lineage_of
from .constraints import Order, TicketConstraint
from .outcome import primitives
from .pipeline import Schedule
from .prospects import Prospects, is_node_available
from .waits import find_unmet_orders

_FAILURE_SETTINGS = ("on-fail=stop", "reconnect_interval")


class StopKind(enum.Enum):
    """The kinds of causes, in the order of their rank.

    First come those that concern the resource wherever it might run, then the partition's rights, then the nodes.
    """

    DISABLED = enum.auto()  # `resource` has target-role=Stopped. It is the resource itself, or encloses it.
    FAILURE_POLICY = enum.auto()  # `setting` keeps it stopped after a failure.
    STOP_ALL = enum.auto()
    TICKET = enum.auto()  # `ticket` is not met.
    REMOVED = enum.auto()
    NO_QUORUM = enum.auto()
    CLONE_LIMIT = enum.auto()  # The clone in `resource` has all its instances without this one.
    NO_FENCE_DEVICE = enum.auto()
    UNPROTECTED = enum.auto()  # It has a node, but the cluster has no split-brain protection.
    ADDRESS = enum.auto()  # `node` has met `trouble` when it tried to start this virtual IP.
    ORDER = enum.auto()  # It has a node, but `order` makes it wait for `resource`.
    NO_AVAILABLE_NODE = enum.auto()  # No node accepts any resource.
    SHUTDOWN_LOCK = enum.auto()  # It is locked to `node`, which is offline.
    BANNED = enum.auto()  # The location constraints in `constraint_ids` ban it from every available node.
    EXCLUDED = enum.auto()  # No available node is allowed, for whatever reasons.


class StopCause(msgspec.Struct, frozen=True, kw_only=True):
    """One cause. `StopKind` says which fields each kind sets."""

    kind: StopKind
    resource: Resource | None = None
    node: Node | None = None
    setting: str | None = None
    ticket: TicketConstraint | None = None
    order: Order | None = None
    trouble: AddressTrouble | None = None
    constraint_ids: tuple[str, ...] = ()


def rank_stop_causes(result: Schedule | Prospects, rsc: Resource, kinds: Collection[StopKind]) -> list[StopCause]:
    """Return the causes of these kinds that keep a resource stopped, the most important first.

    No work is done for other kinds. `CLONE_LIMIT`, `UNPROTECTED`, `ADDRESS` and `ORDER` are found only for a primitive
    in a `Schedule`.
    """
    return [cause for kind in StopKind if kind in kinds for cause in _find_causes(result, rsc, kind)]


def find_disabled_owner(rsc: Resource) -> Resource | None:
    """Return the resource, or the innermost enclosing one, that has target-role=Stopped."""
    owners = lineage_of(rsc)
    return next(
        (owner for owner in owners if owner.target_role is Role.STOPPED and owner.meta.get("target-role")), None
    )


def _find_causes(result: Schedule | Prospects, rsc: Resource, kind: StopKind) -> Iterator[StopCause]:
    cluster = result.cluster
    match kind:
        case StopKind.DISABLED:
            if (owner := find_disabled_owner(rsc)) is not None:
                yield StopCause(kind=kind, resource=owner)
        case StopKind.FAILURE_POLICY:
            if rsc.role_limit_reason in _FAILURE_SETTINGS and find_disabled_owner(rsc) is None:
                yield StopCause(kind=kind, setting=rsc.role_limit_reason)
        case StopKind.STOP_ALL:
            if cluster.stop_all:
                yield StopCause(kind=kind)
        case StopKind.TICKET:
            tickets = (ticket for owner in lineage_of(rsc) for ticket in result.constraints.tickets.get(owner, ()))
            yield from (StopCause(kind=kind, ticket=ticket) for ticket in tickets if _is_stopped_by(rsc, ticket))
        case StopKind.REMOVED:
            if rsc.removed and rsc.parent is None:
                yield StopCause(kind=kind)
        case StopKind.NO_QUORUM:
            if _lacks_quorum(cluster, rsc):
                yield StopCause(kind=kind)
        case StopKind.NO_FENCE_DEVICE:
            if cluster.fencing_enabled and not cluster.have_fencing_device and not rsc.skips_fencing:
                yield StopCause(kind=kind)
        case StopKind.CLONE_LIMIT | StopKind.UNPROTECTED | StopKind.ADDRESS | StopKind.ORDER:
            if isinstance(result, Schedule) and rsc.kind is ResourceVariant.PRIMITIVE:
                yield from _find_planned_causes(result, rsc, kind)
        case StopKind.NO_AVAILABLE_NODE:
            if not any(map(is_node_available, cluster.nodes)):
                yield StopCause(kind=kind)
        case StopKind.SHUTDOWN_LOCK | StopKind.BANNED | StopKind.EXCLUDED:
            yield from _find_exclusions(result, _list_parts(rsc), kind)
        case _:
            assert_never(kind)


def _is_stopped_by(rsc: Resource, ticket: TicketConstraint) -> bool:
    """Return whether a missing ticket stops the resource. One for the promoted role may only demote it."""
    is_fenced = ticket.loss_policy == "fence" and rsc.role is Role.PROMOTED and not ticket.ticket.granted
    return not ticket.is_met and (ticket.role is not Role.PROMOTED or ticket.loss_policy == "stop" or is_fenced)


def _lacks_quorum(cluster: Cluster, rsc: Resource) -> bool:
    is_exempt = rsc.is_harmless and rsc.requires is Requires.NOTHING and not yields_to_quorum(cluster, rsc)
    return not (cluster.has_quorum or cluster.quorum_policy is QuorumPolicy.IGNORE or is_exempt)


def _find_planned_causes(result: Schedule, rsc: Resource, kind: StopKind) -> Iterator[StopCause]:
    placement, parent = result.placement, rsc.parent
    is_placed = placement.node_of(rsc) is not None and placement.role_of(rsc) > Role.STOPPED
    if kind is StopKind.UNPROTECTED and is_placed and rsc in result.constraints.refused:
        yield StopCause(kind=kind)
    elif kind is StopKind.ORDER and is_placed:
        yield from (
            StopCause(kind=kind, order=order, resource=first) for order, first in find_unmet_orders(result, rsc)
        )
    elif kind is StopKind.ADDRESS and not is_placed:
        for reason in placement.reasons_of(rsc):
            if isinstance(reason.subject, AddressTrouble) and reason.subject.obstacle is not None:
                yield StopCause(kind=kind, node=result.cluster.nodes[reason.node], trouble=reason.subject)
    elif kind is StopKind.CLONE_LIMIT and not is_placed and parent and parent.kind is ResourceVariant.CLONE:
        limit = parent.clone.clone_max if parent.clone is not None else 0
        if sum(bool(placement.nodes_of(instance)) for instance in parent.children) >= limit:
            yield StopCause(kind=kind, resource=parent)


def _list_parts(rsc: Resource) -> list[Resource]:
    """Return the primitives of a resource, without the connections that a bundle implies, or else the resource."""
    return [part for part in primitives(rsc) if part.replica is None or part is not part.replica.remote] or [rsc]


def _find_exclusions(result: Schedule | Prospects, parts: Sequence[Resource], kind: StopKind) -> Iterator[StopCause]:
    """Yield the cause of this kind, if it applies and no available node may run any of the parts."""
    scoring = result.placement if isinstance(result, Schedule) else result
    nodes = [node for node in result.cluster.nodes if is_node_available(node)]
    if any(scoring.scores_of(part).get(node, -1) >= 0 for part in parts for node in nodes):
        return
    if kind is StopKind.SHUTDOWN_LOCK:
        locks = dict.fromkeys(part.lock_node for part in parts)
        yield from (StopCause(kind=kind, node=node) for node in locks if node is not None and not node.online)
    elif kind is StopKind.BANNED:
        bans = [reason for part in parts for reason in scoring.reasons_of(part) if _is_location_ban(reason)]
        if nodes and {node.index for node in nodes} <= {ban.node for ban in bans}:
            yield StopCause(kind=kind, constraint_ids=tuple(dict.fromkeys(str(ban.subject) for ban in bans)))
    else:
        yield StopCause(kind=kind)


def _is_location_ban(reason: Reason) -> bool:
    return reason.cause is Cause.LOCATION and reason.score <= -INFINITY
