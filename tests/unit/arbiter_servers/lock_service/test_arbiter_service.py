"""Tests of the lock service's queue.

Replies follow the write, a failed write grants nothing, and a disk failure stops the service.
"""

from __future__ import annotations

import asyncio
import shutil
import time
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import msgspec
import pytest

from quorate.arbiter_servers.core.locks import Lock, LockOutcome, LockRequest
from quorate.arbiter_servers.core.plain_locks import PlainOperation
from quorate.arbiter_servers.lock_service.config import ArbiterConfig, PlainConfig, TokenClient
from quorate.arbiter_servers.lock_service.service import LockService, LockServiceMetrics, ServiceUnavailable
from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore
from quorate.arbiter_servers.lock_service.store import Doubt, StoreContents, StoreError, WriteBatch
from quorate.model.arbiters import Operation
from tests.waiting import PATIENCE_SECONDS, until

CONFIGURATION = ArbiterConfig(clients=(TokenClient(name="n1", token_sha256="a" * 64),))


class FakeStore:
    def __init__(self, *, is_new: bool = False) -> None:
        self.batches: list[WriteBatch] = []
        self.error: StoreError | None = None
        self.is_new = is_new
        self.troubles: list[tuple[str, ...]] = []

    def load(self) -> StoreContents:
        return StoreContents(
            locks=(), plain_locks=(), last_token=10, doubt=Doubt.REPLACED if self.is_new else Doubt.NONE
        )

    def write(self, batch: WriteBatch) -> None:
        if self.error:
            raise self.error
        self.batches.append(batch)

    def confirm(self) -> None:
        pass

    def maintain(self) -> tuple[str, ...]:
        return self.troubles.pop(0) if self.troubles else ()

    def close(self) -> None:
        self.batches.append(WriteBatch(locks=(), plain_locks=(), last_token=0, is_settled=False))


def acquire(lock: str = "web", owner: str = "n1") -> LockRequest:
    return LockRequest(lock=lock, operation=Operation.ACQUIRE, owner=owner, ttl_ms=5_000)


def with_service(
    store: Any,
    work: Callable[[LockService], Coroutine[Any, Any, None]],
    *,
    configuration: ArbiterConfig = CONFIGURATION,
    **options: Any,
) -> None:
    async def all_of_it() -> None:
        service = LockService(store, configuration, LockServiceMetrics(), **options)
        running = asyncio.create_task(service.run())
        try:
            await work(service)
        finally:
            running.cancel()

    asyncio.run(all_of_it())


def test_concurrent_requests_are_written_in_one_batch():
    store = FakeStore()

    async def work(service: LockService) -> None:
        replies = await asyncio.gather(*(service.decide_request(acquire(f"lock-{number}")) for number in range(20)))
        assert {reply.outcome for reply in replies} == {LockOutcome.GRANTED}
        assert sorted(reply.lock.token for reply in replies) == list(range(11, 31))

    with_service(store, work)
    assert len(store.batches) == 1
    assert (len(store.batches[0].locks), store.batches[0].last_token) == (20, 30)


def test_only_one_of_two_concurrent_requests_is_granted():
    async def work(service: LockService) -> None:
        replies = await asyncio.gather(service.decide_request(acquire()), service.decide_request(acquire(owner="n2")))
        assert [reply.outcome for reply in replies] == [LockOutcome.GRANTED, LockOutcome.HELD]

    with_service(FakeStore(), work)


def test_a_request_without_changes_is_not_written():
    store = FakeStore()

    async def work(service: LockService) -> None:
        query = LockRequest(lock="web", operation=Operation.LOOK, owner="n1")
        assert (await service.decide_request(query)).outcome is LockOutcome.FREE

    with_service(store, work)
    assert store.batches == []


def test_a_full_disk_fails_one_request_but_not_the_next():
    store = FakeStore()

    async def work(service: LockService) -> None:
        store.error = StoreError("the disk is full", is_fatal=False)
        with pytest.raises(ServiceUnavailable, match="nothing was granted"):
            await service.decide_request(acquire())
        with pytest.raises(ServiceUnavailable):
            await service.decide_plain_request("default", PlainOperation.LOCK, "a")
        store.error = None
        # The failed request's token is not reused.
        assert (await service.decide_request(acquire(owner="n2"))).lock.token == 12
        assert (await service.decide_plain_request("default", PlainOperation.LOCK, "b")).text == "ok"
        assert not service.fatal_error.done()

    with_service(store, work)


def test_a_failed_fsync_stops_the_service():
    store = FakeStore()

    async def work(service: LockService) -> None:
        store.error = StoreError("fsync failed", is_fatal=True)
        with pytest.raises(ServiceUnavailable):
            await service.decide_request(acquire())
        assert await asyncio.wait_for(service.fatal_error, PATIENCE_SECONDS) is store.error
        with pytest.raises(ServiceUnavailable, match="fsync failed"):
            await service.decide_request(acquire())

    with_service(store, work)


def test_a_new_store_grants_nothing_until_the_longest_lease_may_have_run_out():
    store = FakeStore(is_new=True)
    clock = [0]

    async def work(service: LockService) -> None:
        assert (await service.decide_request(acquire())).outcome is LockOutcome.SETTLING
        clock[0] = 60_000_000_000
        assert (await service.decide_request(acquire())).outcome is LockOutcome.GRANTED
        assert (await service.decide_request(acquire("db"))).outcome is LockOutcome.GRANTED

    with_service(store, work, now=lambda: clock[0])
    assert [batch.is_settled for batch in store.batches] == [True, False]


def test_a_new_store_also_awaits_the_longest_lease_that_a_plain_client_can_request():
    clock = [0]

    async def work(service: LockService) -> None:
        for seconds, is_granted in ((30, False), (60, True)):
            clock[0] = seconds * 1_000_000_000
            answer = await service.decide_plain_request("default", PlainOperation.LOCK, "a")
            assert (answer.text == "ok") == is_granted

    with_service(FakeStore(is_new=True), work, configuration=ArbiterConfig(plain=PlainConfig()), now=lambda: clock[0])


def test_written_locks_are_loaded_again(tmp_path: Path):
    lock = Lock(name="web", owner="n1", token=77, lease_ms=8_000, epoch=3, lineage=2)
    store = SqliteStore(tmp_path, is_first_use=True)
    token = store.load().last_token
    assert token > 1_600_000_000_000  # tokens start at the wall clock in ms, so they do not go back if the file is lost
    store.write(
        WriteBatch(
            locks=[lock],
            plain_locks=[Lock(name="web", owner="a", token=5, lease_ms=9)],
            last_token=token + 9,
            is_settled=False,
        )
    )
    store.close()
    again = SqliteStore(tmp_path)
    loaded = again.load()
    assert loaded.locks == (lock,)
    assert [(plain_lock.owner, plain_lock.lease_ms) for plain_lock in loaded.plain_locks] == [("a", 9)]
    assert loaded.last_token >= token + 9
    again.close()


def test_an_evicted_lock_is_also_deleted_from_the_disk(tmp_path: Path):
    async def work(service: LockService) -> None:
        for name in ("first", "second"):
            granted = (await service.decide_request(acquire(name))).lock
            await service.decide_request(
                msgspec.structs.replace(acquire(name), operation=Operation.RELEASE, token=granted.token)
            )
        assert (await service.decide_request(acquire("third"))).outcome is LockOutcome.GRANTED
        assert (await service.decide_plain_request("plain", PlainOperation.LOCK, "a")).text == "ok"
        await service.close()

    SqliteStore(tmp_path, is_first_use=True).close()
    few = msgspec.structs.replace(CONFIGURATION, locks_max=1)
    with_service(SqliteStore(tmp_path, run_directory=tmp_path), work, configuration=few)
    store = SqliteStore(tmp_path)
    loaded = store.load()
    store.close()
    assert [lock.name for lock in (*loaded.locks, *loaded.plain_locks)] == ["third", "plain"]


def run_of(state: Path, run: Path | None, *, settled: bool = True, copy_to: Path | None = None) -> StoreContents:
    """Return what a service loads at startup.

    It then writes twice, and in between the directory is copied to `copy_to`, if given.
    """
    store = SqliteStore(state, run_directory=run)
    loaded = store.load()
    for number in range(2):
        lock = Lock(name="x", owner="n1", token=loaded.last_token + 1 + number, lease_ms=9)
        store.write(WriteBatch(locks=[lock], plain_locks=[], last_token=lock.token, is_settled=settled))
        if copy_to is not None and not number:
            shutil.copytree(state, copy_to)
    store.close()
    return loaded


def test_a_file_made_in_place_of_a_lost_one_stays_new_until_it_has_settled(tmp_path: Path):
    for settled, is_new in ((False, True), (True, True), (False, False)):
        assert run_of(tmp_path, tmp_path, settled=settled).is_unsettled is is_new


def test_a_copy_made_while_the_service_ran_counts_as_new_and_its_tokens_go_on(tmp_path: Path):
    state, run, copy = tmp_path / "state", tmp_path / "run", tmp_path / "copy"
    run.mkdir()
    SqliteStore(state, is_first_use=True).close()
    first = run_of(state, run, copy_to=copy)
    assert not first.is_unsettled
    shutil.rmtree(state)
    copy.rename(state)
    # Tokens go on from the clock in milliseconds. On a disk in memory, the two writes can be faster than that clock.
    until(lambda: time.time_ns() // 1_000_000 > first.last_token + 2)
    loaded = run_of(state, run, settled=False)
    assert loaded.is_unsettled and loaded.last_token > first.last_token + 2
    assert run_of(state, run).is_unsettled  # it had not settled
    assert not run_of(state, run).is_unsettled


def test_an_unacknowledged_write_does_no_harm(tmp_path: Path):
    """The service was killed after the batch reached the disk but before the mark did."""
    run_of(tmp_path, tmp_path)
    store = SqliteStore(tmp_path, run_directory=tmp_path)
    mark = (tmp_path / "store-mark").read_bytes()
    store.write(WriteBatch(locks=[], plain_locks=[], last_token=1, is_settled=True))
    store.close()
    assert (tmp_path / "store-mark").read_bytes() != mark
    (tmp_path / "store-mark").write_bytes(mark)
    assert not run_of(tmp_path, tmp_path).is_unsettled


def test_after_a_boot_and_without_a_directory_for_the_mark_every_file_counts_as_new(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    state, run = tmp_path / "state", tmp_path / "run"
    run.mkdir()
    SqliteStore(state, is_first_use=True).close()
    shutil.copytree(state, tmp_path / "unused")
    assert not run_of(state, run).is_unsettled
    (run / "store-mark").unlink()
    assert run_of(state, run).is_unsettled
    assert run_of(state, None).is_unsettled
    assert run_of(state, None).is_unsettled
    monkeypatch.setenv("QUORATE_BOOT_ID", "the next")
    (run / "store-mark").unlink()
    assert run_of(tmp_path / "unused", run).is_unsettled  # other stores may have been used since it was created


def test_only_one_process_may_open_the_store(tmp_path: Path):
    store = SqliteStore(tmp_path)
    with pytest.raises(StoreError, match="another process uses it") as caught:
        SqliteStore(tmp_path)
    assert caught.value.is_fatal
    store.close()


def test_a_store_warning_is_logged_when_it_first_appears(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("quorate.arbiter_servers.lock_service.service.MAINTENANCE_SECONDS", 0)
    store = FakeStore()
    store.troubles = [(), ("full",), ("full", "slow"), (), ("full",)]
    warnings: list[str] = []

    async def work(service: LockService) -> None:
        has_warned_thrice = asyncio.Event()

        def warn(warning: str) -> None:
            warnings.append(warning)
            if len(warnings) == 3:
                has_warned_thrice.set()

        tending = asyncio.create_task(service.maintain_store(warn))
        await asyncio.wait_for(has_warned_thrice.wait(), PATIENCE_SECONDS)
        tending.cancel()

    with_service(store, work)
    assert warnings == ["full", "slow", "full"]
