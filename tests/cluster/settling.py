"""Waits for the end of what one node's status does not show."""

from __future__ import annotations

import uuid
from collections.abc import Sequence

from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks.stack import ClusterStack
from tests.waiting import until

from .live import LiveLab, retrying


def wait_until_idle(stack: ClusterStack, lab: Laboratory, nodes: Sequence[str] = ()) -> None:
    """Wait until each of the nodes (by default all) sees the others online, and the DC has nothing left to do.

    Every node is asked, because one whose manager or engine is restarting still counts as online on the others.
    """
    nodes = nodes or lab.plan.nodes
    until(retrying(lambda: _is_idle(stack, lab, nodes)), f"{' '.join(nodes)} are online and idle")


def wait_until_recovered(stack: ClusterStack, lab: LiveLab, nodes: Sequence[str], resources: Sequence[str]) -> None:
    """Power on the nodes, also after a late fencing, and wait until the resources run and the cluster is idle."""

    def is_recovered() -> bool:
        stack.wait_until_settled(lab, nodes, resources)
        return _is_idle(stack, lab, nodes)

    until(retrying(is_recovered), f"{' '.join(nodes)} are online and idle")
    lab.forbid_fencing(*nodes)


def wait_until_exited(stack: ClusterStack, lab: Laboratory, node: str) -> None:
    """Wait until a stopped node's processes have exited. They do so only after the node has left the cluster."""
    until(lambda: not lab.pids(node, "quorate", "run"), f"quorate has exited on {node}")


def wait_for_peer_rpc(stack: ClusterStack, lab: Laboratory, nodes: Sequence[str]) -> None:
    """Wait until the first node can ask the others for reports and secrets. A node is online before it answers."""
    until(
        retrying(
            lambda: all(lab.run(nodes[0], ["crmadmin", "-S", peer]).stdout.endswith(": ok\n") for peer in nodes[1:])
        ),
        "the peers answer",
    )


def wait_until_recorded(lab: Laboratory, node: str) -> None:
    """Wait until a node's recording has all that has happened so far. A thread writes it in order, with a delay."""
    marker = uuid.uuid4().hex
    lab.run(node, ["attrd_updater", "--name", "recorded", "--update", marker])
    replay = ["quorate", "replay", "--node", node, "--command", "cibadmin --query"]
    until(retrying(lambda: marker in lab.run(node, replay).stdout), f"{node} has recorded it", pause=1)


def _is_idle(stack: ClusterStack, lab: Laboratory, nodes: Sequence[str]) -> bool:
    return all(
        stack.online_nodes(lab, node) >= set(nodes) and lab.run(node, ["crm_resource", "--wait", "--timeout", "10s"])
        for node in nodes
    )


def settle_pair(stack: ClusterStack, lab: LiveLab, resources: Sequence[str]) -> tuple[str, str]:
    """Heal the first two machines' cables, wait until the client is served, and return (active node, other node)."""
    nodes = lab.plan.nodes[:2]
    for node in nodes:
        lab.heal(node)
    wait_until_recovered(stack, lab, nodes, resources)
    serving = lab.await_answer(boottime_ns(), 30).answer
    assert serving in nodes
    return serving, next(node for node in nodes if node != serving)
