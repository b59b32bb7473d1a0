"""The live clusters on which test_proof_is_true.py checks the rows of `quorate prove`, with their faults and their recovery."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import msgspec

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, QuorateStack
from quorate.lab.stacks.configuration import (
    WEB_RESOURCES,
    Configuration,
    fence_device_primitive,
    nginx_primitive,
    nvpairs,
    primitive,
    virtual_ip_primitive,
)
from tests.waiting import until

from . import truth_faults as faults
from .disk_cluster import DiskCluster
from .disk_cluster import configuration as with_disk
from .live import SHORT_TOKEN_MS, LiveLab, plan_web_cluster
from .lock_cluster import ARBITER, LEASE_MS, LockCluster, as_arbiter, with_arbiter

NODES = ("n1", "n2")
SWITCH_S = 4.0  # the delay that `quorate prove` assumes
BOOT_S = 5.0  # longer than the token timeout, so that the other nodes notice a reboot
STOP_S = 6  # the stop timeout of the resource that never stops


class Pair:
    """Two nodes with a fence device and a web server behind a virtual IP. `runs` lists the resources to wait for."""

    def __init__(self, configuration: Configuration, runs: Sequence[str] = WEB_RESOURCES) -> None:
        self.stack = QuorateStack()
        plan = plan_web_cluster(self.stack, NODES, token_ms=SHORT_TOKEN_MS)
        self.lab = LiveLab(dataclasses.replace(plan, switch_delay_s=SWITCH_S, boot_s=BOOT_S))
        self._runs = ("power", *runs)
        self.lab.power_on()
        self.stack.wait_until_online(self.lab, NODES)
        self.stack.configure(self.lab, "n1", configuration)
        self.lab.client_start(VIRTUAL_IP)

    def settle(self) -> str:
        """Heal all faults and return the active node."""
        for node in NODES:
            self.lab.heal(node)
        self.lab.power_on()
        self.stack.wait_until_online(self.lab, NODES)
        for node in NODES:
            self.lab.run("n1", ["crm_standby", "-N", node, "-v", "off"])
        self.stack.wait_until_settled(self.lab, NODES, self._runs)
        return str(self.lab.await_answer(boottime_ns(), 60).answer)

    def fenced(self, since: int) -> set[str]:
        return switched_off(self.lab, since)


class Unstoppable(Pair):
    """A cluster in which the stop of the group's last member hangs.

    The constructor provokes one such stop, so that it is in the recording before any prediction is made.
    """

    def __init__(self) -> None:
        operations = [("monitor", "10s", "20s"), ("start", "0s", "20s"), ("stop", "0s", f"{STOP_S}s")]
        job = primitive(
            "job", "ocf:heartbeat:Delay", {"startdelay": "0", "mondelay": "0", "stopdelay": "600"}, operations
        )
        super().__init__(
            _web(f'<group id="web">{virtual_ip_primitive()}{nginx_primitive()}{job}</group>'), (*WEB_RESOURCES, "job")
        )
        active, since = self.settle(), boottime_ns()
        self.lab.expect_fencing(active)
        self.lab.run("n1", ["crm_standby", "-N", active, "-v", "on"])
        until(lambda: self.fenced(since) == {active}, f"{active} is fenced")


class Locked(LockCluster):
    """A cluster whose third vote is the lock service on a third machine."""

    def __init__(self) -> None:
        super().__init__(
            with_arbiter(is_fenced=True),
            as_arbiter("10.77.0.3"),
            switch_delay_s=SWITCH_S,
            boot_s=BOOT_S,
            token_ms=SHORT_TOKEN_MS,
        )

    def settle(self) -> str:  # type: ignore[override]
        self.lab.power_on()
        active = super().settle()[0]
        # A lock service that has just started grants nothing, and either node may be the first to ask afterwards.
        time.sleep(LEASE_MS / 1000)
        return active

    def fenced(self, since: int) -> set[str]:
        return switched_off(self.lab, since)


class OnDisk(DiskCluster):
    """A cluster whose quorum disk provides both the third vote and fencing."""

    def __init__(self) -> None:
        super().__init__(with_disk(is_fenced=True), token_ms=SHORT_TOKEN_MS)

    def settle(self) -> str:  # type: ignore[override]
        if os.path.exists(f"{self.disk}.kept"):
            self.mend_disk()
            os.unlink(f"{self.disk}.kept")
        return super().settle()[0]

    def fenced(self, since: int) -> set[str]:
        return {node for node in NODES if not self.lab.lives(node)}


def switched_off(lab: LiveLab, since: int) -> set[str]:
    return {str(event["plug"]) for event in lab.events_since("switch-confirmed", since)}


def _web(*resources: str, constraints: Sequence[str] = ()) -> Configuration:
    return Configuration(
        properties={},
        resources=(fence_device_primitive(NODES), *resources),
        constraints=tuple(constraints),
        defaults={"resource-stickiness": "200"},
    )


def _database() -> Pair:
    """Start a cluster with a promotable Stateful clone and a web server colocated with the promoted instance."""
    meta = nvpairs("ms-meta", {"promotable": "true", "notify": "true", "interleave": "true"})
    # Two monitors of one resource need different intervals.
    monitors = (
        '<op id="db-m1" name="monitor" interval="10s" timeout="20s" role="Promoted"/>'
        '<op id="db-m2" name="monitor" interval="11s" timeout="20s" role="Unpromoted"/>'
    )
    db = f'<primitive id="db" class="ocf" provider="heartbeat" type="Stateful"><operations>{monitors}</operations></primitive>'
    return Pair(
        _web(
            f'<clone id="ms"><meta_attributes id="ms-meta">{meta}</meta_attributes>{db}</clone>',
            f'<group id="web">{virtual_ip_primitive()}{nginx_primitive()}</group>',
            constraints=(
                '<rsc_colocation id="web-with-db" rsc="web" with-rsc="ms" with-rsc-role="Promoted" score="INFINITY"/>',
                '<rsc_order id="db-first" first="ms" first-action="promote" then="web" then-action="start"/>',
            ),
        ),
        (*WEB_RESOURCES, "db"),
    )


DATABASE = faults.Service("db", "Stateful", "rm $(find /run /var/run/ -name 'Stateful-db*.state' | head -n 1)")
JOB = faults.Service("job", "Delay", "rm $(find /run /var/run/ -name 'Delay_job*' | head -n 1)")
WEB = faults.of_nodes() | faults.of_power_switch() | faults.of_services(faults.ADDRESS, faults.SERVER)
LINKS: dict[str, faults.Strike] = {
    "net0 fails": faults.cut("net0"),
    "net1 fails": faults.cut("net1"),
    "every heartbeat link fails": faults.cut(),
    "every network fails": faults.isolated("active", "other"),
    **faults.of_nics({"net0 and address": "net0", "net1": "net1"}),
}
SEPARATE_NICS = faults.of_nics({"address": "net0", "net1": "net1"})  # only net1 carries heartbeats


def _lose_power_and_disk(who: str) -> faults.Strike:
    def strike(ground: faults.Ground) -> None:
        with contextlib.ExitStack() as both:
            both.callback(ground.cluster.lab.power_off, ground.node(who))
            ground.cluster.spoil_disk()

    return strike


class Kind(msgspec.Struct, frozen=True, kw_only=True):
    """A kind of cluster. `rows` maps the text of a row of `quorate prove` to the function that injects its fault."""

    make: Callable[[], Any]
    rows: Mapping[str, faults.Strike]


KINDS = {
    "web": Kind(
        make=lambda: Pair(_web(f'<group id="web">{virtual_ip_primitive()}{nginx_primitive()}</group>')),
        rows=WEB | LINKS,
    ),
    "lock": Kind(
        make=Locked,
        rows=WEB
        | SEPARATE_NICS
        | {
            "net1 fails": faults.cut("net1"),
            "every network fails": faults.isolated("active", "other"),
            "outside fails": faults.loses_power(ARBITER),
            "{active} loses power and outside fails": faults.loses_power(ARBITER, "active"),
            "{other} loses power and outside fails": faults.loses_power(ARBITER, "other"),
        },
    ),
    "disk": Kind(
        make=OnDisk,
        rows=faults.of_nodes()
        | SEPARATE_NICS
        | faults.of_services(faults.ADDRESS, faults.SERVER)
        | {
            "net1 fails": faults.cut("net1"),
            "every network fails": faults.cut(),
            "qd fails": lambda ground: ground.cluster.spoil_disk(),
            "{active} loses power and qd fails": _lose_power_and_disk("active"),
            "{other} loses power and qd fails": _lose_power_and_disk("other"),
            "evict fails": faults.broken_agent("fence_quorate_disk"),
            "{active} loses power and evict fails": faults.broken_agent("fence_quorate_disk", "active"),
            "{other} loses power and evict fails": faults.broken_agent("fence_quorate_disk", "other"),
        },
    ),
    "database": Kind(make=_database, rows=WEB | LINKS | faults.of_services(DATABASE)),
    "unstoppable": Kind(make=Unstoppable, rows=WEB | LINKS | faults.of_services(JOB)),
}
