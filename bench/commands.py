"""Measure what each command costs, from the start of its process to its exit.

Usage: `python -m bench.commands [--repeat N] [--only ours]`

The cluster has three nodes and 100 running resources. Besides the duration, the CPU time of a run is reported. It
includes the daemons that worked for the command, and does not depend on other load. The target is 60 ms for the helpers
that agents call, and 250 ms for other queries. If Corosync and Pacemaker (and crmsh) are installed, they are
measured right afterwards, so that each stack has the machine to itself.

A command that changes the cluster is timed until it returns, and the cluster settles before the next one. Such a row has
no CPU time, which would include the transition. Its target is 1 s, because a standby, move or ban first asks all nodes.
The last line names the rows that are slower than the peer's.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import shutil
import statistics
import sys
from collections.abc import Mapping, Sequence
from itertools import product

import msgspec

from bench.figures import Figure
from bench.measures import INSIDE, dummies_running
from bench.nodes import THREE, cluster
from bench.turns import wait_until_idle
from quorate.lab import Laboratory, LaboratoryError, missing_prerequisite
from quorate.lab.lab import PATH
from quorate.lab.stacks import ClusterStack, QuorateStack, StackError
from quorate.lab.stacks.configuration import dummy_configuration
from tests.machines.peer_stack import PeerStack

RESOURCES = 100
HELPER_MS, OTHER_MS, CHANGE_MS = 60, 250, 1000
Call = tuple[list[str], dict[str, str]]

HELPERS: dict[str, Call] = {
    "crm_node -n": (["crm_node", "-n"], {}),
    "attrd_updater -U": (["attrd_updater", "-n", "bench", "-U", "1"], {}),
    "attrd_updater -Q": (["attrd_updater", "-n", "bench", "-Q"], {}),
    "crm_attribute -l reboot -v": (["crm_attribute", "-N", "n1", "-l", "reboot", "-n", "bench", "-v", "2"], {}),
    "crm_attribute -l reboot -G": (["crm_attribute", "-N", "n1", "-l", "reboot", "-n", "bench", "-G", "-q"], {}),
    "crm_attribute -t crm_config -G": (["crm_attribute", "-t", "crm_config", "-n", "stonith-enabled", "-G", "-q"], {}),
    "crm_master -v": (["crm_master", "-l", "reboot", "-v", "5"], {"OCF_RESOURCE_INSTANCE": "d1"}),
    "crm_resource --locate": (["crm_resource", "-r", "d50", "--locate"], {}),
}
OTHERS: dict[str, Call] = {
    "crm_mon -1": (["crm_mon", "-1"], {}),
    "crm_mon -1 --output-as=xml": (["crm_mon", "-1", "--output-as=xml"], {}),
    "crm_resource -l": (["crm_resource", "-l"], {}),
    "crm_resource -O": (["crm_resource", "-O"], {}),
    "cibadmin -Q": (["cibadmin", "-Q"], {}),
    "cibadmin -Q --scope": (["cibadmin", "-Q", "--scope", "resources"], {}),
    "crm_verify -L": (["crm_verify", "-L"], {}),
    "crm_simulate -Ls": (["crm_simulate", "-Ls"], {}),
    "crmadmin -D": (["crmadmin", "-D"], {}),
    "stonith_admin -l": (["stonith_admin", "-l", "n1"], {}),
    "crm status": (["crm", "status"], {}),
    "crm configure show": (["crm", "configure", "show"], {}),
    "crm resource status": (["crm", "resource", "status", "d50"], {}),
    "crm node show": (["crm", "node", "show"], {}),
    "quorate status": (["quorate", "status"], {}),
}
PEER_CALLS: dict[str, Call] = {"quorate status": OTHERS["crm status"]}
# Each change is followed by its undoing. {node} is where d50 runs, so that a standby always has something to move.
# A change that may ask runs in the caller's own process at a terminal.
CHANGES = (
    ("crm_resource --move", "crm_resource -r d50 --move", "crm_resource -r d50 --clear"),
    ("crm_standby -v on", "crm_standby -N {node} -v on", "crm_standby -N {node} -v off"),
    ("crm resource ban", "crm resource ban d50", "crm resource clear d50"),
    ("crm resource stop", "crm resource stop d50", "crm resource start d50"),
    ("crm node standby", "crm node standby {node}", "crm node online {node}"),
)
OUTPUTS = {"": "pipe", " at a terminal": "terminal"}  # The keys are added to the name of the row.
CHANGE_ROUNDS = 3


class Cost(msgspec.Struct, frozen=True, kw_only=True):
    """The duration of each run and the CPU time of one run, in milliseconds."""

    durations: tuple[float, ...]
    processor: float | None = None


def measure_commands(stack: ClusterStack, repeat: int) -> dict[str, Cost]:
    calls = {**HELPERS, **OTHERS}
    if isinstance(stack, PeerStack):
        calls |= PEER_CALLS
    has_shell = not isinstance(stack, PeerStack) or shutil.which("crm", path=PATH) is not None
    calls = {name: (argv, variables) for name, (argv, variables) in calls.items() if has_shell or argv[0] != "crm"}
    configuration = dummy_configuration(THREE, RESOURCES, "120s")
    with cluster(stack, THREE, configuration) as lab:
        stack.wait_until(
            f"{RESOURCES} resources running", lambda: dummies_running(lab) == RESOURCES, timeout=180, interval_s=0.5
        )
        stack.wait_until_running(lab, "n1", [f"d{number}" for number in range(1, RESOURCES + 1)])
        result = lab.run(
            "n1", [sys.executable, "-IS", INSIDE, "calls", str(repeat)], input=json.dumps(calls), timeout=600
        )
        changes = _measure_changes(
            stack, lab, [change for change in CHANGES if has_shell or not change[0].startswith("crm ")]
        )
    queries = {
        name: Cost(durations=tuple(duration / 1e6 for duration in cost["durations"]), processor=cost["processor"] / 1e6)
        for name, cost in json.loads(result.stdout).items()
    }
    return queries | changes


def _measure_changes(stack: ClusterStack, lab: Laboratory, changes: Sequence[tuple[str, str, str]]) -> dict[str, Cost]:
    def run(command: str, output: str) -> float:
        result = lab.run("n1", [sys.executable, "-IS", INSIDE, "once", output, *command.split()])
        wait_until_idle(lab)
        return int(result.stdout) / 1e6

    durations: dict[str, list[float]] = {}
    for _, (name, command, undoing), (suffix, output) in product(range(CHANGE_ROUNDS), changes, OUTPUTS.items()):
        (node,) = stack.running_resources(lab, "n1")["d50"]
        durations.setdefault(name + suffix, []).append(run(command.format(node=node), output))
        run(undoing.format(node=node), output)
    return {name: Cost(durations=tuple(samples)) for name, samples in durations.items()}


def list_slower(ours: Mapping[str, Cost], theirs: Mapping[str, Cost]) -> list[str]:
    """Return the rows whose median is above the peer's, each with the ratio."""
    ratios = {
        name: statistics.median(ours[name].durations) / statistics.median(theirs[name].durations) for name in theirs
    }
    return [f"{name} ({ratio:.2f})" for name, ratio in ratios.items() if ratio > 1]


def figures(ours: Mapping[str, Cost], theirs: Mapping[str, Cost]) -> list[Figure]:
    return [
        Figure(
            name=name,
            unit="ms",
            samples=cost.durations,
            bar=HELPER_MS if name in HELPERS else OTHER_MS if name in OTHERS else CHANGE_MS,
            digits=0,
            peer=_format_peer(theirs[name]) if name in theirs else "",
            method=f"whole process on a node of three with 100 resources{_format_processor(cost)}",
        )
        for name, cost in ours.items()
    ]


def _format_peer(cost: Cost) -> str:
    return f"{statistics.median(cost.durations):.0f} ms in this run{_format_processor(cost)}"


def _format_processor(cost: Cost) -> str:
    return "" if cost.processor is None else f"; processor time {cost.processor:.0f} ms"


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench.commands", description=__doc__)
    parser.add_argument("--repeat", type=int, default=15)
    parser.add_argument("--only", choices=("both", "ours"), default="both")
    options = parser.parse_args()
    stack, peer = QuorateStack(), PeerStack()
    if problem := missing_prerequisite() or stack.missing_prerequisite():
        print(problem, file=sys.stderr)
        return 1
    print(f"{os.cpu_count()} cores, Linux {platform.release()}, Python {platform.python_version()}", flush=True)
    try:
        ours = measure_commands(stack, options.repeat)
        theirs: dict[str, Cost] = {}
        if options.only == "both":
            if missing := peer.missing_prerequisite():
                print(f"without the peers: {missing}")
            else:
                theirs = measure_commands(peer, options.repeat)
    except (LaboratoryError, StackError) as error:
        print(f"NOT MEASURED: {error}", file=sys.stderr)
        return 1
    results = figures(ours, theirs)
    for figure in results:
        print(figure.text(against_bar=True), flush=True)
    missed = [figure.name for figure in results if figure.is_missed]
    print(
        f"{len(results) - len(missed)} of {len(results)} within their targets"
        + (f"; missed: {', '.join(missed)}" if missed else "")
    )
    if theirs:
        print(f"slower than the peer: {', '.join(list_slower(ours, theirs)) or 'none'}")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
