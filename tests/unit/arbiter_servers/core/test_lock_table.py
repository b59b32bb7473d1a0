"""Tests for the lock table: grants, refusals, tokens, epochs and restarts."""

from __future__ import annotations

import pytest

from quorate.arbiter_servers.core.locks import Lock, LockOutcome, LockRequest, LockTable
from quorate.model.arbiters import Operation

MS = 1_000_000
ACQUIRE, RENEW, RELEASE, LOOK = Operation.ACQUIRE, Operation.RENEW, Operation.RELEASE, Operation.LOOK


def table(*locks: Lock, now: int = 0, **options: int) -> LockTable:
    return LockTable(locks=locks, last_token=100, now=now, **options)


def ask(operation: Operation, owner: str = "n1", **fields: int) -> LockRequest:
    return LockRequest(lock="web", operation=operation, owner=owner, **{"ttl_ms": 8_000, **fields})


def test_a_free_lock_is_granted_with_a_new_token():
    reply = table().handle(ask(ACQUIRE), 5 * MS)
    assert (reply.outcome, reply.lock.token, reply.lock.expires_at) == (LockOutcome.GRANTED, 101, 8_005 * MS)


def test_another_client_is_refused_until_the_lease_has_expired_and_then_gets_a_higher_token():
    locks = table()
    first = locks.handle(ask(ACQUIRE), 0).lock
    refused = locks.handle(ask(ACQUIRE, "n2"), 7_999 * MS)
    assert (refused.outcome, refused.lock.owner, refused.wait_ms) == (LockOutcome.HELD, "n1", 1)
    taken = locks.handle(ask(ACQUIRE, "n2"), 8_000 * MS)
    assert taken.outcome is LockOutcome.GRANTED
    assert taken.lock.token > first.token


def test_an_owner_that_acquires_again_gets_more_time_and_its_former_release_ends_nothing():
    locks = table()
    first = locks.handle(ask(ACQUIRE), 0).lock
    again = locks.handle(ask(ACQUIRE), 1_000 * MS).lock
    assert (again.token, again.expires_at) == (first.token + 1, 9_000 * MS)
    assert locks.handle(ask(RELEASE, token=first.token), 1_001 * MS).outcome is LockOutcome.LOST
    assert locks.handle(ask(ACQUIRE, "n2"), 1_002 * MS).outcome is LockOutcome.HELD


def test_a_lease_is_never_made_shorter():
    locks = table()
    locks.handle(ask(ACQUIRE), 0)
    shorter = locks.handle(ask(RENEW, token=101, ttl_ms=1_000), 1_000 * MS).lock
    assert shorter.expires_at == 8_000 * MS
    assert shorter.lease_ms == 7_000  # the wait that is needed after a restart


@pytest.mark.parametrize(
    ("owner", "token", "at_ms"), [("n1", 100, 10), ("n1", 102, 10), ("n2", 101, 10), ("n1", 101, 8_000)]
)
def test_renewing_needs_the_owner_its_token_and_a_live_lease(owner: str, token: int, at_ms: int):
    locks = table()
    locks.handle(ask(ACQUIRE), 0)
    assert locks.handle(ask(RENEW, owner, token=token), at_ms * MS).outcome is LockOutcome.LOST


def test_a_released_lock_is_free_at_once_and_releasing_twice_is_no_error():
    locks = table()
    locks.handle(ask(ACQUIRE), 0)
    assert locks.handle(ask(RELEASE, token=101), MS).outcome is LockOutcome.RELEASED
    assert locks.handle(ask(RELEASE, token=101), MS).outcome is LockOutcome.FREE
    assert locks.handle(ask(LOOK), MS).outcome is LockOutcome.FREE
    assert locks.handle(ask(ACQUIRE, "n2"), MS).outcome is LockOutcome.GRANTED
    assert locks.handle(ask(RELEASE, token=101), MS).outcome is LockOutcome.LOST  # another client holds it now


def test_a_release_that_comes_late_does_not_end_the_owners_next_lease():
    locks = table()
    locks.handle(ask(ACQUIRE), 0)
    locks.handle(ask(RELEASE, token=101), MS)
    assert locks.handle(ask(ACQUIRE), 2 * MS).lock.token == 102
    assert locks.handle(ask(RELEASE, token=101), 3 * MS).outcome is LockOutcome.LOST
    assert locks.handle(ask(LOOK), 3 * MS).outcome is LockOutcome.HELD


@pytest.mark.parametrize(("lineage", "epoch"), [(3, 6), (2, 99), (0, 0)])
def test_a_client_with_an_older_configuration_is_always_refused(lineage: int, epoch: int):
    locks = table()
    locks.handle(ask(ACQUIRE, lineage=3, epoch=7), 0)
    older = {"lineage": lineage, "epoch": epoch}
    assert locks.handle(ask(RENEW, token=101, **older), MS).outcome is LockOutcome.STALE
    assert locks.handle(ask(ACQUIRE, **older), MS).outcome is LockOutcome.STALE
    assert locks.handle(ask(ACQUIRE, "n2", **older), 9_000 * MS).outcome is LockOutcome.STALE  # also when it is free
    # A release only gives something up.
    assert locks.handle(ask(RELEASE, token=101, **older), MS).outcome is LockOutcome.RELEASED


def test_a_newer_configuration_waits_for_the_lease_as_well_and_is_recorded_only_when_granted():
    locks = table()
    locks.handle(ask(ACQUIRE, lineage=3, epoch=7), 0)
    assert locks.handle(ask(ACQUIRE, "n2", lineage=4, epoch=1), MS).outcome is LockOutcome.HELD
    assert locks.handle(ask(RENEW, token=101, lineage=3, epoch=7), MS).outcome is LockOutcome.GRANTED
    taken = locks.handle(ask(ACQUIRE, "n2", lineage=4, epoch=1), 8_001 * MS)
    assert (taken.outcome, taken.lock.lineage, taken.lock.epoch) == (LockOutcome.GRANTED, 4, 1)


def test_after_a_restart_nothing_new_is_granted_until_every_lease_may_have_expired():
    stored = (
        Lock(name="web", owner="n1", token=90, lease_ms=8_000),
        Lock(name="db", owner="n2", token=91, lease_ms=20_000),
        Lock(name="free", owner="n2", token=80),
    )
    locks = table(*stored, now=50_000 * MS)
    free = LockRequest(lock="free", operation=ACQUIRE, owner="n1", ttl_ms=1_000)
    assert locks.handle(ask(ACQUIRE, "n2"), 57_999 * MS).outcome is LockOutcome.HELD
    assert locks.handle(ask(ACQUIRE, "n2"), 58_000 * MS).outcome is LockOutcome.SETTLING
    assert locks.handle(free, 69_999 * MS).outcome is LockOutcome.SETTLING
    assert locks.handle(ask(ACQUIRE, "n2"), 70_000 * MS).outcome is LockOutcome.GRANTED


def test_after_a_restart_the_owner_may_renew_at_once():
    locks = table(Lock(name="web", owner="n1", token=90, lease_ms=8_000), now=50_000 * MS)
    assert locks.handle(ask(RENEW, token=90), 51_000 * MS).outcome is LockOutcome.GRANTED
    assert locks.handle(ask(ACQUIRE, "n2"), 58_500 * MS).outcome is LockOutcome.HELD


def test_a_new_store_waits_although_it_knows_of_no_lease():
    locks = table(settle_ms=60_000)
    assert locks.handle(ask(LOOK), 59_999 * MS).outcome is LockOutcome.SETTLING
    assert locks.handle(ask(ACQUIRE), 59_999 * MS).outcome is LockOutcome.SETTLING
    assert locks.handle(ask(ACQUIRE), 60_000 * MS).outcome is LockOutcome.GRANTED


def test_in_doubt_the_recorded_owner_gets_more_time_only_for_the_token_that_it_still_has():
    """The disk is outdated. n2 may have held the lock since, and may hold it now."""
    locks = table(Lock(name="web", owner="n1", token=90, lease_ms=8_000), settle_ms=60_000)
    for request in (ask(ACQUIRE), ask(ACQUIRE, token=89), ask(ACQUIRE, "n2"), ask(ACQUIRE, "n2", token=90)):
        reply = locks.handle(request, 1_000 * MS)
        assert (reply.outcome, reply.wait_ms) == (LockOutcome.SETTLING, 59_000)
    assert locks.handle(ask(RENEW, token=90), 1_000 * MS).outcome is LockOutcome.GRANTED
    assert locks.handle(ask(ACQUIRE, token=90), 1_000 * MS).lock.token == 101
    assert locks.handle(ask(ACQUIRE, token=101), 9_000 * MS).outcome is LockOutcome.SETTLING  # that lease has expired
    assert locks.handle(ask(ACQUIRE, "n2"), 60_000 * MS).outcome is LockOutcome.GRANTED


def test_time_does_not_go_back():
    locks = table()
    locks.handle(ask(ACQUIRE), 10_000 * MS)
    assert locks.handle(ask(RENEW, token=101), 0).lock.expires_at == 18_000 * MS


def test_tokens_go_on_above_the_highest_on_the_disk():
    locks = table(Lock(name="db", owner="n2", token=500), now=0)
    assert locks.handle(ask(ACQUIRE), 0).lock.token == 501


def test_a_change_that_was_not_stored_is_undone_but_its_token_is_not_reused():
    locks = table()
    locks.handle(ask(ACQUIRE), 0)
    locks.undo(locks.take_changes())
    assert locks.handle(ask(LOOK), 0).outcome is LockOutcome.FREE
    assert locks.handle(ask(ACQUIRE, "n2"), 0).lock.token == 102


def test_the_number_of_locks_is_limited_and_a_query_takes_no_slot():
    locks = table(locks_max=1)
    assert locks.handle(LockRequest(lock="other", operation=LOOK, owner="n1"), 0).outcome is LockOutcome.FREE
    assert locks.handle(ask(ACQUIRE), 0).outcome is LockOutcome.GRANTED
    assert (
        locks.handle(LockRequest(lock="other", operation=ACQUIRE, owner="n1", ttl_ms=1), 0).outcome is LockOutcome.FULL
    )
    assert locks.handle(LockRequest(lock="other", operation=LOOK, owner="n1"), 0).outcome is LockOutcome.FREE
    assert len(locks) == 1
    assert locks.count_active_leases(0) == 1


def test_a_free_lock_makes_room_unless_its_record_may_still_refuse_somebody():
    stored = (
        Lock(name="clusters", owner="n1", token=90, epoch=1),
        Lock(name="held", owner="n1", token=91, lease_ms=8_000),
        Lock(name="free", owner="n1", token=92),
    )
    locks = table(*stored, locks_max=3)
    assert locks.handle(ask(ACQUIRE), 7_999 * MS).outcome is LockOutcome.SETTLING
    locks.handle(LockRequest(lock="held", operation=RENEW, owner="n1", ttl_ms=8_000, token=91), 7_999 * MS)
    locks.take_changes()
    assert locks.handle(ask(ACQUIRE), 8_000 * MS).lock.token == 101
    changed = locks.take_changes()
    assert sorted(lock.name for lock in changed) == ["free", "web"]
    assert (
        locks.handle(LockRequest(lock="db", operation=ACQUIRE, owner="n1", ttl_ms=1), 8_000 * MS).outcome
        is LockOutcome.FULL
    )
    locks.undo(changed)  # it did not get to the disk
    assert (locks.lock("free"), locks.lock("web").owner, len(locks)) == (stored[2], "", 3)
