"""After a boot, the lock service waits for the leases that it has granted, and not for the longest that it allows."""

import asyncio
import shutil
import sqlite3
from contextlib import closing

import pytest

from quorate.arbiter_servers.core.locks import LockOutcome, LockRequest
from quorate.arbiter_servers.core.plain_locks import PlainOperation
from quorate.arbiter_servers.lock_service.config import ArbiterConfig, PlainConfig
from quorate.arbiter_servers.lock_service.service import LockService, LockServiceMetrics
from quorate.arbiter_servers.lock_service.sqlite_store import FILE_NAME, SqliteStore
from quorate.model.arbiters import Operation
from quorate.model.ids import SECOND


class Machine:
    def __init__(self, directory):
        self.run, self.state, self.backup = directory, directory / "state", directory / "backup"
        SqliteStore(self.state, is_first_use=True).close()
        self.ask(Operation.LOOK)

    def ask(self, operation, *, owner="n1", lease_s=8, token=0, at_s=0):
        """Start the service, send it one request `at_s` later, and stop it."""

        async def serve():
            now = 0
            store = SqliteStore(self.state, run_directory=self.run)
            configuration = ArbiterConfig(clients=(), plain=PlainConfig(lease_ms=20_000))
            service = LockService(store, configuration, LockServiceMetrics(), now=lambda: now)
            running, now = asyncio.create_task(service.run()), at_s * SECOND
            request = LockRequest(lock="web", operation=operation, owner=owner, ttl_ms=lease_s * 1000, token=token)
            if isinstance(operation, PlainOperation):
                reply = await service.decide_plain_request("web", operation, owner, request.ttl_ms)
            else:
                reply = await service.decide_request(request)
            running.cancel()
            await service.close()
            return reply

        return asyncio.run(serve())

    def grant(self, **request):
        reply = self.ask(Operation.ACQUIRE, **request)
        assert reply.outcome is LockOutcome.GRANTED
        return reply.lock.token

    def check_wait(self, seconds, lease_s=8):
        early = self.ask(Operation.ACQUIRE, owner="n2", lease_s=lease_s, at_s=seconds - 1)
        assert (early.outcome, early.wait_ms) == (LockOutcome.SETTLING, 1000)
        self.grant(owner="n2", lease_s=lease_s, at_s=seconds)

    def boot(self):
        (self.run / "store-mark").unlink()

    def grant_and_restore(self, **request):
        shutil.copytree(self.state, self.backup)
        self.grant(**request)
        shutil.rmtree(self.state)
        self.backup.rename(self.state)


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


@pytest.mark.parametrize("lease_s", [3, 8, 30])
def test_a_rival_waits_for_the_granted_lease(machine, lease_s):
    machine.grant(lease_s=lease_s)
    machine.boot()
    machine.check_wait(lease_s, lease_s=2)


def test_a_service_that_never_granted_anything_waits_for_the_default_lease(machine):
    machine.boot()
    machine.check_wait(8)


def test_the_holder_goes_on_at_once_but_only_with_its_token(machine):
    token = machine.grant()
    machine.boot()
    assert machine.ask(Operation.ACQUIRE).outcome is LockOutcome.SETTLING
    assert machine.ask(Operation.RENEW, token=token).outcome is LockOutcome.GRANTED


def test_a_restored_machine_waits_for_a_lease_that_was_released_in_its_backup(machine):
    machine.ask(Operation.RELEASE, token=machine.grant(lease_s=30))
    machine.grant_and_restore(lease_s=30)
    machine.boot()
    machine.check_wait(30)


def test_a_restored_machine_waits_for_a_lease_that_was_raised_after_its_backup(machine):
    machine.grant()
    machine.grant_and_restore(lease_s=30)
    machine.boot()
    machine.check_wait(30, lease_s=30)


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_rival_waits_for_a_long_plain_lease(machine, is_restored):
    machine.ask(PlainOperation.LOCK, lease_s=40)
    machine.ask(PlainOperation.UNLOCK)
    shutil.copytree(machine.state, machine.backup)
    assert machine.ask(PlainOperation.LOCK, lease_s=40).status == 200
    if is_restored:
        machine.state = machine.backup
    machine.boot()
    assert [machine.ask(PlainOperation.LOCK, owner="n2", at_s=at_s).status for at_s in (39, 40)] == [403, 200]


def test_the_configured_plain_lease_delays_no_vote(machine):
    machine.ask(PlainOperation.LOCK)
    machine.boot()
    machine.check_wait(8)


def test_a_boot_does_not_shorten_the_wait_for_a_restore_that_was_noticed(machine):
    machine.grant_and_restore(lease_s=60)
    machine.ask(Operation.LOOK, at_s=59)
    machine.boot()
    machine.check_wait(60)


def test_a_query_is_enough_to_record_that_a_lost_store_has_settled(machine):
    shutil.rmtree(machine.state)
    machine.ask(Operation.LOOK, at_s=60)
    machine.boot()
    machine.check_wait(8)


def test_a_lease_that_an_earlier_release_granted_is_waited_for(machine):
    machine.grant(lease_s=30)
    with closing(sqlite3.connect(machine.state / FILE_NAME, isolation_level=None)) as connection:
        connection.execute("DELETE FROM counter WHERE name = 'longest_lease_ms'")
    machine.boot()
    machine.check_wait(30)
