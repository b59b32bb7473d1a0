"""Runs the simulation behind `quorate prove`: forms a simulated cluster once, then simulates each fault with each
random seed in a forked copy of that cluster.

A `FaultCase` is one fault, a `CaseRun` is the result of simulating it with one seed, and a `FaultVerdict` is its
outcome over all seeds. The `Proof` holds all verdicts.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence

import msgspec

from quorate.model.cib import Cib
from quorate.model.sentences import say
from quorate.model.settings import Settings
from quorate.simulation.world import World

from .agents import AGENTS_THAT_DEMOTE_WHEN_DEAD
from .cases import RACE_SEEDS, FaultCase, all_cases, pair_cases
from .children import run_forked
from .configured import ServingMode, on_fail_policy
from .proved_cluster import SimulatedUserCluster
from .runs import CaseRun, KnownIdleStates, Placement, baseline_result, decode_run, encode_run, simulate_case
from .times import MeasuredDurations, SlowAction, slow_actions
from .verdicts import FaultVerdict, build_verdict

# the key of the verdict about services that are down although nothing has failed
NO_FAULT_KEY = "without any fault"


class Proof(msgspec.Struct, kw_only=True):
    """The result of `quorate prove`."""

    # In the order of the cases. If some services do not run even without a fault, a verdict about that comes first.
    verdicts: list[FaultVerdict]
    services: tuple[str, ...]
    top_level_ids: dict[str, str] = msgspec.field(default={}, name="tops")  # the group or clone of each service
    monitor_intervals_ms: dict[str, int] = msgspec.field(
        default={}, name="monitors"
    )  # the monitor interval of each service, in milliseconds
    clone_services: tuple[str, ...] = msgspec.field(
        default=(), name="clones"
    )  # services for which any running instance is enough
    promotable_services: tuple[str, ...] = msgspec.field(
        default=(), name="promoted"
    )  # services that need a promoted instance
    slow_actions: tuple[SlowAction, ...] = msgspec.field(
        default=(), name="late"
    )  # actions that take longer than their timeout
    disabled_services: tuple[str, ...] = msgspec.field(default=(), name="off")  # services that are stopped on purpose
    # the `on-fail` of each service's demote, which may fail if the service has died
    demote_on_fail: dict[str, str] = msgspec.field(default={}, name="demotes")
    event_monitored_services: tuple[str, ...] = msgspec.field(
        default=(), name="heard"
    )  # services whose death their node notices at once
    offline_nodes: tuple[str, ...] = ()  # They are offline in the real cluster, and stay so in all runs.
    misplaced_services: tuple[str, ...] = ()  # The faults do not start from the present places of these services.
    leader_holders: dict[str, str] = {}  # the attribute of each leader key in the store -> the node that has it

    def find_verdict(self, text: str) -> FaultVerdict | None:
        return next((verdict for verdict in self.verdicts if verdict.text == text), None)


def form_cluster(
    settings: Settings, cib: Cib, recorded_durations: MeasuredDurations | None = None, *, repeats_timeouts: bool = True
) -> tuple[SimulatedUserCluster, bool]:
    """Build the simulated cluster in the state of the CIB's status. Return it, and whether it has become idle.

    With `repeats_timeouts`, an action that once took longer than its present timeout does so again.
    """
    cluster = SimulatedUserCluster.create(World("proof"), settings, cib, recorded_durations)
    cluster.action_durations.repeats_timeouts = repeats_timeouts
    return cluster, cluster.form()


def prove(
    settings: Settings,
    cib: Cib,
    *,
    jobs: int = 0,
    is_selected: Callable[[FaultCase], bool] = lambda fault: True,
    seeds_max: int = RACE_SEEDS,
    in_pairs: bool = False,
    recorded_durations: MeasuredDurations | None = None,
) -> Proof:
    """Simulate the faults on a cluster, and return a verdict for each.

    `is_selected` chooses the cases to simulate. `seeds_max` limits the number of runs per case. With `in_pairs`, pairs
    of faults are simulated instead of single ones.
    """
    cluster, _ = form_cluster(settings, cib, recorded_durations)
    service_names = tuple(cluster.services)
    has_services = bool(settings.store.nodes) or any(cluster.outage_tracker.is_serving(name) for name in service_names)
    single_faults = all_cases(cluster)
    selected_cases = (
        [
            fault
            for fault in (
                pair_cases(single_faults, cluster.quorate_nodes or cluster.nodes) if in_pairs else single_faults
            )
            if is_selected(fault)
        ]
        if has_services
        else []
    )
    work_items = [(fault, seed) for fault in selected_cases for seed in range(1, min(seeds_max, fault.seed_count) + 1)]
    runs: dict[str, list[CaseRun]] = {fault.id: [] for fault in selected_cases}
    # A cache that shortens later runs. Many runs reach the same state, in which the cluster is idle and waits for
    # fenced nodes to boot. The cache maps the hash of such a state to the final placement of the services. Each child
    # process sees the entries that exist when it is forked.
    known_idle_states: dict[str, Placement] = {}
    for index, data in run_forked(
        [_make_work_item(cluster, *work, known_idle_states) for work in work_items], jobs or cpu_count()
    ):
        run = decode_run(data)
        runs[work_items[index][0].id].append(run)
        if run.idle_state_hash:
            known_idle_states[run.idle_state_hash] = run.placement
    verdicts = [
        verdict_for_case(fault, sorted(runs[fault.id], key=lambda run: run.seed), service_names)
        for fault in selected_cases
    ]
    baseline_run = baseline_result(cluster)
    if baseline_run.down_services:
        no_fault = FaultCase(
            id="c0", description=say("proving.no-fault"), key=NO_FAULT_KEY, kind="none", inject=lambda cluster: None
        )
        verdicts.insert(0, verdict_for_case(no_fault, [baseline_run], service_names))
    return Proof(
        verdicts=verdicts,
        services=service_names,
        top_level_ids={name: service.top_level_id for name, service in cluster.services.items()},
        monitor_intervals_ms={name: service.monitor_interval_ms for name, service in cluster.services.items()},
        clone_services=tuple(
            name for name, service in cluster.services.items() if service.serving_mode is ServingMode.ANY_INSTANCE
        ),
        promotable_services=tuple(
            name for name, service in cluster.services.items() if service.serving_mode is ServingMode.PROMOTED
        ),
        disabled_services=baseline_run.disabled_services,
        demote_on_fail={
            name: policy
            for name, service in cluster.services.items()
            if service.agent not in AGENTS_THAT_DEMOTE_WHEN_DEAD and (policy := on_fail_policy(cib, name, "demote"))
        },
        event_monitored_services=tuple(
            name for name, service in cluster.services.items() if service.is_failure_notified
        ),
        offline_nodes=cluster.present.offline_nodes,
        misplaced_services=cluster.misplaced_services(),
        leader_holders={election.attribute: election.holder for election in cluster.elections},
        slow_actions=slow_actions(cib, cluster.services.values(), cluster.action_durations),
    )


def _make_work_item(
    cluster: SimulatedUserCluster, fault: FaultCase, seed: int, known_idle_states: KnownIdleStates
) -> Callable[[], bytes]:
    return lambda: encode_run(simulate_case(cluster, fault, seed, known_idle_states=known_idle_states))


def verdict_for_case(fault: FaultCase, runs: Sequence[CaseRun], service_names: Sequence[str]) -> FaultVerdict:
    return build_verdict(
        runs,
        service_names,
        id=fault.id,
        localized_message=fault.description,
        key=fault.key,
        kind=fault.kind,
        fault_count=fault.fault_count,
        service=fault.service,
        is_advisory=fault.is_advisory,
    )


def cpu_count() -> int:
    return len(os.sched_getaffinity(0))
