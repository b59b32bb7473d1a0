"""Tests of parsing times as people write them."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from quorate.tools.command_line.times import parse_time

NOON = 1_795_262_400  # Saturday 2026-11-21 12:00:00 UTC


@pytest.fixture(autouse=True)
def in_utc(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


@pytest.mark.parametrize(
    ("text", "back"),
    [
        ("2h", 7200),
        ("-90s", 90),
        ("30min", 1800),
        ("1d", 86400),
        ("now", 0),
        ("10m", 600),
        ("2 hours ago", 7200),
        ("1 week ago", 7 * 86400),
        (" 3  Days ago ", 3 * 86400),
    ],
)
def test_a_span_counts_back_from_now(text: str, back: int) -> None:
    assert parse_time(text, NOON) == NOON - back


@pytest.mark.parametrize(
    ("text", "back"),
    [
        ("2026-11-21 12:00:00", 0),
        ("2026-11-21T12:00", 0),
        ("2026-11-21", 12 * 3600),
        ("12:00", 0),
        ("today 11:00", 3600),
        ("yesterday 18:00", 18 * 3600),
        ("yesterday", 36 * 3600),
        ("Friday at 18:00", 18 * 3600),
        ("last saturday 12:00", 7 * 86400),
        ("sunday", 6 * 86400 + 12 * 3600),
    ],
)
def test_a_moment_is_read_in_each_spelling(text: str, back: int) -> None:
    assert parse_time(text, NOON) == NOON - back


@pytest.mark.parametrize("bad", ["2026-13-01", "25:00", "", "yesterday 25:00", "someday", "99999999999h"])
def test_an_invalid_time_is_reported_with_the_valid_forms(bad: str) -> None:
    with pytest.raises(ValueError, match="is not a valid time: write .* yesterday 18:00"):
        parse_time(bad, NOON)
