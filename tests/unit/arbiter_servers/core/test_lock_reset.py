"""A lock is reset for a restored cluster, but never at the expense of a cluster that still exists."""

from __future__ import annotations

import pytest

from quorate.arbiter_servers.core.locks import RESET_QUIET_MS, Lock, LockOutcome, LockRequest, LockTable, ResetRequest
from quorate.arbiter_servers.lock_service.config import NAME_PATTERN
from quorate.model.arbiters import Operation
from quorate.model.ids import MILLISECOND, SECOND

QUIET = RESET_QUIET_MS * MILLISECOND
FORMER, RESTORED = 50, 10  # lineages
RESET = ResetRequest(lock="db", lineage=RESTORED)


def used_table(lease_ms: int = 0, **options: int) -> LockTable:
    lock = Lock(name="db", owner="n2", token=7, lease_ms=lease_ms, epoch=FORMER + 1, lineage=FORMER)
    return LockTable(locks=[lock], last_token=7, now=0, **options)


def request(operation: Operation, lineage: int, **fields: int) -> LockRequest:
    fields = {"ttl_ms": 8_000, "epoch": lineage + 1, **fields}
    return LockRequest(lock="db", operation=operation, owner=f"of-{lineage}", lineage=lineage, **fields)


def restart(table: LockTable, now: int) -> LockTable:
    """Return a table with what the service has stored."""
    return LockTable(locks=[table.lock(lock.name) for lock in table.take_changes()], last_token=7, now=now)


def test_the_restored_cluster_gets_the_lock_only_after_the_reset():
    table = used_table()
    assert table.handle(request(Operation.ACQUIRE, RESTORED), QUIET).outcome is LockOutcome.STALE
    assert table.reset(RESET, QUIET).outcome is LockOutcome.RELEASED
    granted = table.handle(request(Operation.ACQUIRE, RESTORED), QUIET)
    assert (granted.outcome, granted.lock.token) == (LockOutcome.GRANTED, 8)
    repeated = table.reset(RESET, 9 * QUIET)
    assert (repeated.outcome, repeated.lock) == (LockOutcome.FREE, granted.lock)


@pytest.mark.parametrize("operation", Operation)
@pytest.mark.parametrize("lineage", [FORMER, FORMER + 10])
def test_any_request_of_the_living_cluster_delays_it(operation, lineage):
    table = used_table()
    table.handle(request(operation, lineage), QUIET)
    refused = table.reset(RESET, 2 * QUIET - SECOND)
    assert (refused.outcome, refused.wait_ms) == (LockOutcome.HELD, 1_000)
    assert table.lock("db").lineage >= FORMER
    assert table.reset(RESET, 2 * QUIET).outcome is LockOutcome.RELEASED


@pytest.mark.parametrize(
    ("options", "quiet_ms", "wait_ms"),
    [
        ({}, 0, 60_000),
        ({}, 1, 60_000),
        ({}, 90_000, 90_000),
        ({"lease_ms": 70_000}, 0, 70_000),
        ({"settle_ms": 80_000}, 0, 80_000),
    ],
)
def test_it_waits_for_the_start_the_lease_and_the_settling(options, quiet_ms, wait_ms):
    reply = used_table(**options).reset(ResetRequest(lock="db", lineage=RESTORED, quiet_ms=quiet_ms), 0)
    assert (reply.outcome, reply.wait_ms) == (LockOutcome.HELD, wait_ms)


@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_cluster_that_was_only_rebooting_takes_the_lock_back(is_restarted):
    table = used_table()
    table.reset(RESET, QUIET)
    token = table.handle(request(Operation.ACQUIRE, RESTORED), QUIET).lock.token
    table = restart(table, QUIET) if is_restarted else table
    table.handle(request(Operation.LOOK, FORMER), QUIET)
    assert table.handle(request(Operation.RENEW, RESTORED, token=token), QUIET).outcome is LockOutcome.STALE
    assert table.handle(request(Operation.ACQUIRE, FORMER), QUIET).outcome is LockOutcome.HELD, "the lease runs on"
    assert table.reset(RESET, QUIET + 9 * SECOND).outcome is LockOutcome.HELD
    assert table.handle(request(Operation.ACQUIRE, FORMER - 1), QUIET + 9 * SECOND).outcome is LockOutcome.STALE
    assert table.handle(request(Operation.ACQUIRE, FORMER), QUIET + 9 * SECOND).outcome is LockOutcome.GRANTED


def test_a_second_reset_keeps_the_highest_version():
    table = used_table()
    table.reset(RESET, QUIET)
    table.handle(request(Operation.ACQUIRE, RESTORED), QUIET)
    assert table.reset(ResetRequest(lock="db", lineage=1), 2 * QUIET).outcome is LockOutcome.RELEASED
    assert table.handle(request(Operation.LOOK, FORMER), 2 * QUIET).lock.lineage == FORMER


def test_a_trial_request_does_not_revert_it():
    table = used_table()
    table.reset(RESET, QUIET)
    assert table.handle(request(Operation.LOOK, FORMER + 1, epoch=0), QUIET).lock.lineage == 0


def test_nothing_is_cleared_that_cannot_be_kept():
    table = used_table(locks_max=1)
    assert table.reset(RESET, QUIET).outcome is LockOutcome.FULL
    assert table.lock("db").lineage == FORMER


def test_a_failed_write_undoes_it_and_no_client_can_name_what_is_kept():
    table = used_table()
    table.reset(RESET, QUIET)
    changes = table.take_changes()
    assert sorted(bool(NAME_PATTERN.fullmatch(lock.name)) for lock in changes) == [False, True]
    table.undo(changes)
    assert (len(table), table.lock("db").lineage) == (1, FORMER)
