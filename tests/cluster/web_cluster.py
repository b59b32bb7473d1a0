"""The cluster that faults strike: three nodes, a web server behind a floating address, a client outside; on either engine.

Each outcome is judged from outside: by the client's records, by the power switch's, and by the observers in every node.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from quorate.lab import Laboratory, LaboratoryError, SerialCable
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateCorosyncStack, QuorateStack, StackError, web_server_files
from quorate.lab.stacks.configuration import WEB_RESOURCES, web_group_configuration

NODES = ("n1", "n2", "n3")
ENGINES = ("heartbeat", "corosync")
OUTAGE_NS_MAX = 60 * 10**9  # the machine may be busy with other things: `make bench` holds the bar
STILL_NS_MAX = 15 * 10**9  # where nothing moves, a client may still wait that long for its turn


class Cluster:
    """Two UDP links, and for the embedded engine a serial line between n1 and n2 (Corosync has none)."""

    def __init__(self, engine: str) -> None:
        self.engine = engine
        self.has_failed = False  # it may be in any state: the next test takes a new one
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
        """The node that decides, as n1 knows it."""
        current = self.stack.status(self.lab, "n1").find("./summary/current_dc")
        assert current is not None
        return current.get("name", "")

    def settle(self) -> str:
        """Everything whole again and the service running: the node that serves."""
        self.lab.set_fence_device_mode("ok")
        for cable in self._cables:
            self.lab.restore_cable(cable.name)
        for node in NODES:
            self.lab.heal(node)
            self.lab.set_fence_device_reachable(node, True)
        self.stack.wait_until_settled(self.lab, NODES, ["power", *WEB_RESOURCES])
        answer = self.lab.await_answer(boottime_ns(), 30).answer
        assert answer is not None
        return answer

    def orders_since(self, since: int) -> list[tuple[str, str]]:
        """(who ordered, whom) of every fencing that the power switch was asked for."""
        return [(e["by"], e["plug"]) for e in self.lab.events() if e["event"] == "switch-order" and e["t"] >= since]

    def confirmed_at(self, node: str, since: int) -> int:
        return min(
            e["t"]
            for e in self.lab.events()
            if e["event"] == "switch-confirmed" and e["plug"] == node and e["t"] >= since
        )

    def logs(self) -> str:
        """What the nodes said last, Corosync's lines left out, and what the first that is on shows."""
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
    """A failure shows what the nodes said."""
    try:
        yield
    except (AssertionError, LaboratoryError, StackError, ValueError) as error:
        cluster.has_failed = True
        raise AssertionError(f"{error}\nevents: {cluster.lab.events()[-12:]}\n{cluster.logs()}") from error


def faults_of_takeover(cluster: Cluster, victim: str, struck: int) -> list[str]:
    """What is wrong with it; nothing, if the service is back elsewhere, after the victim was certainly fenced, and soon enough."""
    others = [node for node in NODES if node != victim]
    cluster.lab.await_answer(struck, 30, others)
    outage = cluster.lab.outage(struck)
    assert outage is not None
    confirmed = cluster.confirmed_at(victim, struck)
    taken = [
        each.begin for node in others for each in cluster.lab.address_holdings(VIRTUAL_IP)[node] if each.begin >= struck
    ]
    fenced = {plug for _, plug in cluster.orders_since(struck)}
    found = {
        f"the outage was {outage.duration_ns / 1e9:.2f} s": outage.duration_ns > OUTAGE_NS_MAX,
        "nobody has the address": not taken,
        "the address was taken before the fencing was confirmed": bool(taken) and min(taken) <= confirmed,
        f"fenced: {sorted(fenced)}": fenced != {victim},
    }
    return [text for text, is_so in found.items() if is_so]


def movements(cluster: Cluster, serving: str, since: int) -> list[str]:
    """What has moved; nothing, if the same node served all the time and nobody was fenced."""
    orders = cluster.orders_since(since)
    return interruptions(cluster.lab, serving, since) + ([f"fencing: {orders}"] if orders else [])


def interruptions(lab: Laboratory, serving: str, since: int) -> list[str]:
    """Why the service on this node was not the same all the time, by what the records show on a busy machine too: it kept its
    address, its server refused nobody, and no other node answered."""
    lab.await_answer(boottime_ns(), 30)
    requests = [each for each in lab.client_requests() if each.started_at >= since]
    answers = {each.answer for each in requests if each.answer is not None}
    refused = [each for each in requests if each.failure == "ECONNREFUSED"]
    kept = any(each.begin < since and each.end is None for each in lab.address_holdings(VIRTUAL_IP)[serving])
    outage = lab.outage(since)
    found = {
        f"{serving} gave the address up": not kept,
        f"{len(refused)} connections were refused": bool(refused),
        f"answers from {sorted(answers)}": answers != {serving},
        f"an outage: {outage}": outage is None or outage.duration_ns > STILL_NS_MAX,
    }
    return [text for text, is_so in found.items() if is_so]
