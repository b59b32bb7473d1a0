"""The cluster for fault tests, on either engine: three nodes, a web server with a virtual IP and an external client.

Each outcome is checked independently of quorate, using the records of the client, the fence device and the observers in
the nodes.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from quorate.lab import Laboratory, LaboratoryError, SerialCable
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateCorosyncStack, QuorateStack, StackError, web_server_files
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration

from .settling import wait_until_recovered

NODES = ("n1", "n2", "n3")
ENGINES = ("heartbeat", "corosync")
OUTAGE_NS_MAX = 60 * 10**9  # generous because the machine may be busy; `make bench` checks the real target
STILL_NS_MAX = 15 * 10**9  # a busy machine may delay a client this long even without a failover


class Cluster:
    """A cluster with two UDP links. The embedded engine also gets a serial link from n1 to n2, which Corosync lacks."""

    def __init__(self, engine: str) -> None:
        self.engine = engine
        self.has_failed = False  # after a failure its state is unknown, so the next test starts a new one
        self.stack = QuorateCorosyncStack() if engine == "corosync" else QuorateStack()
        if problem := self.stack.missing_prerequisite():
            pytest.skip(problem)
        self._cables = (
            () if engine == "corosync" else (SerialCable(name="ser0", ends={"n1": "/dev/ttyS0", "n2": "/dev/ttyS0"}),)
        )
        self.lab = Laboratory(
            self.stack.plan(NODES, observe=[VIRTUAL_IP], files=web_server_files(), cables=self._cables)
        )
        try:
            self.lab.power_on()
            self.stack.wait_until_online(self.lab)
            self.stack.configure(self.lab, "n1", web_group_configuration(NODES))
            self.lab.client_start(VIRTUAL_IP)
        except BaseException:
            self.lab.close()
            raise

    def cut_cables(self) -> None:
        for cable in self._cables:
            self.lab.cut_cable(cable.name)

    def dc(self) -> str:
        """Return the DC as seen by n1."""
        current = self.stack.status(self.lab, "n1").find("./summary/current_dc")
        assert current is not None
        return current.get("name", "")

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

    def orders_since(self, since: int) -> list[tuple[str, str]]:
        """Return (requester, target) for each request to the fence device since `since`."""
        return [(e["by"], e["plug"]) for e in self.lab.events() if e["event"] == "switch-order" and e["t"] >= since]

    def confirmed_at(self, node: str, since: int) -> int:
        return min(
            e["t"]
            for e in self.lab.events()
            if e["event"] == "switch-confirmed" and e["plug"] == node and e["t"] >= since
        )

    def logs(self) -> str:
        """Return the end of each node's log without info and Corosync lines, and the status from one running node."""
        tails = []
        for node in NODES:
            lines = [line for line in self.stack.logs(self.lab, node).splitlines() if not _is_talk(line)]
            tails.append(f"--- {node}\n" + "\n".join(lines[-40:]))
        for node in NODES:
            if self.lab.is_on(node):
                tails.append(self.lab.run(node, ["crm_mon", "-1", "-rf"], check=False).stdout)
                break
        return "\n".join(tails)


def _is_talk(line: str) -> bool:
    return " info " in line or " corosync " in line


@contextmanager
def explained(cluster: Cluster) -> Iterator[None]:
    """Add the nodes' logs to a failure, and mark the cluster as failed."""
    try:
        yield
    except (AssertionError, LaboratoryError, StackError, ValueError) as error:
        cluster.has_failed = True
        raise AssertionError(f"{error}\nevents: {cluster.lab.events()[-12:]}\n{cluster.logs()}") from error


def faults_of_takeover(cluster: Cluster, victim: str, struck: int) -> list[str]:
    """Return the problems of a failover: none if the service moved in time and only after the victim was fenced."""
    others = [node for node in NODES if node != victim]
    cluster.lab.await_answer(struck, 30, others)
    outage = cluster.lab.outage(struck)
    assert outage is not None
    confirmed = cluster.confirmed_at(victim, struck)
    taken = [
        holding.begin
        for node in others
        for holding in cluster.lab.address_holdings(VIRTUAL_IP)[node]
        if holding.begin >= struck
    ]
    fenced = {plug for _, plug in cluster.orders_since(struck)}
    problems = {
        f"the outage was {outage.duration_ns / 1e9:.2f} s": outage.duration_ns > OUTAGE_NS_MAX,
        "nobody has the address": not taken,
        "the address was taken before the fencing was confirmed": bool(taken) and min(taken) <= confirmed,
        f"fenced: {sorted(fenced)}": fenced != {victim},
    }
    return [text for text, applies in problems.items() if applies]


def movements(cluster: Cluster, serving: str, since: int) -> list[str]:
    """Return the signs of a failover: none if the same node served throughout and no node was fenced."""
    orders = cluster.orders_since(since)
    return interruptions(cluster.lab, serving, since) + ([f"fencing: {orders}"] if orders else [])


def interruptions(lab: Laboratory, serving: str, since: int) -> list[str]:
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
