"""A live cluster of ten times the usual size: `python -m bench.size_live [--primitives N] [--megabytes N]`. Needs root.

Three nodes on this machine get N primitives (Dummy) and a CIB of so many megabytes in one change. Measured are the times until all of them
run, and until those of a node run again whose power is cut, and the memory of the node that uses most. A manager that had to be killed
ends the measurement. `bench.size` measures the same in simulated time.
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
from quorate.lab.stacks import QuorateStack
from quorate.lab.stacks.configuration import fence_device_primitive

LOST = "n2"
STANDSTILL_S = 300  # without another resource that runs
AGENT = 'class="ocf" provider="heartbeat" type="Dummy"'
MEMORY_MB, AGAIN_S, HELD_TO = 250, 30, 300  # the bars, and up to how many primitives they hold
KILLED = "is killed; it is restarted"


# A busy machine must not fail agents, and monitors would only add work of theirs.
PATIENT = {'interval="30s"': 'interval="900s"', 'timeout="60s"': 'timeout="300s"', 'timeout="120s"': 'timeout="600s"'}


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Cluster:
    def __init__(self, lab: Laboratory, stack: QuorateStack, count: int) -> None:
        self._lab, self._stack, self._count = lab, stack, count

    def load(self, size: int) -> float:
        """Seconds until everything runs."""
        xml = size_cibs.configuration(THREE, self._count, size, fence_device_primitive(THREE), AGENT)
        for short, long in PATIENT.items():
            xml = xml.replace(short, long)
        began = _now()
        self._lab.run(
            THREE[0], ["cibadmin", "--replace", "--scope", "configuration", "--xml-pipe"], input=xml, timeout=300
        )
        return self._until_all_run(began)

    def lose(self) -> float:
        """Seconds from the power cut until everything runs."""
        began = _now()
        self._lab.power_off(LOST)
        return self._until_all_run(began)

    def memory(self) -> float:
        """Megabytes of the node that uses most."""
        alive = [node for node in THREE if self._lab.is_on(node)]
        return max(pages.used(usage(self._lab, node)) for node in alive) / 1e6

    def _until_all_run(self, began: float) -> float:
        most, progress = 0, _now()
        while (running := self._running()) < self._count:
            if running > most:
                most, progress = running, _now()
            if _now() - progress > STANDSTILL_S:
                raise SystemExit(f"NOT MEASURED: {running} of {self._count} run, and for {STANDSTILL_S} s no more")
            time.sleep(0.5)
        took = _now() - began
        killed = [node for node in THREE if KILLED in self._stack.logs(self._lab, node)]
        if killed:
            raise SystemExit(f"NOT MEASURED: a manager gave no sign of life and was killed on {', '.join(killed)}")
        return took

    def _running(self) -> int:
        """By the agents' state files, looked at from outside."""
        found: set[str] = set()
        for node in THREE:
            if self._lab.is_on(node):
                try:
                    found.update(os.listdir(f"/proc/{self._lab.state(node)['pid']}/root/run/resource-agents"))
                except OSError:
                    continue  # it has just lost its power, or runs nothing yet
        return sum(name.startswith("Dummy-p") for name in found)


def figures(primitives: int, megabytes: float) -> list[Figure]:
    stack = QuorateStack()
    with Laboratory(stack.plan(THREE)) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        cluster = Cluster(lab, stack, primitives)
        loaded = cluster.load(max(0, int(megabytes * 1e6) - primitives * size_cibs.STATUS_BYTES))
        after_load = cluster.memory()
        again = cluster.lose()
        is_held = primitives <= HELD_TO
        what = f"three live nodes, {primitives} primitives, {megabytes:g} MB"
        return [
            Figure(
                name=f"{what}: from the change until all run",
                unit="s",
                samples=(loaded,),
                digits=0,
                method="one change with cibadmin",
            ),
            Figure(
                name=f"{what}: a lost node's run again",
                unit="s",
                samples=(again,),
                bar=AGAIN_S if is_held else None,
                digits=0,
                method="from the power cut, fencing included",
            ),
            Figure(
                name=f"{what}: memory",
                unit="MB",
                samples=(max(after_load, cluster.memory()),),
                bar=MEMORY_MB if is_held else None,
                digits=0,
                method="pages of the node that uses most, each counted once; after each of the two",
            ),
        ]


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.size_live", description=__doc__)
    parser.add_argument("--primitives", type=int, default=300)
    parser.add_argument("--megabytes", type=float, default=5, help="of the CIB, the status included")
    chosen = parser.parse_args()
    if missing := missing_prerequisite():
        print(f"NOT MEASURED: {missing}")
        return 1
    found = figures(chosen.primitives, chosen.megabytes)
    print(
        f"{os.cpu_count()} cores, load {os.getloadavg()[0]:.0f}, Linux {platform.release()}, Python {platform.python_version()}"
    )
    for figure in found:
        print(figure.text(against_bar=True), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
