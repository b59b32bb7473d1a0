"""An incident begins with the event that a failed monitor's result carries."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.incidents.entries import facts_of_entry
from quorate.model import entries
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact
from tests.entries import make_result

from .onset_helpers import account
from .told import done, runs


def failed(at_s: int, age_s: int | None, *, node: str = "n1", resource: str = "web", **fields: object) -> Fact:
    event = {"kind": "process", "name": "nginx", "is_confirmed": True, **fields}
    result = make_result(
        node=node,
        resource=resource,
        agent="nginx",
        operation="monitor",
        interval_ms=60_000,
        rc=7,
        call_id=3,
        event=msgspec.UNSET if age_s is None else entries.ServiceEvent(age_ms=age_s * 1000, **event),
    )
    (fact,) = facts_of_entry(at_s * SECOND, result)
    return fact


def restarted(failure: Fact) -> list[str]:
    return account(runs(("web", "n1")), failure, *done(115, "stop", "n1"), *done(116, "start", "n1"))


@pytest.mark.parametrize(
    ("kind", "name", "line"),
    [
        ("process", "nginx", "a process of web ended on n1"),
        ("unit", "nginx", "the systemd unit nginx of web ended on n1"),
        ("address", "10.0.0.9", "the address 10.0.0.9 was removed on n1"),
        ("mount", "/srv/{a}", "/srv/{a} was unmounted on n1"),
        ("of a later release", "", "web ended on n1"),
    ],
)
def test_the_event_is_the_first_line_and_the_beginning_of_the_outage(kind: str, name: str, line: str) -> None:
    lines = restarted(failed(115, 15, kind=kind, name=name))
    assert (
        "over after 17.0 s" in lines[0]
        and lines[4].endswith(f"+0.0 s  {line}")
        and "+15.0 s  monitor of web on n1 FAILED" in lines[5]
    )
    assert lines[1] == "Unavailable: web for 17.0 s" and lines[-1].startswith(f"In short: {line}, then monitor")


def test_without_an_event_there_are_two_times() -> None:
    lines = restarted(failed(115, None))
    assert "Unavailable: web for 2.0 to 62.0 s" in lines[1] and "at an unknown time" in lines[1]


def test_an_unconfirmed_event_is_only_the_earliest_beginning() -> None:
    lines = restarted(failed(115, 40, is_confirmed=False))
    assert "no monitor ran at once" in lines[4] and "Unavailable: web for 2.0 to 42.0 s" in lines[1]
    assert "counts from the event" in lines[1] and lines[-1].startswith("In short: monitor")


def test_events_are_listed_in_their_own_order_and_not_in_that_of_the_results() -> None:
    lines = account(runs(("web", "n1"), ("db", "n1")), failed(105, 0, resource="db"), failed(115, 15))
    assert [line.partition(" s  ")[2][:16] for line in lines[lines.index("") + 1 :][:4]] == [
        "a process of web",
        "a process of db ",
        "monitor of db on",
        "monitor of web o",
    ]


def test_a_clone_is_down_from_the_event_of_its_last_instance() -> None:
    running = runs(("web", "n1"), ("web", "n2"), clones=("web",))
    assert "Unavailable: web for 12.0 s" in account(
        running, failed(105, 0, node="n2"), failed(115, 15), *done(116, "start", "n1")
    )
