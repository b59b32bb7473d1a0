"""Handles two fencing races: between two partitions that may both fence, and between a fencing command and its target's
next boot.

When nothing else prevents both partitions from fencing each other (two nodes without an arbiter as tie-breaker, or
no-quorum-policy=ignore), one of them waits for a *fencing delay*. The partition that runs the services is *favored*,
and should win unless it knows of a fault of its own. Both agree on which is favored, because both have a record of the
last state that they shared. After a failed attempt, the partitions retry in alternating time slots, their *turns*.

`race_times` derives the length of the delay, and `turns` says when an agent may start.

Source: scenario S3 of docs/dev/scenarios.md; Pacemaker Explained, priority-fencing-delay.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from quorate.core import events as ev
from quorate.core.lost_nodes import waits
from quorate.core.quorum.conditions import is_present
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.fencing.configuration import read_devices
from quorate.model.storage.dlm import FENCE_PROGRAM as DLM_CLIENT

from .device_times import agent_delay_ms, power_off_time
from .last_owners import NodeLoad, SharedLoadTracker, load_of_node
from .partitions import RacePartitions as RacePartitions

# A partition's load (resource priorities, promoted instances, instances), followed by its negated lowest node id.
PartitionWeight = tuple[int, int, int, int]


def race_partitions(
    state: ReplicatedState,
    situation: ev.ClusterSituation,
    target: str,
    is_faulty: bool,
    load_tracker: SharedLoadTracker,
) -> RacePartitions | None:
    """Return the partitions of the fence race against an absent node, or None if that node cannot fence this one.

    A node that was offline before the split belongs to neither partition. Otherwise each partition would count it as
    part of the other one, so both would wait and then fence each other.
    """
    # `has_exclusive_fencing` means that no other partition can have permission to fence.
    if situation.has_exclusive_fencing or is_present(state.presence(target)):
        return None
    if situation.view is not None and node_id(state, target) in situation.view.nodes:
        return None  # The node is reachable but its manager is gone, so it cannot fence.
    local_nodes, other_nodes = (*situation.online, *situation.nodes_in_grace_period), situation.absent
    if node_id(state, target) in load_tracker.lost_members:
        other_nodes = tuple(name for name in other_nodes if node_id(state, name) in load_tracker.lost_members)
    loads = load_tracker.shared_loads
    return RacePartitions(
        local_nodes=local_nodes or (situation.node,),
        other_nodes=other_nodes or (target,),
        is_heavier=partition_weight(state, local_nodes, loads) > partition_weight(state, other_nodes, loads),
        is_faulty=is_faulty,
        is_target_unseen=node_id(state, target) not in load_tracker.seen_members,
    )


def partition_weight(
    state: ReplicatedState,
    nodes: Iterable[str],
    shared_loads: Mapping[str, NodeLoad] | None = None,
    *,
    include_store_load: bool = False,
) -> PartitionWeight:
    """Return the weight of a partition: its resource priorities, promoted instances and instances. The lowest node id
    breaks a tie.

    `shared_loads` has what each node ran at the time of the split. Other nodes are counted from the current state.

    For those other nodes, `include_store_load` also counts what their programs hold in quorate's two-node key-value
    store. Set it only when an arbiter decides. In a fence race both partitions must compute the same weights, so the
    store counts only through `shared_loads`.
    """
    names = list(nodes)
    loads = [
        shared_loads[name]
        if shared_loads is not None and name in shared_loads
        else load_of_node(state, name, include_store_load=include_store_load)
        for name in names
    ]
    priorities, promoted, count = (sum(column) for column in zip(*loads, strict=True)) if loads else (0, 0, 0)
    ids = [node_id(state, name) for name in names]
    return (priorities, promoted, count, -min(ids, default=1 << 31))


def node_id(state: ReplicatedState, name: str) -> int:
    """Return the id of a node, or 0 if it is not a cluster member. This only reads the replicated state."""
    record = state.nodes.get(name)
    return 0 if record is None else record.id


# Crossed requests. When a split heals before either partition has fenced, the DLM on each node still wants the other
# node fenced. Both requests may then reach the same log before either node knows of the other's. The first one wins.


def yields_to_earlier_request(request: entries.FenceRequest, state: ReplicatedState) -> bool:
    """Return whether a request must not be executed, because it has crossed an earlier one and one of them is the DLM's.

    That is so while the earlier request is open and fences the executor of this one. A request of the DLM also yields
    to the fencing of the node that made it, and to another fencing of its target.
    """
    is_for_dlm = request.client == DLM_CLIENT
    nodes = (request.executor, request.origin, request.target) if is_for_dlm else (request.executor,)
    for fence in state.fences.values():
        earlier = fence.request
        if earlier.id == request.id:
            break
        if (
            fence.is_open
            and (is_for_dlm or earlier.client == DLM_CLIENT)
            and earlier.action != "on"
            and earlier.target in nodes
            and earlier.boot_id == state.boot_ids.get(earlier.target)
        ):
            return True
    return False


# Stale requests: fencing requests for an earlier boot of their target (see `lost_nodes/stale_requests`).


def _open_stale_requests(target: str, boot_id: str, state: ReplicatedState) -> list[entries.FenceRequest]:
    """Return the open requests for an earlier boot of the target."""
    requests = (fence.request for fence in state.fences.values() if fence.is_open)
    return [
        request
        for request in requests
        if request.target == target and request.action != "on" and request.boot_id not in ("", boot_id)
    ]


def stale_request_deadline(
    target: str, boot_id: str, state: ReplicatedState, open_since: Mapping[str, int], now: int
) -> int:
    """Return until when a command for an earlier boot may still hit the target; 0 if there is none, or it counts as
    hung.

    `open_since` has the time at which each request became known.
    """
    requests = _open_stale_requests(target, boot_id, state)
    devices = read_devices(state.cib) if requests else ()
    deadline = 0
    for request in requests:
        needed_ms = max(
            (
                agent_delay_ms(device) + power_off_time(state.cib, device).known_ms
                for device in devices
                if device.id in request.devices
            ),
            default=0,
        )
        deadline = max(
            deadline, waits.stale_request_until(open_since.get(request.id, now), needed_ms, request.delay_ms)
        )
    return deadline if now < deadline else 0


def busy_executors(target: str, boot_id: str, state: ReplicatedState) -> set[str]:
    """Return the nodes that are still running a stale request. The device's action limit would make a new request wait
    there.
    """
    return {request.executor for request in _open_stale_requests(target, boot_id, state)}
