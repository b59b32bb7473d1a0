"""Measure how the cost of a cluster grows with its nodes, and how fast a node with many resources is recovered.

Usage: `python -m bench.scale [--sizes 2,4,8,16] [--repeat N] [--other DIR] [--only nodes,recovery,rejoin,steps]`

Each size runs with complete nodes on both of quorate's engines and on the peer, one cluster at a time. The recovery is
compared with another checkout, in which `make .venv/.ready` has been run. The exit code is 1 if a target is missed, if
the recovery has regressed, or if a measurement fails. `rejoin` runs only if it is named: it times the recovery with and
without the fenced node's return. So does `steps`, which takes clusters with the shipped timers through their faults
(`bench.scale_steps`).
"""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import functools
import itertools
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import msgspec

from bench import outages, scale_steps, size_cibs, size_live
from bench.figures import positive_count
from bench.nodes import measure_idle_cost, missing_checkout, plan_of, python_of
from bench.patience import DefaultQuorateStack
from bench.results import RESULTS_DIRECTORY, Report, Row, format_machine, format_rows, format_samples, format_table
from bench.turns import STEADY_S, Side, find_dc, restore, take_turns, wait_until_idle
from quorate.lab import Laboratory, LaboratoryError, missing_prerequisite
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import (
    VIRTUAL_IP,
    ClusterStack,
    QuorateCorosyncStack,
    QuorateStack,
    StackError,
    web_server_files,
)
from quorate.lab.stacks.configuration import web_group_configuration
from tests.machines.peer_stack import DefaultPeerStack, EqualTimersPeerStack

PARTS = ("nodes", "recovery", "rejoin", "steps")
NODES_MAX = 32
STARTUP_TIMEOUT_S = 120
IDLE_S = 10  # This is one monitor interval.
# The aims are for the built-in engine, up to this number of nodes.
AIM_NODES_MAX, AIM_CPU_PERCENT, AIM_FAILOVER_S = 16, 3.0, 1.6
REBOOT_S = 120  # A fenced server is back after minutes. A lab node would boot at once, on the survivors' cores.
CIB_BYTES_PER_PRIMITIVE = 5_000
AIM_REJOIN_S = 8
METHOD = (
    "All nodes of a cluster share the machine's cores, and one cluster runs at a time. All stacks declare a loss after "
    "1 s. *Start-up* lasts from the first power-on until `crm_mon` shows all nodes online. The cluster then gets IPaddr2 "
    f"and nginx, and rests for {STEADY_S} s. *CPU* (percent of a core over {IDLE_S} s) and *memory* are those of the "
    "daemons of one node: the median node, and in brackets the lowest and the highest. *Failover* is the client's outage "
    "when the active node is killed, each time after the same rest. *DC killed* counts the failovers in which that node "
    "was the DC. CPU does not include the agents."
)


class Point(msgspec.Struct, frozen=True, kw_only=True):
    """The figures of one stack at one size. `cpu_percent` and `memory_mb` have one sample for each node."""

    stack: str
    nodes: int
    startup_s: float
    failover_s: tuple[float, ...]
    dc_kills: int
    cpu_percent: tuple[float, ...]
    memory_mb: tuple[float, ...]
    load: float

    def to_cells(self) -> list[str]:
        return [
            str(self.nodes),
            self.stack,
            f"{self.startup_s:.1f} s",
            format_samples(self.failover_s, "s", 2),
            f"{self.dc_kills} of {len(self.failover_s)}",
            format_samples(self.cpu_percent, "%", 2),
            format_samples(self.memory_mb, "MB", 0),
            f"{self.load:.1f}",
        ]


class Verdict(msgspec.Struct, frozen=True, kw_only=True):
    target: str
    measured: str
    is_met: bool


def measure_point(stack: ClusterStack, size: int, repeat: int) -> Point:
    nodes = [f"n{number}" for number in range(1, size + 1)]
    with Laboratory(stack.plan(nodes, observe=[VIRTUAL_IP], files=web_server_files(), two_node=size == 2)) as lab:
        began = boottime_ns()
        lab.power_on()
        stack.wait_until(
            "all nodes online",
            lambda: stack.online_nodes(lab, nodes[0]) >= set(nodes),
            timeout=STARTUP_TIMEOUT_S,
            interval_s=0.2,
            backs_off=False,
        )
        startup_s = (boottime_ns() - began) / 1e9
        stack.configure(lab, nodes[0], web_group_configuration(nodes))
        restore([Side(stack, lab)])
        time.sleep(STEADY_S)
        costs = measure_idle_cost([(lab, node) for node in nodes], IDLE_S)
        failovers, dc_kills = [], 0
        for number in range(repeat):
            if number:
                restore([Side(stack, lab)])
                time.sleep(STEADY_S)
            dc = find_dc(Side(stack, lab))
            with outages.watch_service(lab) as victim:
                dc_kills += victim == dc
                failovers.append(outages.kill_node(lab, victim))
    return Point(
        stack=stack.name,
        nodes=size,
        startup_s=startup_s,
        failover_s=tuple(failovers),
        dc_kills=dc_kills,
        cpu_percent=tuple(cost.cpu_percent for cost in costs),
        memory_mb=tuple(cost.memory_mb for cost in costs),
        load=os.getloadavg()[0],
    )


def judge(points: Sequence[Point]) -> list[Verdict]:
    """Judge the growth on both engines, and the aims on the built-in one. Each verdict names its worst case."""
    verdicts = []
    for name in (QuorateStack.name, QuorateCorosyncStack.name):
        series = sorted((point for point in points if point.stack == name), key=lambda point: point.nodes)
        if len(series) > 1:
            sizes = [point.nodes for point in series]
            verdicts += [
                _judge_growth(f"{name}: idle CPU", sizes, [point.cpu_percent for point in series]),
                _judge_growth(f"{name}: memory", sizes, [point.memory_mb for point in series]),
            ]
    if aimed := [point for point in points if point.stack == QuorateStack.name and point.nodes <= AIM_NODES_MAX]:
        verdicts += [
            _judge_aim("idle CPU per node", {point.nodes: point.cpu_percent for point in aimed}, AIM_CPU_PERCENT, "%"),
            _judge_aim("failover", {point.nodes: point.failover_s for point in aimed}, AIM_FAILOVER_S, "s"),
        ]
    return verdicts


def _judge_growth(name: str, sizes: Sequence[int], samples: Sequence[Sequence[float]]) -> Verdict:
    steps = [
        (after / before / (large / small), after / before, small, large)
        for (small, before), (large, after) in itertools.pairwise(
            zip(sizes, map(statistics.median, samples), strict=True)
        )
    ]
    excess, factor, small, large = max(steps)
    return Verdict(
        target=f"{name} per node grows no faster than the number of nodes",
        measured=f"steepest step: {factor:.2f} times from {small} to {large} nodes",
        is_met=excess <= 1,
    )


def _judge_aim(name: str, samples_by_size: dict[int, tuple[float, ...]], aim: float, unit: str) -> Verdict:
    value, size = max((statistics.median(samples), size) for size, samples in samples_by_size.items())
    return Verdict(
        target=f"quorate: {name} at most {aim:g} {unit}, with up to {max(samples_by_size)} nodes",
        measured=f"highest: {value:.2f} {unit} with {size} nodes",
        is_met=value <= aim,
    )


def judge_steps(steps: Sequence[scale_steps.Step]) -> list[Verdict]:
    """Judge whether quorate has kept its healthy nodes. The peer's losses are only reported."""
    ours = [step for step in steps if step.stack == QuorateStack.name]
    if not ours:
        return []
    losses = [
        f"{' '.join(step.wrongly_lost)} of {step.nodes} nodes in `{step.name}`" for step in ours if step.wrongly_lost
    ]
    return [Verdict(target="quorate: no healthy node is lost", measured="; ".join(losses) or "none", is_met=not losses)]


def measure_recovery(python: str, primitives: int, boot_s: float = REBOOT_S) -> float:
    """Return the seconds from a power cut in a new cluster until all resources run again."""
    stack = QuorateStack()
    with Laboratory(dataclasses.replace(plan_of(python), boot_s=boot_s)) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        cluster = size_live.Cluster(lab, stack, primitives)
        cluster.load(primitives * (CIB_BYTES_PER_PRIMITIVE - size_cibs.STATUS_BYTES))
        wait_until_idle(lab)
        return cluster.lose()


def judge_rejoin(primitives: int, repeat: int) -> Verdict:
    rejoined, absent = take_turns(
        (0, REBOOT_S), repeat, functools.partial(measure_recovery, sys.executable, primitives)
    )
    return Verdict(
        target=f"{primitives:,} resources recover within {AIM_REJOIN_S} s if the fenced node boots at once",
        measured=f"{format_samples(rejoined, 's', 1)}; if it stays off, {format_samples(absent, 's', 1)}",
        is_met=statistics.median(rejoined) <= AIM_REJOIN_S,
    )


def compare_recovery(other: Path, primitives: int, repeat: int) -> Row:
    recover = functools.partial(measure_recovery, primitives=primitives)
    ours, theirs = take_turns((sys.executable, python_of(other)), repeat, recover)
    return Row(
        name=f"Recovery of a lost node, {primitives:,} resources",
        unit="s",
        ours=ours,
        theirs=theirs,
        baseline=1.0,
        digits=1,
        method=f"Three nodes run Dummy resources from a CIB of {primitives * CIB_BYTES_PER_PRIMITIVE / 1e6:g} MB. "
        "The time lasts from the power cut of one node until all resources run again, fencing included. Like a "
        f"server, the fenced node needs {REBOOT_S} s to boot. Each sample has a new cluster.",
    )


class Results:
    """The figures of a run so far."""

    def __init__(self, report: Report) -> None:
        self.report = report
        self.points: list[Point] = []
        self.rows: list[Row] = []
        self.steps: list[scale_steps.Step] = []
        self.rejoin_verdicts: list[Verdict] = []

    @property
    def verdicts(self) -> list[Verdict]:
        return judge(self.points) + judge_steps(self.steps) + self.rejoin_verdicts

    @property
    def is_met(self) -> bool:
        is_missed = any(row.has_regressed for row in self.rows) or not all(verdict.is_met for verdict in self.verdicts)
        return not is_missed and not self.report.failures

    @contextlib.contextmanager
    def record(self, name: str) -> Iterator[None]:
        """Save the results after the measurement in the body. If it fails, the report gets the reason."""
        began = boottime_ns()
        try:
            yield
        except (LaboratoryError, StackError, OSError, subprocess.SubprocessError) as error:
            self.report.failures[name] = str(error)
            print(f"{name}: NOT MEASURED: {error}", flush=True)
        self.report.durations[name] = round((boottime_ns() - began) / 1e9, 1)
        rows = [row.to_json() for row in self.rows]
        data = {"points": self.points, "steps": self.steps, "verdicts": self.verdicts, "rows": rows}
        self.report.save(data, self._format())

    def _format(self) -> str:
        parts = []
        if self.points:
            heading = (
                "Nodes",
                "Stack",
                "Start-up",
                "Failover",
                "DC killed",
                "Idle CPU per node",
                "Memory per node",
                "Load",
            )
            points = sorted(
                self.points, key=lambda point: (point.nodes, not point.stack.startswith("quorate"), point.stack)
            )
            parts += [format_table(heading, [point.to_cells() for point in points]), METHOD]
        if self.steps:
            parts.append(scale_steps.format_steps(self.steps))
        if verdicts := self.verdicts:
            cells = [(verdict.target, verdict.measured, "met" if verdict.is_met else "MISSED") for verdict in verdicts]
            parts.append(format_table(("Target", "Measured", "Result"), cells))
        if self.rows:
            parts.append(format_rows(self.rows, "The other checkout"))
        return "\n\n".join(parts)


def measure_sizes(
    stacks: Sequence[ClusterStack],
    sizes: Sequence[int],
    measure: Callable[[ClusterStack, int], Point],
    results: Results,
) -> None:
    """Measure the stacks at each size, in alternating order.

    A stack that fails at one size gets no larger one, because a cluster that overloads the machine takes minutes to fail.
    """
    failed_size_by_stack: dict[str, int] = {}
    order = list(stacks)
    for size in sizes:
        for stack in order:
            name = f"{size} nodes of {stack.name}"
            with results.record(name):
                if failed_size := failed_size_by_stack.get(stack.name):
                    raise StackError(f"not tried, because {failed_size} nodes have failed")
                results.points.append(measure(stack, size))
                print(" | ".join(results.points[-1].to_cells()), flush=True)
            if name in results.report.failures:
                failed_size_by_stack.setdefault(stack.name, size)
        order.reverse()


def measure_steps(
    stacks: Sequence[ClusterStack], sizes: Sequence[int], names: Sequence[str], places: int, results: Results
) -> None:
    for size, stack in itertools.product(sizes, stacks):
        with results.record(f"steps of {size} nodes of {stack.name}"):
            for step in scale_steps.take_steps(stack, size, names, places):
                results.steps.append(step)
                print(" | ".join(step.to_cells()), flush=True)


def _steps(text: str) -> list[str]:
    if not set(text.split(",")) <= set(scale_steps.STEPS):
        raise argparse.ArgumentTypeError(f"give some of {','.join(scale_steps.STEPS)}")
    return text.split(",")


def _sizes(text: str) -> list[int]:
    if not all(part.isdecimal() and 2 <= int(part) <= NODES_MAX for part in text.split(",")):
        raise argparse.ArgumentTypeError(f"give numbers of nodes from 2 to {NODES_MAX}, such as 2,4,8")
    return sorted({int(part) for part in text.split(",")})


def _installed_stacks(*candidates: ClusterStack) -> list[ClusterStack]:
    stacks: list[ClusterStack] = []
    for stack in candidates:
        if problem := stack.missing_prerequisite():
            print(f"{stack.name}: not compared: {problem}", flush=True)
        else:
            stacks.append(stack)
    return stacks


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.scale", description=__doc__)
    parser.add_argument("--sizes", type=_sizes, help="by default 2,4,8,16, and 4,8,16,32 for the steps")
    parser.add_argument("--steps", type=_steps, default=scale_steps.STEPS, help="take only these steps")
    parser.add_argument("--places", type=positive_count, default=scale_steps.PLACES, help="nodes for each resource")
    parser.add_argument("--stack", choices=("quorate", "peer"), help="take the steps with this stack alone")
    parser.add_argument("--repeat", type=positive_count, default=3, help="failovers of each cluster")
    parser.add_argument("--other", type=Path, help="the checkout with which the recovery is compared")
    parser.add_argument("--primitives", type=positive_count, default=1000)
    parser.add_argument("--recoveries", type=positive_count, default=3, help="recoveries of each checkout")
    parser.add_argument("--only", help=f"some of {', '.join(PARTS)}")
    parser.add_argument("--output", type=Path, default=RESULTS_DIRECTORY, help="where the results are saved")
    options = parser.parse_args()
    parts = options.only.split(",") if options.only else ["nodes", "recovery"] if options.other else ["nodes"]
    if unknown := [part for part in parts if part not in PARTS]:
        parser.error(f"there is no measurement {', '.join(unknown)}; there are {', '.join(PARTS)}")
    if "recovery" in parts and not options.other:
        parser.error("the recovery is compared with another checkout: name it with OTHER=DIR")
    problem = missing_prerequisite() or QuorateStack().missing_prerequisite()
    if problem := problem or (options.other and missing_checkout(options.other)):
        print(problem, file=sys.stderr)
        return 1
    results = Results(Report(options.output, "scale", f"{format_machine()}."))
    print(results.report.heading, flush=True)
    if not options.other and not options.only:
        print("recovery: not compared: name another checkout with OTHER=DIR", flush=True)
    if "nodes" in parts:
        measure = functools.partial(measure_point, repeat=options.repeat)
        stacks = _installed_stacks(QuorateStack(), QuorateCorosyncStack(), EqualTimersPeerStack())
        measure_sizes(stacks, options.sizes or [2, 4, 8, 16], measure, results)
    if "steps" in parts:
        sides = {"quorate": DefaultQuorateStack(), "peer": DefaultPeerStack()}
        stacks = _installed_stacks(*(stack for name, stack in sides.items() if options.stack in (None, name)))
        measure_steps(stacks, options.sizes or [4, 8, 16, 32], options.steps, options.places, results)
    if "recovery" in parts:
        with results.record("recovery"):
            results.rows.append(compare_recovery(options.other, options.primitives, options.recoveries))
    if "rejoin" in parts:
        with results.record("rejoin"):
            results.rejoin_verdicts.append(judge_rejoin(options.primitives, options.recoveries))
    print(results.report.format_summary())
    return 0 if results.is_met else 1


if __name__ == "__main__":
    sys.exit(main())
