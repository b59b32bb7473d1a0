"""When the cluster renews its verdict on a failover by itself."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.model.state.failover_verdict import StoredVerdict
from quorate.peer_requests.renewal import POLL_S, Observation, RenewalSchedule

TESTED = StoredVerdict(checked_at=0, stored_at=0, state_digest=0, is_tested=True)


def run_times(state_at, until, *, verdict=TESTED, has_failed=False, run_s=0):
    schedule, times = RenewalSchedule(), []
    for now in range(0, until, POLL_S):
        known = verdict and replace(verdict, checked_at=times[-1] if times else 0)
        if schedule.is_due(Observation(state=state_at(now), verdict=known), now, now):
            times.append(now)
            schedule.record_run(now, now + run_s, has_failed=has_failed)
    return times


def test_an_idle_cluster_is_checked_once_an_hour():
    assert run_times(lambda now: "same", 8000) == [10, 3610, 7210]


def test_a_change_is_checked_once_it_has_settled():
    assert run_times(lambda now: min(max(now, 100), 150), 1000) == [10, 160]


def test_a_cluster_that_never_settles_is_checked_too():
    assert run_times(lambda now: now, 700) == [300, 610]


def test_a_long_run_is_followed_by_a_long_pause():
    assert run_times(lambda now: now // 50, 500, run_s=20) == [10, 230, 460]


@pytest.mark.parametrize(
    "options",
    [
        {"verdict": None},
        {"verdict": replace(TESTED, is_tested=False)},
        {"verdict": replace(TESTED, failing_starts=(("app", "n2"),))},
        {"has_failed": True},
    ],
)
def test_a_failure_is_checked_again_every_ten_minutes(options):
    assert run_times(lambda now: "same", 1300, **options) == [10, 610, 1210]


def test_an_attribute_that_changes_all_day_causes_ever_fewer_runs():
    schedule, times = RenewalSchedule(), []
    for now in range(0, 3600, POLL_S):
        observation = Observation(state=now >= 3000, activity=now // 30, verdict=TESTED)
        if schedule.is_due(observation, now, now):
            times.append(now)
            schedule.record_run(now, now + 1, has_failed=False)
    assert times[:3] == [10, 40, 70] and len([time for time in times if 1000 <= time < 3000]) <= 7
    assert 3010 in times  # A change of the configuration or the members does not wait.
