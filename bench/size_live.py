"""Measure a live cluster of ten times the usual size. This needs root.

Usage: `python -m bench.size_live [--primitives N] [--megabytes N]`

Three lab nodes get the Dummy primitives and a CIB of the given size in one change. The benchmark measures the time
until all resources run, the failover time after one node's power is cut, and the memory of the node that uses the most.
The exit code is 1 if a target is missed, or if a manager had to be killed. `bench.size` measures the same in simulated
time.
"""

from __future__ import annotations

import argparse
import os
import platform
import sys
import time

from bench import pages, size_cibs
from bench.figures import Figure
from bench.nodes import THREE, usage
from quorate.lab import Laboratory, missing_prerequisite
from quorate.lab.stacks import QuorateStack, StackError
from quorate.lab.stacks.configuration import fence_device_primitive

LOST = "n2"
STANDSTILL_S = 300  # give up if no further resource starts for this long
AGENT = 'class="ocf" provider="heartbeat" type="Dummy"'
MEMORY_MB, FAILOVER_S, TARGET_PRIMITIVES_MAX = 250, 30, 300  # the targets, and the most primitives to which they apply
KILLED = "is killed; it is restarted"


# Longer timeouts keep agents from failing on a busy machine, and frequent monitors would only add load.
LONGER_TIMES = {
    'interval="30s"': 'interval="900s"',
    'timeout="60s"': 'timeout="300s"',
    'timeout="120s"': 'timeout="600s"',
}


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Cluster:
    def __init__(self, lab: Laboratory, stack: QuorateStack, count: int) -> None:
        self._lab, self._stack, self._count = lab, stack, count

    def load(self, size: int) -> float:
        """Load the configuration, and return the seconds until everything runs."""
        xml = size_cibs.configuration(THREE, self._count, size, fence_device_primitive(THREE), AGENT)
        for short, long in LONGER_TIMES.items():
            xml = xml.replace(short, long)
        began = _now()
        self._lab.run(
            THREE[0], ["cibadmin", "--replace", "--scope", "configuration", "--xml-pipe"], input=xml, timeout=300
        )
        return self._until_all_run(began)

    def lose(self) -> float:
        """Cut one node's power, and return the seconds until everything runs again."""
        began = _now()
        self._lab.power_off(LOST)
        return self._until_all_run(began)

    def memory(self) -> float:
        """Return the megabytes of the node that uses the most."""
        alive = [node for node in THREE if self._lab.is_on(node)]
        return max(pages.used(usage(self._lab, node)) for node in alive) / 1e6

    def _until_all_run(self, began: float) -> float:
        most, progress = 0, _now()
        while (running := self._running()) < self._count:
            if running > most:
                most, progress = running, _now()
            if _now() - progress > STANDSTILL_S:
                raise StackError(f"{running} of {self._count} run, and for {STANDSTILL_S} s no more")
            time.sleep(0.2)
        took = _now() - began
        killed = [node for node in THREE if KILLED in self._stack.logs(self._lab, node)]
        if killed:
            raise StackError(f"a manager gave no sign of life and was killed on {', '.join(killed)}")
        return took

    def _running(self) -> int:
        """Count the running resources by the agents' state files, read from outside the nodes."""
        state_files: set[str] = set()
        for node in THREE:
            if self._lab.is_on(node):
                try:
                    state_files.update(os.listdir(f"/proc/{self._lab.state(node)['pid']}/root/run/resource-agents"))
                except OSError:
                    continue  # the node has just lost power, or runs nothing yet
        return sum(name.startswith("Dummy-p") for name in state_files)


def figures(primitives: int, megabytes: float) -> list[Figure]:
    stack = QuorateStack()
    with Laboratory(stack.plan(THREE)) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        cluster = Cluster(lab, stack, primitives)
        loaded = cluster.load(max(0, int(megabytes * 1e6) - primitives * size_cibs.STATUS_BYTES))
        after_load = cluster.memory()
        failover = cluster.lose()
        has_targets = primitives <= TARGET_PRIMITIVES_MAX
        label = f"three live nodes, {primitives} primitives, {megabytes:g} MB"
        return [
            Figure(
                name=f"{label}: from the change until all run",
                unit="s",
                samples=(loaded,),
                digits=0,
                method="one change with cibadmin",
            ),
            Figure(
                name=f"{label}: a lost node's run again",
                unit="s",
                samples=(failover,),
                bar=FAILOVER_S if has_targets else None,
                digits=0,
                method="from the power cut, fencing included",
            ),
            Figure(
                name=f"{label}: memory",
                unit="MB",
                samples=(max(after_load, cluster.memory()),),
                bar=MEMORY_MB if has_targets else None,
                digits=0,
                method="pages of the node that uses most, each counted once; after each of the two",
            ),
        ]


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.size_live", description=__doc__)
    parser.add_argument("--primitives", type=int, default=300)
    parser.add_argument("--megabytes", type=float, default=5, help="of the CIB, the status included")
    options = parser.parse_args()
    if missing := missing_prerequisite():
        print(f"NOT MEASURED: {missing}")
        return 1
    try:
        results = figures(options.primitives, options.megabytes)
    except StackError as error:
        print(f"NOT MEASURED: {error}", file=sys.stderr)
        return 1
    print(
        f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.0f}, Linux {platform.release()}, Python {platform.python_version()}"
    )
    for figure in results:
        print(figure.text(against_bar=True), flush=True)
    return 1 if any(figure.is_missed for figure in results) else 0


if __name__ == "__main__":
    sys.exit(main())
