"""Create lab clusters for benchmarks, and read the resource use of a node's processes."""

from __future__ import annotations

import contextlib
import dataclasses
import os
from collections.abc import Iterator, Sequence

from quorate.lab import Laboratory
from quorate.lab.stacks import VIRTUAL_IP, ClusterStack, Configuration, web_server_files

THREE = ("n1", "n2", "n3")
TWO = ("n1", "n2")


@contextlib.contextmanager
def cluster(
    stack: ClusterStack,
    nodes: Sequence[str],
    configuration: Configuration | None,
    *,
    two_node: bool = False,
    direct: tuple[str, ...] = (),
    token_ms: int = 1000,
) -> Iterator[Laboratory]:
    """Start and configure a lab cluster. `direct` names the networks that are a direct cable between two nodes."""
    plan = stack.plan(nodes, observe=[VIRTUAL_IP], files=web_server_files(), two_node=two_node, token_ms=token_ms)
    with Laboratory(dataclasses.replace(plan, direct=direct)) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        if configuration is not None:
            stack.configure(lab, nodes[0], configuration)
        yield lab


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
