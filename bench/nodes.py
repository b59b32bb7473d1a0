"""Create lab clusters for benchmarks, and read the resource use of a node's processes."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import subprocess
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from bench import pages
from quorate.lab import Laboratory, LabPlan
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, ClusterStack, Configuration, StackError, web_server_files
from quorate.lab.stacks.configuration import dummy_configuration

THREE = ("n1", "n2", "n3")
TWO = ("n1", "n2")
# This uses the former name of `quorate.lab`, which an older checkout has too.
PLAN = f"from quorate.lab.stacks import QuorateStack; print(QuorateStack().plan({THREE!r}).to_json())"
LASTING_S = 0.5  # A process that lives for this long after an idle window counts as a daemon.
NOT_OF_THE_STACK = (b"/quorate/lab/", b"/resource.d/", b"nginx: ")  # The lab's programs, agents and the service.


class CpuTime(NamedTuple):
    """The CPU seconds of a process, and those of the children that it has reaped."""

    own: float
    children: float


class IdleCost(NamedTuple):
    """What the daemons of an idle node use. CPU time is in percent of a core."""

    cpu_percent: float
    cpu_percent_with_agents: float
    memory_mb: float


@contextlib.contextmanager
def cluster(
    stack: ClusterStack,
    nodes: Sequence[str],
    configuration: Configuration | None,
    *,
    two_node: bool = False,
    direct: tuple[str, ...] = (),
    token_ms: int = 1000,
    links: int = 2,
) -> Iterator[Laboratory]:
    """Start and configure a lab cluster. `direct` names the networks that are a direct cable between two nodes."""
    plan = stack.plan(
        nodes,
        observe=[VIRTUAL_IP],
        files=web_server_files(),
        two_node=two_node,
        token_ms=token_ms,
        heartbeat_networks=("net0", "net1")[:links],
    )
    with Laboratory(dataclasses.replace(plan, direct=direct)) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        if configuration is not None:
            stack.configure(lab, nodes[0], configuration)
        yield lab


def pinned_dummies(count: int, node: str) -> Configuration:
    """Return a configuration for three nodes in which one of them runs and monitors all Dummy resources."""
    locations = tuple(
        f'<rsc_location id="here-d{number}" rsc="d{number}" node="{node}" score="INFINITY"/>'
        for number in range(1, count + 1)
    )
    return msgspec.structs.replace(dummy_configuration(THREE, count), constraints=locations)


def python_of(checkout: Path) -> str:
    return str(checkout.absolute() / ".venv/bin/python")


def missing_checkout(checkout: Path) -> str | None:
    """Return a sentence that says why the nodes cannot run this checkout, or None."""
    if os.path.exists(python_of(checkout)):
        return None
    return f"There is no {python_of(checkout)}: call `make .venv/.ready` in that checkout"


def plan_of(python: str) -> LabPlan:
    """Return the plan of a lab whose nodes run the quorate that is installed for this Python."""
    return LabPlan.from_json(subprocess.run([python, "-Pc", PLAN], capture_output=True, text=True, check=True).stdout)


def cpu_times(lab: Laboratory, node: str) -> dict[int, CpuTime]:
    """Return the CPU times of the stack's processes on a node, by PID. Their own times have nanosecond resolution."""
    times = {}
    for pid in lab.pids(node):
        with contextlib.suppress(OSError):  # The process may have exited meanwhile.
            command = Path(f"/proc/{pid}/cmdline").read_bytes()
            if any(word in command for word in NOT_OF_THE_STACK):
                continue
            ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
            own = time.clock_gettime((~pid << 3) | 2)  # This is clock_getcpuclockid(3), which includes exited threads.
            times[pid] = CpuTime(own, sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK"))
    return times


def measure_idle_cost(nodes: Sequence[tuple[Laboratory, str]], seconds: float) -> list[IdleCost]:
    """Measure all these nodes during the same `seconds`. A daemon that starts meanwhile counts with all its time.

    Raises StackError if a node of their clusters is off afterwards, because such a cluster was not idle.
    """
    starts = [(cpu_times(lab, node), boottime_ns()) for lab, node in nodes]
    time.sleep(max(0.0, seconds - (boottime_ns() - starts[0][1]) / 1e9))
    ends = [(cpu_times(lab, node), boottime_ns()) for lab, node in nodes]
    time.sleep(LASTING_S)
    for lab in {lab for lab, _ in nodes}:
        if fenced := [node for node in lab.plan.nodes if not lab.is_on(node)]:
            raise StackError(f"{', '.join(fenced)} lost power while the cluster should have been idle")
    costs = []
    for (lab, node), (before, began), (after, ended) in zip(nodes, starts, ends, strict=True):
        daemons = after.keys() & cpu_times(lab, node).keys()
        own = sum(after[pid].own - (before[pid].own if pid in before else 0) for pid in daemons)
        total = sum(map(sum, after.values())) - sum(map(sum, before.values()))
        elapsed = (ended - began) / 1e9
        costs.append(IdleCost(100 * own / elapsed, 100 * total / elapsed, pages.used(daemons) / 1e6))
    return costs


def usage(lab: Laboratory, node: str) -> dict[int, tuple[float, int]]:
    """Return (own CPU seconds, proportional set size in kB) by PID for a node, without the lab's own processes."""
    tick = os.sysconf("SC_CLK_TCK")
    usages = {}
    for pid in lab.pids(node):
        try:
            with open(f"/proc/{pid}/cmdline") as file:
                if "/quorate/lab/" in file.read():
                    continue
            with open(f"/proc/{pid}/stat") as file:
                fields = file.read().rpartition(")")[2].split()
            with open(f"/proc/{pid}/smaps_rollup") as file:
                memory = next((int(line.split()[1]) for line in file if line.startswith("Pss:")), 0)
        except OSError:
            continue  # an agent that has exited
        usages[pid] = ((int(fields[11]) + int(fields[12])) / tick, memory)
    return usages
