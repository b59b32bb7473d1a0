"""Compare three group communication layers in one run: the embedded engine, plain Corosync, and quorate on Corosync.

Each node runs only its group layer and one program that floods, pings or listens. The embedded engine's throughput
target comes from plain Corosync (libcpg), the tougher of the two comparisons: for messages of 1 KiB and more, it must
deliver at least half as many per second. With the same token timeout, its outage must be no longer than on Corosync.
"""

from __future__ import annotations

import dataclasses
import json
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import msgspec

from bench.figures import Figure, NotHere
from bench.nodes import THREE, usage
from bench.outages import killed_node
from quorate.lab import Laboratory
from quorate.lab.lab import PATH
from quorate.lab.stacks import ClusterStack, QuorateCorosyncStack, QuorateStack, StackError
from tests.machines import ROOT
from tests.machines.peer_stack import PeerStack

SIZES = ((200, "200 B"), (1024, "1 KiB"), (65_536, "64 KiB"))
SECONDS = 4
_ENGINE = "exec {root}/.venv/bin/python -Pm {module} --config /etc/quorate/quorate.toml"


class GroupLayer(msgspec.Struct, frozen=True, kw_only=True):
    """A layer under test. `program` is its client, and `words` identify its daemons by their command lines."""

    name: str
    stack: ClusterStack
    boot: str
    program: str
    words: tuple[str, ...]


EMBEDDED = GroupLayer(
    name="embedded",
    stack=QuorateStack(),
    program="flood.py",
    words=("quorate.host.engine.heartbeat",),
    boot="mkdir -p /run/quorate /var/lib/quorate; " + _ENGINE.format(root=ROOT, module="quorate.host.engine.heartbeat"),
)
BARE = GroupLayer(
    name="Corosync, libcpg", stack=PeerStack(), program="cpg.py", words=("corosync -f",), boot="exec corosync -f"
)
ON_COROSYNC = GroupLayer(
    name="quorate on Corosync",
    stack=QuorateCorosyncStack(),
    program="flood.py",
    words=("corosync -f", "corosync_engine"),
    boot="mkdir -p /run/quorate; corosync -f & " + _ENGINE.format(root=ROOT, module="quorate.host.engine.corosync"),
)
LAYERS = (EMBEDDED, BARE, ON_COROSYNC)


@contextmanager
def running(layer: GroupLayer) -> Iterator[Laboratory]:
    plan = layer.stack.plan(THREE)
    with Laboratory(dataclasses.replace(plan, boot=(("sh", "-c", layer.boot),))) as lab:
        lab.power_on()
        time.sleep(3)
        yield lab


def run_programs(
    lab: Laboratory, layer: GroupLayer, size: int, modes: Sequence[str], seconds: float = SECONDS
) -> list[dict[str, Any]]:
    """Run the client program on all nodes at once, and return each node's result."""
    started = [
        lab.popen(
            node,
            [sys.executable, f"{ROOT}/bench/{layer.program}", "3", str(seconds), str(size), mode],
            stdout=subprocess.PIPE,
            text=True,
        )
        for node, mode in zip(THREE, modes, strict=True)
    ]
    answers = [process.communicate(timeout=90)[0] for process in started]
    if any(process.returncode for process in started):
        raise StackError(f"{layer.name}: a program failed")
    return [json.loads(answer) for answer in answers]


def layer_usage(lab: Laboratory, layer: GroupLayer) -> tuple[float, float]:
    """Return the CPU seconds so far and the proportional set size, in MB, of the group layer on the first node."""
    wanted = {pid for word in layer.words for pid in lab.pids("n1", word)}
    usages = {pid: used for pid, used in usage(lab, "n1").items() if pid in wanted}
    return sum(seconds for seconds, _ in usages.values()), sum(memory for _, memory in usages.values()) / 1000


def measure_flood(lab: Laboratory, layer: GroupLayer, size: int, repeat: int) -> tuple[list[float], list[float]]:
    """Flood the group. Return, for each run, the slowest node's messages per second and the layer's CPU percentage."""
    rates, shares = [], []
    for _ in range(repeat):
        (before, _), began = layer_usage(lab, layer), time.clock_gettime(time.CLOCK_BOOTTIME)
        answers = run_programs(lab, layer, size, ("flood",) * 3)
        (after, _), ended = layer_usage(lab, layer), time.clock_gettime(time.CLOCK_BOOTTIME)
        rates.append(min(answer["rate"] for answer in answers))
        shares.append(100 * (after - before) / (ended - began))
    return rates, shares


def measure_ping(lab: Laboratory, layer: GroupLayer, size: int, repeat: int) -> list[float]:
    """Return each run's median latency, in ms, for the ordered delivery of one message from a non-coordinator node."""
    medians = []
    for _ in range(repeat):
        answers = run_programs(lab, layer, size, ("listen", "listen", "ping"), 2)
        medians.append(statistics.median(answers[2]["delays"]) / 1e6)
    return medians


def measure_idle(lab: Laboratory, layer: GroupLayer, seconds: int = 20) -> tuple[float, float]:
    """Return the group layer's CPU percentage and megabytes while no messages are sent."""
    before, _ = layer_usage(lab, layer)
    time.sleep(seconds)
    after, memory = layer_usage(lab, layer)
    return 100 * (after - before) / seconds, memory


def messages(stack: ClusterStack, repeat: int) -> list[Figure]:
    """Measure the throughput of small messages, for the table that compares the two stacks."""
    layer = EMBEDDED if isinstance(stack, QuorateStack) else BARE
    with running(layer) as lab:
        rates, _ = measure_flood(lab, layer, 200, repeat)
    return [
        Figure(
            name="ordered messages of 200 bytes, three nodes",
            unit="/s",
            samples=tuple(rates),
            bar=2000,
            higher_is_better=True,
            digits=0,
            method=f"group layer alone; each node keeps 64 under way; deliveries a second at the slowest node over {SECONDS} s",
        )
    ]


def compared(stack: ClusterStack, repeat: int) -> list[Figure]:
    """Measure all layers in one run. Return nothing for the peer stack, and raise NotHere without Corosync."""
    if not isinstance(stack, QuorateStack):
        return []
    if shutil.which("corosync", path=PATH) is None:
        raise NotHere("Corosync is not installed: as root, apt-get install --no-install-recommends corosync")
    figures: list[Figure] = []
    rates: dict[tuple[str, int], float] = {}
    for layer in LAYERS:
        with running(layer) as lab:
            figures += _measure_layer(lab, layer, repeat, rates)
    return _with_targets(figures, rates) + _outages(repeat)


def _measure_layer(
    lab: Laboratory, layer: GroupLayer, repeat: int, rates: dict[tuple[str, int], float]
) -> list[Figure]:
    idle_share, fresh = measure_idle(lab, layer)
    figures = []
    for size, text in SIZES:
        flood, shares = measure_flood(lab, layer, size, repeat)
        rates[layer.name, size] = statistics.median(flood)
        figures += [
            Figure(
                name=f"{layer.name}: messages of {text}",
                unit="/s",
                samples=tuple(flood),
                digits=0,
                higher_is_better=True,
                method="three nodes flood (64 under way each; of 64 KiB 1 MiB); deliveries a second at the slowest node",
            ),
            Figure(
                name=f"{layer.name}: processor under messages of {text}",
                unit="% of a core",
                samples=tuple(shares),
                digits=0,
                method="group layer of one node while all three flood",
            ),
            Figure(
                name=f"{layer.name}: delay of a lone message of {text}",
                unit="ms",
                samples=tuple(measure_ping(lab, layer, size, repeat)),
                digits=3,
                method="one at a time from the node with the highest id, until it is delivered there; medians of 2 s",
            ),
        ]
    _, memory = layer_usage(lab, layer)
    return [
        *figures,
        Figure(
            name=f"{layer.name}: processor, idle",
            unit="% of a core",
            samples=(idle_share,),
            method="group layer of one node of three, 20 s without a message",
        ),
        Figure(
            name=f"{layer.name}: memory",
            unit="MB",
            samples=(memory,),
            digits=0,
            method=f"proportional set size of the same processes after the floods ({fresh:.0f} MB before them)",
        ),
    ]


def _with_targets(figures: list[Figure], rates: dict[tuple[str, int], float]) -> list[Figure]:
    bars = {f"{EMBEDDED.name}: messages of {text}": round(rates[BARE.name, size] / 2) for size, text in SIZES[1:]}
    return [msgspec.structs.replace(figure, bar=bars.get(figure.name, figure.bar)) for figure in figures]


def _outages(repeat: int) -> list[Figure]:
    """Measure the outage after a node is killed on both engines, with everything else the same."""
    on_corosync = killed_node(ON_COROSYNC.stack, repeat)
    bars = {figure.name: round(figure.median, 2) for figure in on_corosync}
    return [
        msgspec.structs.replace(figure, name=f"{EMBEDDED.name}: {figure.name}", bar=bars[figure.name])
        for figure in killed_node(EMBEDDED.stack, repeat)
    ] + [msgspec.structs.replace(figure, name=f"{ON_COROSYNC.name}: {figure.name}", bar=None) for figure in on_corosync]
