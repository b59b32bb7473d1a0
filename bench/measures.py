"""The benchmarks of `python -m bench`.

Each takes a stack and a repeat count, creates its own lab, and returns figures.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable

from bench import engines
from bench.console import console
from bench.figures import Figure
from bench.nodes import THREE, cluster, measure_idle_cost, pinned_dummies
from bench.ordinary import ordinary_work
from bench.outages import cut_links, killed_node, killed_steady, planned_move
from bench.store import busy_store
from quorate.lab import Laboratory
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import ClusterStack, QuorateStack, StackError
from quorate.lab.stacks.configuration import dummy_configuration
from tests.machines import ROOT

INSIDE = f"{ROOT}/bench/inside.py"
IDLE_SECONDS = 60

Measure = Callable[[ClusterStack, int], list[Figure]]


def cib_writes(stack: ClusterStack, repeat: int) -> list[Figure]:
    latencies, rates, library = [], [], []
    with cluster(stack, THREE, dummy_configuration(THREE, 3)) as lab:
        stack.wait_until_running(lab, "n1", ["d1", "d2", "d3"])
        count = 30
        for _ in range(repeat):
            done = lab.run("n1", [sys.executable, "-IS", INSIDE, "writes", str(count)])
            latencies.append(statistics.median(json.loads(done.stdout)) / 1e6)
            began = boottime_ns()
            writers = [
                lab.popen("n1", [sys.executable, "-IS", INSIDE, "writes", str(count)], stdout=subprocess.DEVNULL)
                for _ in range(4)
            ]
            if any(writer.wait(120) for writer in writers):
                raise StackError("a writer failed")
            rates.append(4 * count / ((boottime_ns() - began) / 1e9))
            if isinstance(stack, QuorateStack):
                argv = [sys.executable, f"{ROOT}/bench/writers.py", "3"]
                connected = [lab.popen("n1", argv, stdout=subprocess.PIPE, text=True) for _ in range(4)]
                library.append(sum(json.loads(writer.communicate()[0]) for writer in connected) / 3)
    figures = [
        Figure(
            name="CIB write, cibadmin --modify",
            unit="ms",
            samples=tuple(latencies),
            bar=30,
            digits=1,
            method=f"three nodes on disks; median of {count} whole processes, begun one after the other on one node",
        ),
        Figure(
            name="CIB writes a second, four cibadmin loops",
            unit="/s",
            samples=tuple(rates),
            higher_is_better=True,
            digits=0,
            bar=None if library else 300,
            method=f"four loops of {count} whole cibadmin processes each, on one node of three with two cores in all",
        ),
    ]
    if library:
        figures.append(
            Figure(
                name="CIB writes a second, four writers with open connections",
                unit="/s",
                samples=tuple(library),
                higher_is_better=True,
                bar=300,
                digits=0,
                method="four processes, each one modification after the other through the commands' own library, for 3 s",
            )
        )
    return figures


def attribute(stack: ClusterStack, repeat: int) -> list[Figure]:
    samples = []
    with cluster(stack, THREE, dummy_configuration(THREE, 1)) as lab:
        stack.wait_until_running(lab, "n1", ["d1"])
        for number in range(5 * repeat):
            reader = lab.popen(
                "n2",
                [sys.executable, "-IS", INSIDE, "await", "bench", "n1", f"v{number}"],
                stdout=subprocess.PIPE,
                text=True,
            )
            assert reader.stdout is not None
            reader.stdout.readline()
            time.sleep(0.2)
            began = json.loads(lab.run("n1", [sys.executable, "-IS", INSIDE, "update", "bench", f"v{number}"]).stdout)
            output, _ = reader.communicate(timeout=30)
            if reader.returncode:
                raise StackError("the attribute was not readable on the other node")
            samples.append((json.loads(output) - began) / 1e6)
    return [
        Figure(
            name="attribute set on one node, readable on another",
            unit="ms",
            samples=tuple(samples),
            bar=40,
            digits=1,
            method="begin of attrd_updater -U on n1 to the end of the first attrd_updater -Q on n2 that shows it (queries in a loop)",
        )
    ]


def idle(stack: ClusterStack, repeat: int) -> list[Figure]:
    with cluster(stack, THREE, pinned_dummies(30, "n1")) as lab:
        stack.wait_until_running(lab, "n1", [f"d{n}" for n in range(1, 31)])
        time.sleep(15)
        (cost,) = measure_idle_cost([(lab, "n1")], IDLE_SECONDS)
    return [
        Figure(
            name="idle node with 30 resources monitored every 10 s: processor",
            unit="% of a core",
            bar=3,
            samples=(cost.cpu_percent,),
            method=f"user and system time of the stack's lasting processes over {IDLE_SECONDS} s, agents left out",
        ),
        Figure(
            name="idle node with 30 resources monitored every 10 s: memory",
            unit="MB",
            bar=120,
            digits=0,
            samples=(cost.memory_mb,),
            method="the pages of the same processes, each counted once",
        ),
    ]


def dummies_running(lab: Laboratory) -> int:
    """Count the running Dummy resources by their state files. Reading them from outside puts no load on the nodes."""
    state_files: set[str] = set()
    for node in lab.plan.nodes:
        pid = lab.state(node)["pid"]
        try:
            state_files.update(
                name for name in os.listdir(f"/proc/{pid}/root/run/resource-agents") if name.startswith("Dummy-d")
            )
        except OSError:
            continue
    return len(state_files)


def cold_start(stack: ClusterStack, repeat: int) -> list[Figure]:
    samples = []
    with cluster(stack, THREE, dummy_configuration(THREE, 32)) as lab:
        stack.wait_until_running(lab, "n1", [f"d{n}" for n in range(1, 33)])
        for _ in range(repeat):
            time.sleep(2)
            for node in THREE:
                lab.power_off(node)
            began = boottime_ns()
            lab.power_on()
            stack.wait_until(
                "32 resources running",
                lambda: dummies_running(lab) == 32,
                timeout=120,
                interval_s=0.02,
                backs_off=False,
            )
            samples.append((boottime_ns() - began) / 1e9)
            stack.wait_until_online(lab)
            stack.wait_until_running(lab, "n1", [f"d{n}" for n in range(1, 33)])
    return [
        Figure(
            name="cold start, three nodes until 32 resources run",
            unit="s",
            samples=tuple(samples),
            bar=6,
            method="power on of all three nodes to the 32nd Dummy's state file (looked for from outside); defaults otherwise",
        )
    ]


LONG = ("ordinary",)  # these take an hour, so they run only when named
MEASURES: dict[str, Measure] = {
    "killed": killed_node,
    "steady": killed_steady,
    "cut": cut_links,
    "move": planned_move,
    "store": busy_store,
    "ordinary": ordinary_work,
    "cib": cib_writes,
    "attribute": attribute,
    "idle": idle,
    "cold": cold_start,
    "console": console,
    "messages": engines.messages,
    "engines": engines.compared,
}
