"""Simulate whole clusters: seeds have no violation, mutants are caught, and a seed always gives the same trace.

`python -m tests.campaigns` runs the long campaigns. They are described in docs/dev/simulation.md.
"""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core.manager.signs_of_life import SIGNS_OF_LIFE_ATTRIBUTE, SignOfLife, encode_signs
from quorate.model.entries import Position
from quorate.model.ids import SECOND
from quorate.simulation.cluster import LINKS
from tests.campaigns.random_faults.campaign import find_failing_seed, plan_for, run_plan, run_seed
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.mutants import MUTANTS
from tests.campaigns.random_faults.plan import SeedPlan
from tests.campaigns.random_faults.scenarios import ALL_FAULTS

from . import hash_seeds

SEEDS = range(1, 4)
# These mutants show within a few seeds. `python -m tests.campaigns --mutants` runs all of them.
QUICK = (
    "failed-fencing-counts",
    "quorum-off-by-one",
    "commit-without-acks",
    "persist-after-send",
    "snapshot-skipped",
    "replicas-diverge",
    "everybody-is-dc",
    "run-when-delivered",
    "fence-without-right",
    "orphans-live",
    "stale-view-accepted",
    "holding-forgotten",
)
QUICK_SEEDS = range(1, 11)
SIZES_BY_MUTANT = {"failed-fencing-counts": (3,)}  # With the mixed sizes, it needs more seeds.


@pytest.mark.parametrize("seed", SEEDS)
def test_no_violation(seed: int):
    outcome = run_seed(seed)
    assert outcome.violation == "", "\n".join([*outcome.trace[-60:], outcome.violation])
    assert outcome.start_count > 0


@pytest.mark.parametrize("name", QUICK)
def test_a_mutant_is_caught(name: str):
    outcome = find_failing_seed(name, QUICK_SEEDS, SIZES_BY_MUTANT.get(name, (2, 3, 5)), 1)
    assert outcome is not None, f"{name} escaped: {MUTANTS[name].description}"


def test_a_pair_that_boots_partitioned_waits_beyond_the_fencing_delay():
    outcome = find_failing_seed("no-wait-for-all", QUICK_SEEDS, (2,), 1)
    assert outcome is not None and outcome.violation.startswith("not-waited")
    assert run_plan(PlannedCluster(outcome.seed, outcome.plan)).violation == ""


def test_a_node_syncs_although_one_path_drops_large_packets():
    """Heartbeats get through, so the faulty link is the preferred one. The other link is healthy."""
    cluster = PlannedCluster(
        3, SeedPlan(node_count=3, fault_phase_ns=0, fault_kinds=(), two_node=False, no_quorum_policy="stop")
    )
    cluster.form()
    send, n2 = cluster.network.send, cluster.nodes["n2"].machine.id
    lost = 0

    def narrow(link: str, source: int, target: int, data: bytes) -> None:
        nonlocal lost
        if link == LINKS[0] and n2 in (source, target) and len(data) > 1_000:
            lost += 1
        else:
            send(link, source, target, data)

    cluster.network.send = narrow  # type: ignore[method-assign]
    cluster.nodes["n2"].kill_manager()
    cluster.world.run_until(cluster.world.now + 5 * SECOND)
    manager = cluster.nodes["n2"].manager
    assert lost and manager is not None and manager.situation.synced


def test_every_fault_kind_can_happen():
    seen: set[str] = set()
    for seed in range(200):
        seen |= set(plan_for(seed).fault_kinds)
    assert seen == set(ALL_FAULTS)


def test_every_recipe_can_happen():
    plans = [plan_for(seed) for seed in range(300)]
    assert {(plan.no_quorum_policy, plan.stonith) for plan in plans if plan.node_count > 2} >= {
        ("ignore", True),
        ("demote", True),
        ("suicide", True),
        ("stop", False),
        ("freeze", False),
    }
    assert {plan.no_quorum_policy for plan in plans if plan.two_node} == {"stop", "freeze", "demote", "ignore"}


def test_a_node_that_boots_alone_starts_services_once_the_other_is_confirmed_off():
    """It is then no violation that the node has not seen its peer."""
    plan = SeedPlan(node_count=2, fault_phase_ns=0, fault_kinds=(), two_node=True, no_quorum_policy="stop")
    cluster = PlannedCluster(1, plan)
    cluster.form()
    for node in cluster.nodes.values():
        node.power_off()
    cluster.nodes["n2"].is_unplugged = True
    cluster.nodes["n1"].boot()
    cluster.world.run_until(cluster.world.now + 30 * SECOND)
    assert not cluster.nodes["n1"].machine.services
    cluster.confirm_off("n1", "n2")
    cluster.world.run_until(cluster.world.now + 30 * SECOND)
    assert cluster.configuration.exclusive_resources <= set(cluster.nodes["n1"].machine.services)


def test_wrongly_confirming_a_live_node_as_off_creates_no_second_owner():
    """The heartbeats are filtered and the fence device is broken, but the machines answer each other's probes."""
    cluster = PlannedCluster(
        1, SeedPlan(node_count=2, fault_phase_ns=0, fault_kinds=(), two_node=True, no_quorum_policy="stop")
    )
    cluster.form()
    cluster.fence_device.fail_probability = 1.0
    before = {*cluster.nodes["n1"].machine.services}
    cluster.network.send = lambda *_: None  # type: ignore[method-assign]
    cluster.allow_fencing()
    cluster.world.run_until(cluster.world.now + 10 * SECOND)
    cluster.set_attribute(
        "n1", SIGNS_OF_LIFE_ATTRIBUTE, encode_signs([SignOfLife(kind="answers", node="n2", link=LINKS[0])]), "n1"
    )
    cluster.world.run_until(cluster.world.now + SECOND)
    cluster.confirm_off("n1", "n2")
    cluster.world.run_until(cluster.world.now + 30 * SECOND)
    assert {*cluster.nodes["n1"].machine.services} == before


def test_writes_to_one_disk_become_durable_in_request_order():
    cluster = PlannedCluster(1, plan_for(1))
    node = cluster.nodes["n1"]
    node.boot()
    cluster.world.run_until(SECOND)
    node.machine.disk.delay_range_ns = (0, SECOND)
    node.machine.disk.journal.clear()
    for index in range(30):
        node._save(fx.AppendJournal(key=index, records=((Position(1, index), b""),)))
    cluster.world.run_until(3 * SECOND)
    assert [position.index for position, _ in node.machine.disk.journal] == list(range(30))


@pytest.mark.parametrize("is_alone", [False, True])
def test_a_supervisor_gives_up_on_a_manager_that_keeps_failing_unless_it_is_alone(is_alone):
    cluster = PlannedCluster(1, plan_for(1))
    node = cluster.nodes["n1"]
    for member in [node] if is_alone else cluster.nodes.values():
        member.boot()
    for second in range(5, 30):
        cluster.world.run_until(second * SECOND)
        node.kill_manager()
        if node.has_given_up:
            break
    assert node.has_given_up is not is_alone and node.manager is None and node.machine.is_on


def test_the_same_seed_gives_the_same_trace_under_any_hash_seed():
    program = (
        "from tests.campaigns.random_faults.campaign import run_seed; "
        "o = run_seed(2); print(o.digest, o.steps, o.violation)"
    )
    answers = hash_seeds.outputs(program)
    assert len(answers) == 1, answers
