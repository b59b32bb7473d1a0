"""Run stock Patroni on two nodes under pgbench, and inject faults.

Each combination of Patroni version, mode and store gets --rounds power cuts and as many cable cuts, in random order.
With quorate's store, the --scenarios come first. The exit code is 0 if they passed, there were never two primaries,
losing the standby never stopped the primary, and no acknowledged commit was lost with `synchronous_mode`.
"""

from __future__ import annotations

import argparse
import os
import random
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import msgspec

from quorate.host import clock
from quorate.lab import Laboratory, LaboratoryError
from quorate.lab.stacks import StackError
from quorate.model.ids import SECOND
from tests.waiting import WaitTimeout

from . import programs
from .nodes import plan
from .rounds import STANDBY, Databases, Round, Trouble, draw_faults
from .scenarios import SCENARIOS


class Cluster(msgspec.Struct, frozen=True, kw_only=True):
    """One configuration to test. `patroni` is the path of the executable.

    `changes` are settings for `patronictl edit-config`.
    """

    version: str
    patroni: str
    synchronous: bool
    with_etcd: bool
    changes: tuple[str, ...]

    @property
    def title(self) -> str:
        return f"{self.version}/{'etcd' if self.with_etcd else 'store'}/{'sync' if self.synchronous else 'async'}"


class Verdict(msgspec.Struct, frozen=True, kw_only=True):
    """The result for one cluster. `trouble` is the error that ended the run early, if any."""

    cluster: Cluster
    rounds: list[Round]
    lost: int
    written: int
    doubles: int
    trouble: str = ""

    @property
    def stops(self) -> int:
        """How often the loss of the standby stopped the primary."""
        return sum(round_.was_stopped for round_ in self.rounds if round_.fault == STANDBY)

    @property
    def is_good(self) -> bool:
        """Whether the store's guarantees held. etcd guarantees less on two nodes, so its results are only reported."""
        is_broken = self.doubles or self.stops or (self.cluster.synchronous and self.lost)
        return not self.trouble and (self.cluster.with_etcd or not is_broken)

    def format_lines(self) -> list[str]:
        return [
            f"{self.cluster.title}: {len(self.rounds)} faults, {self.lost} of {self.written} acknowledged commits lost, "
            f"{self.doubles} accepted by a second primary; the loss of the standby stopped the primary {self.stops} times",
            *([f"  ended early: {self.trouble}"] if self.trouble else []),
        ]


def format_pauses(rounds: Sequence[Round]) -> list[str]:
    """Return one line of statistics for each kind of fault."""
    kinds = defaultdict(list)
    for round_ in rounds:
        kinds[round_.kind].append(round_)
    lines = []
    for kind, matching in sorted(kinds.items()):
        times = [round_.pause_ns / SECOND for round_ in matching]
        lines.append(
            f"  {kind}, {len(matching)} times: no commits for {statistics.median(times):.1f} s (median), {max(times):.1f} s (worst); "
            f"the primary was stopped {sum(round_.was_stopped for round_ in matching)} times, "
            f"{sum(round_.lost for round_ in matching)} commits lost"
        )
    return lines


def run(cluster: Cluster, scenarios: Sequence[str], count: int, seed: int, rate: int, deadline: int | None) -> Verdict:
    """Test one cluster. No fault is injected after the time `deadline`.

    The disks and logs of a cluster that fails are kept. Raise `LaboratoryError` or `StackError` if it cannot be
    created.
    """
    # The seed does not depend on the store, so that etcd gets the same faults.
    rng = random.Random(f"{seed} {cluster.version} {cluster.synchronous}")
    rounds: list[Round] = []
    trouble = ""
    with Laboratory(plan(cluster.patroni, with_etcd=cluster.with_etcd, rate=rate)) as lab:
        say(f"{cluster.title} begins in {lab.directory}")
        databases = Databases(lab, synchronous=cluster.synchronous, with_etcd=cluster.with_etcd)
        try:
            databases.start(cluster.changes)
            for name in () if cluster.with_etcd else scenarios:
                say(f"{cluster.title} {name}: {SCENARIOS[name](lab, databases)}")
            for number, (fault, fencing) in enumerate(draw_faults(count, rng), 1):
                if deadline is not None and clock.now() > deadline:
                    break
                rounds.append(databases.inject(fault, "" if cluster.with_etcd else fencing, rng))
                say(
                    f"{time.strftime('%H:%M:%S')} load {os.getloadavg()[0]:.0f} {cluster.title} "
                    f"{number}/{2 * count} {rounds[-1].format_line()}"
                )
            lost = len(databases.lost())
        except (Trouble, WaitTimeout, LaboratoryError, StackError) as error:
            lost, trouble = sum(round_.lost for round_ in rounds), str(error)
        verdict = Verdict(
            cluster=cluster,
            rounds=rounds,
            lost=lost,
            written=len(databases.commits()),
            doubles=len(databases.doubles()),
            trouble=trouble,
        )
        say("\n".join(verdict.format_lines()))
        if not verdict.is_good:
            lab.close(keep_records=True)
            say(f"  its disks and logs are in {lab.directory}")
        return verdict


def say(text: str) -> None:
    print(text + "\n", end="", flush=True)  # a single write, because several threads print


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.machines.patroni", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--scenarios", default=",".join(SCENARIOS), help="default: %(default)s")
    parser.add_argument("--patroni", default="debian,newest")
    parser.add_argument("--modes", default="sync,async")
    parser.add_argument("--stores", default="quorate,etcd")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="for patronictl edit-config")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rate", type=int, default=10, help="pgbench transactions per second")
    parser.add_argument("--together", type=int, default=1, help="number of clusters to run in parallel")
    parser.add_argument("--minutes", type=int, help="inject no fault after this many minutes")
    options = parser.parse_args()
    scenarios = [name for name in options.scenarios.split(",") if name]
    if unknown := [name for name in scenarios if name not in SCENARIOS]:
        parser.error(f"there is no scenario {unknown[0]}; choose from {', '.join(SCENARIOS)}")
    deadline = None if options.minutes is None else clock.now() + options.minutes * 60 * SECOND
    try:
        clusters = [
            Cluster(
                version=version,
                patroni=programs.install(version, with_etcd=store == "etcd"),
                synchronous=mode == "sync",
                with_etcd=store == "etcd",
                changes=tuple(options.set),
            )
            for store in options.stores.split(",")
            for version in options.patroni.split(",")
            for mode in options.modes.split(",")
        ]
        with ThreadPoolExecutor(options.together) as threads:
            verdicts = list(
                threads.map(
                    lambda cluster: run(cluster, scenarios, options.rounds, options.seed, options.rate, deadline),
                    clusters,
                )
            )
    except (programs.Missing, LaboratoryError, StackError) as error:
        say(f"patroni: {error}")
        return 1
    for with_etcd, synchronous in sorted(
        {(cluster.with_etcd, cluster.synchronous) for cluster in clusters if options.rounds}
    ):
        say(
            f"{'Two etcd members' if with_etcd else 'The store'}, {'with' if synchronous else 'without'} synchronous_mode:"
        )
        matching = [
            verdict
            for verdict in verdicts
            if (verdict.cluster.with_etcd, verdict.cluster.synchronous) == (with_etcd, synchronous)
        ]
        say("\n".join(format_pauses([round_ for verdict in matching for round_ in verdict.rounds])))
    return 0 if all(verdict.is_good for verdict in verdicts) else 1


if __name__ == "__main__":
    sys.exit(main())
