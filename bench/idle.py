"""Compare the CPU use of an idle node with that of another release.

Usage: `python -m bench.idle OTHER`, where OTHER is a checkout in which `make .venv/.ready` has been run.

Both clusters run at the same time, so they see the same machine conditions. CPU times come from the kernel's nanosecond
clocks. The exit code is 1 if this checkout needs over 5 % more.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from pathlib import Path

from bench.nodes import THREE, cpu_times, missing_checkout, pinned_dummies, plan_of, python_of
from quorate.lab import Laboratory, missing_prerequisite
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateStack

RESOURCES = 30
SETTLED_S = 30
GOAL = 1.05


def cpu_seconds(lab: Laboratory) -> tuple[float, float]:
    """Return the CPU seconds of the stack's daemons and of their reaped children, summed over all nodes."""
    times = [spent for node in THREE for spent in cpu_times(lab, node).values()]
    return sum(spent.own for spent in times), sum(spent.children for spent in times)


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.idle", description=__doc__)
    parser.add_argument("other", type=Path)
    parser.add_argument("--seconds", type=int, default=600)
    options = parser.parse_args()
    if problem := missing_prerequisite() or missing_checkout(options.other):
        print(problem, file=sys.stderr)
        return 1
    stack, names = QuorateStack(), [f"d{n}" for n in range(1, RESOURCES + 1)]
    with Laboratory(plan_of(sys.executable)) as own, Laboratory(plan_of(python_of(options.other))) as former:
        for lab in (own, former):
            lab.power_on()
            stack.wait_until_online(lab)
            stack.configure(lab, "n1", pinned_dummies(RESOURCES, "n1"))
            stack.wait_until_running(lab, "n1", names, timeout=300)
        time.sleep(SETTLED_S)
        before, began = [cpu_seconds(lab) for lab in (own, former)], boottime_ns()
        time.sleep(options.seconds)
        after, seconds = [cpu_seconds(lab) for lab in (own, former)], (boottime_ns() - began) / 1e9
    shares = [
        [100 * (b - a) / seconds / len(THREE) for a, b in zip(*pair, strict=True)]
        for pair in zip(before, after, strict=True)
    ]
    is_met = True
    for label, now, then in (
        ("lasting processes", shares[0][0], shares[1][0]),
        ("with agents", sum(shares[0]), sum(shares[1])),
    ):
        is_met &= now <= GOAL * then
        print(f"{label}: {now:.3f} % of a core, the other checkout {then:.3f} %: {100 * (now / then - 1):+.1f} %")
    print(f"{'within' if is_met else 'MISSES'} the target: at most {100 * (GOAL - 1):.0f} % more")
    print(
        f"processor time for each of three idle nodes over {seconds:.0f} s; {RESOURCES} resources on one of them, monitored every 10 s; "
        f"{os.cpu_count()} cores, load {os.getloadavg()[1]:.0f}"
    )
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
