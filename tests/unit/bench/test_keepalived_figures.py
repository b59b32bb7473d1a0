"""`make bench ONLY=keepalived` counts every failed request, and notices each missed target."""

from __future__ import annotations

import math

import pytest

from bench.keepalived_figures import (
    Comparison,
    Row,
    Sample,
    Target,
    answering_nodes,
    format_table,
    is_target_met,
    outage_seconds,
    two_holders_seconds,
)
from quorate.lab import AddressHolding, ClientRequest

MS = 1_000_000


def requests(outcomes: str) -> list[ClientRequest]:
    """Return a request for every 100 ms. A "+" is answered after 1 ms, and a "-" fails after 300 ms."""
    return [
        ClientRequest(started_at=number * 100 * MS, ended_at=(number * 100 + took_ms) * MS, answer=answer)
        for number, outcome in enumerate(outcomes)
        for took_ms, answer in [(1, "n1") if outcome == "+" else (300, None)]
    ]


@pytest.mark.parametrize(
    ("outcomes", "began_ms", "expected_s"),
    [("++++", 0, 0), ("+-++", 0, 0.101), ("+--++-+", 0, 0.302), ("-----+", 250, 0.251), ("++--", 0, math.inf)],
)
def test_an_outage_lasts_from_a_failed_request_to_the_next_answer(
    outcomes: str, began_ms: int, expected_s: float
) -> None:
    assert outage_seconds(requests(outcomes), began_ms * MS, 1000 * MS) == pytest.approx(expected_s)


def test_a_silent_client_is_not_taken_for_a_served_one() -> None:
    with pytest.raises(ValueError, match="no request"):
        outage_seconds(requests("++"), 500 * MS, 1000 * MS)


def test_two_holders_count_only_within_the_period() -> None:
    overlap = AddressHolding(begin=0, end=700 * MS, node="n1"), AddressHolding(begin=200 * MS, end=None, node="n2")
    periods = [(0, 500), (500, 900), (800, 900)]
    assert [two_holders_seconds([overlap], began * MS, ended * MS) for began, ended in periods] == [0.3, 0.2, 0]


@pytest.mark.parametrize(
    ("target", "outages", "two_holders_s", "is_met"),
    [
        (Target.NO_LATER, [2.5, 2.6, 3.5], 0, True),
        (Target.NO_LATER, [2.5, 2.6, 3.6], 0, False),
        (Target.NO_LATER, [2.5, 3.1, 3.1], 0, False),
        (Target.STAYS, [2, 2, 2], 0, True),
        (Target.STAYS, [2, 2, 2], 0.1, False),
        (Target.NO_OUTAGE, [0, 0, 0], 0.1, True),
        (Target.NO_OUTAGE, [0, 0, 0.02], 0, False),
        (Target.UNDISTURBED, [0, 0, 0], 0, True),
        (Target.UNDISTURBED, [0, 0, 0], 0.1, False),
        (Target.NOT_WORSE, [3.01], 0, True),
        (Target.NOT_WORSE, [3.03], 0, False),
        (Target.SERVED, [9], 0, True),
        (Target.SERVED, [9, 9, math.inf], 0, False),
    ],
)
def test_the_table_shows_each_missed_target(
    target: Target, outages: list[float], two_holders_s: float, is_met: bool
) -> None:
    keepalived = [Sample(2.7, 0), Sample(3, 0), Sample(3.5, 0)]
    comparison = Comparison(Row("fault", target), keepalived, [Sample(each, two_holders_s) for each in outages])
    assert is_target_met(comparison, 0.02) == is_met
    assert ("MISSED" not in format_table([comparison], 0.02)) == is_met


def test_only_answers_within_the_period_name_a_node() -> None:
    assert [answering_nodes(requests("+--"), began * MS, 300 * MS) for began in (0, 100)] == [{"n1"}, set()]


def test_an_address_that_moves_without_two_holders_has_not_stayed() -> None:
    samples = [Sample(2, 0), Sample(2, 0, has_moved=True)]
    assert not is_target_met(Comparison(Row("cut", Target.STAYS), [Sample(2, 0)], samples), 0.02)
