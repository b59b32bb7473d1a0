"""Measure how a busy two-node store delays a failover.

The time from a power cut to the fencing request is compared at 100 changes per second and with no changes.
"""

from __future__ import annotations

import dataclasses
import random
import statistics
import subprocess
import sys
import time

from bench.figures import Figure, NotHere
from bench.nodes import TWO
from quorate.lab import Laboratory
from quorate.lab.stacks import ClusterStack, QuorateStack, StackError
from quorate.lab.stacks.configuration import dummy_configuration
from tests.machines import ROOT

SETTINGS = "/etc/quorate/quorate.toml"
TABLE = '\n[store]\nnodes = ["n1", "n2"]\n'
RATE = 50  # changes per second on each node
SECONDS = 3  # the window in which changes are counted


def busy_store(stack: ClusterStack, repeat: int) -> list[Figure]:
    """Alternate the idle and the busy case in one lab, so that other load affects both alike."""
    if not isinstance(stack, QuorateStack):
        raise NotHere("only quorate has a store of two nodes")
    plan = stack.plan(TWO, two_node=True)
    text, mode = plan.files[SETTINGS]
    samples: dict[bool, list[tuple[float, float]]] = {False: [], True: []}
    with Laboratory(dataclasses.replace(plan, files={**plan.files, SETTINGS: (text + TABLE, mode)})) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        stack.configure(lab, "n1", dummy_configuration(TWO, 1))
        stack.wait_until_running(lab, "n1", ["d1"])
        for number in range(2 * repeat):
            is_busy = number % 4 in (1, 2)  # so that neither is always the first
            samples[is_busy].append(_detection(stack, lab, is_busy))
    method = "two nodes, token 1000 ms; power cut of one node to the arrival of the fencing order at the power switch; both cases in turn"
    idle, busy = (tuple(seconds for seconds, _ in samples[is_busy]) for is_busy in (False, True))
    growth = 100 * (statistics.median(busy) / statistics.median(idle) - 1)
    return [
        Figure(name="detection, idle store", unit="s", samples=idle, digits=3, method=method),
        Figure(name="detection, busy store", unit="s", samples=busy, digits=3, method=method),
        Figure(
            name="changes in the busy store",
            unit="a second",
            samples=tuple(rate for _, rate in samples[True]),
            digits=0,
            method=f"{RATE} a second are asked for on each node; those that were done in the {SECONDS} s before the power cut",
        ),
        Figure(
            name="a busy store makes the detection longer by",
            unit="%",
            samples=(growth,),
            digits=1,
            method="from the two medians",
        ),
    ]


def _detection(stack: ClusterStack, lab: Laboratory, is_busy: bool) -> tuple[float, float]:
    """Return the seconds from the power cut to the fencing request, and the changes per second before the cut."""
    stack.wait_until(
        "the store works",
        lambda: all(lab.run(node, ["quorate", "store", "status"], check=False).returncode == 0 for node in TWO),
    )
    argv = [sys.executable, f"{ROOT}/bench/store_load.py", str(RATE)]
    writers = [
        lab.popen(node, argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) for node in TWO if is_busy
    ]
    if not all(writer.stdout is not None and writer.stdout.readline() for writer in writers):
        raise StackError("a writer has ended")
    time.sleep(SECONDS + 1 + random.random())  # a random point between two heartbeats
    lab.power_off("n2")
    fault_at = max(event["t"] for event in lab.events() if event["event"] == "power-order")

    def fencing_requested_at() -> int:
        return next(
            (event["t"] for event in lab.events() if event["event"] == "switch-order" and event["t"] > fault_at), 0
        )

    stack.wait_until("a fencing order", fencing_requested_at, timeout=60, interval_s=0.1)
    completed_at = [int(line) for writer in writers for line in writer.communicate()[0].split()]
    detection = (fencing_requested_at() - fault_at) / 1e9
    lab.power_on("n2")
    stack.wait_until_online(lab)
    return detection, sum(fault_at - SECONDS * 10**9 <= at < fault_at for at in completed_at) / SECONDS
