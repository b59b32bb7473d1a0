"""Take one large cluster through its faults, and measure each step. This is the part `steps` of `bench.scale`.

After each step, every resource must run exactly once, and no healthy node may have been lost. Resources are counted by
the agents' state files, which are read from outside the nodes, so that the stack does not vouch for itself.
"""

from __future__ import annotations

import contextlib
import dataclasses
import math
import os
import signal
import statistics
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

from bench.nodes import cpu_times
from bench.results import format_table
from bench.turns import STEADY_S, Side, find_dc, wait_until_idle
from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import ClusterStack, Configuration, QuorateStack, StackError
from quorate.lab.stacks.configuration import dummy_configuration

STEPS = ("idle", "node", "dc", "split", "restart")
RESOURCES_PER_NODE = 300 / 32
# The nodes on which a resource may run, and is probed. Every node applies every probe, and here they share the cores.
PLACES = 4
IDLE_S = 20  # This is two monitor intervals.
STEP_TIMEOUT_S = 600
POLL_S = 0.2
AFTERMATH_S = 2  # The cost of a step includes this much time after its end, in which the last results are recorded.
STATE_FILE_PREFIX = "Dummy-"
METHOD = (
    f"Both stacks have their shipped timers and two links. Each node has {RESOURCES_PER_NODE:.1f} Dummy resources on "
    "average, monitored every 10 s. A fenced node stays off until the step has ended. A loss lasts from the power cut "
    "until all resources run again, a split until all have stopped, because neither half has quorum, and its healing "
    "until all run again. A restart stops, boots and awaits one node after the other. *CPU* is that of one node's "
    "daemons, without agents, and *packets* are those that it sends: the median node, and in brackets the highest."
)


class Step(msgspec.Struct, frozen=True, kw_only=True):
    """The figures of one step. `cpu_s` and `packets` have one sample for each node that ran throughout.

    They were counted during `window_s`. `wrongly_lost` names the healthy nodes that were fenced or have reset
    themselves.
    """

    stack: str
    nodes: int
    name: str
    seconds: float
    window_s: float
    cpu_s: tuple[float, ...]
    packets: tuple[int, ...]
    wrongly_lost: tuple[str, ...]

    def to_cells(self) -> list[str]:
        if self.name == "idle":
            cpu = _format_spread([100 * seconds / self.window_s for seconds in self.cpu_s], "%", 2)
            packets = _format_spread([count / self.window_s for count in self.packets], "a second", 0)
        else:
            cpu, packets = _format_spread(self.cpu_s, "s", 2), _format_spread(self.packets, "in all", 0)
        took = "" if self.name == "idle" else f"{self.seconds:.1f} s"
        return [self.name, str(self.nodes), self.stack, took, cpu, packets, " ".join(self.wrongly_lost) or "none"]


class _Counters(NamedTuple):
    """What a node has used since the boot `boot_id`. `cpu_s` is by process."""

    boot_id: str
    cpu_s: dict[int, float]
    packets: int


def format_steps(steps: Sequence[Step]) -> str:
    names = list(dict.fromkeys(step.name for step in steps))
    ordered = sorted(steps, key=lambda step: (names.index(step.name), step.stack != QuorateStack.name, step.nodes))
    heading = ("Step", "Nodes", "Stack", "Time", "CPU per node", "Packets per node", "Healthy nodes lost")
    return f"{format_table(heading, [step.to_cells() for step in ordered])}\n\n{METHOD}"


def take_steps(stack: ClusterStack, size: int, names: Sequence[str], places: int) -> Iterator[Step]:
    """Form a cluster, load its resources, and take the named steps. Raises StackError if one does not end well."""
    nodes = [f"n{number}" for number in range(1, size + 1)]
    with Laboratory(dataclasses.replace(stack.plan(nodes), boot_s=STEP_TIMEOUT_S)) as lab:
        cluster = LargeCluster(stack, lab, math.ceil(size * RESOURCES_PER_NODE))
        yield cluster.measure("form", cluster.form)
        yield cluster.measure("load", lambda: cluster.load(places))
        if "idle" in names:
            yield cluster.measure("idle", lambda: time.sleep(IDLE_S - AFTERMATH_S))
        if "node" in names:
            yield from cluster.lose("lose a node", cluster.find_busiest_member())
        if "dc" in names:
            yield from cluster.lose("lose the DC", find_dc(Side(stack, lab)))
        if "split" in names and size % 2 == 0 and size > 2:
            yield cluster.measure("split", cluster.split, is_whole_after=False)
            yield cluster.measure("heal", cluster.heal)
        if "restart" in names:
            yield cluster.measure("restart all", cluster.restart_each)


class LargeCluster:
    """A lab cluster with Dummy resources, and the steps that it can take."""

    def __init__(self, stack: ClusterStack, lab: Laboratory, resource_count: int) -> None:
        self._stack, self._lab, self._resource_count = stack, lab, resource_count
        self._nodes = lab.plan.nodes
        self._expected_count = 0
        self._victim: str | None = None  # The node whose power the benchmark has cut.

    def measure(self, name: str, act: Callable[[], None], *, is_whole_after: bool = True) -> Step:
        """Take a step. With `is_whole_after`, let the cluster settle, and check that each resource runs once."""
        before, began = self._read_counters(), boottime_ns()
        try:
            act()
            seconds = (boottime_ns() - began) / 1e9
            time.sleep(AFTERMATH_S)
            after, window_s = self._read_counters(), (boottime_ns() - began) / 1e9
            if is_whole_after:
                self._settle()
        except StackError as error:
            lost = " ".join(self._find_wrongly_lost(began)) or "none"
            raise StackError(f"{name}: {error}; healthy nodes lost: {lost}") from error
        pairs = [
            (before[node], end) for node, end in after.items() if node in before and before[node].boot_id == end.boot_id
        ]
        return Step(
            stack=self._stack.name,
            nodes=len(self._nodes),
            name=name,
            seconds=seconds,
            window_s=window_s,
            cpu_s=tuple(sum(used - start.cpu_s.get(pid, 0) for pid, used in end.cpu_s.items()) for start, end in pairs),
            packets=tuple(end.packets - start.packets for start, end in pairs),
            wrongly_lost=self._find_wrongly_lost(began),
        )

    def form(self) -> None:
        self._lab.power_on()
        self._wait_until_online()

    def load(self, places: int) -> None:
        sections = build_configuration(self._nodes, self._resource_count, places).sections()
        xml = f"<configuration>{''.join(sections.values())}</configuration>"
        command = ["cibadmin", "--modify", "--allow-create", "--xml-pipe"]  # It is too long for an argument.
        self._stack.wait_until(
            "the configuration is accepted", lambda: self._lab.run(self._nodes[0], command, input=xml)
        )
        self._expected_count = self._resource_count
        self._wait_until_running(self._resource_count)

    def find_busiest_member(self) -> str:
        """Return the node with the most resources, other than the DC."""
        dc, running = find_dc(Side(self._stack, self._lab)), self._read_resources()
        return max((node for node in reversed(self._nodes) if node != dc), key=lambda node: len(running[node]))

    def lose(self, name: str, victim: str) -> Iterator[Step]:
        """Cut a node's power, and bring the node back once its resources run elsewhere."""

        def cut_power() -> None:
            self._lab.power_off(victim)
            self._wait_until_running(self._resource_count)

        if not self._read_resources()[victim]:
            raise StackError(f"{name}: {victim} runs no resource, so its loss cannot be timed")
        self._victim = victim
        yield self.measure(name, cut_power)
        self._victim = None
        yield self.measure(f"return after: {name}", self.form)

    def split(self) -> None:
        half = len(self._nodes) // 2
        self._lab.drop_frames(
            (*ends, network)
            for left in self._nodes[:half]
            for right in self._nodes[half:]
            for ends in ((left, right), (right, left))
            for network in self._lab.plan.networks
        )
        self._wait_until_running(0)

    def heal(self) -> None:
        self._lab.drop_frames(())
        self._wait_until_running(self._resource_count)

    def restart_each(self) -> None:
        for node in self._nodes:
            try:
                self._restart(node)
            except (LaboratoryError, StackError) as error:
                raise type(error)(f"at the restart of {node}: {error}") from error

    def _restart(self, node: str) -> None:
        self._shut_down(node)
        self._lab.power_off(node)
        self._lab.power_on(node)
        self._wait_until_online()
        self._wait_until_running(self._resource_count)
        wait_until_idle(self._lab)

    def _shut_down(self, node: str) -> None:
        """Stop the stack as its units do: Corosync after Pacemaker."""
        is_ours = isinstance(self._stack, QuorateStack)
        if is_ours:
            self._lab.run(node, ["quorate", "stop", "--force"], timeout=STEP_TIMEOUT_S)
        for program in () if is_ours else ("pacemakerd", "corosync"):
            self._terminate(node, program)
        if left := self._read_resources().get(node):
            raise StackError(f"{node} has stopped, but still runs {' '.join(sorted(left))}")

    def _terminate(self, node: str, program: str) -> None:
        self._lab.signal(node, signal.SIGTERM, f"{program} -f")
        self._stack.wait_until(
            f"{program} has ended on {node}", lambda: not self._lab.pids(node, f"{program} -f"), STEP_TIMEOUT_S
        )

    def _settle(self) -> None:
        """Wait until the cluster has nothing left to do. A healthy node that was fenced is booted again."""
        self._wait_until_online()
        viewer = next(node for node in self._nodes if node != self._victim)
        self._lab.run(viewer, ["crm_resource", "--wait"], timeout=STEP_TIMEOUT_S)
        time.sleep(STEADY_S - AFTERMATH_S)
        if (count := self._count_running()) != self._expected_count:
            raise StackError(f"{count} of {self._expected_count} resources run in the settled cluster")

    def _wait_until_online(self) -> None:
        nodes = [node for node in self._nodes if node != self._victim]

        def are_online() -> bool:
            self._lab.power_on(*nodes)
            return self._stack.online_nodes(self._lab, nodes[0]) >= set(nodes)

        self._stack.wait_until("all nodes online", are_online, STEP_TIMEOUT_S, interval_s=0.5)

    def _wait_until_running(self, count: int) -> None:
        deadline = boottime_ns() + STEP_TIMEOUT_S * 10**9
        while (running := self._count_running()) != count:
            if boottime_ns() > deadline:
                raise StackError(f"{running} resources run after {STEP_TIMEOUT_S} s, instead of {count}")
            time.sleep(POLL_S)

    def _count_running(self) -> int:
        return count_running(self._read_resources)

    def _read_resources(self) -> dict[str, set[str]]:
        """Return the resources of each running node."""
        resources: dict[str, set[str]] = {}
        for node, (pid, _) in self._read_boots().items():
            resources[node] = set()
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # It has just lost power, or ran no agent.
                names = os.listdir(f"/proc/{pid}/root/run/resource-agents")
                resources[node] = {name for name in names if name.startswith(STATE_FILE_PREFIX)}
        return resources

    def _read_boots(self) -> dict[str, tuple[int, str]]:
        """Return the PID of init and the boot id of each running node."""
        states = self._lab.send_command("state")["nodes"]
        return {node: (state["pid"], state["boot_id"]) for node, state in states.items() if state["runs"]}

    def _read_counters(self) -> dict[str, _Counters]:
        counters = {}
        for node, (pid, boot_id) in self._read_boots().items():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # It has just lost power.
                packets = count_sent_packets(Path(f"/proc/{pid}/net/dev").read_text())
                cpu_s = {process: times.own for process, times in cpu_times(self._lab, node).items()}
                counters[node] = _Counters(boot_id, cpu_s, packets)
        return counters

    def _find_wrongly_lost(self, since: int) -> tuple[str, ...]:
        lost = {
            event["node"]
            for event in self._lab.events()
            if event["t"] >= since
            and (event["event"] == "ended" or (event["event"] == "power" and not event["on"]))
            and event["by"] != "operator"
        }
        return tuple(node for node in self._nodes if node in lost and node != self._victim)


def build_configuration(nodes: Sequence[str], count: int, places: int) -> Configuration:
    """Return Dummy resources, each of which may run on `places` neighbouring nodes, or on all if there are no more."""
    locations = tuple(
        f'<rsc_location id="d{number}-{place}" rsc="d{number}" node="{nodes[(number + place) % len(nodes)]}" score="0" '
        'resource-discovery="exclusive"/>'
        for number in range(1, count + 1)
        for place in range(places if places < len(nodes) else 0)
    )
    return msgspec.structs.replace(dummy_configuration(nodes, count), constraints=locations)


def count_running(read_resources: Callable[[], dict[str, set[str]]]) -> int:
    """Return how many resources run. Raises StackError if one runs twice.

    The nodes are read one after the other, so a resource that moves meanwhile can appear on two. It counts as running
    twice if a second reading finds it on the same two.
    """
    first = read_resources()
    counts = Counter(name for names in first.values() for name in names)
    if doubled := sorted(name for name, count in counts.items() if count > 1):
        second = read_resources()
        for name in doubled:
            owners = [node for node, names in first.items() if name in names and name in second.get(node, ())]
            if len(owners) > 1:
                raise StackError(f"{name} runs on {' and '.join(owners)}")
    return len(counts)


def count_sent_packets(devices: str) -> int:
    """Return the packets that the NICs have sent, from the text of /proc/net/dev."""
    rows = (line.replace(":", " ").split() for line in devices.splitlines())
    return sum(int(row[10]) for row in rows if row[0].startswith("eth"))


def _format_spread(samples: Sequence[float], unit: str, digits: int) -> str:
    return f"{statistics.median(samples):.{digits}f} {unit} ({max(samples):.{digits}f})" if samples else ""
