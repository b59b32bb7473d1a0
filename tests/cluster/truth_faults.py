"""Functions that inject the faults of `quorate prove` into live clusters, keyed by the text of the row.

In a row's text, `{active}` is the node that runs the service and `{other}` is its peer.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from quorate.analysis.proof.cases import BAN_CLEARED_NS
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.model.cib import Cib
from tests.waiting import until

from .live import retrying

AGENTS = "/usr/lib/ocf/resource.d/heartbeat"
NOT_PLAYED = ("the disk of ", "the clock of ")  # lab nodes share the host's disk and clock
CUTS_CLIENTS = (
    "net0 fails",
    "the NIC of net0",
    "the NIC of address",
    "every ",
    " is cut off from ",
)  # the client cannot observe the service during these


class Ground(msgspec.Struct):
    """The cluster that a fault is injected into. `after` collects the callbacks that undo the fault."""

    cluster: Any
    active: str
    other: str
    after: contextlib.ExitStack

    def node(self, who: str) -> str:
        return {"active": self.active, "other": self.other}.get(who, who)

    def peer(self, who: str) -> str:
        return self.node({"active": "other", "other": "active"}[who])

    def later(self, node: str, undo: Callable[[], object]) -> None:
        """Register `undo` as a cleanup. It is skipped if the node has lost power since, which also removes the
        fault.
        """
        boot = self.cluster.lab.state(node)["pid"]
        self.after.callback(lambda: self.cluster.lab.state(node)["pid"] == boot and undo())


Strike = Callable[[Ground], object]


def loses_power(*machines: str) -> Strike:
    def strike(ground: Ground) -> None:
        for machine in machines:
            ground.cluster.lab.power_off(ground.node(machine))

    return strike


def hangs(who: str) -> Strike:
    """Return a fault that freezes all processes of a node, except the lab's own."""

    def strike(ground: Ground) -> None:
        lab, node = ground.cluster.lab, ground.node(who)
        ground.later(node, lambda: lab.signal(node, signal.SIGCONT, ""))
        lab.signal(node, signal.SIGSTOP, "")

    return strike


def killed(who: str, *words: str) -> Strike:
    return lambda ground: ground.cluster.lab.signal(ground.node(who), signal.SIGKILL, *words)


def standby(who: str) -> Strike:
    return lambda ground: ground.cluster.lab.run(ground.peer(who), ["crm_standby", "-N", ground.node(who), "-v", "on"])


def cut(*networks: str) -> Strike:
    """Return a fault that cuts the given networks, or all networks, on both nodes."""

    def strike(ground: Ground) -> None:
        for node in (ground.active, ground.other):
            ground.cluster.lab.cut(node, *networks)

    return strike


def of_nics(networks: Mapping[str, str]) -> dict[str, Strike]:
    """Return the rows in which one node loses one NIC. `networks` maps what the NIC carries to its network."""

    def unplugged(who: str, network: str) -> Strike:
        return lambda ground: ground.cluster.lab.cut(ground.node(who), network)

    return {
        f"{{{who}}} loses the NIC of {names}": unplugged(who, network)
        for who in ("active", "other")
        for names, network in networks.items()
    }


def isolated(*who: str) -> Strike:
    """Return a fault that cuts nodes off from all networks and from the fence device."""

    def strike(ground: Ground) -> None:
        lab = ground.cluster.lab
        for each in who:
            node = ground.node(each)
            ground.after.callback(lab.set_fence_device_reachable, node, True)
            lab.set_fence_device_reachable(node, False)
            lab.cut(node)

    return strike


def deaf(who: str) -> Strike:
    """Return a fault that drops the peer's packets on arrival. A filter at the sender would give it an error."""

    def strike(ground: Ground) -> None:
        lab, node = ground.cluster.lab, ground.node(who)
        addresses = [lab.plan.address(ground.peer(who), network) for network in lab.plan.networks]
        rules = "add table inet deaf; add chain inet deaf in { type filter hook input priority 0; }; "
        rules += f"add rule inet deaf in ip saddr {{ {', '.join(addresses)} }} drop"
        ground.later(node, lambda: lab.run(node, ["nft", "delete table inet deaf"]))
        lab.run(node, ["nft", rules])

    return strike


def broken_switch(lost: str = "") -> Strike:
    def strike(ground: Ground) -> None:
        lab = ground.cluster.lab
        ground.after.callback(lab.set_fence_device_mode, "ok")
        lab.set_fence_device_mode("fail")
        if lost:
            lab.power_off(ground.node(lost))

    return strike


def broken_agent(agent: str, lost: str = "") -> Strike:
    """Return a fault that makes a fence agent always fail on both nodes, and powers off `lost` if it is given."""

    def strike(ground: Ground) -> None:
        lab, path = ground.cluster.lab, f"/usr/sbin/{agent}"
        for node in (ground.active, ground.other):
            ground.later(node, lambda node=node: lab.run(node, ["umount", path]))  # type: ignore[misc]
            lab.run(node, ["mount", "--bind", "/bin/false", path])
        if lost:
            lab.power_off(ground.node(lost))

    return strike


class Service(msgspec.Struct, frozen=True):
    """A resource to inject faults into. `ends` is a shell command that kills it outside the cluster's control."""

    name: str
    agent: str
    ends: str


ADDRESS = Service("address", "IPaddr2", f"ip address delete {VIRTUAL_IP}/24 dev eth0")
SERVER = Service("server", "nginx", "pkill -9 nginx")


def sabotage(ground: Ground, service: Service, operation: str, then: str) -> None:
    """Make the service's agent on the active node run the shell code `then` for `operation`."""
    lab, node = ground.cluster.lab, ground.active
    agent, stub = f"{AGENTS}/{service.agent}", f"/run/{service.agent}"
    text = f'#!/bin/sh\ncase "$1" in {operation}) {then};; esac\nexec {stub}.real "$@"\n'
    install = f"cp {agent} {stub}.real && cat >{stub} && chmod 755 {stub} && mount --bind {stub} {agent}"
    lab.run(node, ["sh", "-c", install], input=text)
    ground.later(node, lambda: lab.run(node, ["umount", agent]))


def moves_with_failing_stop(service: Service) -> Strike:
    """Return a fault that bans a service from the active node, where its stop fails. As in the proof, the ban ends."""

    def strike(ground: Ground) -> None:
        lab, node = ground.cluster.lab, ground.active
        sabotage(ground, service, "stop", "exit 1")
        cib = Cib.parse(lab.run(node, ["cibadmin", "-Q"]).stdout.encode())
        (resource,) = cib.root.xpath("//resources/*[descendant-or-self::primitive/@id=$id]/@id", id=service.name)
        ban = f'<rsc_location id="failing-move" rsc="{resource}" node="{node}" score="-INFINITY"/>'
        lab.run(ground.other, ["cibadmin", "--create", "--scope", "constraints", "--xml-text", ban])
        time.sleep(BAN_CLEARED_NS / 1e9)
        delete = ["cibadmin", "--delete", "--scope", "constraints", "--xml-text", ban]
        until(retrying(lambda: lab.run(ground.other, delete, check=False).returncode == 0), "the ban is cleared")

    return strike


def dies(service: Service, operation: str = "", then: str = "") -> Strike:
    """Return a fault that kills a service. From then on, its agent runs the shell code `then` for `operation`."""

    def strike(ground: Ground) -> None:
        if operation:
            sabotage(ground, service, operation, then)
        ground.cluster.lab.run(ground.active, ["sh", "-c", service.ends])

    return strike


def of_nodes() -> dict[str, Strike]:
    faults: dict[str, Strike] = {}
    for who, peer in (("active", "other"), ("other", "active")):
        node = f"{{{who}}}"
        faults |= {
            f"{node} loses power": loses_power(who),
            f"{node} hangs": hangs(who),
            f"the manager of {node} is killed": killed(who, *QuorateStack.manager_patterns),
            f"the engine of {node} is killed": killed(who, *QuorateStack.engine_patterns),
            f"{node} is put into standby": standby(who),
            f"{node} is cut off from every network": isolated(who),
            f"{node} receives nothing from {{{peer}}}": deaf(who),
        }
    return faults


def of_services(*services: Service) -> dict[str, Strike]:
    faults: dict[str, Strike] = {}
    for service in services:
        faults[f"{service.name} dies"] = dies(service)
        faults[f"{service.name} is moved, its stop fails"] = moves_with_failing_stop(service)
        for operation in ("start", "stop"):
            faults[f"{service.name} dies, its {operation} fails"] = dies(service, operation, "exit 1")
            faults[f"{service.name} dies, its {operation} times out"] = dies(service, operation, "sleep 600")
    return faults


def of_power_switch(device: str = "power") -> dict[str, Strike]:
    lost = {f"{{{who}}} loses power and {device} fails": broken_switch(who) for who in ("active", "other")}
    return {f"{device} fails": broken_switch(), **lost}
