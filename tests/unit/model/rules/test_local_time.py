"""Tests for date rules in local time, and for the moment at which their result changes."""

from __future__ import annotations

import datetime
import random
import time
from pathlib import Path

import pytest
from lxml import etree

from quorate.model.dates.time import parse_moment, parse_moment_with_zone
from quorate.model.dates.zones import DAY, UTC, LocalTime, Zone, find_zone, fixed_zone
from quorate.model.rules import RuleInput, evaluate_rule


def zone(name: str) -> Zone:
    return find_zone(name, lambda path: Path(path).read_bytes())


def utc(text: str) -> int:
    return int(datetime.datetime.fromisoformat(text).replace(tzinfo=datetime.UTC).timestamp())


def rule(condition: str) -> etree._Element:
    return etree.fromstring(f"<rule id='r'>{condition}</rule>")


def spec(**fields: str) -> etree._Element:
    written = " ".join(f"{name}='{text}'" for name, text in fields.items())
    return rule(f"<date_expression id='d' operation='date_spec'><date_spec id='s' {written}/></date_expression>")


@pytest.mark.parametrize(
    "name",
    [
        "Asia/Shanghai",
        "Europe/Berlin",
        "America/New_York",
        "Australia/Lord_Howe",
        "Asia/Kathmandu",
        "UTC",
        "CET-1CEST,M3.5.0,M10.5.0/3",
        "<+0330>-3:30",
        "UTC+8",
        "",
        "No/Such",
        "junk",
    ],
)
def test_a_zone_is_what_the_c_library_makes_of_tz(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", name)
    time.tzset()
    try:
        time_zone, chance = zone(name), random.Random(1)
        for moment in (chance.randrange(utc("1975-01-01"), utc("2037-01-01")) for _ in range(300)):
            assert time_zone.offset(moment) == time.localtime(moment).tm_gmtoff
    finally:
        monkeypatch.undo()
        time.tzset()


def test_night_hours_are_in_the_local_time_zone() -> None:
    night = spec(hours="0-5")
    noon_in_beijing = utc("2026-12-20 04:00")
    assert not evaluate_rule(night, RuleInput(now=noon_in_beijing, zone=zone("Asia/Shanghai")))
    assert evaluate_rule(night, RuleInput(now=noon_in_beijing))
    assert evaluate_rule(night, RuleInput(now=utc("2026-12-20 18:00"), zone=zone("Asia/Shanghai")))


def test_a_date_spec_says_when_it_changes() -> None:
    given = RuleInput(now=utc("2026-12-20 04:00"), zone=zone("Asia/Shanghai"))
    assert not evaluate_rule(spec(hours="0-5"), given)
    assert given.next_change == utc("2026-12-20 16:00")
    given = RuleInput(now=utc("2026-12-20 16:00"), zone=zone("Asia/Shanghai"))
    assert evaluate_rule(spec(hours="0-5"), given)
    assert given.next_change == utc("2026-12-20 22:00")


@pytest.mark.parametrize(
    ("now", "turns"),
    [
        ("2026-03-29 00:30", "2026-03-29 01:00"),  # at two the clock is set forward to three
        ("2026-10-25 00:30", "2026-10-25 02:00"),  # the hour from two to three occurs twice: 0:00 to 2:00 UTC
    ],
)
def test_the_next_change_is_right_across_daylight_saving_time(now: str, turns: str) -> None:
    given = RuleInput(now=utc(now), zone=zone("Europe/Berlin"))
    evaluate_rule(spec(hours="3-"), given)
    assert given.next_change == utc(turns)


def test_the_result_is_constant_until_the_next_change() -> None:
    chance = random.Random(5)
    bounds = {
        "hours": (0, 23),
        "minutes": (0, 59),
        "seconds": (0, 59),
        "weekdays": (1, 7),
        "monthdays": (1, 31),
        "moon": (0, 7),
    }
    for name in ("Europe/Berlin", "Australia/Lord_Howe", "Asia/Shanghai"):
        for _ in range(20):
            fields = {}
            for field in chance.sample(sorted(bounds), 2):
                low = chance.randint(*bounds[field])
                fields[field] = chance.choice(
                    [f"{low}", f"{low}-", f"-{low}", f"{low}-{chance.randint(low, bounds[field][1])}"]
                )
            condition, now = (
                spec(**fields),
                utc(chance.choice(["2026-03-28 20:00", "2026-10-24 18:00", "2026-04-04 08:00"])),
            )
            now += chance.randrange(DAY)
            given = RuleInput(now=now, zone=zone(name))
            held = evaluate_rule(condition, given)
            turn = given.next_change or now + DAY
            for moment in [turn - 1, *(chance.randrange(now, turn) for _ in range(10))]:
                assert evaluate_rule(condition, RuleInput(now=moment, zone=zone(name))) == held, (
                    name,
                    fields,
                    now,
                    moment,
                )
            if given.next_change is not None and turn < now + 39 * DAY:
                assert evaluate_rule(condition, RuleInput(now=turn, zone=zone(name))) != held, (name, fields, now, turn)


def test_a_date_that_never_comes_is_not_waited_for() -> None:
    for never in (spec(years="2001"), spec(hours="30"), spec(seconds="0-")):
        given = RuleInput(now=utc("2026-12-20 04:00"))
        evaluate_rule(never, given)
        assert given.next_change is None


def test_a_date_without_a_zone_is_local_and_one_with_a_zone_is_not() -> None:
    berlin = zone("Europe/Berlin")
    assert parse_moment("2026-07-01 12:00", None, berlin) == utc("2026-07-01 10:00")
    assert parse_moment("2026-12-01T12:00:00", None, berlin) == utc("2026-12-01 11:00")
    assert parse_moment("2026-12-01T12:00:00Z", None, berlin) == utc("2026-12-01 12:00")
    assert parse_moment("12:00", utc("2026-12-01 23:30"), berlin) == utc("2026-12-02 11:00")
    assert parse_moment("2026-12-01", None, berlin) == utc(
        "2026-12-01 00:00"
    )  # a date without a time begins in UTC, as in Pacemaker
    assert parse_moment_with_zone("2026-12-01 12:00 +05:30") == (utc("2026-12-01 06:30"), fixed_zone(19_800))


def test_a_skipped_or_repeated_local_time_maps_to_the_first_moment_it_is_reached() -> None:
    berlin = zone("Europe/Berlin")
    assert parse_moment("2026-03-29 02:30", None, berlin) == utc("2026-03-29 01:00")
    assert parse_moment("2026-10-25 02:30", None, berlin) == utc("2026-10-25 00:30")


def test_a_day_lasts_until_the_same_hour_of_the_next_also_when_the_clock_is_changed() -> None:
    window = rule(
        "<date_expression id='d' operation='in_range' start='2026-03-28 12:00'><duration id='u' days='1'/></date_expression>"
    )
    given = RuleInput(now=utc("2026-03-28 11:00"), zone=zone("Europe/Berlin"))
    assert evaluate_rule(window, given) and given.next_change == utc("2026-03-29 10:00") + 1


def test_no_zone_is_utc() -> None:
    assert (UTC.offset(0), UTC.moment(5), fixed_zone(0)) == (0, 5, UTC)
    assert [fixed_zone(offset).offset(10**9) for offset in (3600, -12_600)] == [3600, -12_600]


def test_calendar_fields_are_read_in_the_zone_in_which_the_time_was_given() -> None:
    now = LocalTime(utc("2030-01-01 09:00"), UTC, fixed_zone(5 * 3600))
    assert evaluate_rule(spec(hours="14"), RuleInput(now=now))


@pytest.mark.parametrize("text", ["9223372036854775808-W09-4", "9223372036854775808-01-01", "9999-400"])
def test_a_date_beyond_the_calendar_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="YYYY-MM-DD"):
        parse_moment(text)
