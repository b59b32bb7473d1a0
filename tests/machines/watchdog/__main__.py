"""Cuts the power and the cables of the serving node in turn, then loads all cores of the host and counts the resets.

python -m tests.machines.watchdog [--rounds N] [--busy-minutes N] [SETUP...]
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from tests.machines.storage.machines import CONTROLLERS, Trouble, make_ready, other_than, say
from tests.machines.storage.stack import until

from .cluster import SETUPS, STUCK, WatchdogCluster
from .witness import Witness

LIMITS_S = {"three": 12.0, "lock": 12.0, "disk": 32.0}
# The wait before a fault, in which an arbiter's last lease expires and a held grant follows the service.
REST_S = {"three": 2.0, "lock": 10.0, "disk": 10.0}


def cut(cluster: WatchdogCluster, witness: Witness, fault: str) -> tuple[float, float, str]:
    """Inject one fault.

    Return the outage, the time from the old writer's last write to the new writer's first, and what stopped the old
    one.
    """
    machines = cluster.machines
    until("one node serves", lambda: bool(witness.active_node()), 120)
    old = witness.active_node()
    new = other_than(old)
    machines.run(old, f": > {STUCK}")
    time.sleep(REST_S[cluster.setup])
    with cluster.prioritized([node for node in cluster.nodes if node != old]):
        if fault == "power":
            machines.order("off", old)
        else:
            cluster.set_cables(old, are_joined=False)
        began = witness.answers[-1]  # the client's outage begins with its last answer
        until(f"{new} serves", lambda: witness.writes[new][-1:] > [began] and witness.answers[-1:] > [began + 2], 120)
    started = next(at for at in witness.writes[new] if at > began)
    answered = next(at for at in witness.answers if at > began + 2)
    time.sleep(1)  # time to detect an old writer that is still running
    ended_by = next(
        (cause for at, cause in witness.resets[old] if began < at < started), "power" if fault == "power" else "nothing"
    )
    return max(started, answered) - began, started - witness.writes[old][-1], ended_by


def repair(cluster: WatchdogCluster, node: str) -> None:
    cluster.machines.order("off", node)
    cluster.set_cables(node, are_joined=True)  # a machine that its watchdog is rebooting may survive the "off"
    cluster.machines.order("up", node)
    until("all nodes are online", lambda: cluster.are_all_online(node), 300)


def run_cuts(cluster: WatchdogCluster, witness: Witness, rounds: int) -> list[str]:
    """Inject each fault `rounds` times, and return the problems."""
    outages: dict[str, list[float]] = {"power": [], "cables": []}
    problems = []
    for number in range(2 * rounds):
        fault = ("power", "cables", "cables", "power")[number % 4]  # so each node gets both
        outage_s, lead_s, ended_by = cut(cluster, witness, fault)
        outages[fault].append(outage_s)
        line = f"{cluster.setup}, {fault} {len(outages[fault])}: back after {outage_s:.1f} s, {lead_s:.1f} s after the end by {ended_by}"
        say(line)
        if outage_s > LIMITS_S[cluster.setup] or lead_s <= 0 or ended_by == "nothing":
            problems.append(line)
        repair(cluster, other_than(max(CONTROLLERS, key=lambda node: witness.writes[node][-1:])))
    for fault, times in outages.items():
        if times:
            spread = f"{min(times):.1f} to {max(times):.1f} s, median {statistics.median(times):.1f} s"
            say(f"== {cluster.setup}, {len(times)} x {fault}: {spread}")
    return problems


def run_busy(witnesses: dict[str, Witness], minutes: float) -> list[str]:
    """Run a busy loop on each core of the host, and return a problem for each node that is reset meanwhile."""
    began = time.time()
    say(f"all cores are busy for {minutes:g} minutes")
    loops = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in os.sched_getaffinity(0)]
    try:
        time.sleep(60 * minutes)
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()
    problems = []
    for setup, witness in witnesses.items():
        ends = {node: [*witness.boots[node], *(at for at, _ in resets)] for node, resets in witness.resets.items()}
        reset = [node for node, times in ends.items() if any(at > began for at in times)]
        say(
            f"== {setup}, busy: reset: {' '.join(reset) or 'no node'}; serving at the end: {witness.active_node() or 'no node'}"
        )
        problems += [f"{setup}: {node} was reset while the cores were busy" for node in reset]
    return problems


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=20, help="power cuts, and as many cable cuts")
    parser.add_argument("--busy-minutes", type=float, default=60)
    parser.add_argument("setups", nargs="*", metavar="SETUP", help=" ".join(SETUPS))
    arguments = parser.parse_args()
    if unknown := set(arguments.setups) - set(SETUPS):
        parser.error(f"there is no set-up {' '.join(sorted(unknown))}")
    clusters = [WatchdogCluster(setup) for setup in arguments.setups or SETUPS]
    witnesses: dict[str, Witness] = {}
    try:
        make_ready()
        for cluster in clusters:
            cluster.start()
            witnesses[cluster.setup] = Witness(cluster)
        with ThreadPoolExecutor() as pool:
            results = pool.map(lambda cluster: run_cuts(cluster, witnesses[cluster.setup], arguments.rounds), clusters)
            problems = [problem for result in results for problem in result]
        problems += run_busy(witnesses, arguments.busy_minutes) if arguments.busy_minutes else []
    except Trouble as error:
        problems = [str(error)]
    finally:
        for witness in witnesses.values():
            witness.close()
        for cluster in clusters:
            cluster.close(keeps_machines=bool(os.environ.get("KEEP")))
    for problem in problems:
        print(f"FAILED: {problem}")
    return bool(problems)


if __name__ == "__main__":
    sys.exit(main())
