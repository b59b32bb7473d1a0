"""What the administrator does in `python -m tests.campaigns --crossed`. Each command returns whether the cluster took it."""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.cib.handovers import RELOAD_ATTRIBUTE
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol

from .cluster import CrossedCluster

LEAVE_TIMEOUT_NS = 120 * SECOND
REJOIN_TIMEOUT_NS = 30 * SECOND


def no_command(cluster: CrossedCluster) -> bool:
    return True


def move(cluster: CrossedCluster) -> bool:
    resource, owners = cluster.piece.id, cluster.owners(cluster.workload.service)
    target = cluster.rng.choice([name for name in cluster.nodes if name not in owners] or list(cluster.nodes))
    return cluster.crm(f"resource move {resource} {target}", undo=f"resource clear {resource}")


def standby(cluster: CrossedCluster) -> bool:
    node = cluster.pick_node()
    cluster.must_fail_over &= len(cluster.nodes) > 2
    return cluster.crm(f"node standby {node}", undo=f"node online {node}")


def stop_resource(cluster: CrossedCluster) -> bool:
    cluster.must_fail_over = False
    return cluster.crm(f"resource stop {cluster.piece.id}", undo=f"resource start {cluster.piece.id}")


def unmanage(cluster: CrossedCluster) -> bool:
    cluster.must_fail_over = False
    return cluster.crm(f"resource unmanage {cluster.piece.id}", undo=f"resource manage {cluster.piece.id}")


def refresh(cluster: CrossedCluster) -> bool:
    return cluster.crm("resource refresh")


def node_maintenance(cluster: CrossedCluster) -> bool:
    node, cluster.must_fail_over = cluster.pick_node(), False
    return cluster.crm(f"node maintenance {node}", undo=f"node ready {node}")


def maintenance_mode(cluster: CrossedCluster) -> bool:
    cluster.must_fail_over = False
    return cluster.crm(_set_property("maintenance-mode=true"), undo=_set_property("maintenance-mode=false"))


def set_failover_time(cluster: CrossedCluster) -> bool:
    value = cluster.rng.choice(cluster.failover_times)
    if value == "10s" and cluster.token_ns > 3 * SECOND:
        value = "15s"  # Less is refused with the longest token. This is accepted, but still too short.
    return cluster.crm(_set_property(f"failover-time={value}"))


def set_quorum_policy(cluster: CrossedCluster) -> bool:
    """Let nodes without quorum keep their services. Then only a fence device allows a failover."""
    cluster.must_fail_over &= cluster.fencing.has_device
    policy = cluster.rng.choice(("freeze", "demote"))
    return cluster.crm(_set_property(f"no-quorum-policy={policy}"), undo=_set_property("no-quorum-policy=stop"))


def enable_fencing(cluster: CrossedCluster) -> bool:
    cluster.resets.enable_fencing()
    return cluster.crm(_set_property("stonith-enabled=true"))


def _set_property(assignment: str) -> str:
    return f"-F configure property {assignment}"


def stop_node(cluster: CrossedCluster) -> bool:
    return _stop_nodes(cluster, cluster.pick_node())


def stop_all(cluster: CrossedCluster) -> bool:
    return _stop_nodes(cluster, *cluster.nodes)


def stop_in_turn(cluster: CrossedCluster) -> bool:
    """Stop one node after the other, and sometimes take a break before the last one."""
    *first_nodes, last_node = cluster.rng.sample(list(cluster.nodes), len(cluster.nodes))
    have_left = all(_stop_nodes(cluster, name) for name in first_nodes)
    cluster.wait(cluster.rng.choice((0, 60)) * SECOND)
    return have_left and _stop_nodes(cluster, last_node)


def _stop_nodes(cluster: CrossedCluster, *names: str) -> bool:
    """Stop the cluster software on these nodes at once, and return whether it has ended on all of them."""
    cluster.must_fail_over = False
    cluster.world.note("admin", f"stops quorate on {' '.join(names)}")
    nodes = [cluster.nodes[name] for name in names]
    runs = [(node.manager_process, node.manager_process.run_id) for node in nodes if node.manager_process.is_alive]
    for node in nodes:
        node.ask_to_stop()
    cluster.wait_until(lambda: all(process.run_id != run_id for process, run_id in runs), LEAVE_TIMEOUT_NS)
    return bool(runs) and all(node.manager is None for node in nodes)


def fence_node(cluster: CrossedCluster) -> bool:
    """Do what `stonith_admin --reboot` does."""
    node, target = cluster.pick_login_node(), cluster.pick_node()
    if node is None:
        return False
    cluster.must_fail_over = False
    cluster.world.note("admin", f"on {node}: stonith_admin --reboot {target}")
    cluster.resets.order_fencing(target)
    serial, request = cluster.new_request("fence")
    answers: list[protocol.Answer] = []
    order = protocol.FenceNodeRequest(serial=serial, request=request, target=target, action="reboot")
    cluster.ask(node, order, answers.append)
    cluster.wait_until(lambda: answers or not cluster.has_joined(node), order.timeout_ms * MILLISECOND)
    return True


def reload(cluster: CrossedCluster) -> bool:
    """Replace the engine and then the manager of a node, as `quorate reload` does."""
    node = cluster.nodes[cluster.pick_node()]
    if not cluster.has_joined(node.name):
        return False
    cluster.world.note("admin", f"on {node.name}: quorate reload")
    node.set_attribute("reload", RELOAD_ATTRIBUTE, str(node.wall_time))
    for replace_process in (node.replace_engine, node.replace_manager):
        cluster.wait(200 * MILLISECOND)
        if not node.is_paused:
            replace_process()
        cluster.wait(100 * MILLISECOND)
        cluster.wait_until(lambda: cluster.has_joined(node.name), REJOIN_TIMEOUT_NS)
    node.set_attribute("reload", RELOAD_ATTRIBUTE, None)
    return True


COMMANDS: dict[str, Callable[[CrossedCluster], bool]] = {
    command.__name__.replace("_", "-"): command
    for command in (
        no_command,
        move,
        standby,
        stop_resource,
        unmanage,
        refresh,
        node_maintenance,
        maintenance_mode,
        set_failover_time,
        set_quorum_policy,
        enable_fencing,
        stop_node,
        stop_all,
        stop_in_turn,
        fence_node,
        reload,
    )
}
