"""The group layers side by side, in one run: the embedded engine, Corosync bare, and Corosync under this stack.

Each node runs its group layer and one program that floods, pings or listens; nothing else. The embedded engine is held
against bare Corosync (libcpg), the harder of the two: from 1 KiB on at least half its messages a second; and its outage, with
the same token, must not be longer than on Corosync.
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
    """`program` is what speaks to it; `words` mark its lasting processes."""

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


def programs(
    lab: Laboratory, layer: GroupLayer, size: int, modes: Sequence[str], seconds: float = SECONDS
) -> list[dict[str, Any]]:
    """What the program on each node says, after all have run at once."""
    started = [
        lab.popen(
            node,
            [sys.executable, f"{ROOT}/bench/{layer.program}", "3", str(seconds), str(size), mode],
            stdout=subprocess.PIPE,
            text=True,
        )
        for node, mode in zip(THREE, modes, strict=True)
    ]
    answers = [each.communicate(timeout=90)[0] for each in started]
    if any(each.returncode for each in started):
        raise StackError(f"{layer.name}: a program failed")
    return [json.loads(answer) for answer in answers]


def processes(lab: Laboratory, layer: GroupLayer) -> tuple[float, float]:
    """Processor seconds so far and proportional megabytes of the group layer on the first node."""
    wanted = {pid for word in layer.words for pid in lab.pids("n1", word)}
    found = {pid: each for pid, each in usage(lab, "n1").items() if pid in wanted}
    return sum(seconds for seconds, _ in found.values()), sum(memory for _, memory in found.values()) / 1000


def flooded(lab: Laboratory, layer: GroupLayer, size: int, repeat: int) -> tuple[list[float], list[float]]:
    """Messages a second at the slowest node, and the share of a core that the group layer takes meanwhile."""
    rates, shares = [], []
    for _ in range(repeat):
        (before, _), began = processes(lab, layer), time.clock_gettime(time.CLOCK_BOOTTIME)
        answers = programs(lab, layer, size, ("flood",) * 3)
        (after, _), ended = processes(lab, layer), time.clock_gettime(time.CLOCK_BOOTTIME)
        rates.append(min(answer["rate"] for answer in answers))
        shares.append(100 * (after - before) / (ended - began))
    return rates, shares


def pinged(lab: Laboratory, layer: GroupLayer, size: int, repeat: int) -> list[float]:
    """Milliseconds until a lone message is back in order, at a node that is not the coordinator: a median for each run."""
    medians = []
    for _ in range(repeat):
        answers = programs(lab, layer, size, ("listen", "listen", "ping"), 2)
        medians.append(statistics.median(answers[2]["delays"]) / 1e6)
    return medians


def idle(lab: Laboratory, layer: GroupLayer, seconds: int = 20) -> tuple[float, float]:
    """Percent of a core and megabytes, while nothing is sent."""
    before, _ = processes(lab, layer)
    time.sleep(seconds)
    after, memory = processes(lab, layer)
    return 100 * (after - before) / seconds, memory


def messages(stack: ClusterStack, repeat: int) -> list[Figure]:
    """One line for the table of both stacks."""
    layer = EMBEDDED if isinstance(stack, QuorateStack) else BARE
    with running(layer) as lab:
        rates, _ = flooded(lab, layer, 200, repeat)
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
    """Both engines in one run; nothing for another stack. NotHere without Corosync."""
    if not isinstance(stack, QuorateStack):
        return []
    if shutil.which("corosync", path=PATH) is None:
        raise NotHere("Corosync is not installed: as root, apt-get install --no-install-recommends corosync")
    figures: list[Figure] = []
    rates: dict[tuple[str, int], float] = {}
    for layer in LAYERS:
        with running(layer) as lab:
            figures += _alone(lab, layer, repeat, rates)
    return _held_against(figures, rates) + _outages(repeat)


def _alone(lab: Laboratory, layer: GroupLayer, repeat: int, rates: dict[tuple[str, int], float]) -> list[Figure]:
    idle_share, fresh = idle(lab, layer)
    figures = []
    for size, text in SIZES:
        flood, shares = flooded(lab, layer, size, repeat)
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
                samples=tuple(pinged(lab, layer, size, repeat)),
                digits=3,
                method="one at a time from the node with the highest id, until it is delivered there; medians of 2 s",
            ),
        ]
    _, memory = processes(lab, layer)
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


def _held_against(figures: list[Figure], rates: dict[tuple[str, int], float]) -> list[Figure]:
    bars = {f"{EMBEDDED.name}: messages of {text}": round(rates[BARE.name, size] / 2) for size, text in SIZES[1:]}
    return [msgspec.structs.replace(each, bar=bars.get(each.name, each.bar)) for each in figures]


def _outages(repeat: int) -> list[Figure]:
    """The killed node on both engines, everything else the same."""
    on_corosync = killed_node(ON_COROSYNC.stack, repeat)
    bars = {each.name: round(each.median, 2) for each in on_corosync}
    return [
        msgspec.structs.replace(each, name=f"{EMBEDDED.name}: {each.name}", bar=bars[each.name], peer="")
        for each in killed_node(EMBEDDED.stack, repeat)
    ] + [msgspec.structs.replace(each, name=f"{ON_COROSYNC.name}: {each.name}", bar=None) for each in on_corosync]
