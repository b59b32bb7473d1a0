"""Tests for the replies of the plain lock interface, as scripts expect them (scenario S5)."""

from __future__ import annotations

import pytest

from quorate.arbiter_servers.core.locks import Lock, LockTable
from quorate.arbiter_servers.core.plain_locks import LEASE_MS_DEFAULT, PlainOperation, handle_plain

MS = 1_000_000


class Script:
    """Two clients, a and b, that send requests at given times in milliseconds."""

    def __init__(self, *locks: Lock, settle_ms: int = 0) -> None:
        self.table = LockTable(locks=locks, last_token=0, now=0, settle_ms=settle_ms)

    def __call__(self, client: str, wish: str, at_ms: int) -> tuple[int, str]:
        word = handle_plain(self.table, "default", PlainOperation(wish), client, LEASE_MS_DEFAULT, at_ms * MS)
        return word.status, word.text


def test_the_lease_is_eight_seconds():
    assert LEASE_MS_DEFAULT == 8_000


def test_a_day_of_two_clients():
    script = Script()
    assert script("a", "lock", 0) == (200, "ok")
    assert script("a", "lock", 1_000) == (200, "ok,update")
    assert script("b", "lock", 1_001) == (403, "lock is hold by other")
    assert script("b", "updatelock", 1_002) == (403, "lock is hold by other")
    assert script("b", "unlock", 1_003) == (403, "lock is hold by other")
    assert script("a", "updatelock", 5_000) == (200, "ok,update")
    assert script("b", "lock", 12_999) == (403, "lock is hold by other")
    assert script("b", "lock", 13_000) == (200, "ok,grab lock")
    assert script("a", "updatelock", 13_001) == (403, "lock is hold by other")
    assert script("b", "unlock", 14_000) == (200, "ok,unlock")
    assert script("a", "lock", 14_001) == (200, "ok")


def test_unlocking_a_free_lock_is_fine_and_updating_it_is_not():
    script = Script()
    assert script("a", "unlock", 0)[0] == 200
    assert script("a", "updatelock", 0) == (403, "lock is not held")


def test_the_holder_may_come_back_late_as_long_as_nobody_has_taken_it():
    script = Script()
    script("a", "lock", 0)
    assert script("a", "updatelock", 20_000) == (200, "ok,update")
    assert script("b", "lock", 21_000) == (403, "lock is hold by other")


def test_after_a_restart_the_other_waits_and_the_holder_continues():
    script = Script(Lock(name="default", owner="a", token=1, lease_ms=8_000))
    assert script("b", "lock", 7_999) == (403, "lock is hold by other")
    assert script("a", "updatelock", 7_999) == (200, "ok,update")
    assert script("b", "lock", 8_500) == (403, "lock is hold by other")
    assert script("b", "lock", 15_999) == (200, "ok,grab lock")


@pytest.mark.parametrize(("at_ms", "status"), [(7_999, 403), (8_000, 200)])
def test_a_store_that_may_have_forgotten_waits_too(at_ms: int, status: int):
    assert Script(settle_ms=8_000)("a", "lock", at_ms)[0] == status


def test_an_old_state_gives_its_owner_nothing():
    script = Script(Lock(name="default", owner="a", token=1, lease_ms=8_000), settle_ms=8_000)
    assert script("a", "updatelock", 100) == (403, "lock is hold by other")
    assert script("a", "lock", 7_999) == (403, "lock is hold by other")
    assert script("a", "updatelock", 8_000) == (200, "ok,update")


def test_for_another_name_a_free_lock_is_forgotten_and_a_held_one_is_not():
    table = LockTable(locks=(), last_token=0, now=0, locks_max=1)

    def says(name: str, wish: str) -> str:
        return handle_plain(table, name, PlainOperation(wish), "a", 8_000, 0).text

    assert [says("first", "lock"), says("second", "lock")] == ["ok", "no room for another lock"]
    assert [says("second", "updatelock"), says("second", "unlock")] == ["lock is not held", "ok,unlock"]
    assert [says("first", "unlock"), says("second", "lock")] == ["ok,unlock", "ok"]


def test_a_restored_service_waits_for_the_lease_that_is_asked_for() -> None:
    """A rival may hold such a lease, which the restored table does not show."""
    table = LockTable(locks=(), last_token=0, now=0, settle_ms=LEASE_MS_DEFAULT)
    answers = [handle_plain(table, "a", PlainOperation.LOCK, "n1", 30_000, at_ms * MS) for at_ms in (29_999, 30_000)]
    assert [answer.status for answer in answers] == [403, 200]
