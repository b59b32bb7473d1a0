"""Test that gaps, surviving processes and full disks end no worse with events than with polling, and catch mutants."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.model.ids import SECOND
from quorate.simulation.world import Violation
from tests.campaigns.watching import disturbances
from tests.campaigns.watching.campaign import run_seed
from tests.campaigns.watching.mutants import BUGS
from tests.campaigns.watching.plan import SCENARIOS, SERVER, draw_plan
from tests.campaigns.watching.run import Damage, ServiceRun
from tests.simulation.regressions import without_shipped_settings

CATCHING_SEEDS = {
    "nothing-held": (11, "worse-than-polling"),
    "failcount-ignored": (45, "worse-than-polling"),
    "crash-held": (28, "crash-awaited"),
    "burst-counted": (1, "counted-more"),
    "burst-per-node": (28, "counted-more"),
    "burst-takes-nodes": (16, "worse-than-polling"),
    "recovery-ignored": (47, "worse-than-polling"),
    "primary-asked": (11, "worse-than-polling"),
    "stop-not-retried": (4, "worse-than-polling"),
    "start-not-retried": (20, "worse-than-polling"),
    "all-nodes-banned": (4, "later-than-polling"),
    "ban-stays": (4, "worse-than-polling"),
    "ban-lifted-early": (44, "second-outage"),
    "no-probe": (21, "twice-unnoticed"),
    "no-last-probe": (48, "worse-than-polling"),
    "failure-not-refuted": (1144, "worse-than-polling"),
    "living-main-spared": (2, "survived-stop"),
    "orphan-spared": (2, "survived-stop"),
    "interpreter-killed": (6, "helper-killed"),
    "failed-write-stops": (1, "write-harmed"),
}


@pytest.mark.parametrize("act", SCENARIOS)
def test_no_rule_is_broken(act):
    assert run_seed(1, (act,)).violation == ""


@pytest.mark.parametrize("name", BUGS)
@without_shipped_settings
def test_a_mutant_is_caught(name):
    seed, code = CATCHING_SEEDS[name]
    assert run_seed(seed, BUGS[name].scenarios, BUGS[name]).violation.startswith(code)
    assert run_seed(seed, BUGS[name].scenarios).violation == ""


@pytest.mark.parametrize(
    ("on_fail", "has_events", "is_found"), [("", True, True), ("standby", True, False), ("standby", False, False)]
)
def test_only_a_monitor_that_uses_events_finds_a_copy_started_by_hand(on_fail, has_events, is_found):
    plan = replace(draw_plan(1, ("primary-restart",)), on_fail=on_fail, interval_s=10, gap_ns=18 * SECOND)
    run = ServiceRun(1, replace(plan, migration_threshold=1, event_delays=(SECOND // 20,)), has_events=has_events)
    run.run()
    assert (run.damage is not Damage.TWICE) == is_found


def fail_restart_on_n1(scenario):
    """Return a cluster in which the server crashed 80 s ago, and could not start for 5 s."""
    plan = replace(draw_plan(1, (scenario,)), on_fail="", migration_threshold=0, node_count=2, interval_s=30)
    plan = replace(plan, gap_ns=5 * SECOND, knows_exits=True, event_delays=(SECOND // 20,))
    run = ServiceRun(1, plan, has_events=True)
    assert run._prepare() == "n1"
    disturbances.crash_and_fail_start(run.cluster, "n1")
    run.world.run_until(run.world.now + 30 * SECOND)
    assert run.cluster.owners(SERVER) == ["n2"]
    run.world.run_until(run.world.now + 50 * SECOND)
    return run.cluster


def test_a_replica_whose_restart_came_too_early_returns_while_the_primary_runs():
    """Otherwise it would return only at the loss of the primary, and be promoted with old data."""
    assert fail_restart_on_n1("primary-restart").owners(SERVER) == ["n1", "n2"]


def test_the_ban_of_an_early_restart_yields_when_the_other_node_is_lost():
    cluster = fail_restart_on_n1("crash")
    assert cluster.owners(SERVER) == ["n2"]
    cluster.nodes["n2"].power_off()
    cluster.world.run_until(cluster.world.now + 60 * SECOND)
    assert cluster.owners(SERVER) == ["n1"]


@pytest.mark.parametrize(("is_sticky", "owner"), [(True, "n3"), (False, "n1")])
def test_only_a_service_without_stickiness_returns_to_its_fenced_node(is_sticky, owner):
    plan = replace(draw_plan(81160001), is_sticky=is_sticky)
    assert (plan.act, plan.on_fail) == ("crash-and-failed-start", "fence")
    run = ServiceRun(81160001, plan, has_events=False)
    run.run()
    assert run.cluster.owners(SERVER) == [owner]


def test_an_outage_after_the_failback_is_caught():
    run = ServiceRun(81160001, replace(draw_plan(81160001), is_sticky=False), has_events=False)

    def cut_power_after_failback():
        if run.cluster.nodes["n1"].machine.boot_count > 1 and run.cluster.owners(SERVER) == ["n1"]:
            run.world.after(10 * SECOND, run.cluster.nodes["n1"].power_off)
        else:
            run.world.after(SECOND, cut_power_after_failback)

    cut_power_after_failback()
    with pytest.raises(Violation, match="second-outage"):
        run.run()
