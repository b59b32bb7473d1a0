"""Determines whether the simulated cluster is idle, and checks what must hold when it is.

The cluster is idle when all running nodes have joined and applied the same log entries, there is exactly one DC, and no
transition, fencing or agent action other than a monitor is in progress. Simulations wait for that state and then check
the result: everything that can run is running as configured, and the cluster's status shows it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.core.scheduler import unpack
from quorate.model.cib.holdings import connection_host
from quorate.model.ids import SECOND
from quorate.simulation.containers import machine_count
from quorate.simulation.node import WALL_EPOCH
from quorate.simulation.remotes import SimulatedRemote
from quorate.simulation.world import Violation

from .expected import ExpectedResource, expected_resources

if TYPE_CHECKING:
    from quorate.core.manager import Manager
    from quorate.simulation.cluster import SimulatedCluster
    from quorate.simulation.node import SimulatedNode


def busy_reason(cluster: SimulatedCluster) -> str:
    """Return what is still in progress, or "" if the cluster is idle. A `Manager` is a node's main cluster process."""
    dc: Manager | None = None
    log_positions = set()
    for name, node in cluster.nodes.items():
        manager = node.manager
        if not node.machine.is_on or node.has_departed:
            continue
        if manager is None or not manager.situation.synced or manager.situation.dc is None:
            return f"{name} has not joined"
        assert manager.replication is not None
        if not manager.replication.is_stable():
            return f"{name}'s log is not stable"
        log_positions.add(
            (str(manager.situation.view.id) if manager.situation.view else "", manager.replication.applied_index)
        )
        if manager.situation.dc == name:
            if dc is not None:
                return "there are two DCs"
            dc = manager
        for action in node.machine.running_actions.values():
            if action.operation != "monitor":
                return f"{action.resource} {action.operation} runs on {name}"
    for remote in cluster.remotes.values():
        for action in remote.machine.running_actions.values():
            if action.operation != "monitor":
                return f"{action.resource} {action.operation} runs on {remote.name}"
    if dc is None:
        return "there is no DC"
    if len(log_positions) > 1:
        return "a log entry is in flight"
    if not dc.controller.is_idle:
        return f"the DC is in {dc.controller.state_name}"
    if any(fence.is_open for fence in dc.state.fences.values()):
        return "fencing is pending"
    return ""


def find_dc(cluster: SimulatedCluster) -> Manager | None:
    for node in cluster.nodes.values():
        if node.manager is not None and node.manager.situation.synced and node.manager.situation.dc == node.name:
            return node.manager
    return None


def describe_wrong_service(cluster: SimulatedCluster) -> str:
    """Describe a service that does not run as configured, or return "" if all do. This assumes that all nodes are up."""
    dc = find_dc(cluster)
    if dc is None:
        return "there is no DC"
    for name, expectation in expected_resources(dc.state.cib.configuration, machine_count(cluster)).items():
        instances = [
            (node.name, resource, service)
            for node in cluster.all_nodes.values()
            for resource, service in sorted(node.machine.services.items())
            if resource.partition(":")[0] == name
        ]
        if not expectation.min_active_count <= len(instances) <= expectation.active_count:
            return f"{name} is active on {' '.join(node for node, _, _ in instances) or 'no node'}, not on {expectation.active_count}"
        promoted_nodes = [node for node, _, service in instances if service.is_promoted]
        if len(promoted_nodes) != expectation.promoted_count:
            return f"{name} is promoted on {' '.join(promoted_nodes) or 'no node'}, not on {expectation.promoted_count}"
    return ""


def check_idle_cluster(cluster: SimulatedCluster) -> None:
    """Check an idle cluster: each service runs as configured, each replica follows the promoted instance, and the
    status shows all of it.
    """
    dc = find_dc(cluster)
    assert dc is not None
    digests = {node.manager.state.digest() for node in cluster.nodes.values() if node.manager is not None}
    if len(digests) > 1:
        raise Violation("replicas-differ", "the replicas of the idle cluster differ")
    expectations = expected_resources(dc.state.cib.configuration, machine_count(cluster))
    check_status_complete(cluster)
    for node in cluster.all_nodes.values():
        for resource, service in sorted(node.machine.services.items()):
            expectation = expectations.get(resource.partition(":")[0])
            if expectation is None:
                continue
            if dict(expectation.parameters) != {
                name: value for name, value in service.parameters.items() if name in expectation.parameters
            }:
                raise Violation(
                    "stale-parameters",
                    f"{resource} runs on {node.name} with {service.parameters}, not {dict(expectation.parameters)}",
                )
            _check_replica_follows_promoted(cluster, node, resource, expectation)


def check_status_complete(cluster: SimulatedCluster) -> None:
    """Check the status of an idle cluster. It must include everything that runs, and show as pending only operations
    that are really in flight.
    """
    dc = find_dc(cluster)
    if dc is not None:
        _check_pending(cluster, dc)
    active_instances = _active_in_status(cluster, dc) if dc is not None else set()
    for node in cluster.all_nodes.values():
        is_known = _is_connected(cluster, node) if isinstance(node, SimulatedRemote) else node.manager is not None
        for resource in sorted(node.machine.services) if is_known and dc is not None else ():
            if (node.name, resource) not in active_instances:
                raise Violation("forgotten", f"{resource} runs on {node.name}, and the cluster does not know of it")


def _check_pending(cluster: SimulatedCluster, dc: Manager) -> None:
    """Check that every operation that the status shows as pending is really in flight."""
    in_flight = {
        action.resource for node in cluster.all_nodes.values() for action in node.machine.running_actions.values()
    }
    for history in dc.state.cib.status.iterfind("node_state/lrm/lrm_resources/lrm_resource"):
        resource, record = history.get("id"), history.find("lrm_rsc_op[@op-status='-1']")
        if record is not None and resource not in in_flight:
            raise Violation(
                "pending-for-ever", f"{resource} {record.get('operation')} is shown as pending, but nothing runs"
            )


def _is_connected(cluster: SimulatedCluster, remote: SimulatedRemote) -> bool:
    """Return whether a remote node is really connected to its host, the cluster node that holds its connection.

    The remote daemon's own belief is not enough. If the host dies, the daemon does not notice until another host
    connects, even if the old host is up again.
    """
    host = cluster.nodes.get(remote.daemon.host) if remote.daemon is not None else None
    return (
        host is not None
        and host.manager is not None
        and connection_host(host.manager.state.cib, remote.name) == host.name
    )


def _check_replica_follows_promoted(
    cluster: SimulatedCluster, node: SimulatedNode, resource: str, expectation: ExpectedResource
) -> None:
    service = node.machine.services[resource]
    if not (expectation.promoted_count and expectation.has_notifications) or service.is_promoted:
        return
    promoted_nodes = [
        name
        for name, other_node in cluster.all_nodes.items()
        if (instance := other_node.machine.services.get(resource)) and instance.is_promoted
    ]
    if promoted_nodes and service.followed_node not in promoted_nodes:
        raise Violation(
            "follows-nobody",
            f"{resource} on {node.name} follows {service.followed_node or 'nobody'}, and {promoted_nodes[0]} is promoted",
        )


def _active_in_status(cluster: SimulatedCluster, dc: Manager) -> set[tuple[str, str]]:
    """Return (node, instance) for everything that the cluster considers active."""
    unpacked = unpack(dc.state.cib.root, WALL_EPOCH + cluster.world.now // SECOND)
    return {(node.name, rsc.history_id or rsc.id) for rsc in unpacked.all_resources for node in rsc.running_on}
