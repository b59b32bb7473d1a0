"""Tests for which event the result of a failed monitor names as the beginning of the failure."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model import entries
from quorate.model.ids import MILLISECOND, SECOND
from tests.rig import all_of, only

from .rig import ExecutorRig, request

ENDED = ev.ServiceStopHint(subject_kind="service", name="r")


class Monitored(ExecutorRig):
    """A service with a monitor every minute. `timer` is the one that begins the next run."""

    def __init__(self, settled_s: int = 10, **fields: object) -> None:
        super().__init__()
        self.done(request(**fields))
        self.timer = only(self.done(request("monitor", 60_000, **fields)), fx.SetTimer)
        self.now += settled_s * SECOND

    def report(self, news: ev.ServiceStopHint = ENDED) -> int:
        self.timer = (all_of(self.give(news), fx.SetTimer) or [self.timer])[0]
        return self.now

    def begin_monitor(self) -> fx.RunAgent:
        self.now = max(self.now, self.timer.at)
        return only(self.give(ev.TimerFired(name=self.timer.name)), fx.RunAgent)

    def answer(self, rc: int, run: fx.RunAgent | None = None, **fields: object) -> list[fx.SubmitEntry]:
        run = run or self.begin_monitor()
        self.now += 100 * MILLISECOND
        effects = self.exit(run, rc, **fields)
        self.timer = only(effects, fx.SetTimer)
        return all_of(effects, fx.SubmitEntry)

    def fail(self, rc: int = 7, **fields: object) -> entries.ServiceEvent | None:
        """Let the monitor fail until that is logged, and return the event of the result."""
        for _ in range(100):
            if logged := self.answer(rc, **fields):
                return logged[0].entry.event or None
        raise AssertionError("the failure is never logged")

    def age_ms(self, at: int) -> int:
        return (self.now - at) // MILLISECOND


@pytest.mark.parametrize(
    ("news", "fields", "kind"),
    [
        (ENDED, {}, "process"),
        (ev.ServiceStopHint(subject_kind="service", name="r", is_supervised=True), {}, "process"),
        (ENDED, {"agent_class": "systemd", "provider": None}, "unit"),
        (ev.ServiceStopHint(subject_kind="address", name="10.0.0.9"), {"parameters": {"ip": "10.0.0.9"}}, "address"),
        (ev.ServiceStopHint(subject_kind="mount", name="/srv"), {"parameters": {"directory": "/srv/"}}, "mount"),
    ],
)
def test_a_failure_names_its_event_even_if_the_answer_was_held_back(
    news: ev.ServiceStopHint, fields: dict[str, object], kind: str
) -> None:
    rig = Monitored(**fields)
    at = rig.report(news)
    event = rig.fail()
    assert (event.kind, event.age_ms, event.is_confirmed) == (kind, rig.age_ms(at), True)
    assert event.name == (request(**fields).agent if news.subject_kind == "service" else news.name)


def test_an_event_that_a_good_answer_refuted_is_not_named() -> None:
    rig = Monitored()
    rig.report()
    rig.answer(0)
    assert rig.fail() is None


def test_a_gap_from_which_the_service_recovered_is_not_the_beginning_of_a_later_failure() -> None:
    rig = Monitored()
    rig.report(ev.ServiceStopHint(subject_kind="service", name="r", is_supervised=True))
    assert rig.answer(7) == []
    assert [effect.entry.rc for effect in rig.answer(0)] == [0]
    rig.now += 5 * SECOND
    at = rig.report()
    assert rig.fail().age_ms == rig.age_ms(at)


def test_the_first_of_several_events_is_the_beginning() -> None:
    rig = Monitored()
    at = rig.report(ev.ServiceStopHint(subject_kind="service", name="r", is_supervised=True))
    assert rig.answer(7) == []
    rig.report()
    assert rig.fail().age_ms == rig.age_ms(at)


def test_a_good_answer_does_not_refute_an_event_that_came_while_the_monitor_ran() -> None:
    rig = Monitored()
    rig.report()
    run = rig.begin_monitor()
    rig.now += 50 * MILLISECOND
    at = rig.report()
    rig.answer(0, run)
    event = rig.fail()
    assert (event.age_ms, event.is_confirmed) == (rig.age_ms(at), True)


def test_an_event_of_another_service_is_not_named() -> None:
    rig = Monitored(parameters={"ip": "10.0.0.9"})
    rig.report(ev.ServiceStopHint(subject_kind="service", name="other"))
    rig.report(ev.ServiceStopHint(subject_kind="address", name="10.0.0.8"))
    assert rig.fail() is None


def unchecked_event() -> tuple[Monitored, int]:
    """Return a rig with an event after which no monitor ran for half a minute."""
    rig = Monitored()
    regular = rig.timer
    at = rig.report()
    rig.timer, rig.now = regular, rig.now + 30 * SECOND
    return rig, at


def test_an_event_that_no_monitor_followed_at_once_is_not_confirmed() -> None:
    rig, at = unchecked_event()
    event = rig.fail()
    assert (event.age_ms, event.is_confirmed) == (rig.age_ms(at), False)


def test_an_unchecked_event_is_replaced_by_a_later_one() -> None:
    rig, _ = unchecked_event()
    rig.now = rig.timer.at
    at = rig.report()
    event = rig.fail()
    assert (event.age_ms, event.is_confirmed) == (rig.age_ms(at), True)


def test_an_unchecked_event_does_not_explain_a_later_timeout() -> None:
    assert unchecked_event()[0].fail(1, timed_out=True) is None


def test_an_event_after_the_failure_begins_nothing() -> None:
    rig = Monitored()
    assert rig.fail() is None
    rig.report()
    assert rig.fail(1) is None


def test_the_events_of_a_restart_are_forgotten() -> None:
    rig = Monitored()
    rig.report()
    rig.done(request("stop"))
    rig.done(request("start"))
    logged = only(rig.done(request("monitor", 60_000), 7), fx.SubmitEntry)
    assert logged.entry.event is msgspec.UNSET and b"event" not in msgspec.msgpack.encode(logged.entry)
