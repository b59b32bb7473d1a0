"""Kill services on a healthy node, and measure how soon the agent's monitor runs and the service answers again.

`python -m bench.services` measures quorate and Pacemaker at the same time on separate nodes, each with both monitor
intervals. It prints a table, and exits with 1 if quorate misses a goal or something could not be measured.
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
MONITOR_GOAL_S, OVERHEAD_GOAL_S = 0.2, 0.5
FAULT_LABELS = {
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
    """The report of `death.py` for one fault. Times are in seconds after the fault."""

    monitor: tuple[float, ...] = ()
    stop: tuple[float, ...] = ()
    start: tuple[float, ...] = ()
    answer: float | None = None

    @property
    def agent_seconds(self) -> float:
        """The seconds that the agent needed to stop and to start the service."""
        return sum(times[1] - times[0] for times in (self.stop, self.start) if len(times) == 2)


Deaths = dict[tuple[str, str], list[Death]]  # by service name and kind of fault


def measure_stack(stack: ClusterStack, services: Sequence[Service], interval_s: int, repeat: int) -> Deaths:
    """Measure the services one after the other, each alone on the node."""
    deaths: Deaths = {}
    operations = [("monitor", f"{interval_s}s", "60s"), ("start", "0s", "120s"), ("stop", "0s", "120s")]
    with cluster(stack, NODE, Configuration(properties=PROPERTIES)) as lab:
        for service in services:
            resource = primitive(service.name, f"{service.standard}:{service.agent}", service.parameters, operations)
            try:
                lab.run("n1", ["sh", "-c", service.prepare], timeout=600)
                stack.configure(lab, "n1", Configuration(properties=PROPERTIES, resources=(resource,)))
                for kind in service.ends:
                    deaths[service.name, kind] = list(_deaths(stack, lab, service, kind, interval_s, repeat))
            except (LaboratoryError, StackError) as error:
                print(
                    f"{stack.name}, {service.name}, every {interval_s} s: NOT MEASURED: {error}",
                    file=sys.stderr,
                    flush=True,
                )
            stop = [
                "crm_resource",
                "--resource",
                service.name,
                "--meta",
                "--set-parameter",
                "target-role",
                "--parameter-value",
                "Stopped",
            ]
            lab.run("n1", stop, check=False)
            stack.wait_until(
                f"{service.name} is stopped",
                lambda name=service.name: not stack.running_resources(lab, "n1").get(name),  # type: ignore[misc]
                200,
                1,
            )
    return deaths


def side_by_side(
    stacks: Sequence[ClusterStack], services: Sequence[Service], repeat: int
) -> dict[tuple[bool, int], Deaths]:
    """Measure all stacks and intervals in parallel, and return the results by (is_peer, interval).

    With the long interval the peer mostly waits, so its services are spread over several nodes.
    """
    results: dict[tuple[bool, int], Deaths] = {}
    with ThreadPoolExecutor(len(stacks) * len(INTERVALS_S) * WAITING_NODES) as pool:
        runs = []
        for stack, interval_s in itertools.product(stacks, INTERVALS_S):
            key = isinstance(stack, PeerStack), interval_s
            nodes = min(WAITING_NODES, len(services)) if key == (True, max(INTERVALS_S)) else 1
            runs += [
                (key, pool.submit(measure_stack, stack, services[number::nodes], interval_s, repeat))
                for number in range(nodes)
            ]
    for key, run in runs:
        results.setdefault(key, {}).update(run.result())
    return results


def _deaths(
    stack: ClusterStack, lab: Laboratory, service: Service, kind: str, interval_s: int, repeat: int
) -> Iterator[Death]:
    """Inject one kind of fault repeatedly, and yield each report.

    For a polling stack the timing matters, so the fault comes at a random point between two monitors. For quorate it
    comes early, far from the next recurring monitor.
    """
    is_polling = isinstance(stack, PeerStack)
    for _ in range(max(1, repeat * min(INTERVALS_S) // interval_s) if is_polling else repeat):
        stack.wait_until_running(lab, "n1", [service.name], timeout=200)
        time.sleep(SETTLED_S + random.uniform(0, interval_s if is_polling and kind != "worker" else 3))
        arguments = (
            str(service.port),
            service.question.sent.hex(),
            service.question.answer.hex(),
            str(interval_s + 120),
        )
        output = lab.run(
            "n1", [sys.executable, "-IS", DEATH, service.agent, kind, service.what, *arguments], timeout=400
        ).stdout
        death = msgspec.json.decode(output, type=Death)
        print(
            f"{stack.name}, {service.name}, {kind}, every {interval_s} s, load {os.getloadavg()[0]:.0f}: {_format_steps(death)}",
            file=sys.stderr,
            flush=True,
        )
        yield death
        if death.answer is None:
            return


def _format_steps(death: Death) -> str:
    actions = (("monitor", death.monitor), ("stop", death.stop), ("start", death.start))
    spans = [f"{name} {' to '.join(f'{at:.2f}' for at in times)}" for name, times in actions if times]
    return ", ".join((*spans, "no answer" if death.answer is None else f"answer {death.answer:.2f}"))


def misses(kind: str, deaths: Sequence[Death]) -> list[str]:
    """Return the goals that the medians miss.

    A dead worker is for the service itself to replace, so it must not cause a restart. A recovery by the service's own
    supervisor does not count towards the cluster's delay.
    """
    if not deaths:
        return ["not measured"]
    if any(death.answer is None for death in deaths):
        return ["not back"]
    if kind == "worker":
        return ["restarted"] if 2 * sum(bool(death.start) for death in deaths) >= len(deaths) else []
    missed = []
    if statistics.median(death.monitor[0] if death.monitor else float("inf") for death in deaths) > MONITOR_GOAL_S:
        missed.append("monitor late")
    overhead = statistics.median((death.answer or 0) - death.agent_seconds if death.start else 0 for death in deaths)
    if overhead > OVERHEAD_GOAL_S:
        missed.append(f"answer {overhead - OVERHEAD_GOAL_S:.2f} s late")
    return missed


def _median(seconds: Sequence[float]) -> str:
    return f"{statistics.median(seconds):.2f}" if seconds else "-"


def _cells(kind: str, deaths: Sequence[Death]) -> tuple[str, str]:
    """Return the table cells for the monitor and the answer.

    A monitor after a worker's death is only a recurring one.
    """
    answers = [death.answer for death in deaths if death.answer is not None]
    monitors = [death.monitor[0] for death in deaths if death.monitor and kind != "worker"]
    return _median(monitors), _median(answers) if len(answers) == len(deaths) else "never"


def row(service: Service, kind: str, interval_s: int, own: Sequence[Death], peer: Sequence[Death]) -> tuple[str, ...]:
    agent = "systemd" if service.standard == "systemd" else service.agent
    restarts = [death.agent_seconds for death in own if death.start]
    return (
        service.name if service.name == agent else f"{service.name} ({agent})",
        FAULT_LABELS[kind],
        f"{interval_s} s",
        *_cells(kind, own),
        _median([death.monitor[1] - death.monitor[0] for death in own if len(death.monitor) == 2 and kind != "worker"]),
        _median(restarts) if restarts or not own else "no restart",
        ", ".join(misses(kind, own)) or "met",
        *_cells(kind, peer),
    )


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.services", description=__doc__)
    parser.add_argument(
        "--repeat", type=int, default=3, help="ends of each kind; Pacemaker gets a sixth of them with the long interval"
    )
    parser.add_argument("--only", default="", help=f"some of {','.join(service.name for service in SERVICES)}")
    parser.add_argument("--alone", action="store_true", help="without Pacemaker")
    options = parser.parse_args()
    services = [service for service in SERVICES if not options.only or service.name in options.only.split(",")]
    stacks = (QuorateStack(),) if options.alone else (QuorateStack(), PeerStack())
    absent = sorted({program for service in services for program in service.missing})
    problems = (
        missing_prerequisite(),
        *(stack.missing_prerequisite() for stack in stacks),
        absent and f"These programs are not installed: {' '.join(absent)}",
    )
    if problem := next(filter(None, problems), "" if services else f"There is no service {options.only}"):
        print(problem, file=sys.stderr)
        return 1
    results = side_by_side(stacks, services, options.repeat)
    rows = [
        row(
            service,
            kind,
            interval_s,
            *(results.get((is_peer, interval_s), {}).get((service.name, kind), ()) for is_peer in (False, True)),
        )
        for service in services
        for kind in service.ends
        for interval_s in INTERVALS_S
    ]
    for cells in (HEAD, ("---",) * len(HEAD), *rows):
        print(f"| {' | '.join(cells)} |")
    met = sum(cells[HEAD.index("Goal")] == "met" for cells in rows)
    print(
        f"\n{met} of {len(rows)} rows meet the goal: the monitor begins within {MONITOR_GOAL_S} s, and the service answers within its "
        f"agent's own stop and start and {OVERHEAD_GOAL_S} s.\nSeconds after the end, medians of {options.repeat}, seen on the node "
        f"itself. {os.cpu_count()} cores, load {os.getloadavg()[2]:.0f}, Linux {platform.release()}"
    )
    return 0 if met == len(rows) else 1


if __name__ == "__main__":
    sys.exit(main())
