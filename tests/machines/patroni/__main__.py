"""`python -m tests.machines.patroni [--rounds N] [--patroni debian,newest] [--modes sync,async] [--stores quorate,etcd] [--together N]`

Stock Patroni on two nodes under pgbench: N power cuts and N cable cuts in random order for each Patroni, mode and store. It ends with 0 if
there were never two primaries, the loss of the standby never stopped the primary, and with `synchronous_mode` no acknowledged commit was
lost.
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

from . import programs
from .nodes import plan
from .rounds import STANDBY, Databases, Round, Trouble, drawn


class Cluster(msgspec.Struct, frozen=True, kw_only=True):
    """`patroni`: the program."""

    version: str
    patroni: str
    synchronous: bool
    with_etcd: bool

    @property
    def title(self) -> str:
        return f"{self.version}/{'etcd' if self.with_etcd else 'store'}/{'sync' if self.synchronous else 'async'}"


class Verdict(msgspec.Struct, frozen=True, kw_only=True):
    """`trouble`: why it ended before its last round."""

    cluster: Cluster
    rounds: list[Round]
    lost: int
    written: int
    doubles: int
    trouble: str = ""

    @property
    def stops(self) -> int:
        return sum(each.was_stopped for each in self.rounds if each.fault == STANDBY)

    @property
    def is_good(self) -> bool:
        """What the store promises has held. etcd on two nodes promises less, and is only shown."""
        is_broken = self.doubles or self.stops or (self.cluster.synchronous and self.lost)
        return not self.trouble and (self.cluster.with_etcd or not is_broken)

    def lines(self) -> list[str]:
        return [
            f"{self.cluster.title}: {len(self.rounds)} faults, {self.lost} of {self.written} acknowledged commits lost, "
            f"{self.doubles} accepted by a second primary; the loss of the standby stopped the primary {self.stops} times",
            *([f"  ended early: {self.trouble}"] if self.trouble else []),
        ]


def pauses(rounds: Sequence[Round]) -> list[str]:
    kinds = defaultdict(list)
    for each in rounds:
        kinds[each.kind].append(each)
    lines = []
    for kind, found in sorted(kinds.items()):
        times = [each.pause_ns / SECOND for each in found]
        lines.append(
            f"  {kind}, {len(found)} times: no commits for {statistics.median(times):.1f} s (median), {max(times):.1f} s (worst); "
            f"the primary was stopped {sum(each.was_stopped for each in found)} times, {sum(each.lost for each in found)} commits lost"
        )
    return lines


def run(cluster: Cluster, count: int, seed: int, rate: int, until: int | None) -> Verdict:
    """No fault strikes after `until`. The disks and logs of a cluster that has broken a promise are kept. Raises LaboratoryError,
    StackError if it cannot be made."""
    chance = random.Random(
        f"{seed} {cluster.version} {cluster.synchronous}"
    )  # with etcd the same faults as with the store
    rounds: list[Round] = []
    trouble = ""
    with Laboratory(
        plan(cluster.patroni, synchronous=cluster.synchronous, with_etcd=cluster.with_etcd, rate=rate)
    ) as lab:
        say(f"{cluster.title} begins in {lab.directory}")
        databases = Databases(lab, synchronous=cluster.synchronous, with_etcd=cluster.with_etcd)
        try:
            lab.power_on()
            if not cluster.with_etcd:
                databases.configure()
            for number, (fault, fencing) in enumerate(drawn(count, chance), 1):
                if until is not None and clock.now() > until:
                    break
                rounds.append(databases.strike(fault, "" if cluster.with_etcd else fencing, chance))
                say(
                    f"{time.strftime('%H:%M:%S')} load {os.getloadavg()[0]:.0f} {cluster.title} {number}/{2 * count} {rounds[-1].line()}"
                )
            lost = len(databases.lost())
        except (Trouble, LaboratoryError, StackError) as error:
            lost, trouble = sum(each.lost for each in rounds), str(error)
        found = Verdict(
            cluster=cluster,
            rounds=rounds,
            lost=lost,
            written=len(databases.commits()),
            doubles=len(databases.doubles()),
            trouble=trouble,
        )
        say("\n".join(found.lines()))
        if not found.is_good:
            lab.close(keep_records=True)
            say(f"  its disks and logs are in {lab.directory}")
        return found


def say(text: str) -> None:
    print(text + "\n", end="", flush=True)  # in one piece: several clusters speak


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.machines.patroni", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--patroni", default="debian,newest")
    parser.add_argument("--modes", default="sync,async")
    parser.add_argument("--stores", default="quorate,etcd")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rate", type=int, default=10, help="pgbench's transactions a second")
    parser.add_argument("--together", type=int, default=1, help="so many clusters run side by side")
    parser.add_argument("--minutes", type=int, help="no fault strikes after so long")
    chosen = parser.parse_args()
    until = None if chosen.minutes is None else clock.now() + chosen.minutes * 60 * SECOND
    try:
        clusters = [
            Cluster(
                version=version,
                patroni=programs.install(version, with_etcd=store == "etcd"),
                synchronous=mode == "sync",
                with_etcd=store == "etcd",
            )
            for store in chosen.stores.split(",")
            for version in chosen.patroni.split(",")
            for mode in chosen.modes.split(",")
        ]
        with ThreadPoolExecutor(chosen.together) as threads:
            found = list(
                threads.map(lambda cluster: run(cluster, chosen.rounds, chosen.seed, chosen.rate, until), clusters)
            )
    except (programs.Missing, LaboratoryError, StackError) as trouble:
        say(f"patroni: {trouble}")
        return 1
    for with_etcd, synchronous in sorted({(each.with_etcd, each.synchronous) for each in clusters}):
        say(
            f"{'Two etcd members' if with_etcd else 'The store'}, {'with' if synchronous else 'without'} synchronous_mode:"
        )
        alike = [
            each for each in found if (each.cluster.with_etcd, each.cluster.synchronous) == (with_etcd, synchronous)
        ]
        say("\n".join(pauses([one for each in alike for one in each.rounds])))
    return 0 if all(each.is_good for each in found) else 1


if __name__ == "__main__":
    sys.exit(main())
