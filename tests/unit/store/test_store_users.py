"""Tests that the store's sockets apply the authorization table, and that no user can take what root or another user
needs.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from quorate.host.sockets.admission import ConnectionQuota
from quorate.host.sockets.listening import bound
from quorate.model.access import table as access
from quorate.model.access.rules import Limit, Role
from quorate.model.messages import protocol
from quorate.model.store import entries, requests
from quorate.model.store.entries import Delete, Put, RestorePart, Transaction
from quorate.store import acls
from quorate.store.core import clients
from quorate.store.etcd import entrance

from .store_users_helpers import ANNA, BERT, OUTSIDER, Rig, put

LIMITS = access.STORE.limits
EXAMPLES = (
    requests.StoreStateRequest(),
    requests.ReadRequest(b"/k"),
    requests.TransactionRequest(Transaction(then=(Delete(b"/k"),))),
    requests.RestoreRequest(RestorePart(1, (), 0, True)),
    requests.WatchRequest(b"/k"),
    requests.CancelWatchRequest(1),
    requests.GrantLeaseRequest(5_000),
    requests.RenewLeaseRequest(1),
    requests.RevokeLeaseRequest(1),
    requests.ListClaimsRequest(),
    requests.ClaimRequest("other"),
    requests.ReleaseClaimRequest("backup"),
    requests.LeaveStoreRequest(),
    requests.AcceptLossRequest("n2"),
)


@pytest.fixture
def rig(monkeypatch: pytest.MonkeyPatch) -> Rig:
    return Rig(monkeypatch)


@pytest.mark.parametrize(
    ("uid", "role", "code"),
    [(ANNA, Role.RESTRICTED, "not-permitted"), (ANNA, None, "acls-unknown"), (OUTSIDER, Role.MEMBER, "not-permitted")],
)
def test_a_user_without_rights_gets_nothing(rig: Rig, uid: int, role: Role | None, code: str) -> None:
    assert {type(request).__name__ for request in EXAMPLES} == set(access.STORE.requests)

    async def test() -> None:
        rig.role = role
        root, user = await rig.connect(0), await rig.connect(uid)
        assert (await root.ask(requests.ClaimRequest("backup"))).is_held_by_requester
        await root.ask(requests.TransactionRequest(Transaction(then=(Put(b"/k", b"secret"),))))
        before = dict(rig.store.node.log.table.rows)
        for request in EXAMPLES:
            assert (await user.ask(request, uid=0)).code == code, request
        assert rig.store.node.log.table.rows == before and len(before) == 2

    rig.run(test)


def test_a_member_who_becomes_restricted_keeps_only_the_claim_of_a_running_command(rig: Rig) -> None:
    async def test() -> None:
        anna, bert, watcher = await rig.connect(ANNA), await rig.connect(BERT), await rig.connect(ANNA)
        assert (await anna.ask(requests.AcceptLossRequest("n2"))).code == "not-root"
        assert (await anna.ask(requests.ClaimRequest("job", 0, "holder"))).is_held_by_requester
        assert await watcher.ask(requests.WatchRequest(b"/k")) == requests.WatchStarted()
        rig.role = Role.RESTRICTED
        await rig.store.programs.end_forbidden_watches()
        assert (await watcher.answer()).code == "not-permitted"
        assert (await bert.ask(requests.ReleaseClaimRequest("job", "holder"))).code == "not-permitted"
        assert (await anna.ask(requests.ClaimRequest("job", 0, "holder"))).is_held_by_requester
        assert (await anna.ask(requests.ReleaseClaimRequest("job", "holder"))).node == ""
        assert (await anna.ask(requests.ClaimRequest("job", 0, "holder"))).code == "not-permitted"

    rig.run(test)


@pytest.mark.parametrize("is_etcd", [False, True])
@pytest.mark.parametrize(
    ("what", "make"),
    [
        (access.LEASES, lambda _: requests.GrantLeaseRequest(9_000_000)),
        (access.WATCHES, lambda _: requests.WatchRequest(b"/none")),
        (access.CHANGES, put),
    ],
)
def test_each_user_has_a_share_and_root_has_the_rest(
    rig: Rig, what: str, make: Callable[[int], Any], is_etcd: bool
) -> None:
    async def test() -> None:
        limit, counts = LIMITS[what], []
        for uid in (ANNA, BERT, 0):
            client = await rig.connect(OUTSIDER if is_etcd else uid, is_etcd=is_etcd)
            counts.append(await client.count_granted(make, uid=uid if is_etcd else 0))
        assert counts == [limit.each, limit.others - limit.each, limit.root - limit.others]

    rig.run(test)


def test_claims_are_limited_and_their_renewals_are_not(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(LIMITS, access.CLAIMS, Limit(root=10, each=3, others=5))

    async def test() -> None:
        anna, bert, root = await rig.connect(ANNA), await rig.connect(BERT), await rig.connect(0)
        assert await anna.count_granted(lambda number: requests.ClaimRequest(f"a{number}")) == 3
        assert await bert.count_granted(lambda number: requests.ClaimRequest(f"b{number}")) == 2
        assert (await root.ask(requests.ClaimRequest("root"))).is_held_by_requester
        for _ in range(2 * LIMITS[access.CHANGES].each):
            assert (await anna.ask(requests.ClaimRequest("a0"))).is_held_by_requester

    rig.run(test)


def test_a_user_who_fills_the_store_leaves_room_for_claims_of_root(rig: Rig) -> None:
    async def test() -> None:
        anna, root = await rig.connect(ANNA), await rig.connect(0)
        for step, size in enumerate((50_000, 1_000, 0)):
            await anna.count_granted(lambda number: put(1_000 * step + number, size=size), rig.wait)  # noqa: B023
        assert rig.store.node.log.table.size > LIMITS[access.BYTES].others - 100
        assert (await root.ask(requests.ClaimRequest("backup"))).is_held_by_requester

    rig.run(test)


def test_the_limits_of_root_are_those_of_the_store() -> None:
    whole = (
        entries.LEASES_MAX,
        entries.KEYS_MAX,
        entries.BYTES_MAX,
        clients.CHANGES_PER_SECOND_MAX,
        clients.PENDING_CHANGES_MAX,
    )
    assert (
        tuple(
            LIMITS[what].root
            for what in (access.LEASES, access.KEYS, access.BYTES, access.CHANGES, access.OPEN_CHANGES)
        )
        == whole
    )
    assert all(limit.each <= limit.others < limit.root for what, limit in LIMITS.items() if what != access.CONNECTIONS)


def test_silent_connections_keep_nobody_else_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(LIMITS, access.CONNECTIONS, Limit(root=2, each=4, others=4))
    rig = Rig(monkeypatch)

    async def test() -> None:
        crowd = [await rig.connect(ANNA) for _ in range(5)]
        assert (await crowd[-1].ask(requests.ListClaimsRequest())).code == "many-programs"
        for uid in (0, BERT):
            assert await (await rig.connect(uid)).ask(requests.ListClaimsRequest()) == requests.ClaimList(())
        assert await crowd[3].reader.read() == b""

    rig.run(test)


def test_many_users_together_take_nothing_from_root() -> None:
    quota: ConnectionQuota[int] = ConnectionQuota(Limit(root=2, each=2, others=3))
    assert [quota.add(number, uid) for number, uid in enumerate((0, 1, 2, 3, 4, 0, 0))] == [
        None,
        None,
        None,
        None,
        4,
        None,
        6,
    ]


@pytest.mark.parametrize(
    "crowd", [(ANNA, ANNA, ANNA), (100_001, 100_002, 100_003)], ids=["one user", "subordinate uids"]
)
def test_the_gateway_counts_silent_connections_by_user(monkeypatch: pytest.MonkeyPatch, crowd: tuple[int, ...]) -> None:
    uids = iter((0, *crowd, BERT, 0))
    monkeypatch.setattr(entrance, "_CONNECTION_LIMIT", Limit(root=2, each=2, others=2))
    monkeypatch.setattr(entrance, "socket_owner", lambda *_: next(uids))
    with entrance.PerUserListener(bound("127.0.0.1", 0), {ANNA, BERT}) as listener:
        listener.setblocking(True)
        pairs = [(socket.create_connection(listener.getsockname()), listener.accept()[0]) for _ in range(6)]
        is_open = []
        for client, served in pairs:
            with client, served:
                is_open.append(not _is_shut(served))
    assert is_open == [True, True, False, False, True, True]


def _is_shut(connection: socket.socket) -> bool:
    try:
        return connection.recv(1, socket.MSG_DONTWAIT) == b""
    except BlockingIOError:
        return False


def test_the_last_answer_of_the_manager_holds_while_there_is_none(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    exit_codes: list[int] = []

    async def ask(path: Path, request: protocol.Request) -> protocol.Reply:
        if not exit_codes:
            raise ConnectionRefusedError
        return protocol.Reply(serial=1, rc=exit_codes.pop())

    monkeypatch.setattr(acls.manager_client, "ask_async", ask)
    monkeypatch.setattr("quorate.host.linux.accounts.name_of", lambda uid: "hacluster" if uid == BERT else "anna")

    async def test() -> None:
        start = partial(acls.AclState, tmp_path / "manager.sock", tmp_path)
        state = start()
        assert [await state.role_of_member(uid) for uid in (ANNA, BERT)] == [None, Role.MEMBER]
        for exit_code, role in ((102, None), (0, Role.MEMBER), (102, Role.MEMBER), (4, Role.RESTRICTED)):
            exit_codes.append(exit_code)
            assert await state.role_of_member(ANNA) is role
            assert await start().role_of_member(ANNA) is role  # a new process of the store, without a manager
        assert await state.role_of_member(BERT) is Role.MEMBER

    asyncio.run(test())
