"""The runs of `python -m tests.campaigns --self-fencing`, and the mutants of the self-fencing promises."""

from __future__ import annotations

import pytest

from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import MachinePause, PowerCut, WatchdogMissing
from tests.campaigns.random_faults import self_fencing
from tests.campaigns.random_faults.campaign import find_failing_seed, run_seed
from tests.campaigns.random_faults.command import main
from tests.campaigns.random_faults.mutants import MUTANTS
from tests.campaigns.random_faults.plan import SELF_FENCING_RECIPES
from tests.simulation.assumed_promises import with_assumed_promises

from . import regressions
from .crossed_cluster import form_cluster
from .regressions import assert_catches, without_shipped_settings
from .schedules import Schedule

SIZES = (2, 3, 4, 5)
CAUGHT_AS = {
    "fed-without-renewal": "two-owners",
    "renewals-ignored": "early-reset",
    "grant-renews-nobody": "early-reset",
    "start-unchecked": "two-owners",
    "idle-node-starved": "idle-reset",
    "lost-node-renewed": "two-owners",
    "survivor-ignores-promise": "two-owners",
    "no-promise-no-wait": "two-owners",
    "wait-too-short": "two-owners",
    "stated-before-armed": "promise-not-owed",
    "not-armed-after-boot": "started-unarmed",
    "weakened-unrecorded": "two-owners",
    "weakened-by-older-entry": "promise-not-owed",
    "grant-is-record": "two-owners",
    "leaves-unreleased": "two-owners",
    "unconfirmed-lineage-wins": "two-owners",
    "settled-across-grants": "two-owners",
    "wakes-and-goes-on": "overlap-too-long",
    "taken-for-off-and-stays": "not-self-fenced",
    "expiry-not-on-disk": "not-self-fenced",
    "fencing-not-retried": "serving-node-fenced",
}


@pytest.mark.parametrize("script", self_fencing.SCRIPTS)
def test_no_violation(script: str) -> None:
    for seed in (1, 2):
        outcome = run_seed(seed, SIZES, (script,), recipes=("lock-lapse", "majority-dead-device"), is_self_fencing=True)
        assert outcome.violation == "", "\n".join([*outcome.trace[-60:], outcome.violation])
        assert outcome.fault_counts[script] > 0


@pytest.mark.parametrize("recipe", ["lock", "fencing"])
def test_a_false_report_that_the_serving_node_is_off_is_a_second_fault_only_with_an_arbiter(recipe: str) -> None:
    for seed in (32, 69):
        assert not run_seed(seed, (2,), ("calm-cut",), recipes=(recipe,), is_self_fencing=True).violation


def replay(seed: int) -> str:
    return run_seed(seed, SIZES, self_fencing.KINDS, is_self_fencing=True).violation


def test_the_watchdog_may_fire_early_after_a_frozen_feeder_has_missed_its_last_turns() -> None:
    def scenario() -> None:
        schedule = Schedule("majority-lapse", 3, engine="views", failover_time="26s")
        schedule.cluster.agent_faults.stop_ns = 60 * SECOND
        schedule.isolate("n1")
        MachinePause(node="n1", duration_ns=10 * SECOND).inject(schedule.cluster)
        schedule.wait_for_failover()
        assert schedule.reset == ["n1"]

    assert_catches(regressions.expect_a_frozen_feeder_to_feed(), scenario, "early-reset")


def test_a_node_whose_full_disk_has_missed_the_epoch_of_a_majority_is_not_taken_for_off() -> None:
    def scenario() -> None:
        cluster = form_cluster("primitive", "watchdog")
        first, second = cluster.nodes.values()
        second.machine.disk.is_full = True
        for step in (first.kill_manager, second.power_off, first.power_off, second.boot):
            step()
            cluster.wait(35 * SECOND)
        assert cluster.owners("one") == ["n2"]
        first.boot()
        cluster.wait(5 * SECOND)

    assert_catches(regressions.ignore_the_arbiters_epoch(), scenario, "taken this node for off")


def test_a_node_with_an_assumed_promise_and_no_watchdog_starts_services() -> None:
    def scenario() -> None:
        schedule = Schedule("lock-lapse", 2, engine="views")
        WatchdogMissing(node="n2").inject(schedule.cluster)
        PowerCut(node="n2", duration_ns=SECOND).inject(schedule.cluster)
        schedule.wait(30)
        with with_assumed_promises():
            schedule.cluster.set_option("n1", "failover-time", "clean-stop")
            schedule.wait(5)
            schedule.cluster.set_standby("n1", "n1", "on")
            schedule.wait_for_failover(longest_s=20)

    assert_catches(regressions.hide_an_unarmed_watchdog(), scenario, "no failover")


@pytest.mark.parametrize("name", [name for name, mutant in MUTANTS.items() if mutant.needs_self_fencing])
@without_shipped_settings
def test_a_mutant_is_caught_by_a_seed_that_passes_without_it(name: str) -> None:
    mutant = MUTANTS[name]
    outcome = find_failing_seed(name, range(1, 61), SIZES, 1)
    assert outcome is not None, f"{name} escaped: {mutant.description}"
    assert outcome.violation.partition(":")[0] == CAUGHT_AS[name]
    unchanged = run_seed(
        outcome.seed, SIZES, mutant.fault_kinds, engine="views", recipes=mutant.recipes, is_self_fencing=True
    )
    assert (unchanged.plan, unchanged.violation) == (outcome.plan, "")


def test_every_recipe_size_engine_and_fault_is_drawn() -> None:
    plans = [self_fencing.draw_seed_plan(seed, SIZES, self_fencing.KINDS) for seed in range(1, 1_001)]
    possible = {(name, size) for name, recipe in SELF_FENCING_RECIPES.items() for size in recipe.sizes}
    assert {(plan.recipe, plan.node_count) for plan in plans} == possible
    assert {plan.engine for plan in plans} == {"views", "heartbeat", "corosync"}
    assert {kind for plan in plans for kind in plan.fault_kinds} == set(self_fencing.KINDS)
    assert all(plan.prevents_double_start for plan in plans)


@without_shipped_settings
def test_the_printed_command_repeats_a_violation(capsys: pytest.CaptureFixture[str]) -> None:
    outcome = find_failing_seed("no-promise-no-wait", range(1, 61), SIZES, 1)
    assert outcome is not None
    assert main(["--mutant", "no-promise-no-wait", "--replay", str(outcome.seed)]) == 1
    printed = capsys.readouterr().out
    assert outcome.violation in printed
    assert main(printed.splitlines()[-1].removeprefix("replay: python -m tests.campaigns ").split()) == 1
    assert capsys.readouterr().out == printed


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--engine", "views"], "needs --self-fencing"),
        (["--self-fencing", "--pairs"], "cannot be combined"),
        (["--self-fencing", "--recipes", "four-lock", "--nodes", "2"], "no chosen defence"),
        (["--self-fencing", "--recipes", "manual"], "no defence manual"),
    ],
)
def test_options_that_do_not_fit_are_refused(
    arguments: list[str], words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        main(arguments)
    assert words in capsys.readouterr().err
