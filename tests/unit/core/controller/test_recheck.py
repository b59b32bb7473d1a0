"""Tests for the DC's periodic rechecks: by interval, by date, and when the clock is set."""

from __future__ import annotations

from quorate.core.controller.scheduler_runs import WALL_CLOCK_POLL_NS, RecheckSchedule
from quorate.model.ids import SECOND

WALL = 1_700_000_000


def looks(recheck: RecheckSchedule, wall_at: dict[int, int], until: int = 4_000) -> int | None:
    """Return the second at which a recheck is due. `wall_at` maps a second to how far the clock is ahead from
    then on.
    """
    now = 0
    while (
        at := recheck.next_check_at(now, WALL + now // SECOND + ahead(wall_at, now))
    ) is not None and at < until * SECOND:
        assert at > now
        now = at
        if recheck.is_due(now, WALL + now // SECOND + ahead(wall_at, now)):
            return now // SECOND
    return None


def ahead(wall_at: dict[int, int], now: int) -> int:
    return max((value for second, value in wall_at.items() if now >= second * SECOND), default=0, key=abs)


def made(interval_ms: int = 0, date: int | None = None) -> RecheckSchedule:
    recheck = RecheckSchedule()
    recheck.begin(interval_ms, date, 0)
    return recheck


def test_the_earlier_of_interval_and_date_counts() -> None:
    assert looks(made(900_000), {}) == 900
    assert looks(made(900_000, WALL + 50), {}) == 50
    assert looks(made(900_000, WALL + 2_000), {}) == 900
    assert looks(made(0, WALL + 2_000), {}) == 2_000
    assert looks(made(), {}) is None


def test_a_clock_that_is_set_forward_is_noticed_soon() -> None:
    due_second = looks(made(0, WALL + 3_600), {100: 3_600})
    assert due_second is not None and 100 <= due_second <= 100 + WALL_CLOCK_POLL_NS // SECOND


def test_a_clock_that_is_set_back_does_not_trigger_the_date_early() -> None:
    assert looks(made(0, WALL + 300), {100: -1_000}) == 1_300
