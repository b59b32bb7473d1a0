"""Tests for the times of self-fencing."""

import itertools

import msgspec
import pytest

from quorate.core.promises.feeding import watchdog_timeout_ms
from quorate.core.promises.times import derive_times
from quorate.model.arbiters import Arbiter
from quorate.model.self_fencing.promises import FeederTerms, Promise
from quorate.model.self_fencing.watchdog_driver import whole_seconds

from .timings import TIMING

HELD = Arbiter(name="office", kind="lock", always_holds_grant=True)


@pytest.mark.parametrize(
    ("settings", "off_ms", "failover_s", "limit"),
    [
        ({}, 7_000, 10, ""),
        ({"arbiters": (Arbiter(name="office", kind="lock"),)}, 7_000, 10, ""),
        ({"token_ms": 3_000}, 7_000, 9, ""),
        ({"token_ms": 6_500}, 9_000, 11, "token"),
        ({"token_ms": 6_500, "pace_limit_ms": 12_000}, 11_750, 13, "token"),
        ({"token_ms": 6_500, "arbiters": (Arbiter(name="office", kind="lock"),)}, 13_750, 22, "token"),
        ({"watchdog_ms": 30_000}, 32_000, 35, "watchdog"),
        ({"arbiters": (HELD,)}, 19_160, 22, "lease"),
        ({"arbiters": (Arbiter(name="san", kind="disk", lease_ms=62_000),)}, 61_000, 65, "lease"),
    ],
)
def test_the_automatic_times_are_those_of_the_manual(settings, off_ms, failover_s, limit):
    timing = msgspec.structs.replace(TIMING, **settings)
    times = derive_times(timing)
    assert (times.automatic_off_ms, times.limit) == (off_ms, limit)
    assert whole_seconds(timing.failover_ms(off_ms)) == failover_s


def test_the_shortest_promise_leaves_the_watchdog_its_time():
    for token_ms, watchdog_ms, engine, expiries in itertools.product(
        (500, 1_000, 3_000, 10_000), (2_000, 5_000, 7_500, 15_000, 60_000), ("heartbeat", "corosync"), (1, 2)
    ):
        times = derive_times(msgspec.structs.replace(TIMING, token_ms=token_ms, watchdog_ms=watchdog_ms, engine=engine))
        promise = Promise(off_ms=times.shortest_off_ms)
        terms = FeederTerms(
            node_id=1,
            binding_promise=promise,
            requested=promise,
            needs_watchdog=True,
            is_serving=True,
            fresh_ms=times.fresh_ms,
            watchdog_min_ms=times.watchdog_ms,
        )
        needed_ms = max(5_000, token_ms + 1_000) if watchdog_ms == 15_000 else watchdog_ms
        assert watchdog_timeout_ms(promise, terms, watchdog_ms, expiries) >= needed_ms


def test_the_default_timeout_is_kept_whole_where_sbd_would_keep_it():
    assert derive_times(TIMING, watchdog_wait_ms=16_000).watchdog_ms == 15_000
