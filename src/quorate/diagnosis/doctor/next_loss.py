"""Predicts which running services the next node failure would take down, for `quorate doctor` and the health summary.

It finds services that no other node can run, nodes that nothing can fence, and nodes that would run out of memory.

A node can run a service if the scheduler would allow it there. Constraints, failures, bans, standby and colocations
count; capacity (utilization) does not.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Literal

import msgspec

from quorate.core.scheduler import Cluster, unpack
from quorate.core.scheduler.cluster import Cause, Node, Resource, ResourceVariant, Role
from quorate.core.scheduler.cluster.queries import current_role, is_colocated
from quorate.core.scheduler.drbd import find_obstacles
from quorate.core.scheduler.prospects import Prospects, is_node_available, promotion_score_on
from quorate.diagnosis.prediction import (
    Fate,
    LiveState,
    NodeIsConfirmedOff,
    NodesStandBy,
    leader_keys,
    predict,
    predict_with_transitions,
    resources_following,
)
from quorate.model.cib import Cib, options_at
from quorate.model.fencing.advice import ways_to_fence
from quorate.model.fencing.configuration import disabled_devices, is_device_starting, nodes_running_device, read_devices
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import Sentence, say
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.model.state.usage import NodeUsage
from quorate.model.values import INFINITY

from .resource_state import direct_children_of, enabled_members

PinReason = Literal["failed", "banned", "unhealthy", "unready", "alone", "apart", "configured"]
_FAILURE_CAUSES = (Cause.FAIL_COUNT, Cause.FAILURE)
_CLI_PREFIX = "cli-"  # id prefix of the constraints that `crm resource move` and `ban` create
_STARTED_ROLES = (Role.UNKNOWN, Role.STARTED)


class PinnedService(msgspec.Struct, frozen=True, kw_only=True):
    """A service that runs on `node` and can run nowhere else.

    `reason` is one of:

    * "alone": there are no other nodes.
    * "failed", "banned": it has failed on the nodes in `obstacles`, or the operator has banned it from them.
    * "unready": it may not be promoted on the nodes in `obstacles`.
    * "unhealthy": the nodes in `obstacles` are unhealthy.
    * "apart": every other node runs a service that it must not run with. `obstacles` names those services.
    * "configured": the configuration excludes the nodes in `obstacles`.
    """

    service: str
    node: str
    reason: PinReason
    obstacles: tuple[str, ...] = ()
    needed_by: tuple[str, ...] = ()  # services that must run with it


class UnfenceableServiceNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node that runs services and cannot be fenced."""

    node: str
    # The devices that could fence it but are not started. If this is empty, the reason is that its last fencing failed.
    stopped_devices: tuple[str, ...] = ()
    has_booted: bool = False  # whether it has booted since that failure


def find_pinned_services(
    prospects: Prospects, services: Sequence[Resource], status: StatusReply | None = None
) -> list[PinnedService]:
    """Return those of the running services that can run on no other node, each with the reason.

    `status` names the attributes of the store's leader keys.
    """
    candidates = [pinned for rsc in services if (pinned := _pinned_by_constraints(prospects, rsc)) is not None]
    if all(pinned.reason == "alone" for pinned in candidates):
        return candidates
    followers = _moving_followers(LiveState(cib=Cib(prospects.cluster.cib), now=prospects.cluster.now, status=status))
    return [
        pinned
        for pinned in candidates
        if pinned.reason == "alone" or pinned.service not in followers.get(pinned.node, ())
    ]


def _moving_followers(state: LiveState) -> dict[str, set[str]]:
    """Return, for each node with a leader key, the resources that continue elsewhere when the key moves."""
    followers_by_node: dict[str, set[str]] = {}
    keys = leader_keys(state)
    for node in {key.node for key in keys}:
        prediction = predict(state, NodeIsConfirmedOff(node=node))
        services = prediction.services
        stopped_resources = {service.resource for service in services if service.fate in (Fate.STOPS, Fate.BLOCKED)}
        followers_by_node[node] = {service.resource for service in services} - stopped_resources
        # Without a known successor nothing shows that a follower has no other node. Quorum has its own finding.
        undecided_keys = [
            key for key in keys if key.node == node and (prediction.loses_quorum or not key.is_successor_known)
        ]
        followers_by_node[node] |= resources_following(state.cib, undecided_keys)
    return followers_by_node


def _pinned_by_constraints(prospects: Prospects, rsc: Resource) -> PinnedService | None:
    serving_nodes = _serving_nodes(rsc)
    if len(serving_nodes) != 1:
        return None
    (node,) = serving_nodes
    if _allowed_nodes(prospects, rsc, {rsc.index: _all_node_indexes(prospects.cluster)}) - {node.index}:
        return _pinned_by_promotion(prospects, rsc, node)
    if _allowed_nodes(prospects, rsc, None) - {node.index}:
        return None  # this is reported for the resource that it must run with
    other_nodes = [
        other_node
        for other_node in prospects.cluster.ordered_nodes
        if other_node is not node and is_node_available(other_node) and not other_node.is_remote_or_guest
    ]
    if not other_nodes:
        return PinnedService(service=rsc.id, node=node.name, reason="alone")
    reasons = [
        reason for part in _with_descendants(rsc) for reason in prospects.reasons_of(part) if reason.score <= -INFINITY
    ]
    failed_indexes = {prospects.cluster.node_by_name[name].index for name in nodes_barred_by_failures(prospects, rsc)}
    banned_indexes = {
        reason.node
        for reason in reasons
        if reason.cause is Cause.LOCATION and str(reason.subject).startswith(_CLI_PREFIX)
    }
    unhealthy_indexes = {other_node.index for other_node in other_nodes if other_node.health <= -INFINITY}
    for pin_reason, nodes in (("failed", failed_indexes), ("banned", banned_indexes), ("unhealthy", unhealthy_indexes)):
        if names := tuple(other_node.name for other_node in other_nodes if other_node.index in nodes):
            needed_by = _running_dependents(prospects, rsc)
            return PinnedService(
                service=rsc.id,
                node=node.name,
                reason=pin_reason,  # type: ignore[arg-type]  # mypy widens the literals above to `str`
                obstacles=names,
                needed_by=needed_by,
            )
    anti_colocated = [
        colocation.primary
        for colocation in prospects.constraints.by_dependent.get(rsc, ())
        if colocation.score <= -INFINITY and _running_nodes(colocation.primary) & {*other_nodes}
    ]
    if anti_colocated and {*other_nodes} <= {host for rival in anti_colocated for host in _running_nodes(rival)}:
        return PinnedService(
            service=rsc.id,
            node=node.name,
            reason="apart",
            obstacles=tuple(dict.fromkeys(rival.id for rival in anti_colocated)),
        )
    return PinnedService(
        service=rsc.id,
        node=node.name,
        reason="configured",
        obstacles=tuple(other_node.name for other_node in other_nodes),
    )


def nodes_barred_by_failures(prospects: Prospects, rsc: Resource) -> tuple[str, ...]:
    """Return the nodes on which the resource may not run until its failures are cleaned up."""
    reasons = (reason for part in _with_descendants(rsc) for reason in prospects.reasons_of(part))
    barred_indexes = {
        reason.node for reason in reasons if reason.score <= -INFINITY and reason.cause in _FAILURE_CAUSES
    }
    return tuple(node.name for node in prospects.cluster.ordered_nodes if node.index in barred_indexes)


def _running_dependents(prospects: Prospects, rsc: Resource) -> tuple[str, ...]:
    """Return the running services that must run on the same node as this resource."""
    dependents = (
        colocation.dependent
        for colocation in prospects.constraints.by_primary.get(rsc, ())
        if colocation.score >= INFINITY and colocation.node_attribute == "#uname"
    )
    return tuple(
        dict.fromkeys(
            dependent.top.id for dependent in dependents if dependent.top is not rsc.top and _running_nodes(dependent)
        )
    )


def _serving_nodes(rsc: Resource) -> set[Node]:
    """Return the nodes on which the resource runs or, for a promotable clone, is promoted."""
    if rsc.kind is ResourceVariant.CLONE and rsc.promotable:
        return {
            node for child in rsc.children if current_role(child) is Role.PROMOTED for node in _running_nodes(child)
        }
    return _running_nodes(rsc)


def _running_nodes(rsc: Resource) -> set[Node]:
    if rsc.kind is ResourceVariant.PRIMITIVE:
        return {node for node in rsc.running_on if node.online}
    return {node for part in direct_children_of(rsc) for node in _running_nodes(part)}


def _all_node_indexes(cluster: Cluster) -> set[int]:
    return {node.index for node in cluster.nodes}


def find_allowed_nodes(prospects: Prospects, rsc: Resource) -> set[str]:
    """Return the names of the nodes that may run the resource now."""
    return {
        prospects.cluster.nodes[index].name
        for index in _allowed_nodes(prospects, rsc, {rsc.index: _all_node_indexes(prospects.cluster)})
    }


def _allowed_nodes(prospects: Prospects, rsc: Resource, cache: dict[int, set[int]] | None) -> set[int]:
    """Return the indexes of the nodes that may run the resource now.

    A mandatory colocation limits the result to the nodes that are allowed for the primary resource. `cache` holds the
    results for primaries, by resource index. An entry allows all nodes while it is being computed, which breaks cycles.
    If `cache` is None, the primaries set no limit.
    """
    if rsc.kind is ResourceVariant.PRIMITIVE:
        allowed = {node.index for node, score in prospects.scores_of(rsc).items() if is_node_available(node, score)}
    else:
        parts = [
            _allowed_nodes(prospects, part, cache)
            for part in (enabled_members(rsc) if rsc.kind is ResourceVariant.GROUP else direct_children_of(rsc))
        ]
        is_colocated_group = rsc.kind is ResourceVariant.GROUP and is_colocated(rsc)
        allowed = (set.intersection(*parts) if is_colocated_group else set.union(*parts)) if parts else set()
    for colocation in prospects.constraints.by_dependent.get(rsc, ()):
        if colocation.node_attribute != "#uname" or colocation.dependent_role not in _STARTED_ROLES:
            continue
        if colocation.score <= -INFINITY:
            allowed -= {node.index for node in _running_nodes(colocation.primary)}
        elif colocation.score >= INFINITY and cache is not None:
            primary = colocation.primary
            if primary.index not in cache:
                cache[primary.index] = _all_node_indexes(prospects.cluster)
                cache[primary.index] = _allowed_nodes(prospects, primary, cache)
            allowed &= cache[primary.index]
    return allowed


def _pinned_by_promotion(prospects: Prospects, rsc: Resource, node: Node) -> PinnedService | None:
    """Return a `PinnedService` if promotion scores or locations forbid promoting any other instance, or else None."""
    if rsc.kind is not ResourceVariant.CLONE or not rsc.promotable:
        return None
    cluster = prospects.cluster
    scores = {
        host.name: promotion_score_on(cluster, child, host) for child in rsc.children for host in _running_nodes(child)
    }
    other_node_names = tuple(name for name in scores if name != node.name)
    promotable_nodes = [name for name, score in scores.items() if score is not None and score >= 0]
    if not other_node_names:
        return None
    if promotable_nodes == [node.name]:
        return PinnedService(service=rsc.id, node=node.name, reason="unready", obstacles=other_node_names)
    bans = _find_promotion_bans(prospects, rsc)
    # If the promoted instance has no score either, locations decide, and a missing score excludes no node.
    candidates = [name for name in other_node_names if name in promotable_nodes or node.name not in promotable_nodes]
    if node.name in bans or not bans.keys() >= {*candidates}:
        return None
    if manual_bans := tuple(name for name in candidates if bans[name].startswith(_CLI_PREFIX)):
        return PinnedService(service=rsc.id, node=node.name, reason="banned", obstacles=manual_bans)
    return PinnedService(service=rsc.id, node=node.name, reason="configured", obstacles=tuple(candidates))


def _find_promotion_bans(prospects: Prospects, clone: Resource) -> dict[str, str]:
    """Return the ID of a location that bans the promoted role, by node. DRBD's bans have a point of their own."""
    obstacles = find_obstacles(prospects.cluster, prospects.constraints, clone)
    fenced_names = {obstacle.node for obstacle in obstacles if obstacle.kind == "banned"}
    return {
        node.name: location.id
        for location in prospects.constraints.locations.get(clone, ())
        if location.role is Role.PROMOTED
        for node, score in location.scores.items()
        if score <= -INFINITY and node.name not in fenced_names
    }


def _with_descendants(rsc: Resource) -> Iterator[Resource]:
    yield rsc
    for part in direct_children_of(rsc):
        yield from _with_descendants(part)


_CANCELLED_REASONS = ("reasons.member-again", "reasons.withdrawn")  # Such a fencing says nothing about its device.


def find_unfenceable_service_nodes(cib: Cib, cluster: Cluster, reply: StatusReply) -> Iterator[UnfenceableServiceNode]:
    """Yield the nodes that would have to be fenced before their services fail over, but cannot be.

    A configuration that has no device for a node is reported by the doctor's fencing rules instead.
    """
    options = options_at(cib, cluster.now)
    enabled_devices = read_devices(cib)
    devices = (*enabled_devices, *disabled_devices(cib))
    if not options.stonith_enabled or not devices:
        return
    working_devices = {
        device.id
        for device in enabled_devices
        if nodes_running_device(cib, device.id) or is_device_starting(cib, device.id)
    }
    # the nodes that guarantee to self-fence within `off_ms`, enforced by a watchdog
    self_fencing = {entry.node for entry in reply.promises if entry.promise.off_ms and entry.promise.has_watchdog}
    boot_ids = {node_info.name: node_info.boot_id for node_info in reply.nodes}
    last_fencings = {  # in the order of the log; a refused confirmation has tried no device
        fence.target: fence
        for fence in reply.fences
        if fence.action != "on"
        and (fence.device, fence.state) != (MANUAL_DEVICE, "failed")
        and not (fence.said_reason is not None and fence.said_reason.code in _CANCELLED_REASONS)
    }
    for node in cluster.ordered_nodes:
        if not node.online or node.is_remote_or_guest:
            continue
        if all(rsc.is_fencing_device or rsc.skips_fencing for rsc in node.running_resources):
            continue
        if node.name in self_fencing:
            continue  # its services fail over once its self-fencing time has passed
        levels = ways_to_fence(cib, node.name, devices)
        if levels and not any(working_devices.issuperset(device.id for device in level) for level in levels):
            stopped_ids = dict.fromkeys(
                device.id for level in levels for device in level if device.id not in working_devices
            )
            yield UnfenceableServiceNode(node=node.name, stopped_devices=tuple(stopped_ids))
        elif (fence := last_fencings.get(node.name)) is not None and fence.state == "failed":
            yield UnfenceableServiceNode(
                node=node.name, has_booted=fence.boot_id != boot_ids.get(node.name)
            )  # if it has booted since, the fencing may have worked


# The following code checks whether the services of a lost node would find enough memory on the nodes where the
# scheduler would start them. Each service counts with its peak usage of the last day, on any node. A service that was
# never measured counts as zero, so the result is a lower bound.

SIMULATED_LOSSES_MAX = 8  # node failures that are simulated, starting with those that move the most memory
ONE_DECIMAL_BELOW_GIB = 10  # smaller sizes are shown with one decimal

Placement = Mapping[str, frozenset[str]]
"""node -> services that run there."""


class MemoryShortage(msgspec.Struct, frozen=True, kw_only=True):
    """A node that would run out of memory after the loss of another.

    If `lost_node` fails, `services` move to `node`, which then needs more memory than it has.
    """

    lost_node: str = msgspec.field(name="lost")
    node: str
    needed_mib: int = msgspec.field(name="needs_mib")
    total_mib: int = msgspec.field(name="has_mib")
    services: tuple[str, ...]

    @property
    def needed_gib(self) -> str:
        """The memory that the node needs, in GiB, rounded up."""
        return _format_gib(self.needed_mib, math.ceil)

    @property
    def available_gib(self) -> str:
        """The memory that the node has, in GiB, rounded down."""
        return _format_gib(self.total_mib, math.floor)

    @property
    def message(self) -> Sentence:
        return say(
            "cluster.next-crowded",
            lost=self.lost_node,
            node=self.node,
            needs=self.needed_gib,
            has=self.available_gib,
            names=self.services,
        )

    def to_dict(self) -> dict[str, Any]:
        """Return the fields as plain values, for JSON."""
        return {
            "lost": self.lost_node,
            "node": self.node,
            "needs_mib": self.needed_mib,
            "has_mib": self.total_mib,
            "services": [*self.services],
        }


def memory_shortages(cib: Cib, now: int, usage: Sequence[NodeUsage]) -> Iterator[MemoryShortage]:
    """Yield, for each node that could fail, the fullest remaining node if it would be short of memory."""
    sizes = peak_memory_by_service(usage)
    if not sizes:
        return
    current_placement = _current_placement(unpack(cib.root, now))
    memory_by_node = {
        name: sum(sizes.get(service, 0) for service in services) for name, services in current_placement.items()
    }
    for lost_node in sorted(current_placement, key=lambda name: (-memory_by_node[name], name))[:SIMULATED_LOSSES_MAX]:
        remaining_nodes = [node for node in usage if node.node != lost_node and node.node in current_placement]
        if not any(
            _needed_mib(node, current_placement[node.node] | current_placement[lost_node], sizes) > node.total_mib
            for node in remaining_nodes
        ):
            continue  # there is enough memory wherever they go
        future_placement = _placement_without(cib, lost_node, now)
        shortages = [
            shortage
            for node in remaining_nodes
            if (shortage := _shortage_on(node, lost_node, current_placement, future_placement, sizes)) is not None
        ]
        if shortages:
            yield max(shortages, key=lambda shortage: shortage.needed_mib / shortage.total_mib)


def _format_gib(mib: int, rounding: Callable[[float], int]) -> str:
    gib = mib / 1024
    return str(rounding(gib)) if gib >= ONE_DECIMAL_BELOW_GIB else f"{rounding(gib * 10) / 10:g}"


def peak_memory_by_service(usage: Sequence[NodeUsage]) -> dict[str, int]:
    """Return the peak memory usage of each service, in MiB."""
    sizes: dict[str, int] = {}
    for node in usage:
        for service in node.services:
            sizes[service.name] = max(service.peak_mib, sizes.get(service.name, 0))
    return {name: size for name, size in sizes.items() if size}


def _shortage_on(
    node: NodeUsage, lost_node: str, current_placement: Placement, future_placement: Placement, sizes: Mapping[str, int]
) -> MemoryShortage | None:
    services = future_placement.get(node.node, frozenset())
    moved_services = tuple(
        sorted(
            (name for name in services - current_placement[node.node] if sizes.get(name)),
            key=lambda name: (-sizes[name], name),
        )
    )
    needed_mib = _needed_mib(node, services, sizes)
    if not moved_services or needed_mib <= node.total_mib:
        return None
    return MemoryShortage(
        lost_node=lost_node, node=node.node, needed_mib=needed_mib, total_mib=node.total_mib, services=moved_services
    )


def _needed_mib(node: NodeUsage, services: frozenset[str], sizes: Mapping[str, int]) -> int:
    return node.non_service_mib + sum(sizes.get(name, 0) for name in services)


def _current_placement(cluster: Cluster) -> dict[str, frozenset[str]]:
    return {
        node.name: frozenset(part.id.partition(":")[0] for part in node.running_resources if not part.is_fencing_device)
        for node in cluster.ordered_nodes
        if node.online and not node.is_remote_or_guest
    }


def _placement_without(cib: Cib, lost_node: str, now: int) -> dict[str, frozenset[str]]:
    """Return where all services would run without the node `lost_node`."""
    _, transitions = predict_with_transitions(LiveState(cib=cib, now=now), NodesStandBy(nodes=(lost_node,)))
    return _current_placement(transitions[-1].cluster)
