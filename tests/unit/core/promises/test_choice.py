"""Tests for which promise to self-fence follows from the options, and how tables of promises are merged."""

import msgspec
import pytest

from quorate.core.promises.choice import assumed_promise, desired_promise
from quorate.core.promises.table import PromiseTable, decode_table
from quorate.model.options.reading import read_options
from quorate.model.self_fencing.promises import Promise, PromiseRecord, wait_ms
from tests import build

from .timings import TIMING

SLOW_STOP = build.primitive("db", build.operations(build.op("db", "stop", "0", timeout="120s")))


def promise_for(resources=SLOW_STOP, timing=TIMING, choose=desired_promise, **options):
    cib = build.cib(resources, options=build.dashed({"stonith_enabled": "false"} | options))
    return choose(cib, read_options(cib.root, 0).options, timing, "n1")


def test_a_new_cluster_fails_over_in_under_ten_seconds():
    promise = promise_for(failover_time="auto")
    assert (promise.off_ms, promise.has_watchdog) == (7_000, True)
    assert TIMING.failover_ms(promise.off_ms) < 10_000


@pytest.mark.parametrize("seconds", [10, 30, 600])
def test_the_failover_time_is_kept(seconds):
    assert (
        seconds * 1_000 - 10 <= TIMING.failover_ms(promise_for(failover_time=f"{seconds}s").off_ms) <= seconds * 1_000
    )


def test_a_failover_time_that_is_too_short_gives_the_shortest_promise_that_can_be_kept():
    promise = promise_for(failover_time="2s")
    assert (promise.off_ms, promise.reason) == (7_000, "too-short")


@pytest.mark.parametrize("choose", [desired_promise, assumed_promise])
def test_a_configuration_without_the_option_keeps_its_time_for_a_clean_stop(choose):
    assert promise_for(choose=choose).off_ms > 120_000 + TIMING.watchdog_ms


def test_a_cluster_with_a_fence_device_keeps_its_time_for_a_clean_stop():
    assert (
        promise_for(SLOW_STOP + build.device("switch"), failover_time="auto", stonith_enabled="true").reason
        == "clean-stop"
    )


def test_the_watchdog_as_a_fence_device_resets_within_its_timeout_even_in_maintenance():
    promise = promise_for(
        stonith_enabled="true", have_watchdog="true", stonith_watchdog_timeout="30s", maintenance_mode="true"
    )
    assert promise.resets_when_idle and 29_000 < wait_ms(promise.off_ms) <= 30_000


@pytest.mark.parametrize(
    ("options", "settings", "reason"),
    [
        ({"maintenance_mode": "true"}, {}, "maintenance"),
        ({"no_quorum_policy": "freeze"}, {}, "freeze"),
        ({"no_quorum_policy": "ignore"}, {}, "ignore"),
        ({}, {"shares_quorum": True}, "two-node"),
        ({}, {"watchdog_ms": 0}, "no-feeder"),
    ],
)
def test_a_node_that_may_keep_its_services_promises_nothing(options, settings, reason):
    timing = msgspec.structs.replace(TIMING, **settings)
    assert promise_for(timing=timing, failover_time="auto", **options) == Promise(reason=reason)


def test_tables_are_merged_entry_by_entry():
    old, new = (
        PromiseRecord(promise=Promise(off_ms=off_ms), version=version)
        for off_ms, version in ((7, (1, 9, 0)), (60, (2, 1, 0)))
    )
    table = PromiseTable(records={"n1": old, "n2": new}, expired_in_term={"n1": (3, 1)})
    table.merge(
        decode_table(
            PromiseTable(
                records={"n1": new, "n2": old, "n3": old}, expired_in_term={"n1": (2, 8)}, binding_promise=new.promise
            ).encode()
        )
    )
    assert table == PromiseTable(records={"n1": new, "n2": new, "n3": old}, expired_in_term={"n1": (3, 1)})
