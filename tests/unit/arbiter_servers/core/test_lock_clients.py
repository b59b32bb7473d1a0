"""Two clusters may use the same lock name and the same node names. A lease belongs to the client that acquired it."""

from __future__ import annotations

import pytest

from quorate.arbiter_servers.core.locks import Lock, LockOutcome, LockRequest, LockTable, ResetRequest
from quorate.model.arbiters import Operation
from quorate.model.ids import SECOND

TOKEN = 7


def table(client: str) -> LockTable:
    lock = Lock(name="x", client=client, owner="n1", token=TOKEN, lease_ms=100_000, lineage=1, epoch=1)
    return LockTable(locks=[lock], last_token=TOKEN, now=0)


def request(client: str, operation: Operation, token: int = 0) -> LockRequest:
    return LockRequest(
        lock="x", operation=operation, client=client, owner="n1", ttl_ms=8000, token=token, lineage=2, epoch=2
    )


@pytest.mark.parametrize("token", [0, TOKEN])
@pytest.mark.parametrize("operation", list(Operation))
def test_another_client_changes_nothing_even_with_the_fencing_token(operation, token):
    locks = table("db")
    assert locks.handle(request("web", operation, token), SECOND).outcome in (LockOutcome.HELD, LockOutcome.LOST)
    assert locks.reset(ResetRequest(lock="x", lineage=0), 99 * SECOND).outcome is LockOutcome.HELD
    assert locks.take_changes() == []


def test_the_same_client_acquires_again_and_another_one_after_the_expiry():
    locks = table("db")
    assert locks.handle(request("db", Operation.ACQUIRE), 0).outcome is LockOutcome.GRANTED
    assert locks.handle(request("web", Operation.ACQUIRE), 100 * SECOND).lock.client == "web"


@pytest.mark.parametrize("operation", [Operation.ACQUIRE, Operation.RENEW])
def test_a_lease_of_an_unknown_client_belongs_to_the_one_that_has_its_token(operation):
    locks = table("")
    assert locks.handle(request("web", operation), 0).outcome is not LockOutcome.GRANTED
    assert locks.handle(request("db", operation, TOKEN), 0).outcome is LockOutcome.GRANTED
    assert locks.lock("x").client == "db"
