"""How the faults of a proof are caused on real processes: texts of its rows, with what makes them true.

`{active}` is the node that serves, `{other}` the other one.
"""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Callable
from typing import Any

import msgspec

from quorate.lab.stacks import VIRTUAL_IP, QuorateStack

AGENTS = "/usr/lib/ocf/resource.d/heartbeat"
NOT_PLAYED = ("the disk of ", "the clock of ")  # nodes of a laboratory share them
CUTS_CLIENTS = ("net0 fails", "every ", " is cut off from ")  # then they tell nothing of the service


class Ground(msgspec.Struct):
    """Where a fault happens. `after` takes it back."""

    cluster: Any
    active: str
    other: str
    after: contextlib.ExitStack

    def node(self, who: str) -> str:
        return {"active": self.active, "other": self.other}.get(who, who)

    def peer(self, who: str) -> str:
        return self.node({"active": "other", "other": "active"}[who])

    def later(self, node: str, undo: Callable[[], object]) -> None:
        """Nothing is left of it when the node has lost its power meanwhile."""
        boot = self.cluster.lab.state(node)["pid"]
        self.after.callback(lambda: self.cluster.lab.state(node)["pid"] == boot and undo())


Strike = Callable[[Ground], object]


def loses_power(*machines: str) -> Strike:
    def strike(ground: Ground) -> None:
        for machine in machines:
            ground.cluster.lab.power_off(ground.node(machine))

    return strike


def hangs(who: str) -> Strike:
    """All its processes, not those of the laboratory."""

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
    """At both nodes; without names all networks."""

    def strike(ground: Ground) -> None:
        for node in (ground.active, ground.other):
            ground.cluster.lab.cut(node, *networks)

    return strike


def isolated(*who: str) -> Strike:
    """From the power switch, too."""

    def strike(ground: Ground) -> None:
        lab = ground.cluster.lab
        for each in who:
            node = ground.node(each)
            ground.after.callback(lab.set_fence_device_reachable, node, True)
            lab.set_fence_device_reachable(node, False)
            lab.cut(node)

    return strike


def deaf(who: str) -> Strike:
    """What the other node sends gets lost on its way. A filter where it is sent would tell the sender."""

    def strike(ground: Ground) -> None:
        lab, node = ground.cluster.lab, ground.node(who)
        places = [lab.plan.address(ground.peer(who), network) for network in lab.plan.networks]
        rules = "add table inet deaf; add chain inet deaf in { type filter hook input priority 0; }; "
        rules += f"add rule inet deaf in ip saddr {{ {', '.join(places)} }} drop"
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
    """A fence agent that always fails, on both nodes."""

    def strike(ground: Ground) -> None:
        lab, path = ground.cluster.lab, f"/usr/sbin/{agent}"
        for node in (ground.active, ground.other):
            ground.later(node, lambda node=node: lab.run(node, ["umount", path]))  # type: ignore[misc]
            lab.run(node, ["mount", "--bind", "/bin/false", path])
        if lost:
            lab.power_off(ground.node(lost))

    return strike


class Service(msgspec.Struct, frozen=True):
    """`ends`: a shell command that ends it behind the cluster's back, on its node."""

    name: str
    agent: str
    ends: str


ADDRESS = Service("address", "IPaddr2", f"ip address delete {VIRTUAL_IP}/24 dev eth0")
SERVER = Service("server", "nginx", "pkill -9 nginx")


def dies(service: Service, operation: str = "", then: str = "") -> Strike:
    """`then`: what its agent does from now on when it is told to start or stop it there."""

    def strike(ground: Ground) -> None:
        lab, node = ground.cluster.lab, ground.active
        if operation:
            agent, stub = f"{AGENTS}/{service.agent}", f"/run/{service.agent}"
            text = f'#!/bin/sh\ncase "$1" in {operation}) {then};; esac\nexec {stub}.real "$@"\n'
            place = f"cp {agent} {stub}.real && cat >{stub} && chmod 755 {stub} && mount --bind {stub} {agent}"
            lab.run(node, ["sh", "-c", place], input=text)
            ground.later(node, lambda: lab.run(node, ["umount", agent]))
        lab.run(node, ["sh", "-c", service.ends])

    return strike


def of_nodes() -> dict[str, Strike]:
    found: dict[str, Strike] = {}
    for who, peer in (("active", "other"), ("other", "active")):
        node = f"{{{who}}}"
        found |= {
            f"{node} loses power": loses_power(who),
            f"{node} hangs": hangs(who),
            f"the manager of {node} is killed": killed(who, *QuorateStack.manager_patterns),
            f"the engine of {node} is killed": killed(who, *QuorateStack.engine_patterns),
            f"{node} is put into standby": standby(who),
            f"{node} is cut off from every network": isolated(who),
            f"{node} receives nothing from {{{peer}}}": deaf(who),
        }
    return found


def of_services(*services: Service) -> dict[str, Strike]:
    found: dict[str, Strike] = {}
    for service in services:
        found[f"{service.name} dies"] = dies(service)
        for operation in ("start", "stop"):
            found[f"{service.name} dies, its {operation} fails"] = dies(service, operation, "exit 1")
            found[f"{service.name} dies, its {operation} times out"] = dies(service, operation, "sleep 600")
    return found


def of_power_switch(device: str = "power") -> dict[str, Strike]:
    lost = {f"{{{who}}} loses power and {device} fails": broken_switch(who) for who in ("active", "other")}
    return {f"{device} fails": broken_switch(), **lost}
