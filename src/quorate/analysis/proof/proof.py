"""The whole proof: a cluster is formed once, and a copy of it plays each fault with each seed."""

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
    """`verdicts` in the order of the cases; what does not run without any fault comes first, if there is something. `tops`: the group or
    clone of each service. `monitors`: of each, the milliseconds between two looks. `clones`: services of which any instance will do;
    `promoted`: such of which one is promoted. `late`: actions that need longer than they may. `off`: services that somebody has switched
    off. `demotes`: what is to be done (`on-fail`) when the demote of a service fails, as it may when the service has ended. `heard`:
    services whose end their node hears at once."""

    verdicts: list[Verdict]
    services: tuple[str, ...]
    tops: dict[str, str] = {}
    monitors: dict[str, int] = {}
    clones: tuple[str, ...] = ()
    promoted: tuple[str, ...] = ()
    late: tuple[Late, ...] = ()
    off: tuple[str, ...] = ()
    demotes: dict[str, str] = {}
    heard: tuple[str, ...] = ()

    def find(self, text: str) -> Verdict | None:
        return next((each for each in self.verdicts if each.text == text), None)


def formed(settings: Settings, cib: Cib, recorded: Measured | None = None) -> tuple[ProvedCluster, bool]:
    """The cluster at rest, and whether it has come to rest."""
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
    """Plays the faults on a cluster, and judges each.

    `chosen`: cases that are played. `seeds`: at most so many of each. `in_pairs`: two at a time instead.
    """
    cluster, _ = formed(settings, cib, recorded)
    order = tuple(cluster.services)
    serves = bool(settings.store.nodes) or any(cluster.watch.serves(name) for name in order)
    known = cases(cluster)
    found = [fault for fault in (pairs(known, cluster.nodes) if in_pairs else known) if chosen(fault)] if serves else []
    works = [(fault, seed) for fault in found for seed in range(1, min(seeds, fault.seeds) + 1)]
    runs: dict[str, list[CaseRun]] = {fault.id: [] for fault in found}
    rests: dict[str, Where] = {}  # a copy of this process has what there is when it begins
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
