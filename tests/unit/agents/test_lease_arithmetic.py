"""Tests of the lease arithmetic, and that the agent (which cannot import it) computes the same values."""

from __future__ import annotations

import itertools
from types import ModuleType

import msgspec
import pytest

from quorate.diagnosis.doctor.services import DEFAULT_LEASE_PLAN
from quorate.model.arbiters.lease import LeasePlan, longest_use_ms, timing_problems, usable_ms
from quorate.model.words import in_words
from tests import REPO_ROOT
from tests.messages import has_message

AGENT = REPO_ROOT / "agents/resource/quorate/lock"


def agent_name(field: str) -> str:
    """Return the name of the agent parameter for a `LeasePlan` field."""
    return "notice_ms" if field == "reaction_ms" else field


def plan(**fields: int) -> LeasePlan:
    return LeasePlan(
        **{
            "lease_ms": 8_000,
            "interval_ms": 1_000,
            "timeout_ms": 1_000,
            "stop_ms": 2_000,
            "reaction_ms": 1_500,
            **fields,
        }
    )


@pytest.fixture(scope="module")
def agent() -> ModuleType:
    module = ModuleType("lock_agent")
    module.__file__ = str(AGENT)
    exec(compile(AGENT.read_text(), str(AGENT), "exec"), module.__dict__)
    return module


def test_a_slow_clock_stops_before_a_fast_one_grants():
    for lease, drift in itertools.product((1, 100, 8_000, 60_000), (0, 1, 10_000, 100_000)):
        # Measured by the granter's clock, the holder's usable time is no longer than the lease.
        assert usable_ms(lease, drift) * 1_000_000 <= lease * (1_000_000 - drift)
        assert longest_use_ms(lease, drift) >= lease


def told(made: LeasePlan) -> list[str]:
    return ["; ".join(dict.fromkeys(map(in_words, pair))) for pair in timing_problems(made)]


def test_the_default_leaves_time_for_three_tries():
    assert (plan().usable_ms, plan().give_up_ms, plan().renewal_attempts, timing_problems(plan())) == (
        7_920,
        4_420,
        3,
        [],
    )


def test_a_lease_that_is_too_short_is_reported_with_a_sufficient_value():
    (sentence,) = told(plan(stop_ms=6_000))
    assert "take 9500 ms; make the lease 9596 ms or more" in sentence
    assert told(plan(stop_ms=6_000, lease_ms=9_596))[0].startswith("one lost renewal stops the service")
    assert has_message(told(plan(stop_ms=6_000, lease_ms=9_595))[0], "leases.too-short")


@pytest.mark.parametrize("fields", [{"lease_ms": 0}, {"interval_ms": 0}, {"timeout_ms": -1}])
def test_non_positive_durations_are_reported(fields: dict[str, int]):
    assert told(plan(**fields)) == ["lease, interval and timeout must be above 0 ms"]


def test_an_implausible_drift_is_reported():
    assert has_message(told(plan(drift_ppm=500_000))[0], "leases.drift")


def test_renewal_attempts_match_a_step_by_step_count():
    for lease, interval, timeout, stop in itertools.product(
        (2_000, 5_000, 8_000), (300, 1_000), (200, 1_000, 1_500), (0, 2_000)
    ):
        lease_plan = plan(lease_ms=lease, interval_ms=interval, timeout_ms=timeout, stop_ms=stop, reaction_ms=0)
        start_ms, count = interval, 0
        while start_ms + timeout <= lease_plan.give_up_ms:
            count += 1
            start_ms += max(interval, timeout)
        assert lease_plan.renewal_attempts == count


def test_the_doctor_knows_the_agents_defaults(agent: ModuleType, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("OCF_RESKEY_url", "https://arbiter:5480")
    read = agent.Configuration()
    assert {
        field: getattr(read, agent_name(field)) for field in DEFAULT_LEASE_PLAN.__struct_fields__
    } == msgspec.structs.asdict(DEFAULT_LEASE_PLAN)


def test_the_agent_computes_the_same_values(agent: ModuleType, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("OCF_RESKEY_url", "https://arbiter:5480")
    for lease, interval, timeout, stop, notice, drift in itertools.product(
        (3_000, 8_000, 20_000), (500, 1_000), (500, 2_000), (0, 1_000, 5_000), (0, 1_500), (0, 10_000)
    ):
        fields = {
            "lease_ms": lease,
            "interval_ms": interval,
            "timeout_ms": timeout,
            "stop_ms": stop,
            "reaction_ms": notice,
            "drift_ppm": drift,
        }
        for name, value in fields.items():
            monkeypatch.setenv(f"OCF_RESKEY_{agent_name(name)}", str(value))
        lease_plan = plan(**fields)
        if lease_plan.renewal_attempts == 0:
            with pytest.raises(agent.Failure) as failure:
                agent.Configuration()
            assert (
                str(failure.value)
                .replace("lease_ms ", "the lease ")
                .split("; make")[1]
                .split(" or more")[0]
                .split()[-1]
                in told(lease_plan)[0]
            )
        else:
            read = agent.Configuration()
            assert (read.usable_ms, read.give_up_ms) == (lease_plan.usable_ms, lease_plan.give_up_ms)
