"""The cluster for fault tests, on either engine: three nodes, a web server with a virtual IP and an external client.

Each outcome is checked independently of quorate, using the records of the client, the fence device and the observers in
the nodes.
"""

from __future__ import annotations

from quorate.lab import SerialCable
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateCorosyncStack, QuorateStack
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration
from quorate.model.settings.options import TOKEN_MS_DEFAULT

from .live import LiveLab, plan_web_cluster, start_cluster
from .settling import wait_until_recovered

NODES = ("n1", "n2", "n3")
ENGINES = ("heartbeat", "corosync")
OUTAGE_NS_MAX = 60 * 10**9  # generous because the machine may be busy; `make bench` checks the real target
STILL_NS_MAX = 15 * 10**9  # a busy machine may delay a client this long even without a failover


class Cluster:
    """A cluster with two UDP links. The embedded engine also gets a serial link from n1 to n2, which Corosync lacks."""

    def __init__(self, engine: str, token_ms: int = TOKEN_MS_DEFAULT) -> None:
        self.engine = engine
        self.stack = QuorateCorosyncStack() if engine == "corosync" else QuorateStack()
        self._cables = (
            () if engine == "corosync" else (SerialCable(name="ser0", ends={"n1": "/dev/ttyS0", "n2": "/dev/ttyS0"}),)
        )
        self.lab = start_cluster(plan_web_cluster(self.stack, NODES, cables=self._cables, token_ms=token_ms))
        self.stack.configure(self.lab, "n1", web_group_configuration(NODES))
        self.lab.client_start(VIRTUAL_IP)

    def cut_cables(self) -> None:
        for cable in self._cables:
            self.lab.cut_cable(cable.name)

    def settle(self) -> str:
        """Heal all faults, wait until the service answers, and return the active node."""
        self.lab.set_fence_device_mode("ok")
        for cable in self._cables:
            self.lab.restore_cable(cable.name)
        for node in NODES:
            self.lab.heal(node)
            self.lab.set_fence_device_reachable(node, True)
        wait_until_recovered(self.stack, self.lab, NODES, ["power", *WEB_RESOURCES])
        answer = self.lab.await_answer(boottime_ns(), 30).answer
        assert answer is not None
        return answer


def faults_of_takeover(cluster: Cluster, victim: str, struck: int) -> list[str]:
    """Return the problems of a failover: none if the service moved in time and only after the victim was fenced."""
    others = [node for node in NODES if node != victim]
    cluster.lab.await_answer(struck, 30, others)
    outage = cluster.lab.outage(struck)
    assert outage is not None
    confirmed = cluster.lab.confirmed_at(victim, struck)
    taken = [
        holding.begin
        for node in others
        for holding in cluster.lab.address_holdings(VIRTUAL_IP)[node]
        if holding.begin >= struck
    ]
    fenced = {plug for _, plug in cluster.lab.orders_since(struck)}
    problems = {
        f"the outage was {outage.duration_ns / 1e9:.2f} s": outage.duration_ns > OUTAGE_NS_MAX,
        "nobody has the address": not taken,
        "the address was taken before the fencing was confirmed": bool(taken) and min(taken) <= confirmed,
        f"fenced: {sorted(fenced)}": fenced != {victim},
    }
    return [text for text, applies in problems.items() if applies]


def movements(cluster: Cluster, serving: str, since: int) -> list[str]:
    """Return the signs of a failover: none if the same node served throughout and no node was fenced."""
    orders = cluster.lab.orders_since(since)
    return interruptions(cluster.lab, serving, since) + ([f"fencing: {orders}"] if orders else [])


def interruptions(lab: LiveLab, serving: str, since: int) -> list[str]:
    """Return the signs that the service on this node was interrupted.

    The checks also hold on a busy machine: the node kept its virtual IP, no connection was refused, and no other node
    answered.
    """
    lab.await_answer(boottime_ns(), 30)
    requests = [each for each in lab.client_requests() if each.started_at >= since]
    answers = {each.answer for each in requests if each.answer is not None}
    refused = [each for each in requests if each.failure == "ECONNREFUSED"]
    kept = any(each.begin < since and each.end is None for each in lab.address_holdings(VIRTUAL_IP)[serving])
    outage = lab.outage(since)
    problems = {
        f"{serving} gave the address up": not kept,
        f"{len(refused)} connections were refused": bool(refused),
        f"answers from {sorted(answers)}": answers != {serving},
        f"an outage: {outage}": outage is None or outage.duration_ns > STILL_NS_MAX,
    }
    return [text for text, applies in problems.items() if applies]
