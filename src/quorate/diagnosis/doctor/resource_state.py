"""The overall state of each resource, and whether it is serving (up and usable). The health summary, the doctor, the
console and the metrics all use this.

A group is serving when all its members that should run are serving. A clone or a bundle is serving when one instance
is; in a promotable clone that instance must be promoted. A clone with fewer instances than nodes may be just as
intended, so it counts as `partly` running only when an instance has failed or is on a lost node. Each instance of a
globally unique clone does work of its own, so such a clone also runs only `partly` when an instance is stopped.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Literal

from quorate.core.scheduler.cluster import BundleReplica, Cluster, Resource, ResourceVariant, Role
from quorate.core.scheduler.cluster.queries import current_role, is_masked_probe, is_ordered
from quorate.model.cib.off_hours import OffHours

OverallState = Literal[
    "running", "partly", "starting", "stopping", "stopped", "disabled", "failed", "blocked", "unknown"
]

TRANSITIONAL_STATES: tuple[OverallState, ...] = ("starting", "stopping")
_STATE_BY_PENDING_TASK: Mapping[str, OverallState] = {
    "Starting": "starting",
    "Stopping": "stopping",
    "Migrating": "starting",
}
_BAD_STATES: tuple[OverallState, ...] = ("blocked", "unknown", "failed", "stopped")  # the worst first


def failed_resource_ids(cluster: Cluster) -> frozenset[str]:
    """Return the history ids of the resources that have failed on an online node. A probe that reports "cannot run
    here" is not a failure.
    """
    return frozenset(
        failure.history_id for failure in cluster.failures if failure.node.online and not is_masked_probe(failure)
    )


def direct_children_of(rsc: Resource) -> Iterator[Resource]:
    """Yield the direct children of a resource, without the remote connections that a bundle implies."""
    if rsc.kind is ResourceVariant.BUNDLE and rsc.bundle is not None:
        for replica in rsc.bundle.replicas:
            yield from _parts_of_replica(replica)
    else:
        yield from rsc.children


def _parts_of_replica(replica: BundleReplica) -> list[Resource]:
    return [part for part in (replica.child, replica.ip, replica.container) if part is not None]


def is_disabled(rsc: Resource) -> bool:
    """Return whether target-role keeps the resource from running or from being promoted."""
    return rsc.target_role is Role.STOPPED or (rsc.target_role is Role.UNPROMOTED and rsc.top.promotable)


def enabled_members(group: Resource) -> list[Resource]:
    """Return the members of a group that should run. In an ordered group, those after a disabled member wait for it and
    are left out.
    """
    members: list[Resource] = []
    for member in group.children:
        if not is_disabled(member) or member.running_on:
            members.append(member)
        elif is_ordered(group):
            break
    return members


def state_of(rsc: Resource, failed_ids: Collection[str]) -> OverallState:
    """Return the overall state of a resource.

    `failed_ids` is the result of `failed_resource_ids` for its cluster.
    """
    if rsc.kind is ResourceVariant.PRIMITIVE:
        return _primitive_state(rsc, rsc.history_id in failed_ids)
    if rsc.kind is ResourceVariant.GROUP:
        return _group_state([state_of(part, failed_ids) for part in enabled_members(rsc)])
    instances = [(part, state_of(part, failed_ids)) for part in direct_children_of(rsc)]
    if {state for part, state in instances if current_role(part) is Role.PROMOTED} == {"unknown"}:
        return "unknown"  # The unpromoted instances on the other nodes do not provide the service.
    return _clone_state(
        rsc, {state for part, state in instances if state != "stopped" or not part.removed} or {"stopped"}
    )


def is_unique_clone(rsc: Resource) -> bool:
    """Return whether the resource is a clone whose instances cannot stand in for each other."""
    return rsc.kind is ResourceVariant.CLONE and rsc.unique


def _primitive_state(rsc: Resource, has_failed: bool) -> OverallState:
    if rsc.blocked:
        return "blocked"
    if rsc.running_on and all(node.unclean and not node.online for node in rsc.running_on):
        return "unknown"
    if (transitional_state := _STATE_BY_PENDING_TASK.get(rsc.pending_task or "")) is not None:
        return transitional_state
    if rsc.running_on:
        return "failed" if rsc.failed and not rsc.failure_ignored else "running"
    if is_disabled(rsc):
        return "disabled"
    if has_failed:
        return "failed"
    # a new resource is started once the probes show that it runs nowhere
    return "starting" if rsc.is_being_probed else "stopped"


def _group_state(states: list[OverallState]) -> OverallState:
    for transitional_state in TRANSITIONAL_STATES:
        if transitional_state in states and {*states} <= {transitional_state, "running", "stopped"}:
            return transitional_state
    if not states:
        return "disabled"
    return next((state for state in _BAD_STATES if state in states), states[0])


def _clone_state(rsc: Resource, states: set[OverallState]) -> OverallState:
    is_running = bool(states & {"running", "partly"})
    if is_running:
        states = states - ({"disabled"} if is_unique_clone(rsc) else {"stopped", "disabled"})
    if len(states) == 1:
        return next(iter(states))
    for transitional_state in TRANSITIONAL_STATES:
        if transitional_state in states and states <= {transitional_state, "running", "stopped", "disabled"}:
            return transitional_state
    if is_running:
        return "partly"
    return next((state for state in _BAD_STATES if state in states), "disabled" if is_disabled(rsc) else "stopped")


def is_serving(rsc: Resource) -> bool:
    match rsc.kind:
        case ResourceVariant.PRIMITIVE:
            is_active = any(node.unclean or node.online or not rsc.managed for node in rsc.running_on)
            return (
                is_active
                and (rsc.failure_ignored or not rsc.failed)
                and rsc.pending_task not in ("Starting", "Stopping", "Promoting")
            )
        case ResourceVariant.GROUP:
            parts = enabled_members(rsc)
            return bool(parts) and all(map(is_serving, parts))
        case ResourceVariant.BUNDLE:
            replicas = rsc.bundle.replicas if rsc.bundle is not None else ()
            return any(
                all(map(is_serving, _parts_of_replica(replica))) for replica in replicas
            ) and not lacks_promoted_instance(rsc)
    return any(
        is_serving(child)
        for child in rsc.children
        if current_role(child) is Role.PROMOTED or not _needs_promoted_instance(rsc)
    )


def _needs_promoted_instance(rsc: Resource) -> bool:
    if rsc.bundle is not None:
        return rsc.bundle.promoted_max > 0
    return rsc.promotable and not is_disabled(rsc) and (rsc.clone is None or rsc.clone.promoted_max > 0)


def lacks_promoted_instance(rsc: Resource) -> bool:
    """Return whether an instance of the resource should be promoted and none is."""
    return _needs_promoted_instance(rsc) and all(
        current_role(part) is not Role.PROMOTED for part in direct_children_of(rsc)
    )


def is_off_by_date(rsc: Resource, off_hours: OffHours) -> bool:
    """Return whether a resource does not serve, and date rules account for all that is missing.

    They do not account for a failed stop, or for an instance on a lost node.
    """
    if not off_hours.has_rules or is_serving(rsc) or state_of(rsc, ()) in ("blocked", "failed", "unknown", "disabled"):
        return False
    if rsc.kind is ResourceVariant.GROUP:
        return all(is_serving(member) or is_off_by_date(member, off_hours) for member in enabled_members(rsc))
    instances = list(direct_children_of(rsc))
    if rsc.kind is ResourceVariant.CLONE and not any(map(is_serving, instances)) and instances:
        return any(is_off_by_date(instance, off_hours) for instance in instances)
    return off_hours.keeps_off(rsc.id, bool(instances) and lacks_promoted_instance(rsc))
