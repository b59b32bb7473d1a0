"""Services that end on a node that lives: how long until the agent's monitor begins, and until the service answers again.

`python -m bench.services` measures this stack and Pacemaker at the same time, each with both intervals, on nodes of their own. It
prints a table, and ends with 1 if this stack misses a goal, or if something could not be measured.
"""

from __future__ import annotations

import argparse
import itertools
import os
import platform
import random
import statistics
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

import msgspec

from bench.nodes import cluster
from bench.stock_services import NODE, PROPERTIES, SERVICES, Service
from quorate.lab import Laboratory, LaboratoryError, missing_prerequisite
from quorate.lab.stacks import ClusterStack, Configuration, QuorateStack, StackError
from quorate.lab.stacks.configuration import primitive
from tests.machines import ROOT
from tests.machines.peer_stack import PeerStack

DEATH = f"{ROOT}/bench/death.py"
INTERVALS_S = (10, 60)
SETTLED_S = 5
WAITING_NODES = 3
MONITOR_GOAL_S, BESIDE_AGENT_GOAL_S = 0.2, 0.5
TOLD = {
    "first": "first process",
    "worker": "one worker",
    "all": "all processes",
    "address": "the address",
    "mount": "the mount",
    "unit": "the unit fails",
}
HEAD = (
    "Service (agent)",
    "What ends",
    "Interval",
    "Monitor",
    "Answer",
    "Agent: monitor",
    "stop and start",
    "Goal",
    "Pacemaker: monitor",
    "answer",
)


class Death(msgspec.Struct, frozen=True):
    """What `death` prints."""

    monitor: tuple[float, ...] = ()
    stop: tuple[float, ...] = ()
    start: tuple[float, ...] = ()
    answer: float | None = None

    @property
    def own(self) -> float:
        """Seconds that the agent needed to stop and to start."""
        return sum(each[1] - each[0] for each in (self.stop, self.start) if len(each) == 2)


Deaths = dict[tuple[str, str], list[Death]]  # by service, and what was ended


def measured(stack: ClusterStack, services: Sequence[Service], interval_s: int, repeat: int) -> Deaths:
    """One service after the other, each alone on the node."""
    found: Deaths = {}
    operations = [("monitor", f"{interval_s}s", "60s"), ("start", "0s", "120s"), ("stop", "0s", "120s")]
    with cluster(stack, NODE, Configuration(properties=PROPERTIES)) as lab:
        for each in services:
            resource = primitive(each.name, f"{each.standard}:{each.agent}", each.parameters, operations)
            try:
                lab.run("n1", ["sh", "-c", each.prepare], timeout=600)
                stack.configure(lab, "n1", Configuration(properties=PROPERTIES, resources=(resource,)))
                for kind in each.ends:
                    found[each.name, kind] = list(_deaths(stack, lab, each, kind, interval_s, repeat))
            except (LaboratoryError, StackError) as error:
                print(
                    f"{stack.name}, {each.name}, every {interval_s} s: NOT MEASURED: {error}",
                    file=sys.stderr,
                    flush=True,
                )
            stop = [
                "crm_resource",
                "--resource",
                each.name,
                "--meta",
                "--set-parameter",
                "target-role",
                "--parameter-value",
                "Stopped",
            ]
            lab.run("n1", stop, check=False)
            stack.wait_until(
                f"{each.name} is stopped",
                lambda name=each.name: not stack.running_resources(lab, "n1").get(name),  # type: ignore[misc]
                200,
                1,
            )
    return found


def side_by_side(
    stacks: Sequence[ClusterStack], services: Sequence[Service], repeat: int
) -> dict[tuple[bool, int], Deaths]:
    """By whether it is the peer, and the interval. With the long one the peer mostly waits, so several of its nodes share the services."""
    found: dict[tuple[bool, int], Deaths] = {}
    with ThreadPoolExecutor(len(stacks) * len(INTERVALS_S) * WAITING_NODES) as pool:
        runs = []
        for stack, interval_s in itertools.product(stacks, INTERVALS_S):
            key = isinstance(stack, PeerStack), interval_s
            nodes = min(WAITING_NODES, len(services)) if key == (True, max(INTERVALS_S)) else 1
            runs += [
                (key, pool.submit(measured, stack, services[number::nodes], interval_s, repeat))
                for number in range(nodes)
            ]
    for key, run in runs:
        found.setdefault(key, {}).update(run.result())
    return found


def _deaths(
    stack: ClusterStack, lab: Laboratory, service: Service, kind: str, interval_s: int, repeat: int
) -> Iterator[Death]:
    """For one that polls, the moment decides: any between two monitors. This stack gets an early one, far from its next poll."""
    is_polling = isinstance(stack, PeerStack)
    for _ in range(max(1, repeat * min(INTERVALS_S) // interval_s) if is_polling else repeat):
        stack.wait_until_running(lab, "n1", [service.name], timeout=200)
        time.sleep(SETTLED_S + random.uniform(0, interval_s if is_polling and kind != "worker" else 3))
        asked = (str(service.port), service.question.sent.hex(), service.question.answer.hex(), str(interval_s + 120))
        told = lab.run(
            "n1", [sys.executable, "-IS", DEATH, service.agent, kind, service.what, *asked], timeout=400
        ).stdout
        death = msgspec.json.decode(told, type=Death)
        print(
            f"{stack.name}, {service.name}, {kind}, every {interval_s} s, load {os.getloadavg()[0]:.0f}: {_steps(death)}",
            file=sys.stderr,
            flush=True,
        )
        yield death
        if death.answer is None:
            return


def _steps(death: Death) -> str:
    actions = (("monitor", death.monitor), ("stop", death.stop), ("start", death.start))
    spans = [f"{name} {' to '.join(f'{at:.2f}' for at in times)}" for name, times in actions if times]
    return ", ".join((*spans, "no answer" if death.answer is None else f"answer {death.answer:.2f}"))


def misses(kind: str, deaths: Sequence[Death]) -> list[str]:
    """Of the goals, by the medians. A worker's end is the service's own business, and so is what its own supervisor has mended."""
    if not deaths:
        return ["not measured"]
    if any(each.answer is None for each in deaths):
        return ["not back"]
    if kind == "worker":
        return ["restarted"] if 2 * sum(bool(each.start) for each in deaths) >= len(deaths) else []
    found = []
    if statistics.median(each.monitor[0] if each.monitor else float("inf") for each in deaths) > MONITOR_GOAL_S:
        found.append("monitor late")
    beside = statistics.median((each.answer or 0) - each.own if each.start else 0 for each in deaths)
    if beside > BESIDE_AGENT_GOAL_S:
        found.append(f"answer {beside - BESIDE_AGENT_GOAL_S:.2f} s late")
    return found


def _median(seconds: Sequence[float]) -> str:
    return f"{statistics.median(seconds):.2f}" if seconds else "-"


def _cells(kind: str, deaths: Sequence[Death]) -> tuple[str, str]:
    """Monitor and answer. A monitor after the end of a worker is an ordinary one."""
    answers = [each.answer for each in deaths if each.answer is not None]
    monitors = [each.monitor[0] for each in deaths if each.monitor and kind != "worker"]
    return _median(monitors), _median(answers) if len(answers) == len(deaths) else "never"


def row(service: Service, kind: str, interval_s: int, own: Sequence[Death], peer: Sequence[Death]) -> tuple[str, ...]:
    agent = "systemd" if service.standard == "systemd" else service.agent
    restarts = [each.own for each in own if each.start]
    return (
        service.name if service.name == agent else f"{service.name} ({agent})",
        TOLD[kind],
        f"{interval_s} s",
        *_cells(kind, own),
        _median([each.monitor[1] - each.monitor[0] for each in own if len(each.monitor) == 2 and kind != "worker"]),
        _median(restarts) if restarts or not own else "no restart",
        ", ".join(misses(kind, own)) or "met",
        *_cells(kind, peer),
    )


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.services", description=__doc__)
    parser.add_argument(
        "--repeat", type=int, default=3, help="ends of each kind; Pacemaker gets a sixth of them with the long interval"
    )
    parser.add_argument("--only", default="", help=f"some of {','.join(each.name for each in SERVICES)}")
    parser.add_argument("--alone", action="store_true", help="without Pacemaker")
    chosen = parser.parse_args()
    services = [each for each in SERVICES if not chosen.only or each.name in chosen.only.split(",")]
    stacks = (QuorateStack(),) if chosen.alone else (QuorateStack(), PeerStack())
    absent = sorted({program for each in services for program in each.missing})
    problems = (
        missing_prerequisite(),
        *(each.missing_prerequisite() for each in stacks),
        absent and f"These programs are not installed: {' '.join(absent)}",
    )
    if problem := next(filter(None, problems), "" if services else f"There is no service {chosen.only}"):
        print(problem, file=sys.stderr)
        return 1
    found = side_by_side(stacks, services, chosen.repeat)
    rows = [
        row(
            each,
            kind,
            interval_s,
            *(found.get((is_peer, interval_s), {}).get((each.name, kind), ()) for is_peer in (False, True)),
        )
        for each in services
        for kind in each.ends
        for interval_s in INTERVALS_S
    ]
    for cells in (HEAD, ("---",) * len(HEAD), *rows):
        print(f"| {' | '.join(cells)} |")
    met = sum(cells[HEAD.index("Goal")] == "met" for cells in rows)
    print(
        f"\n{met} of {len(rows)} rows meet the goal: the monitor begins within {MONITOR_GOAL_S} s, and the service answers within its "
        f"agent's own stop and start and {BESIDE_AGENT_GOAL_S} s.\nSeconds after the end, medians of {chosen.repeat}, seen on the node "
        f"itself. {os.cpu_count()} cores, load {os.getloadavg()[2]:.0f}, Linux {platform.release()}"
    )
    return 0 if met == len(rows) else 1


if __name__ == "__main__":
    sys.exit(main())
