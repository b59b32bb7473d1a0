"""Runs the simulation behind `quorate prove`: forms a simulated cluster once, then simulates each fault with each seed
in a forked copy of it.

A `Case` is one fault, and a `Verdict` is its outcome over all seeds. The `Proof` holds all verdicts.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence

import msgspec

from quorate.model.cib import Cib
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.simulation.world import World

from .agents import DEMOTES_DEAD
from .cases import RACE_SEEDS, Case, all_cases, pair_cases
from .children import run_forked
from .configured import ServingMode, on_fail
from .proved_cluster import ProvedCluster
from .runs import CaseRun, KnownIdleStates, Placement, decode_run, encode_run, simulate_case, without_fault
from .times import Measured, SlowAction, slow_actions
from .verdicts import Verdict, build_verdict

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
    late: tuple[SlowAction, ...] = ()  # actions that take longer than their timeout
    off: tuple[str, ...] = ()  # services that are stopped on purpose
    # the `on-fail` of each service's demote, which may fail if the service has died
    demotes: dict[str, str] = {}
    heard: tuple[str, ...] = ()  # services whose death their node notices at once

    def find(self, text: str) -> Verdict | None:
        return next((verdict for verdict in self.verdicts if verdict.text == text), None)


def form_cluster(settings: Settings, cib: Cib, recorded: Measured | None = None) -> tuple[ProvedCluster, bool]:
    """Build and start the simulated cluster. Return it, and whether it has become idle."""
    cluster = ProvedCluster.create(World("proof"), settings, cib, recorded)
    return cluster, cluster.form()


def prove(
    settings: Settings,
    cib: Cib,
    *,
    jobs: int = 0,
    select: Callable[[Case], bool] = lambda fault: True,
    seeds: int = RACE_SEEDS,
    in_pairs: bool = False,
    recorded: Measured | None = None,
) -> Proof:
    """Simulate the faults on a cluster, and return a verdict for each.

    `select` chooses the cases to simulate. `seeds` limits the number of runs per case. With `in_pairs`, pairs of faults
    are simulated instead.
    """
    cluster, _ = form_cluster(settings, cib, recorded)
    order = tuple(cluster.services)
    has_services = bool(settings.store.nodes) or any(cluster.watch.serves(name) for name in order)
    single_faults = all_cases(cluster)
    selected = (
        [fault for fault in (pair_cases(single_faults, cluster.nodes) if in_pairs else single_faults) if select(fault)]
        if has_services
        else []
    )
    works = [(fault, seed) for fault in selected for seed in range(1, min(seeds, fault.seeds) + 1)]
    runs: dict[str, list[CaseRun]] = {fault.id: [] for fault in selected}
    known_idle_states: dict[str, Placement] = {}  # each child process sees the entries that exist when it is forked
    for number, data in run_forked([_work(cluster, *work, known_idle_states) for work in works], jobs or cpu_count()):
        run = decode_run(data)
        runs[works[number][0].id].append(run)
        if run.rest:
            known_idle_states[run.rest] = run.where
    verdicts = [verdict(fault, sorted(runs[fault.id], key=lambda run: run.seed), order) for fault in selected]
    idle = without_fault(cluster)
    if idle.down:
        no_fault = Case(id="c0", said=say("proving.no-fault"), key=NO_FAULT, kind="none", begin=lambda cluster: None)
        verdicts.insert(0, verdict(no_fault, [idle], order))
    return Proof(
        verdicts=verdicts,
        services=order,
        tops={name: service.top for name, service in cluster.services.items()},
        monitors={name: service.monitor_ms for name, service in cluster.services.items()},
        clones=tuple(name for name, service in cluster.services.items() if service.manner is ServingMode.MANY),
        promoted=tuple(name for name, service in cluster.services.items() if service.manner is ServingMode.PROMOTED),
        off=idle.off,
        demotes={
            name: policy
            for name, service in cluster.services.items()
            if service.agent not in DEMOTES_DEAD and (policy := on_fail(cib, name, "demote"))
        },
        heard=tuple(name for name, service in cluster.services.items() if service.is_failure_notified),
        late=slow_actions(cib, cluster.services.values(), cluster.times),
    )


def _work(cluster: ProvedCluster, fault: Case, seed: int, known_idle_states: KnownIdleStates) -> Callable[[], bytes]:
    return lambda: encode_run(simulate_case(cluster, fault, seed, known_states=known_idle_states))


def verdict(fault: Case, runs: Sequence[CaseRun], order: Sequence[str]) -> Verdict:
    return build_verdict(
        runs,
        order,
        id=fault.id,
        said=fault.said,
        key=fault.key,
        kind=fault.kind,
        count=fault.count,
        service=fault.service,
    )


def cpu_count() -> int:
    return len(os.sched_getaffinity(0))
