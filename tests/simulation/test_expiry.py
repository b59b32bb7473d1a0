"""A failure or a move that expires halfway neither undoes the work nor hides a dead service (decision 0840)."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core import effects as fx
from quorate.core.controller import machine
from quorate.core.controller.transition import Transition
from quorate.core.executor.machine import Executor
from quorate.model.ids import SECOND
from tests.campaigns.daily import configuration
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.scheduler_mutants import without_rule
from tests.campaigns.shell import run_crm

from .regressions import assert_catches

ABORTING_RECHECK = mock.patch.object(machine, "must_defer_recheck", lambda *_: False)
EARLY_EXPIRY = without_rule("unrecovered_failure")


def start_group(slow_resource: str = "", on_fail: str = "restart") -> SimulatedDay:
    """Start `fs` and `app` as a group on n1. Failures expire after 5 s, and `slow_resource` needs 25 s to stop."""
    members = "".join(
        f'<primitive id="{name}" class="ocf" provider="simulated" type="Service"><operations>'
        f'<op id="{name}-monitor" name="monitor" interval="5s" on-fail="{on_fail}"/>'
        f'<op id="{name}-stop" name="stop" interval="0" timeout="60s"/></operations></primitive>'
        for name in ("fs", "app")
    )
    meta = configuration.format_nvset("stack", "meta_attributes", {"failure-timeout": "5s"})
    group = configuration.ConfigurationPiece(
        id="stack",
        xml=f'<group id="stack">{meta}{members}</group>',
        constraints='<rsc_location id="home" rsc="stack" node="n1" score="10"/>',
    )
    day = SimulatedDay(1, run_crm, fixed_cib=configuration.format_cib(["n1", "n2"], [group], {}, 100))
    day._start_cluster()
    assert day.cluster.owners("app") == ["n1"]

    def choose_duration(node: str, effect: fx.RunAgent) -> int | None:
        return 25 * SECOND if (effect.resource, effect.operation) == (slow_resource, "stop") else None

    day.cluster.agents.duration_override = choose_duration
    return day


def assert_runs_on(day: SimulatedDay, node: str) -> None:
    assert day.cluster.owners("fs") == day.cluster.owners("app") == [node], f"not on {node}"


def test_a_failover_outlasts_the_failure_timeout() -> None:
    def scenario() -> None:
        day = start_group("fs")
        day.cluster.agents.failing_actions.add(("n1", "app", "start"))
        day.cluster.crash_service("n1", "app")
        day.wait(40_000, 40_000)
        assert_runs_on(day, "n2")
        assert "value=0" in run_crm(day.cluster, "n1", "resource failcount app show n1")[1]

    assert_catches(ABORTING_RECHECK, scenario, "not on n2")


def test_a_move_outlasts_its_lifetime() -> None:
    def scenario() -> None:
        day = start_group("app")
        assert day.crm("resource move stack n2 PT10S") == 0
        day.wait(35_000, 35_000)
        assert_runs_on(day, "n2")

    assert_catches(ABORTING_RECHECK, scenario, "not on n2")


def test_a_move_outlasts_its_lifetime_during_a_slow_start() -> None:
    def scenario() -> None:
        day, starts = start_group(), list[tuple[str, str]]()

        def choose_duration(node: str, effect: fx.RunAgent) -> int | None:
            if effect.operation != "start":
                return None
            starts.append((node, effect.resource))
            return 15 * SECOND

        assert day.crm("resource meta stack set resource-stickiness 0") == 0
        day.cluster.agents.duration_override = choose_duration
        assert day.crm("resource move stack n2 PT5S") == 0
        day.wait(20_000, 20_000)
        assert starts == [("n2", "fs"), ("n2", "app")], "sent back"

    assert_catches(ABORTING_RECHECK, scenario, "sent back")


def test_a_retry_does_not_wait_for_an_unrelated_start() -> None:
    def scenario() -> None:
        day = start_group()
        day.cluster.agents.duration_override = lambda _, effect: (
            100 * SECOND if (effect.resource, effect.operation) == ("slow", "start") else None
        )
        assert day.crm("-F configure primitive slow ocf:simulated:Service op start timeout=600s") == 0
        day.cluster.agents.failing_actions.update((node, "app", "start") for node in ("n1", "n2"))
        day.cluster.crash_service("n1", "app")
        day.wait(8_000, 8_000)
        day.cluster.agents.failing_actions.clear()
        day.wait(15_000, 15_000)
        assert day.cluster.owners("app"), "stays down"

    assert_catches(mock.patch.object(Transition, "has_unfinished_move", lambda _: True), scenario, "stays down")


@pytest.mark.parametrize(
    ("on_fail", "preparation", "commands"),
    [
        ("restart", "resource unmanage stack", ("node maintenance n1", "resource manage stack", "node ready n1")),
        ("ignore", "status", ("status", "configure set fs.monitor.interval 7s", "node attribute n1 set changed yes")),
    ],
)
def test_the_expired_failure_of_a_cancelled_monitor_restarts_nothing(
    on_fail: str, preparation: str, commands: tuple[str, ...]
) -> None:
    day, operations = start_group(on_fail=on_fail), set[str]()
    day.cluster.agents.duration_override = lambda _, effect: operations.add(effect.operation)
    assert day.crm(preparation) == 0
    day.cluster.agents.failing_actions.add(("n1", "fs", "monitor"))
    day.wait(6_000, 6_000)
    day.cluster.agents.failing_actions.clear()
    for command in commands:
        assert day.crm(command) == 0
        day.wait(10_000, 10_000)
    assert "stop" not in operations


@pytest.mark.parametrize(("threshold", "node"), [(1, "n2"), (2, "n1")])
def test_a_new_plan_keeps_a_failure_that_awaits_its_recovery(threshold: int, node: str) -> None:
    def scenario() -> None:
        day = start_group("app")
        assert day.crm(f"resource meta fs set migration-threshold {threshold}") == 0
        day.cluster.crash_service("n1", "fs")
        day.wait(15_000, 15_000)
        assert day.crm("node attribute n1 set changed yes") == 0
        day.wait(1_000, 1_000)
        assert "FAILED n1" in run_crm(day.cluster, "n1", "status")[1], "forgotten"
        day.wait(20_000, 20_000)
        assert_runs_on(day, node)

    assert_catches(EARLY_EXPIRY, scenario, "forgotten")


def test_an_old_failure_is_recovered_when_it_is_no_longer_ignored() -> None:
    def scenario() -> None:
        day = start_group(on_fail="ignore")
        day.cluster.crash_service("n1", "fs")
        day.wait(15_000, 15_000)
        assert day.crm("configure set fs.monitor.on-fail restart") == 0
        day.wait(10_000, 10_000)
        assert_runs_on(day, "n1")

    # The count expires meanwhile, so the executor must report the failure again.
    assert_catches(mock.patch.object(Executor, "_on_history_cleared", lambda *_: None), scenario, "not on n1")


def test_a_service_that_died_while_it_was_unmanaged_is_recovered_afterwards() -> None:
    def scenario() -> None:
        day = start_group()
        assert day.crm("resource unmanage stack") == 0
        day.cluster.crash_service("n1", "fs")
        day.wait(20_000, 20_000)
        assert day.crm("resource manage stack") == 0
        day.wait(10_000, 10_000)
        assert_runs_on(day, "n1")

    scenario()
    with EARLY_EXPIRY:  # A DC of an earlier release forgets the failure, so the executor must report it again.
        assert_catches(mock.patch.object(Executor, "_on_history_cleared", lambda *_: None), scenario, "not on n1")


def test_an_ignored_monitor_is_counted_and_moves_nothing() -> None:
    day = start_group(on_fail="ignore")
    assert day.crm("resource meta fs set migration-threshold 1") == 0
    assert day.crm("resource meta stack set failure-timeout 20s") == 0
    for change in (day.cluster.agents.failing_actions.add, day.cluster.agents.failing_actions.remove):
        change(("n1", "fs", "monitor"))
        day.wait(7_000, 7_000)
        assert "value=1" in run_crm(day.cluster, "n1", "resource failcount fs show n1")[1]
    day.wait(20_000, 20_000)
    assert_runs_on(day, "n1")
