"""The type of a fault, and the steps that several faults share."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from tests.machines.parity.cluster import Cluster
from tests.machines.parity.disks import Disk
from tests.machines.parity.scenario import Workload
from tests.machines.parity.stacks import run_script

from .services import Service

Step = Callable[[Cluster, Disk], object]


class Fault(msgspec.Struct, frozen=True):
    service: Service | Workload
    cause: str  # A reader must name this.
    steps: tuple[Step, ...]


def run_on(nodes: str, script: str) -> Step:
    return lambda cluster, _: [run_script(cluster.lab, node, script) for node in nodes.split()]


def restart(name: str, *steps: Step) -> tuple[Step, ...]:
    """Return the steps of an administrator who stops a resource, makes a mistake, and starts it again."""
    return run_on("n1", f"crm --wait resource stop {name}"), *steps, run_on("n1", f"crm resource start {name}")


def cut_power(cluster: Cluster, _: Disk) -> None:
    cluster.lab.power_off("n1")


STANDBY = run_on("n1", "crm node standby n1")
