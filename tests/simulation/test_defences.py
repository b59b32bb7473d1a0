"""Test each named split-brain defence under arbiter faults, and that the mutants of arbitration are caught."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core.arbitration.arbiter_state import ArbiterState
from quorate.core.arbitration.partition import Partition
from quorate.core.arbitration.requests import RequestSender
from quorate.core.quorum.last_man import voters_text
from quorate.model.ids import SECOND
from tests.campaigns.random_faults.campaign import find_failing_seed, plan_for, run_plan
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.mutants import MUTANTS
from tests.campaigns.random_faults.pairs import FaultScript, generate_scripts, run_script
from tests.campaigns.random_faults.plan import (
    RECIPES,
    DefenceRecipe,
    SeedPlan,
    single_service_configuration,
)
from tests.campaigns.random_faults.scenarios import ARBITER_FAULTS
from tests.campaigns.random_faults.who_serves import format_cell

from .schedules import Schedule

KINDS = (*ARBITER_FAULTS, "partition", "one-way-cut", "stop-process", "power-cut", "kill-manager")
QUICK = (
    "grant-kept-over-view",
    "lease-never-ends",
    "refusal-is-grant",
    "objection-ignored",
    "thinks-for-ever",
    "postponement-ignored",
    "tie-to-both",
    "arbiters-without-votes",
)


@pytest.mark.parametrize("name", [name for name, recipe in RECIPES.items() if 2 in recipe.sizes])
def test_no_violation(name: str) -> None:
    recipe = RECIPES[name]
    plan = plan_for(7, (2,), KINDS, engine="heartbeat", recipes=(name,), fault_phase_s=50)
    cluster = PlannedCluster(7, msgspec.structs.replace(plan, no_quorum_policy="stop", fault_kinds=KINDS))
    run = run_plan(cluster)
    assert run.violation == "", "\n".join([*run.trace[-60:], run.violation])
    assert run.start_count > 0
    assert bool(cluster.arbiters.grant_count) is recipe.has_voting_arbiter


@pytest.mark.parametrize("name", QUICK)
def test_a_mutant_is_caught(name: str) -> None:
    run = find_failing_seed(name, range(1, 9), MUTANTS[name].cluster_sizes, 1)
    assert run is not None, f"{name} escaped: {MUTANTS[name].description}"
    assert not run.violation.startswith("exception: "), f"{name} no longer fits the code that it patches"


@pytest.mark.parametrize(
    "script",
    [
        ("fencing", ("partition", "device-trouble")),
        ("lock", ("partition", "arbiter-down")),
        ("disk-lapse", ("arbiter-cut", "partition")),
        ("delay", ("power-cut", "partition")),
    ],
    ids=lambda script: f"{script[0]}-{'-'.join(script[1])}",
)
def test_a_few_of_all_pairs(script: FaultScript) -> None:
    """`make simulate ONLY=pairs` runs all of them."""
    assert script in set(generate_scripts())
    run = run_script(script)
    assert run.violation == "", "\n".join([*run.trace[-60:], run.violation])
    assert set(run.fault_counts) == set(script[1])


@pytest.mark.parametrize(
    ("recipe", "situation", "expected"),
    [
        ("lock", "heartbeats cut", "no failover"),
        ("lock-lapse", "heartbeats cut, arbiters down", "no service"),
        ("reference-reboot", "the standby's manager hangs", "no failover"),
        ("fencing", "all networks cut, fence device slow", "no failover"),
        ("fencing", "the active node loses power", "failover, 6 s"),
    ],
)
def test_the_surviving_node_is_as_the_page_says(recipe: str, situation: str, expected: str) -> None:
    assert format_cell(recipe, situation) == expected
    page = (Path(__file__).parents[2] / "docs" / "dev/simulation.md").read_text()
    head, row = (
        next(line for line in page.splitlines() if line.startswith(start))
        for start in ("| Protection | the active", f"| `{recipe}`:")
    )
    cells = dict(zip(head.split(" | "), row.split(" | "), strict=True))
    assert next(cell for name, cell in cells.items() if name.strip(" |") == situation).strip(" |") == expected


def test_every_arbiters_fault_and_every_defence_can_happen() -> None:
    plans = [plan_for(seed) for seed in range(1, 400)]
    assert {plan.recipe for plan in plans} == {"", *RECIPES}
    assert set(ARBITER_FAULTS) <= {kind for plan in plans for kind in plan.fault_kinds}


def test_the_last_two_of_five_serve_on() -> None:
    """The nodes lose power one after the other. Each loss leaves a majority of the current voters, and the electorate
    grows back to five when they return.
    """
    plan = SeedPlan(
        node_count=5,
        fault_phase_ns=0,
        fault_kinds=("partition",),
        two_node=False,
        no_quorum_policy="stop",
        recipe="last-man",
    )
    cluster = PlannedCluster(5, plan)
    cluster.form()
    manager = cluster.nodes["n1"].manager
    assert manager is not None
    texts = []
    for name in ("n5", "n4", "n3"):
        cluster.nodes[name].is_unplugged = True
        cluster.nodes[name].power_off()
        cluster.world.run_until(cluster.world.now + 12 * SECOND)
        assert manager.situation.rights.quorate and manager.situation.rights.may_write
        texts.append(voters_text(manager.state.cib))
    assert texts == ["2 n1 n2 n3 n4", "4 n1 n2 n3", "6 n1 n2"]
    for name in ("n3", "n4", "n5"):
        cluster.nodes[name].is_unplugged = False
        cluster.nodes[name].boot()
    cluster.world.run_until(cluster.world.now + 20 * SECOND)
    assert voters_text(manager.state.cib).split(maxsplit=1)[1] == "n1 n2 n3 n4 n5"


def test_those_who_were_left_behind_have_no_quorum_though_they_are_most() -> None:
    """Three of five nodes were fenced and dropped one after the other. They then boot in their own partition."""
    plan = SeedPlan(
        node_count=5,
        fault_phase_ns=0,
        fault_kinds=("partition",),
        two_node=False,
        no_quorum_policy="stop",
        recipe="last-man",
    )
    cluster = PlannedCluster(5, plan)
    cluster.form()
    for name in ("n5", "n4", "n3"):
        cluster.nodes[name].is_unplugged = True
        cluster.nodes[name].power_off()
        cluster.world.run_until(cluster.world.now + 12 * SECOND)
    cluster.network.partition([1, 2], [3, 4, 5])
    for name in ("n3", "n4", "n5"):
        cluster.nodes[name].is_unplugged = False
        cluster.nodes[name].boot()
    cluster.world.run_until(cluster.world.now + 30 * SECOND)
    quorate = [name for name, node in cluster.nodes.items() if node.manager and node.manager.situation.rights.quorate]
    assert quorate == ["n1", "n2"]


@pytest.mark.parametrize("is_mutated", [False, True])
def test_a_grant_is_given_away_only_when_nobody_counts_it_any_more(
    monkeypatch: pytest.MonkeyPatch, is_mutated: bool
) -> None:
    """The service moves, and the heartbeats are cut before the other node learns that the grant was withdrawn."""
    schedule = Schedule("lock-held", 2)
    cluster, withdraw = schedule.cluster, RequestSender._withdraw

    def cut_and_withdraw(sender: RequestSender, line: ArbiterState) -> None:
        schedule.cut_heartbeats("n1")
        withdraw(sender, line)

    monkeypatch.setattr(RequestSender, "_withdraw", cut_and_withdraw)
    if is_mutated:
        monkeypatch.setattr(Partition, "is_counted_elsewhere", lambda self, line, now: False)
    cluster.set_standby("n1", "n1", "on")
    (model,) = cluster.arbiters.voting_models
    counted_though_free = False
    for _ in range(100):
        schedule.wait(0.05)
        now, manager = cluster.world.now, cluster.nodes["n2"].manager
        is_counted = manager is not None and manager.arbitration_inputs.arbiter_verdicts(now).granted_votes > 0
        counted_though_free |= is_counted and not model.is_held_by(model.holder, now)
    assert cluster.network.has_cuts()
    assert counted_though_free is is_mutated


def test_a_node_that_was_isolated_starts_nothing_while_the_other_still_stops(monkeypatch: pytest.MonkeyPatch) -> None:
    """It reconnects to the third node just as that one loses the active node, whose stops take 15 s."""
    monkeypatch.setitem(
        RECIPES,
        "majority",
        DefenceRecipe(name="majority", description="", stonith=False, has_watchdog=True, sizes=(3,)),
    )
    plan = SeedPlan(
        node_count=3,
        fault_phase_ns=0,
        fault_kinds=("partition",),
        two_node=False,
        no_quorum_policy="stop",
        stonith=False,
        recipe="majority",
    )
    cluster = PlannedCluster(1, plan)
    cluster.configuration = single_service_configuration(sorted(cluster.nodes), stonith=False)
    cluster.owner_checker.exclusive_resources = cluster.configuration.exclusive_resources
    cluster.form()
    (name,) = cluster.owners("service1")
    node, ids = cluster.nodes[name], {node_name: node.machine.id for node_name, node in cluster.nodes.items()}
    lonely, third = (other for other in ids if other != name)
    run_agent = node.runner.run

    def run(effect: fx.RunAgent) -> None:
        cluster.world.after(15 * SECOND if effect.operation == "stop" else 0, lambda: run_agent(effect))

    monkeypatch.setattr(node.runner, "run", run)
    cluster.network.partition([ids[lonely]], [ids[name], ids[third]])
    cluster.world.run_until(cluster.world.now + 100 * SECOND)
    for a, b in ((lonely, third), (third, lonely)):
        cluster.network.restore(ids[a], ids[b])
    cluster.world.run_until(cluster.world.now + SECOND)
    for a, b in ((name, third), (third, name)):
        cluster.network.cut(ids[a], ids[b])
    cluster.world.run_until(cluster.world.now + 70 * SECOND)
    assert cluster.owners("service1") == [third]


def test_a_dead_cable_to_the_router_does_not_stop_the_two_that_are_left(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(
        RECIPES,
        "three",
        DefenceRecipe(name="three", description="", arbiters=RECIPES["reference"].arbiters, sizes=(3,)),
    )
    cluster = PlannedCluster(
        1,
        SeedPlan(
            node_count=3,
            fault_phase_ns=0,
            fault_kinds=("partition",),
            two_node=False,
            no_quorum_policy="stop",
            recipe="three",
        ),
    )
    cluster.form()
    cluster.in_fault_phase = True
    manager = cluster.nodes["n1"].manager
    assert manager is not None
    dc = manager.situation.dc or ""
    (router,) = cluster.arbiters.models.values()
    router.cut_off_nodes = {dc}
    cluster.world.run_until(cluster.world.now + 20 * SECOND)
    third = max(name for name in cluster.nodes if name != dc)
    cluster.nodes[third].is_unplugged = True
    cluster.nodes[third].power_off()
    cluster.world.run_until(cluster.world.now + 20 * SECOND)
    left = [node.manager.situation for node in cluster.nodes.values() if node.manager is not None]
    assert [situation.rights.may_take_over for situation in left] == [True, True]
