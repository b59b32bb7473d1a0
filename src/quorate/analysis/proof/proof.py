"""Runs a proof: forms a simulated cluster once, then simulates each fault with each seed in a forked copy of it."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence

import msgspec

from quorate.model.cib import Cib
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.simulation.world import World

from .agents import DEMOTES_DEAD
from .cases import RACES, Case, cases, pairs
from .children import carried_out
from .configured import Manner, on_fail
from .proved_cluster import ProvedCluster
from .runs import CaseRun, Known, Where, decoded, encoded, play, without_fault
from .times import Late, Measured, late
from .verdicts import Verdict, judged

NO_FAULT = "without any fault"


class Proof(msgspec.Struct, kw_only=True):
    """The result of `quorate prove`."""

    # In the order of the cases. If some services do not run even without a fault, a verdict about that comes first.
    verdicts: list[Verdict]
    services: tuple[str, ...]
    tops: dict[str, str] = {}  # the group or clone of each service
    monitors: dict[str, int] = {}  # the monitor interval of each service, in milliseconds
    clones: tuple[str, ...] = ()  # services for which any running instance is enough
    promoted: tuple[str, ...] = ()  # services that need a promoted instance
    late: tuple[Late, ...] = ()  # actions that take longer than their timeout
    off: tuple[str, ...] = ()  # services that are stopped on purpose
    # the `on-fail` of each service's demote, which may fail if the service has died
    demotes: dict[str, str] = {}
    heard: tuple[str, ...] = ()  # services whose death their node notices at once

    def find(self, text: str) -> Verdict | None:
        return next((each for each in self.verdicts if each.text == text), None)


def formed(settings: Settings, cib: Cib, recorded: Measured | None = None) -> tuple[ProvedCluster, bool]:
    """Build and start the simulated cluster. Return it, and whether it has become idle."""
    cluster = ProvedCluster.made(World("proof"), settings, cib, recorded)
    return cluster, cluster.form()


def prove(
    settings: Settings,
    cib: Cib,
    *,
    jobs: int = 0,
    chosen: Callable[[Case], bool] = lambda fault: True,
    seeds: int = RACES,
    in_pairs: bool = False,
    recorded: Measured | None = None,
) -> Proof:
    """Simulate the faults on a cluster, and return a verdict for each.

    `select` chooses the cases to simulate. `seeds` limits the number of runs per case. With `in_pairs`, pairs of faults
    are simulated instead.
    """
    cluster, _ = formed(settings, cib, recorded)
    order = tuple(cluster.services)
    serves = bool(settings.store.nodes) or any(cluster.watch.serves(name) for name in order)
    known = cases(cluster)
    found = [fault for fault in (pairs(known, cluster.nodes) if in_pairs else known) if chosen(fault)] if serves else []
    works = [(fault, seed) for fault in found for seed in range(1, min(seeds, fault.seeds) + 1)]
    runs: dict[str, list[CaseRun]] = {fault.id: [] for fault in found}
    rests: dict[str, Where] = {}  # each child process sees the entries that exist when it is forked
    for number, data in carried_out([_work(cluster, *each, rests) for each in works], jobs or processors()):
        run = decoded(data)
        runs[works[number][0].id].append(run)
        if run.rest:
            rests[run.rest] = run.where
    verdicts = [verdict(fault, sorted(runs[fault.id], key=lambda run: run.seed), order) for fault in found]
    idle = without_fault(cluster)
    if idle.down:
        nothing = Case(id="c0", said=say("proving.no-fault"), key=NO_FAULT, kind="none", begin=lambda cluster: None)
        verdicts.insert(0, verdict(nothing, [idle], order))
    return Proof(
        verdicts=verdicts,
        services=order,
        tops={name: service.top for name, service in cluster.services.items()},
        monitors={name: service.monitor_ms for name, service in cluster.services.items()},
        clones=tuple(name for name, service in cluster.services.items() if service.manner is Manner.MANY),
        promoted=tuple(name for name, service in cluster.services.items() if service.manner is Manner.PROMOTED),
        off=idle.off,
        demotes={
            name: wish
            for name, service in cluster.services.items()
            if service.agent not in DEMOTES_DEAD and (wish := on_fail(cib, name, "demote"))
        },
        heard=tuple(name for name, service in cluster.services.items() if service.is_heard),
        late=late(cib, cluster.services.values(), cluster.times),
    )


def _work(cluster: ProvedCluster, fault: Case, seed: int, known: Known) -> Callable[[], bytes]:
    return lambda: encoded(play(cluster, fault, seed, known=known))


def verdict(fault: Case, runs: Sequence[CaseRun], order: Sequence[str]) -> Verdict:
    return judged(
        runs,
        order,
        id=fault.id,
        said=fault.said,
        key=fault.key,
        kind=fault.kind,
        count=fault.count,
        service=fault.service,
    )


def processors() -> int:
    return len(os.sched_getaffinity(0))
