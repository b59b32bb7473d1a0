"""Check whether the cluster loses members while other processes saturate the CPUs and heartbeats are dropped.

Usage: `python -m bench.busy [--minutes 10] [--hogs 2] [--token-min 250] [--engine corosync] [--token 500] [--loss 1] [--links 1]`

Three nodes run the web server, with a client outside the cluster. Each core gets two hog processes: one computes, and
one allocates and frees memory. No fault is injected, so every member that is lost after the start is a false positive,
and makes the benchmark exit with 1. Interruptions are less serious and are only reported: an engine stalled, Corosync
re-formed its ring with the same members, or one of its links went down.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import re
import sys
import time

from bench.nodes import THREE, cluster
from bench.outages import serving
from quorate.lab import Laboratory, missing_prerequisite
from quorate.lab.demonstration import STACKS
from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import VIRTUAL_IP, ClusterStack
from quorate.lab.stacks.configuration import web_group_configuration

LOSSES = ("; lost:", "Members left:", "manager-gone", "fencing-requested")
INTERRUPTIONS = (
    "wire-paused",
    "view-changed",
    "A new membership",
    " is down",
)  # the last two are Corosync's messages about its ring and its links


def compute() -> None:
    """Keep one core busy forever."""
    number = 1
    while True:
        number = (number * 6364136223846793005 + 1442695040888963407) & 0xFFFFFFFFFFFFFFFF


def allocate() -> None:
    while True:
        bytearray(os.urandom(4096) * 2_000)


def drop_heartbeats(lab: Laboratory, percent: int) -> None:
    """Make each node drop this percentage of its incoming heartbeats."""
    rule = f"add rule inet loss i meta l4proto udp numgen random mod 100 < {percent} counter drop"
    for node in THREE:
        lab.run(
            node,
            ["nft", f"add table inet loss; add chain inet loss i {{ type filter hook input priority 0; }}; {rule}"],
        )


def lost_packets(lab: Laboratory) -> int:
    rules = [lab.run(node, ["nft", "list", "table", "inet", "loss"]).stdout for node in THREE]
    return sum(int(count) for text in rules for count in re.findall(r"packets (\d+)", text))


def log_lines(stack: ClusterStack, lab: Laboratory) -> dict[str, list[str]]:
    return {node: stack.logs(lab, node).splitlines() for node in THREE}


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.busy", description=__doc__)
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument(
        "--hogs", type=int, choices=(0, 1, 2), default=2, help="for each core; 0: other work keeps them busy"
    )
    parser.add_argument("--token-min", type=int, default=0, metavar="MS", help="let the token adapt, down to this")
    parser.add_argument("--engine", choices=sorted(STACKS), default="heartbeat")
    parser.add_argument("--token", type=int, default=1000, metavar="MS", help="how long a node may be silent")
    parser.add_argument("--loss", type=int, choices=range(100), default=0, metavar="PERCENT", help="of the heartbeats")
    parser.add_argument("--links", type=int, choices=(1, 2), default=2, help="heartbeat links")
    options = parser.parse_args()
    stack = STACKS[options.engine]()
    problem = missing_prerequisite() or stack.missing_prerequisite()
    if problem:
        print(problem, file=sys.stderr)
        return 1
    with cluster(stack, THREE, web_group_configuration(THREE), token_ms=options.token, links=options.links) as lab:
        lab.client_start(VIRTUAL_IP, every_ms=5)
        serving(stack, lab)
        if options.token_min:
            lab.run("n1", ["quorate", "set", "--yes", f"token_min_ms={options.token_min}"])
        if options.loss:
            drop_heartbeats(lab, options.loss)
        before = {node: set(lines) for node, lines in log_lines(stack, lab).items()}
        since = boottime_ns()
        print(f"serving, since {time.strftime('%H:%M:%S')}", flush=True)
        hogs = [
            multiprocessing.get_context("fork").Process(target=target, daemon=True)
            for target in (compute, allocate)[: options.hogs]
            for _ in range(os.cpu_count() or 1)
        ]
        for hog in hogs:
            hog.start()
        time.sleep(options.minutes * 60)
        for hog in hogs:
            hog.kill()
        logs = log_lines(stack, lab)
        new = [f"{node}: {line}" for node in THREE for line in logs[node] if line not in before[node]]
        losses = [line for line in new if any(word in line for word in LOSSES)]
        interruptions = [line for line in new if line not in losses and any(word in line for word in INTERRUPTIONS)]
        tokens = [f"{node}: {line}" for node in THREE for line in logs[node] if "ms of silence" in line]
        dropped = f"; {lost_packets(lab)} heartbeats lost" if options.loss else ""
        requests = [request for request in lab.client_requests() if request.started_at >= since]
        failed = sum(request.answer is None for request in requests)
        overlaps = lab.overlapping_holdings(VIRTUAL_IP)
    print("\n".join((*tokens, *losses, *interruptions)))
    print(
        f"{options.engine}, token {options.token} ms, {options.minutes:g} minutes{dropped}, {len(hogs)} busy processes on {os.cpu_count()} "
        f"cores (load {os.getloadavg()[2]:.0f}): {len(losses)} false losses, {len(interruptions)} interruptions; "
        f"{len(requests)} requests by the client, {failed} without an answer; two holders of the address: {len(overlaps)} times"
    )
    return 1 if losses or overlaps else 0


if __name__ == "__main__":
    sys.exit(main())
