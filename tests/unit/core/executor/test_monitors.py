"""Tests for the executor's recurring monitors, and for what cancels them."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.entries import HistoryCleared
from quorate.model.ids import SECOND
from tests.rig import all_of, only

from .rig import ExecutorRig, cancel, request, result


def test_a_monitor_comes_back_and_reports_changes_only() -> None:
    rig = ExecutorRig()
    monitor = request("monitor", 10_000)
    run = only(rig.commit(monitor), fx.RunAgent)
    assert rig.executor.in_flight_transition_keys() == (monitor.key,)
    effects = rig.exit(run)
    assert result(effects).changed_at == 5_100
    timer = only(effects, fx.SetTimer)
    assert timer.at == rig.now + 10 * SECOND
    for rc, reason, news in ((0, "", False), (7, "", True), (7, "", False), (7, "gone", True), (0, "", True)):
        rig.now += 10 * SECOND
        run = only(rig.give(ev.TimerFired(name=timer.name)), fx.RunAgent)
        effects = rig.exit(run, rc, reason=reason, started_at=5_200 + rig.now // SECOND)
        assert len(all_of(effects, fx.SubmitEntry)) == news and only(effects, fx.SetTimer).name == timer.name
        if news:
            assert (result(effects).rc, result(effects).call_id) == (rc, 1 if rc else 2)
    assert rig.give(ev.TimerFired(name="executor-a:r:monitor:99")) == []


def test_when_only_the_reason_changes_the_time_of_the_change_stays() -> None:
    rig = ExecutorRig()
    effects = rig.exit(only(rig.commit(request("monitor", 10_000)), fx.RunAgent), 7, started_at=5_100)
    run = only(rig.give(ev.TimerFired(name=only(effects, fx.SetTimer).name)), fx.RunAgent)
    assert result(rig.exit(run, 7, reason="x", started_at=5_900)).changed_at == 5_100


def test_a_recovery_gets_a_later_call_id_than_its_failure() -> None:
    """Otherwise the failure can count as the newest record, and the running service as stopped."""
    rig = ExecutorRig()
    timer = only(rig.done(request("monitor", 10_000), started_at=5_100), fx.SetTimer)
    call_ids = []
    for rc, started_at in ((7, 5_110), (0, 5_120)):
        run = only(rig.give(ev.TimerFired(name=timer.name)), fx.RunAgent)
        call_ids.append(result(rig.exit(run, rc, started_at=started_at)).call_id)
    assert call_ids == [1, 2]


def test_a_change_that_is_not_later_by_the_wall_clock_gets_a_later_call_id() -> None:
    rig = ExecutorRig()
    timer = only(rig.done(request("monitor", 10_000), started_at=5_100), fx.SetTimer)
    for rc, started_at, call_id in ((7, 5_100, 2), (1, 5_110, 2), (7, 1_000, 3), (0, 900, 4)):
        run = only(rig.give(ev.TimerFired(name=timer.name)), fx.RunAgent)
        change = result(rig.exit(run, rc, started_at=started_at))
        assert (change.changed_at, change.call_id) == (started_at, call_id)


def test_cancel_ends_a_monitor_in_flight_and_is_answered() -> None:
    rig = ExecutorRig()
    monitor = request("monitor", 10_000)
    run = only(rig.commit(monitor), fx.RunAgent)
    asked = cancel(monitor)
    effects = rig.commit(asked)
    assert only(effects, fx.KillAgent).key == run.key
    outcome = result(effects)
    assert (outcome.key, outcome.status, outcome.operation, outcome.interval_ms) == (asked.key, 1, "monitor", 10_000)
    assert rig.exit(run, killed=True) == []
    assert rig.commit(asked) == []


def test_cancel_of_a_waiting_monitor_removes_its_timer() -> None:
    rig = ExecutorRig()
    monitor = request("monitor", 10_000)
    timer = only(rig.done(monitor), fx.SetTimer)
    assert only(rig.commit(cancel(monitor)), fx.CancelTimer).name == timer.name
    assert rig.give(ev.TimerFired(name=timer.name)) == []


def test_cancel_of_an_unknown_monitor_is_answered_too() -> None:
    assert result(ExecutorRig().commit(cancel(request("monitor", 10_000)))).status == 1


def test_a_state_change_cancels_monitors_and_waits_for_the_one_in_flight() -> None:
    rig = ExecutorRig()
    slow, quick = request("monitor", 10_000), request("monitor", 11_000)
    timer = only(rig.done(quick), fx.SetTimer)
    run = only(rig.commit(slow), fx.RunAgent)
    effects = rig.commit(request("stop"))
    assert only(effects, fx.KillAgent).key == run.key and only(effects, fx.CancelTimer).name == timer.name
    after = rig.exit(run, killed=True)
    assert only(after, fx.RunAgent).operation == "stop" and not all_of(after, fx.SubmitEntry)


def test_probe_and_notify_leave_monitors_alone() -> None:
    rig = ExecutorRig()
    rig.done(request("monitor", 10_000))
    for operation in ("monitor", "notify"):
        assert not all_of(rig.commit(request(operation)), fx.CancelTimer)


def test_the_same_monitor_again_replaces_the_previous_one() -> None:
    rig = ExecutorRig()
    former, later = request("monitor", 10_000), request("monitor", 10_000, parameters={"foo": "2"})
    rig.done(former)
    effects = rig.commit(later)
    assert only(effects, fx.CancelTimer)
    assert result(rig.exit(only(effects, fx.RunAgent))).key == later.key


def test_a_refresh_ends_monitors_and_cleaned_up_failures_are_reported_again() -> None:
    rig = ExecutorRig()
    monitor = request("monitor", 10_000)
    timer = only(rig.done(monitor, rc=7), fx.SetTimer)
    rig.commit(HistoryCleared(request_id="c", node=None, resource="r", failures_only=True))
    run = only(rig.give(ev.TimerFired(name=timer.name)), fx.RunAgent)
    assert result(rig.exit(run, 7)).rc == 7
    rig.commit(HistoryCleared(request_id="c", node="b", resource="r"))
    assert only(rig.commit(HistoryCleared(request_id="d", node="a", resource="r")), fx.CancelTimer)


def test_only_a_failing_monitor_is_reported_again_when_failures_are_cleared() -> None:
    for cleanup in (
        HistoryCleared(request_id="cleanup", node=None, resource=None, failures_only=True),
        HistoryCleared(request_id="expiry", node="a", resource="r", history=False),
    ):
        for rc in (0, 7):
            rig = ExecutorRig()
            timer = only(rig.done(request("monitor", 10_000), rc=rc), fx.SetTimer)
            rig.commit(cleanup)
            effects = rig.exit(only(rig.give(ev.TimerFired(name=timer.name)), fx.RunAgent), rc)
            assert any(isinstance(effect, fx.SubmitEntry) for effect in effects) == (rc == 7)


def test_monitors_continue_when_the_fencing_history_is_cleared() -> None:
    rig = ExecutorRig()
    rig.done(request("monitor", 10_000))
    assert rig.commit(HistoryCleared(request_id="x", node=None, resource=None, fences=True)) == []
    rig.now += 10 * SECOND
    (timer,) = rig.executor._job_queues.timers
    assert only(rig.give(ev.TimerFired(name=timer)), fx.RunAgent).operation == "monitor"
