"""Events that bring a monitor forward: who is asked, when, and which answers count."""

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
    """A service that runs, with a monitor every minute, some time after its start."""

    def __init__(self, **more: object) -> None:
        super().__init__()
        self.done(request(**more))
        self.done(request("monitor", 60_000, **more))
        self.pass_s(10)

    def pass_s(self, seconds: float) -> None:
        self.now += int(seconds * SECOND)

    def next_run(self, effects: list[fx.Effect]) -> fx.RunAgent:
        """Of the monitor for which a timer was set, when it is due."""
        timer = only(effects, fx.SetTimer)
        self.now = max(self.now, timer.at)
        return only(self.give(ev.TimerFired(name=timer.name)), fx.RunAgent)


def test_the_monitor_runs_at_once_and_its_bad_answer_counts() -> None:
    rig = Served()
    before = rig.now
    run = rig.next_run(rig.give(ENDED))
    assert rig.now == before and run.operation == "monitor"
    assert result(rig.exit(run, 7)).rc == 7


def test_a_good_answer_is_no_news_and_the_monitor_goes_on_as_before() -> None:
    rig = Served()
    effects = rig.exit(rig.next_run(rig.give(ENDED)))
    assert only(effects, fx.SetTimer).at == rig.now + 50 * SECOND and not all_of(effects, fx.SubmitEntry)


def test_without_a_recurring_monitor_nobody_is_asked() -> None:
    rig = ExecutorRig()
    rig.done(request())
    rig.now += 10 * SECOND
    assert rig.give(ENDED) == []


@pytest.mark.parametrize("answers", [(7, 0), (7, 7, 0)])
def test_what_a_supervisor_starts_again_has_not_failed(answers: tuple[int, ...]) -> None:
    rig = Served()
    effects = rig.give(SUPERVISED)
    for rc in answers:
        run = rig.next_run(effects)
        effects = rig.exit(run, rc)
        assert not all_of(effects, fx.SubmitEntry)
    assert 40 * SECOND < only(effects, fx.SetTimer).at - rig.now < 50 * SECOND


def test_what_no_supervisor_starts_again_has_failed_after_three_answers() -> None:
    rig, asked = Served(), []
    effects = rig.give(SUPERVISED)
    for _ in range(3):
        run = rig.next_run(effects)
        asked.append(rig.now)
        effects = rig.exit(run, 7)
    assert result(effects).rc == 7
    assert [later - asked[0] for later in asked] == [0, SECOND, 3 * SECOND]


def test_a_machine_that_stops_ends_services_in_its_own_order() -> None:
    rig = Served()
    effects = rig.exit(rig.next_run(rig.give(ENDED)), 7, is_system_shutdown=True)
    assert not all_of(effects, fx.SubmitEntry)
    assert rig.executor.active_services() == ("r",)


def test_a_storm_of_events_begins_one_monitor_a_second_and_ten_a_minute() -> None:
    rig, begun, timers = Served(), [], {}
    end = rig.now + 30 * SECOND
    while rig.now < end:
        effects = rig.give(ENDED)
        timers |= {each.name: each.at for each in all_of(effects, fx.SetTimer)}
        for name in [name for name, at in timers.items() if at <= rig.now]:
            del timers[name]
            for run in all_of(rig.give(ev.TimerFired(name=name)), fx.RunAgent):
                begun.append(rig.now)
                timers |= {each.name: each.at for each in all_of(rig.exit(run), fx.SetTimer)}
        rig.now += 10 * MILLISECOND
    assert len(begun) == RUNS_PER_MINUTE_MAX
    assert min(later - earlier for earlier, later in zip(begun, begun[1:], strict=False)) >= SECOND


def test_an_event_while_the_monitor_runs_lets_it_run_again() -> None:
    """It may have looked before the service ended."""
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


def test_during_an_action_events_are_passed_over() -> None:
    rig = Served()
    notify = only(rig.commit(request("notify")), fx.RunAgent)
    assert rig.give(ENDED) == []
    rig.exit(notify)
    assert rig.give(ENDED) != []


def test_events_of_other_services_and_of_no_service_begin_nothing() -> None:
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
def test_an_address_or_a_mount_concerns_who_has_it_among_the_parameters(about: str, parameter: str, told: str) -> None:
    rig = Served(parameters={"it": parameter})
    assert rig.next_run(rig.give(ev.ServiceStopHint(subject_kind=about, name=told))).operation == "monitor"  # type: ignore[arg-type]


def test_of_whom_nobody_tells_is_known_while_it_runs() -> None:
    rig = Served()
    rig.exit(rig.next_run(rig.give(ENDED)), is_polled=True)
    assert rig.executor.polled_services() == ("r",)
    rig.pass_s(2)
    rig.exit(rig.next_run(rig.give(ENDED)), 7)
    assert rig.executor.polled_services() == ()


def test_nobody_waits_for_a_supervisor_that_has_ended_too() -> None:
    rig = Served()
    run = rig.next_run(rig.give(SUPERVISED))
    rig.give(ENDED)
    assert result(rig.exit(run, 7)).rc == 7
