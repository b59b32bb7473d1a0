"""Tests for the executor's state machine: what it runs, when, with which rights, and what it writes to the log."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor.job_queues import PARALLEL_AGENTS_MAX
from quorate.core.replication.outbox import QUEUE_FULL_CAUSE
from quorate.model.entries import ActionResult
from quorate.model.ids import MILLISECOND, SECOND
from tests.rig import all_of, only

from .rig import ExecutorRig, device, request, result


def test_an_action_runs_and_its_result_is_logged() -> None:
    rig = ExecutorRig()
    start = request()
    run = only(rig.commit(start), fx.RunAgent)
    assert (run.operation, run.resource, run.timeout_ms, run.parameters) == ("start", "r", 20_000, {"foo": "1"})
    assert rig.executor.in_flight_transition_keys() == (start.key,)
    outcome = result(rig.exit(run))
    assert (outcome.key, outcome.rc, outcome.status, outcome.call_id, outcome.started_at, outcome.execution_ms) == (
        start.key,
        0,
        0,
        1,
        5_100,
        20,
    )
    assert rig.executor.in_flight_transition_keys() == (start.key,)  # not in the log yet
    rig.give(ev.EntryApplied(entry=outcome, view_index=2, is_own=True))
    assert rig.executor.in_flight_transition_keys() == () and rig.executor.active_resources() == ("r",)


def test_other_nodes_actions_and_repeated_ones_are_not_run() -> None:
    rig = ExecutorRig()
    start = request()
    assert rig.commit(request(executor="b")) == []
    assert all_of(rig.commit(start), fx.RunAgent) and rig.commit(start) == []


def test_actions_are_serial_for_one_resource_and_parallel_across_resources() -> None:
    rig = ExecutorRig()
    first = only(rig.commit(request()), fx.RunAgent)
    assert not all_of(rig.commit(request("promote")), fx.RunAgent)
    assert all_of(rig.commit(request(resource="other")), fx.RunAgent)
    after = rig.exit(first)
    assert only(after, fx.RunAgent).operation == "promote"


def test_an_action_for_a_remote_node_is_run_there() -> None:
    assert ExecutorRig().commit(request(node="r1")) == []


@pytest.mark.parametrize(
    ("event", "rc", "status", "text"),
    [
        ({"timed_out": True}, 1, 2, "Resource agent did not complete within 20s"),
        ({"timed_out": True, "is_still_alive": True}, 1, 2, "what it does is unknown"),
        ({"is_not_installed": True, "reason": "no file"}, 5, 7, "no file"),
        ({"killed": True}, 1, 4, "before it was done"),
        ({"reason": "because"}, 9, 0, "because"),
    ],
)
def test_the_result_says_how_the_agent_exited(event: dict[str, object], rc: int, status: int, text: str) -> None:
    outcome = result(ExecutorRig().done(request("stop"), rc=9, **event))
    assert (outcome.rc, outcome.status) == (rc, status) and text in outcome.reason


@pytest.mark.parametrize("how", [{}, {"timed_out": True}, {"is_not_installed": True}, {"killed": True}])
def test_notify_never_fails(how: dict[str, object]) -> None:
    """Otherwise the notified action would be rescheduled with the same notification, and so would never run."""
    outcome = result(ExecutorRig().done(request("notify"), rc=1, **how))
    assert (outcome.rc, outcome.status) == (0, 0)


def test_a_lost_result_is_logged_again_until_it_is_applied() -> None:
    rig = ExecutorRig()
    outcome = result(rig.done(request()))
    assert result(rig.give(ev.EntryLost(entry=outcome, cause="view"))) == outcome
    rig.give(ev.EntryApplied(entry=outcome, view_index=3, is_own=True))
    assert rig.give(ev.EntryLost(entry=outcome, cause="view")) == []


def test_nothing_follows_an_unkillable_start_until_it_is_gone() -> None:
    """A mount that hangs in the kernel may still succeed after a stop that found nothing."""
    rig = ExecutorRig()
    start = only(rig.commit(request()), fx.RunAgent)
    effects = rig.exit(start, 1, timed_out=True, is_still_alive=True)
    assert result(effects).status == 2 and only(effects, fx.Report).code == "agent-survives"
    assert not all_of(rig.commit(request("stop")), fx.RunAgent) and rig.executor.active_resources() == ("r",)
    assert only(rig.exit(start, 1, killed=True), fx.RunAgent).operation == "stop"


def test_notifications_bypass_an_unkillable_action() -> None:
    """The DC's next stop waits for the notifications. It must be requested, so that it can fail."""
    rig = ExecutorRig()
    rig.exit(only(rig.commit(request()), fx.RunAgent), 1, timed_out=True, is_still_alive=True)
    outcome = result(rig.commit(request("notify")))
    assert (outcome.rc, outcome.status) == (0, 0)


def test_an_unkillable_fence_agent_blocks_nothing() -> None:
    rig = ExecutorRig()
    rig.exit(only(rig.commit(device("start")), fx.RunFenceAgent), 1, timed_out=True, is_still_alive=True)
    assert result(rig.commit(device("stop"))).rc == 0


def test_an_unkillable_monitor_does_not_block_a_stop() -> None:
    rig = ExecutorRig()
    monitor = only(rig.commit(request("monitor", 10_000)), fx.RunAgent)
    rig.exit(monitor, 1, timed_out=True, is_still_alive=True)
    assert only(rig.commit(request("stop")), fx.RunAgent)
    assert rig.exit(monitor, 1, killed=True) == []


def test_a_result_refused_by_a_full_log_is_resubmitted_after_a_moment() -> None:
    """An immediate retry would be refused immediately, in an endless loop."""
    rig = ExecutorRig()
    run = only(rig.commit(request("stop")), fx.RunAgent)
    outcome = result(rig.exit(run))
    refused = rig.give(ev.EntryLost(entry=outcome, cause=QUEUE_FULL_CAUSE))
    assert not all_of(refused, fx.SubmitEntry)
    timer = only(refused, fx.SetTimer)
    rig.now = timer.at
    assert result(rig.give(ev.TimerFired(name=timer.name))) == outcome


def test_an_operation_waits_for_its_start_delay() -> None:
    rig = ExecutorRig()
    effects = rig.commit(request(start_delay_ms=3_000))
    timer = only(effects, fx.SetTimer)
    assert (
        timer.at == rig.now + 3 * SECOND
        and not all_of(effects, fx.RunAgent)
        and rig.executor.in_flight_transition_keys()
    )
    rig.now = timer.at
    assert only(rig.give(ev.TimerFired(name=timer.name)), fx.RunAgent).operation == "start"


def test_a_stop_that_comes_before_a_delayed_start_replaces_it() -> None:
    rig = ExecutorRig()
    rig.commit(request(start_delay_ms=300_000))
    stopping = rig.commit(request("stop"))
    assert result(stopping).rc == 99 and only(stopping, fx.RunAgent).operation == "stop"
    assert not all_of(rig.exit(only(stopping, fx.RunAgent)), fx.RunAgent)


def test_agents_over_the_limit_wait_but_stops_do_not() -> None:
    rig = ExecutorRig()
    runs = [only(rig.commit(request("monitor", resource=f"r{n}")), fx.RunAgent) for n in range(PARALLEL_AGENTS_MAX)]
    assert not all_of(rig.commit(request("monitor", resource="more")), fx.RunAgent)
    assert only(rig.commit(request("stop", resource="urgent")), fx.RunAgent)
    assert only(rig.exit(runs[0], rc=7), fx.RunAgent).resource == "more"


@pytest.mark.parametrize("operation", ["start", "promote", "migrate_from"])
def test_without_the_right_nothing_is_activated(operation: str) -> None:
    rig = ExecutorRig(take_over=False)
    effects = rig.commit(request(operation))
    outcome = result(effects)
    assert (outcome.rc, outcome.status) == (99, 4) and "unsettled:c" in outcome.reason
    assert not all_of(effects, fx.RunAgent) and only(effects, fx.Report).code == "action-refused"


@pytest.mark.parametrize("operation", ["stop", "monitor", "demote", "notify", "migrate_to", "reload-agent"])
def test_stopping_and_monitoring_are_always_allowed(operation: str) -> None:
    rig = ExecutorRig(take_over=False, keep=False)
    assert only(rig.commit(request(operation)), fx.RunAgent)


@pytest.mark.parametrize("agent_class", ["ocf", "stonith"])
@pytest.mark.parametrize(
    ("requires", "has_quorum", "begins"),
    [("quorum", True, True), ("quorum", False, False), ("nothing", False, True), ("", False, False)],
)
def test_the_right_of_a_start_follows_from_its_resource(
    requires: str, has_quorum: bool, begins: bool, agent_class: str
) -> None:
    """A DC of an earlier release names no right, in which case the default applies."""
    rig = ExecutorRig()
    rig.rights(take_over=False, keep=has_quorum, fence=has_quorum)
    rig.commit(request(agent_class=agent_class, meta={"start_requires": requires} if requires else {}))
    assert ("action-refused" not in rig.codes()) is begins


def test_the_right_is_asked_at_the_moment_of_execution() -> None:
    rig = ExecutorRig()
    run = only(rig.commit(request("stop")), fx.RunAgent)
    rig.commit(request())
    rig.rights(take_over=False)
    submitted = [effect.entry for effect in all_of(rig.exit(run), fx.SubmitEntry)]
    assert [(entry.operation, entry.rc) for entry in submitted if isinstance(entry, ActionResult)] == [
        ("stop", 0),
        ("start", 99),
    ]


def test_a_restart_in_place_needs_only_the_right_to_keep() -> None:
    rig = ExecutorRig()
    rig.done(request())
    rig.rights(take_over=False)
    rig.done(request("stop"))
    assert only(rig.commit(request()), fx.RunAgent)
    assert result(rig.commit(request(resource="new"))).rc == 99
    rig.rights(take_over=False, keep=False)
    rig.done(request("monitor", resource="x"), rc=7)
    assert result(rig.commit(request(resource="x"))).rc == 99


def test_promotion_in_place_needs_to_have_been_promoted() -> None:
    rig = ExecutorRig()
    rig.done(request())
    rig.rights(take_over=False)
    assert result(rig.commit(request("promote"))).rc == 99
    rig.rights(take_over=True)
    rig.done(request("promote"))
    rig.rights(take_over=False)
    rig.done(request("demote"))
    assert only(rig.commit(request("promote")), fx.RunAgent)


@pytest.mark.parametrize("keeps_at_first", [True, False])
@pytest.mark.parametrize(("ending", "beginning"), [("stop", "start"), ("demote", "promote")])
def test_what_was_down_without_quorum_is_no_longer_held(ending: str, beginning: str, keeps_at_first: bool) -> None:
    rig = ExecutorRig()
    rig.done(request())
    rig.done(request("promote"))
    rig.rights(take_over=False, keep=keeps_at_first)
    rig.done(request(ending))
    if keeps_at_first:
        rig.rights(take_over=False, keep=False)
    rig.rights(take_over=False)
    assert result(rig.commit(request(beginning))).rc == 99


def test_a_resource_that_migrated_away_is_no_longer_held() -> None:
    rig = ExecutorRig()
    rig.done(request())
    rig.rights(take_over=False)
    rig.done(request("migrate_to"))
    assert result(rig.commit(request())).rc == 99


def test_a_late_exit_of_an_unknown_run_is_harmless() -> None:
    assert ExecutorRig().give(ev.AgentExited(key="run-99:x", rc=0)) == []


def test_queue_time_is_reported() -> None:
    rig = ExecutorRig()
    run = only(rig.commit(request()), fx.RunAgent)
    rig.commit(request("promote"))
    rig.now += 70 * MILLISECOND
    promote = only(rig.exit(run), fx.RunAgent)
    assert result(rig.exit(promote)).queue_ms == 70
