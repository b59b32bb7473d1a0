"""Tests of lab/timeline.py, which derives outages and address holders from recorded events."""

from __future__ import annotations

from quorate.lab.timeline import AddressHolding, holding_periods, longest_outage, overlapping_periods, parse_requests


def test_the_longest_outage_lies_between_two_good_answers() -> None:
    requests = parse_requests(
        "1 2 ok|n1\n3 4 ok|n1\n5 9 -|timeout\n8 10 -|ECONNREFUSED\n11 14 ok|n2\n15 16 ok|n2\n17 1"
    )
    outage = longest_outage(requests, since=3)
    assert outage is not None
    assert (outage.last_good.answer, outage.first_good.answer, outage.duration_ns) == ("n1", "n2", 10)
    assert longest_outage(requests[:3], since=5) is None


def test_attempts_that_end_out_of_order_are_sorted_by_their_end() -> None:
    assert [request.ended_at for request in parse_requests("1 9 ok|a\n2 3 ok|a\n")] == [3, 9]


def test_a_holding_ends_by_event_poll_boot_or_power_off() -> None:
    text = "1 boot -\n2 up A\n3 seen A\n5 down A\n6 gone A\n7 up B\n8 up A\n20 boot -\n21 seen A\n"
    assert holding_periods("n1", text, "A", [10]) == [
        AddressHolding(begin=2, end=5, node="n1"),
        AddressHolding(begin=8, end=10, node="n1"),
        AddressHolding(begin=21, end=None, node="n1"),
    ]


def test_overlaps_are_of_different_nodes_and_share_an_instant() -> None:
    first = AddressHolding(begin=1, end=5, node="n1")
    again = AddressHolding(begin=2, end=4, node="n1")
    after = AddressHolding(begin=5, end=None, node="n2")
    inside = AddressHolding(begin=4, end=6, node="n3")
    assert overlapping_periods({"n1": [first, again], "n2": [after]}) == []
    assert overlapping_periods({"n1": [first], "n3": [inside], "n2": [after]}) == [(first, inside), (inside, after)]
