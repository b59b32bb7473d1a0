"""Tests of which user and groups a request carries, and which clients wait for the name lookup."""

from __future__ import annotations

import grp
import os
import threading
from pathlib import Path

import pytest

from quorate.host import clock
from quorate.host.linux import accounts
from quorate.host.sockets import ipc
from quorate.model.ids import SECOND as SECONDS
from quorate.model.messages import protocol
from tests.unit.host.sockets.ipc_helpers import House, asked, inside
from tests.waiting import PATIENCE_SECONDS, async_until

NOBODYS = 4_200_000_000  # a GID without a group
FIRST, SECOND = sorted(grp.getgrall(), key=lambda each: each.gr_gid)[:2]


def groups(path: Path, request: protocol.Request) -> tuple[str, ...]:
    """Return the groups that the manager receives with the request."""
    requests = []

    async def test(house: House) -> None:
        house.client().ask(request)
        await async_until(lambda: bool(asked(house)))
        requests.extend(asked(house))

    inside(test, path)
    return requests[0].groups


def stranger(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make every client appear as a user other than the manager's, in FIRST, SECOND and a group without a name."""
    monkeypatch.setattr(ipc, "peer_of", lambda connection: (os.getpid(), 4_711, FIRST.gr_gid))
    monkeypatch.setattr(ipc, "is_in_group", lambda *_: True)
    monkeypatch.setattr(ipc, "peer_groups", lambda connection: (SECOND.gr_gid, NOBODYS))


def test_a_users_supplementary_groups_count(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stranger(monkeypatch)
    query = protocol.CibQuery(serial=1, user="eve", groups=("operators",))  # the claimed groups are ignored
    assert groups(tmp_path, query) == (FIRST.gr_name, SECOND.gr_name)


def test_root_may_name_the_groups_of_the_user_it_acts_for(tmp_path: Path) -> None:
    assert groups(tmp_path, protocol.CibQuery(serial=1, user="eve", groups=("operators",))) == ("operators",)
    assert (
        groups(tmp_path, protocol.CibQuery(serial=1, user="eve")) == groups(tmp_path, protocol.CibQuery(serial=1)) == ()
    )


def test_a_directory_service_that_hangs_holds_up_nobody_else(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    is_asked, is_back = threading.Event(), threading.Event()

    def slow(id: int) -> grp.struct_group:
        is_asked.set()
        assert is_back.wait(PATIENCE_SECONDS)
        return FIRST

    async def test(house: House) -> None:
        with monkeypatch.context() as other:
            stranger(other)
            other.setattr(grp, "getgrgid", slow)
            for _ in range(2):
                house.client().ask(protocol.CibQuery(serial=1))
            await async_until(lambda: len(house.server._clients) == 2 and is_asked.is_set())
            gone = house.clients.pop()
            house.server.drop_stuck_clients(clock.now() + 20 * SECONDS)
        house.client().ask(protocol.CibQuery(serial=2))
        await async_until(lambda: bool(asked(house)))
        assert [event.request.serial for event in asked(house)] == [2]
        gone.socket.close()
        is_back.set()
        await async_until(lambda: len(asked(house)) == 3)
        assert {event.user for event in asked(house)[1:]} == {"4711"}
        assert len([thread for thread in threading.enumerate() if thread.name == "names"]) <= 1

    inside(test, tmp_path)


def test_a_client_is_disconnected_if_its_lookup_times_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stranger(monkeypatch)
    monkeypatch.setattr(ipc.CallerCache, "_look_up", lambda *_: None)  # the lookup never completes

    async def test(house: House) -> None:
        client = house.client()
        client.ask(protocol.CibQuery(serial=1))
        await async_until(lambda: bool(house.server._clients))
        house.server.drop_stuck_clients(clock.now() + 31 * SECONDS)
        assert await client.is_cut() and not asked(house)
        assert "the lookup of its user and group names timed out" in house.log.read_text()

    inside(test, tmp_path)


def test_the_uid_of_a_deleted_user_loses_its_rights(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    stranger(monkeypatch)
    names: list[str | type[Exception]] = ["maria", accounts.DirectoryUnavailable, "rita", accounts.NoSuchUser]

    def name_of(uid: int) -> str:
        result = names.pop(0)
        if isinstance(result, str):
            return result
        raise result

    monkeypatch.setattr(accounts, "name_of", name_of)
    monkeypatch.setattr(ipc, "CACHE_TTL_NS", 0)

    async def test(house: House) -> None:
        for count in range(1, 5):
            house.client().ask(protocol.CibQuery(serial=count))
            await async_until(lambda count=count: len(asked(house)) == count)  # type: ignore[misc]
        assert [event.user for event in asked(house)] == ["maria", "maria", "rita", "4711"]

    inside(test, tmp_path)
