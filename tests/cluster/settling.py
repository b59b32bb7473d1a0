"""Waits for the end of what one node's status does not show."""

from __future__ import annotations

import uuid
from collections.abc import Sequence

from quorate.lab import Laboratory
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.stack import ClusterStack


def wait_until_idle(stack: ClusterStack, lab: Laboratory, nodes: Sequence[str] = ()) -> None:
    """Wait until each of the nodes (by default all) sees the others online, and the DC has nothing left to do.

    Every node is asked, because one whose manager or engine is restarting still counts as online on the others.
    """
    nodes = nodes or lab.plan.nodes
    stack.wait_until(f"{' '.join(nodes)} are online and idle", lambda: _is_idle(stack, lab, nodes))


def wait_until_recovered(stack: ClusterStack, lab: Laboratory, nodes: Sequence[str], resources: Sequence[str]) -> None:
    """Power on the nodes, also after a late fencing, and wait until the resources run and the cluster is idle."""

    def is_recovered() -> bool:
        stack.wait_until_settled(lab, nodes, resources)
        return _is_idle(stack, lab, nodes)

    stack.wait_until(f"{' '.join(nodes)} are online and idle", is_recovered)


def wait_until_exited(stack: ClusterStack, lab: Laboratory, node: str) -> None:
    """Wait until a stopped node's processes have exited. They do so only after the node has left the cluster."""
    stack.wait_until(f"quorate has exited on {node}", lambda: not lab.pids(node, "quorate", "run"))


def wait_for_peer_rpc(stack: ClusterStack, lab: Laboratory, nodes: Sequence[str]) -> None:
    """Wait until the first node can ask the others for reports and secrets. A node is online before it answers."""
    stack.wait_until(
        "the peers answer",
        lambda: all(lab.run(nodes[0], ["crmadmin", "-S", peer]).stdout.endswith(": ok\n") for peer in nodes[1:]),
    )


def wait_until_recorded(lab: Laboratory, node: str) -> None:
    """Wait until a node's recording has all that has happened so far. A thread writes it in order, with a delay."""
    marker = uuid.uuid4().hex
    lab.run(node, ["attrd_updater", "--name", "recorded", "--update", marker])
    replay = ["quorate", "replay", "--node", node, "--command", "cibadmin --query"]
    QuorateStack().wait_until(f"{node} has recorded it", lambda: marker in lab.run(node, replay).stdout, interval_s=1)


def _is_idle(stack: ClusterStack, lab: Laboratory, nodes: Sequence[str]) -> bool:
    return all(
        stack.online_nodes(lab, node) >= set(nodes) and lab.run(node, ["crm_resource", "--wait", "--timeout", "10s"])
        for node in nodes
    )
