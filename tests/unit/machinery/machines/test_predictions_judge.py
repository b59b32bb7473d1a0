"""The judge of `make soak ONLY=predictions PART=commands` must reject what is wrong, and its measurements must find the outages."""

from __future__ import annotations

import math

import msgspec
import pytest

from tests.machines.patroni.commits import Commit
from tests.machines.predictions.judge import STAYS_DOWN, Claim, Health, Result, judge_prediction, regressions
from tests.machines.predictions.outages import Period, commit_periods, gaps, logged_periods

MEMBERS = {"web": ("server", "address")}
FOUR_SECONDS = [Period(10, 14)]


def results(claims: list[Claim], outages: dict[str, list[Period]], is_itemized: bool = False) -> list[Result]:
    return [row.result for row in judge_prediction(claims, outages, MEMBERS, is_itemized=is_itemized)]


@pytest.mark.parametrize("seconds", [2.0, 4.0, 8.0])
def test_half_to_twice_the_outage_is_accepted(seconds: float) -> None:
    assert results([Claim("db", seconds)], {"db": FOUR_SECONDS}) == [Result.OK]


@pytest.mark.parametrize("seconds", [0.0, 1.9, 4 * 2.1, STAYS_DOWN])
def test_any_other_time_is_a_miss(seconds: float) -> None:
    assert results([Claim("db", seconds)], {"db": FOUR_SECONDS}) == [Result.MISS]


def test_an_outage_without_end_must_be_predicted_as_such() -> None:
    outages = {"db": [Period(10, math.inf)]}
    assert results([Claim("db", STAYS_DOWN)], outages) == [Result.OK]
    assert results([Claim("db", 1e6)], outages) == [Result.MISS]
    assert results([Claim("db")], outages) == [Result.MISS]


def test_a_wrong_name_is_a_miss_for_both_services() -> None:
    rows = judge_prediction([Claim("mail", 4)], {"db": FOUR_SECONDS}, MEMBERS)
    assert [(row.subject, row.result) for row in rows] == [("mail", Result.MISS), ("db", Result.MISS)]


def test_silence_is_right_only_without_an_outage() -> None:
    assert results([], {}) == [Result.OK]
    assert results([], {"db": FOUR_SECONDS}) == [Result.MISS]


def test_a_name_without_a_time_is_judged_by_the_name() -> None:
    assert results([Claim("db")], {"db": FOUR_SECONDS}) == [Result.NOT_TIMED]
    assert results([Claim("db")], {}) == [Result.MISS]


def test_a_group_stands_for_all_its_members_and_their_longest_outage() -> None:
    outages = {"server": [Period(11, 12)], "address": FOUR_SECONDS}
    assert results([Claim("web", 8)], outages) == [Result.OK]
    assert results([Claim("web", 1)], outages) == [Result.MISS]
    assert results([Claim("web", 4)], {"address": FOUR_SECONDS}) == [Result.MISS]


def test_listed_outages_are_compared_one_by_one() -> None:
    outages = {"db": [Period(10, 20), Period(30, 32)]}
    assert results([Claim("db", 10), Claim("db", 2)], outages, True) == [Result.OK, Result.OK]
    assert results([Claim("db", 10), Claim("db", 10)], outages, True) == [Result.OK, Result.MISS]
    assert results([Claim("db", 12)], outages, True) == [Result.MISS]
    assert results([Claim("db", 5.5)], outages) == [Result.MISS], "a single figure stands for the sum"


def test_a_service_ends_with_its_stop_or_with_the_power_of_its_node() -> None:
    log = "1.0 db up\n2.0 web down\n5.0 db down\n9.0 db up\n30.0 db up\n31.0 db"
    assert logged_periods("n1", log, "db", [0.5, 20.0]) == [
        Period(1, 5, "n1"),
        Period(9, 20, "n1"),
        Period(30, math.inf, "n1"),
    ]


def test_a_service_is_down_while_it_serves_on_no_node() -> None:
    assert gaps([Period(0, 5), Period(8, 12)], since=3) == [Period(5, 8), Period(12, math.inf)]
    assert gaps([Period(0, math.inf), Period(1, 5), Period(8, 12)], since=3) == []
    assert gaps([Period(0, 1), Period(2, math.inf)], since=3) == []


def test_a_database_is_down_in_a_long_pause_and_in_every_switchover() -> None:
    moments = [(1, "n1"), (2, "n1"), (7, "n1"), (8, "n2"), (9, "n2")]
    commits = [Commit(at * 10**9, at * 10**9, at, 1, node) for at, node in moments]
    assert gaps(commit_periods(commits, until=10), since=1) == [Period(2, 7), Period(7, 8)]
    assert gaps(commit_periods(commits, until=20), since=8) == [Period(9, math.inf)]


HEALTH = Health(placement={"db": ["n1"]}, findings={"one-link"}, verdicts={"n1 off": "stays-down", "n2 off": "outage"})


@pytest.mark.parametrize(
    ("changes", "count"),
    [
        ({"findings": set(), "verdicts": {"n1 off": "outage", "n2 off": "survives"}}, 0),
        ({"placement": {"db": []}}, 1),
        ({"findings": {"no-fencing"}}, 1),
        ({"verdicts": {"n1 off": "unsafe", "n2 off": "not-played", "new fault": "at-risk"}}, 3),
        ({"verdicts": {"n1 off": "outage", "n2 off": "stays-down"}}, 1),
        ({"placement": {"db": ["n2"]}, "verdicts": {"n1 off": "outage", "n2 off": "stays-down"}}, 0),
        ({"placement": {"db": ["n2"]}, "verdicts": {"n1 off": "stays-down", "n2 off": "stays-down"}}, 1),
    ],
)
def test_advice_must_make_nothing_worse(changes: dict[str, object], count: int) -> None:
    assert len(list(regressions(HEALTH, msgspec.structs.replace(HEALTH, **changes)))) == count
