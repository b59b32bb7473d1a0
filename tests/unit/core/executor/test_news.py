"""Tests for events that make a monitor run early: which service is checked, when, and which results count."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor.early_monitors import RUNS_PER_MINUTE_MAX
from quorate.model.ids import MILLISECOND, SECOND
from tests.rig import all_of, only

from .rig import ExecutorRig, request, result

ENDED = ev.ServiceStopHint(subject_kind="service", name="r")
SUPERVISED = ev.ServiceStopHint(subject_kind="service", name="r", is_supervised=True)


class Served(ExecutorRig):
    """A running service with a monitor every minute, some time after its start."""

    def __init__(self, **more: object) -> None:
        super().__init__()
        self.done(request(**more))
        self.done(request("monitor", 60_000, **more))
        self.pass_s(10)

    def pass_s(self, seconds: float) -> None:
        self.now += int(seconds * SECOND)

    def next_run(self, effects: list[fx.Effect]) -> fx.RunAgent:
        """Fire the monitor timer in `effects` when it is due, and return the agent run."""
        timer = only(effects, fx.SetTimer)
        self.now = max(self.now, timer.at)
        return only(self.give(ev.TimerFired(name=timer.name)), fx.RunAgent)


def test_the_monitor_runs_at_once_and_its_failure_counts() -> None:
    rig = Served()
    before = rig.now
    run = rig.next_run(rig.give(ENDED))
    assert rig.now == before and run.operation == "monitor"
    assert result(rig.exit(run, 7)).rc == 7


def test_a_good_result_is_not_logged_and_the_monitor_continues_as_before() -> None:
    rig = Served()
    effects = rig.exit(rig.next_run(rig.give(ENDED)))
    assert only(effects, fx.SetTimer).at == rig.now + 50 * SECOND and not all_of(effects, fx.SubmitEntry)


def test_without_a_recurring_monitor_nothing_is_checked() -> None:
    rig = ExecutorRig()
    rig.done(request())
    rig.now += 10 * SECOND
    assert rig.give(ENDED) == []


@pytest.mark.parametrize("answers", [(7, 0), (7, 7, 0)])
def test_a_service_that_its_supervisor_restarts_has_not_failed(answers: tuple[int, ...]) -> None:
    rig = Served()
    effects = rig.give(SUPERVISED)
    for rc in answers:
        run = rig.next_run(effects)
        effects = rig.exit(run, rc)
        assert not any(effect.entry.rc for effect in all_of(effects, fx.SubmitEntry))
    assert 40 * SECOND < only(effects, fx.SetTimer).at - rig.now < 50 * SECOND


def test_a_service_that_no_supervisor_restarts_has_failed_after_three_results() -> None:
    rig, asked = Served(), []
    effects = rig.give(SUPERVISED)
    for _ in range(3):
        run = rig.next_run(effects)
        asked.append(rig.now)
        effects = rig.exit(run, 7)
    assert result(effects).rc == 7
    assert [later - asked[0] for later in asked] == [0, SECOND, 3 * SECOND]


def test_a_machine_that_shuts_down_stops_services_in_its_own_order() -> None:
    rig = Served()
    effects = rig.exit(rig.next_run(rig.give(ENDED)), 7, is_system_shutdown=True)
    assert not all_of(effects, fx.SubmitEntry)
    assert rig.executor.active_services() == ("r",)


def test_a_storm_of_events_starts_at_most_one_monitor_a_second_and_ten_a_minute() -> None:
    rig, run_times, timers = Served(), [], {}
    end = rig.now + 30 * SECOND
    while rig.now < end:
        effects = rig.give(ENDED)
        timers |= {set_timer.name: set_timer.at for set_timer in all_of(effects, fx.SetTimer)}
        for name in [name for name, at in timers.items() if at <= rig.now]:
            del timers[name]
            for run in all_of(rig.give(ev.TimerFired(name=name)), fx.RunAgent):
                run_times.append(rig.now)
                timers |= {set_timer.name: set_timer.at for set_timer in all_of(rig.exit(run), fx.SetTimer)}
        rig.now += 10 * MILLISECOND
    assert len(run_times) == RUNS_PER_MINUTE_MAX
    assert min(later - earlier for earlier, later in zip(run_times, run_times[1:], strict=False)) >= SECOND


def test_an_event_while_the_monitor_runs_lets_it_run_again() -> None:
    """The monitor may have checked the service before it exited."""
    rig = Served()
    run = rig.next_run(rig.give(ENDED))
    rig.pass_s(2)
    assert rig.give(ENDED) == []
    effects = rig.exit(run)
    assert only(effects, fx.SetTimer).at == rig.now
    assert result(rig.exit(rig.next_run(effects), 7)).rc == 7


def test_an_event_just_after_a_start_waits_until_the_service_has_settled() -> None:
    rig = ExecutorRig()
    rig.done(request())
    rig.done(request("monitor", 60_000))
    rig.now += 2 * SECOND
    assert only(rig.give(ENDED), fx.SetTimer).at == rig.now + SECOND


def test_events_are_ignored_during_an_action() -> None:
    rig = Served()
    notify = only(rig.commit(request("notify")), fx.RunAgent)
    assert rig.give(ENDED) == []
    rig.exit(notify)
    assert rig.give(ENDED) != []


def test_events_of_other_services_and_of_no_service_start_nothing() -> None:
    rig = Served()
    for about, name in (("service", "other"), ("address", "10.0.0.5"), ("mount", "/srv")):
        assert rig.give(ev.ServiceStopHint(subject_kind=about, name=name)) == []  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("about", "parameter", "told"),
    [
        ("address", "10.0.0.5", "10.0.0.5"),
        ("address", "10.0.0.5/24", "10.0.0.5"),
        ("address", "2001:DB8:0::5", "2001:db8::5"),
        ("mount", "/srv/data/", "/srv/data"),
    ],
)
def test_an_address_or_mount_event_concerns_the_resources_that_have_it_as_a_parameter(
    about: str, parameter: str, told: str
) -> None:
    rig = Served(parameters={"it": parameter})
    assert rig.next_run(rig.give(ev.ServiceStopHint(subject_kind=about, name=told))).operation == "monitor"  # type: ignore[arg-type]


@pytest.mark.parametrize(
    "event",
    [
        ev.ServiceStopHint(subject_kind="address", name="10.0.0.5"),
        ev.ServiceStopHint(subject_kind="mount", name="/srv"),
    ],
)
def test_what_the_cluster_itself_removes_is_no_event_for_other_services(event: ev.ServiceStopHint) -> None:
    rig = Served(parameters={"it": event.name})
    stop = only(rig.commit(request("stop", resource="holder", parameters={"it": event.name})), fx.RunAgent)
    assert rig.give(event) == []
    rig.exit(stop)
    rig.commit(request("stop", resource="unrelated"))
    assert rig.next_run(rig.give(event)).operation == "monitor"


def test_a_service_without_an_event_source_is_known_while_it_runs() -> None:
    rig = Served()
    rig.exit(rig.next_run(rig.give(ENDED)), is_polled=True)
    assert rig.executor.polled_services() == ("r",)
    rig.pass_s(2)
    rig.exit(rig.next_run(rig.give(ENDED)), 7)
    assert rig.executor.polled_services() == ()


def test_a_supervisor_that_has_exited_too_is_not_waited_for() -> None:
    rig = Served()
    run = rig.next_run(rig.give(SUPERVISED))
    rig.give(ENDED)
    assert result(rig.exit(run, 7)).rc == 7
