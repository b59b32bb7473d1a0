"""Tests for the forecast of a supposed loss."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.core.lost_nodes.forecast import Fencing, StepKind, SupposedLoss, forecast_loss
from quorate.model.arbiters import Arbiter
from quorate.model.self_fencing.promises import wait_ms
from tests.unit.core.promises.timings import TIMING

PAIR = SupposedLoss(token_ms=1_000, node_count=2)
LOCK = Arbiter(name="office", kind="lock")
HELD = replace(LOCK, always_holds_grant=True)
MANUAL = Arbiter(name="operator", kind="manual")
DEVICE = Fencing(delay_ms=0, power_off_ms=2_000)
DETECTION = ("DETECTION", 1_500)


def delay(takeover_ms: int) -> Arbiter:
    return Arbiter(name="later", kind="delay", options={"takeover_ms": str(takeover_ms)})


CASES = {
    "device": ({"fencing": DEVICE}, [DETECTION, ("DEVICE", 2_000)]),
    "fence race": (
        {"fencing": replace(DEVICE, delay_ms=15_000)},
        [DETECTION, ("FENCING_DELAY", 15_000), ("DEVICE", 2_000)],
    ),
    "poison pill": ({"fencing": replace(DEVICE, is_poison_pill=True)}, [DETECTION, ("POISON_PILL", 2_000)]),
    "a promise delays no device": ({"fencing": DEVICE, "promise_wait_ms": 40_000}, [DETECTION, ("DEVICE", 2_000)]),
    "a needed lease": (
        {"fencing": DEVICE, "arbiters": (HELD,), "needs_grant": True},
        [DETECTION, ("LEASE", 8_000), ("DEVICE", 2_000)],
    ),
    "a needless lease": ({"fencing": DEVICE, "arbiters": (HELD,)}, [DETECTION, ("DEVICE", 2_000)]),
    "a lease runs during the token timeout": (
        {"token_ms": 6_500, "arbiters": (HELD,), "promise_wait_ms": 9_000},
        [("DETECTION", 7_000), ("LEASE", 2_000), ("PROMISE", 9_000)],
    ),
    "an expired lease is found with the next request": (
        {"arbiters": (replace(HELD, lease_ms=30_000, interval_ms=9_000),), "promise_wait_ms": 9_000},
        [DETECTION, ("LEASE", 36_000), ("PROMISE", 9_000)],
    ),
    "a promise outlasts a failover delay": (
        {"arbiters": (delay(5_000),), "promise_wait_ms": 9_000},
        [DETECTION, ("FAILOVER_DELAY", 4_500), ("PROMISE", 4_500)],
    ),
    "a failover delay outlasts a promise": (
        {"arbiters": (delay(20_000),), "promise_wait_ms": 9_000},
        [DETECTION, ("FAILOVER_DELAY", 19_500), ("PROMISE", 0)],
    ),
    "assumption": ({"is_presumed_off": True}, [DETECTION, ("ASSUMPTION", 0)]),
    "an operator decides": ({"fencing": DEVICE, "arbiters": (MANUAL,)}, [DETECTION, ("FAILOVER_DELAY", None)]),
    "no quorum": ({"fencing": DEVICE, "has_quorum": False}, [DETECTION, ("QUORUM", None)]),
    "no proof": ({}, [DETECTION, ("CONFIRMATION", None)]),
}


@pytest.mark.parametrize(("changes", "steps"), CASES.values(), ids=CASES)
def test_each_step_has_the_time_that_it_adds(changes: dict[str, object], steps: list[tuple[str, int | None]]) -> None:
    forecast = forecast_loss(replace(PAIR, **changes))
    assert [(step.kind.name, step.length_ms) for step in forecast.steps] == steps
    assert forecast.total_ms == (None if steps[-1][1] is None else sum(length_ms or 0 for _, length_ms in steps))
    assert not forecast.is_estimate


def test_only_the_step_of_an_untimed_device_is_an_estimate() -> None:
    forecast = forecast_loss(replace(PAIR, fencing=replace(DEVICE, is_estimate=True)))
    assert forecast.is_estimate
    assert [step.kind for step in forecast.steps if step.is_estimate] == [StepKind.DEVICE]


@pytest.mark.parametrize("token_ms", [500, 1_000, 6_500])
@pytest.mark.parametrize("arbiters", [(), (LOCK,)])
def test_without_a_held_lease_or_a_delay_the_total_is_the_failover_time(
    token_ms: int, arbiters: tuple[Arbiter, ...]
) -> None:
    timing = replace(TIMING, token_ms=token_ms, arbiters=arbiters)
    loss = SupposedLoss(
        token_ms=token_ms,
        node_count=2,
        arbiters=arbiters,
        promise_wait_ms=wait_ms(14_000),
        counts_from_silence=timing.counts_from_silence,
    )
    assert forecast_loss(loss).total_ms == timing.failover_ms(14_000)
