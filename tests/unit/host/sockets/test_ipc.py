"""Tests of the manager's socket: access control, limits and slow readers."""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from pathlib import Path

import pytest

from quorate.base import frames
from quorate.core import events
from quorate.host import clock
from quorate.host.sockets import credentials, ipc
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from tests import hostile
from tests.waiting import async_until

from .ipc_helpers import Client, House, asked, inside


def test_a_request_becomes_an_event_and_its_answer_comes_back(tmp_path: Path) -> None:
    async def test(house: House) -> None:
        client = house.client()
        client.ask(protocol.Fate(serial=3, request="r"))
        await async_until(lambda: bool(asked(house)))
        (event,) = asked(house)
        assert (event.uid, event.request) == (os.geteuid(), protocol.Fate(serial=3, request="r"))
        house.server.send_answer(event.client, protocol.Reply(serial=3, data={"known": False}))
        assert await client.answer() == protocol.Reply(serial=3, data={"known": False})
        client.socket.close()
        await async_until(lambda: events.ClientGone(client=event.client) in house.events)
        house.server.send_answer(event.client, protocol.Reply(serial=4))  # the client is gone, so nothing happens

    inside(test, tmp_path)


def test_a_proxy_run_by_root_names_the_user(tmp_path: Path) -> None:
    async def test(house: House) -> None:
        client = house.client()
        client.ask(protocol.StatusQuery(serial=1, user="alice"))
        await async_until(lambda: bool(asked(house)))
        assert asked(house)[0].user == "alice"

    inside(test, tmp_path)


def test_unauthorized_users_get_one_clear_reply_and_are_disconnected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test(house: House) -> None:
        monkeypatch.setattr(ipc, "peer_of", lambda connection: (1, 4242, 4242))
        client = house.client()
        client.ask(protocol.StatusQuery(serial=1, user="root"))
        answer = await client.answer()
        assert isinstance(answer, protocol.Reply) and answer.rc == 4 and "haclient" in answer.message
        assert await client.is_cut()
        assert asked(house) == []
        assert "user 4242 was refused" in house.log.read_text()

    inside(test, tmp_path)


def test_members_of_the_group_may_ask_under_their_own_name_only(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test(house: House) -> None:
        house.server._client_group_watcher.gid = 999
        monkeypatch.setattr(ipc, "peer_of", lambda connection: (1, 4242, 999))
        client = house.client()
        client.ask(protocol.StatusQuery(serial=1, user="root"))
        await async_until(lambda: bool(asked(house)))
        assert (asked(house)[0].uid, asked(house)[0].user) == (4242, "4242")

    inside(test, tmp_path)


def test_members_of_a_group_that_is_made_later_may_ask_without_a_restart(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    groups = tmp_path / "group"
    groups.write_text("root:x:0:\n")
    monkeypatch.setattr(credentials, "GROUP_FILE", groups)
    monkeypatch.setattr(ipc, "group_id", lambda name: None)

    async def test(house: House) -> None:
        monkeypatch.setattr(ipc, "peer_of", lambda connection: (1, 4242, 4711))
        house.server.drop_stuck_clients(0)
        assert isinstance(refused := await house.client().answer(), protocol.Reply) and refused.rc == 4
        groups.write_text("root:x:0:\nhaclient:x:4711:olga\n")
        os.utime(groups, (1, 1))
        house.server.drop_stuck_clients(0)
        house.client().ask(protocol.StatusQuery(serial=1))
        await async_until(lambda: bool(asked(house)))
        if os.geteuid() == 0:
            assert (house.path.stat().st_gid, house.path.stat().st_mode & 0o777) == (4711, 0o660)

    inside(test, tmp_path)


QUERY = protocol.encode(protocol.CibQuery(serial=1))


@pytest.mark.parametrize(
    "garbage",
    [
        b"\xff\xff\xff\xff",
        frames.frame(b"\xc1nonsense"),
        frames.frame(b"\x81\xa4type\xa1x"),
        frames.frame(hostile.deep(QUERY)),
        frames.frame(hostile.no_text(QUERY, "xpath")),
    ],
)
def test_garbage_gets_a_reply_that_says_so(tmp_path: Path, garbage: bytes) -> None:
    async def test(house: House) -> None:
        client = house.client()
        client.socket.send(garbage)
        answer = await client.answer()
        assert isinstance(answer, protocol.Reply) and answer.rc == 64
        assert await client.is_cut()

    inside(test, tmp_path)


def test_a_client_with_many_open_requests_is_not_read_until_some_are_answered(tmp_path: Path) -> None:
    async def test(house: House) -> None:
        client = house.client()
        for serial in range(64):
            client.ask(protocol.Fate(serial=serial, request="r"))
        await async_until(lambda: len(asked(house)) == 64)
        client.ask(protocol.Fate(serial=64, request="r"))
        house.client().ask(protocol.Fate(serial=1000, request="r"))  # sent later, so the server had time for both
        await async_until(lambda: len(asked(house)) > 64)
        assert [event.request.serial for event in asked(house)[64:]] == [1000]
        for event in asked(house):
            house.server.send_answer(event.client, protocol.Reply(serial=event.request.serial))
        await async_until(lambda: len(asked(house)) == 66)

    inside(test, tmp_path)


def test_a_stalled_reader_is_disconnected_after_a_timeout(tmp_path: Path) -> None:
    async def test(house: House) -> None:
        client = house.client()
        client.ask(protocol.StatusQuery(serial=1))
        await async_until(lambda: bool(asked(house)))
        number = asked(house)[0].client
        house.server.send_answer(number, protocol.Reply(serial=1, data=b"x" * 4_000_000))
        house.server.drop_stuck_clients(clock.now() + 10 * SECOND)
        assert number in house.server._clients
        house.server.drop_stuck_clients(clock.now() + 60 * SECOND)
        assert number not in house.server._clients
        assert await client.is_cut()

    inside(test, tmp_path)


def test_queuing_more_output_does_not_keep_a_stalled_client_alive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise occasional events would keep the client connected forever."""
    time = [100 * SECOND]
    monkeypatch.setattr(clock, "now", lambda: time[0])

    async def test(house: House) -> None:
        client = house.client()
        client.ask(protocol.StatusQuery(serial=1))
        await async_until(lambda: bool(asked(house)))
        number = asked(house)[0].client
        large = protocol.Reply(serial=1, data=b"x" * 1_000_000)
        for _ in range(4):
            house.server.send_answer(number, large)
            time[0] += 10 * SECOND
            house.server.drop_stuck_clients(time[0])
        assert number not in house.server._clients
        slow = house.client()
        slow.ask(protocol.StatusQuery(serial=2))
        await async_until(lambda: len(asked(house)) == 2)
        number = asked(house)[1].client
        house.server.send_answer(number, protocol.Reply(serial=2, data=b"x" * 4_000_000))
        for _ in range(5):  # it does read, though slowly
            time[0] += 20 * SECOND
            pending = house.server._clients[number].writer.pending
            assert slow.socket.recv(1_000_000)
            await async_until(lambda before=pending: house.server._clients[number].writer.pending < before)
            house.server.drop_stuck_clients(time[0])
            assert number in house.server._clients

    inside(test, tmp_path)


def test_unauthorized_users_cannot_even_connect(tmp_path: Path) -> None:
    """Each connection costs the manager a log line and a loop iteration."""

    async def test(house: House) -> None:
        mode = house.path.stat().st_mode & 0o777
        shared = ipc.group_id(ipc.CLIENT_GROUP)
        if os.geteuid() == 0 and shared is not None:
            assert mode == 0o660 and house.path.stat().st_gid == shared
        else:
            assert mode == 0o600

    inside(test, tmp_path)


class Others:
    """Creates clients that the kernel reports as other users than the manager's."""

    def __init__(self, house: House, monkeypatch: pytest.MonkeyPatch) -> None:
        self._house, self._uid = house, os.geteuid()
        house.server._client_group_watcher.gid = 999
        monkeypatch.setattr(ipc, "peer_of", lambda connection: (1, self._uid, 999))

    async def dial(self, uid: int) -> Client:
        self._uid = uid
        before = len(self._house.server._clients)
        client = self._house.client()
        await async_until(lambda: len(self._house.server._clients) > before)
        return client


async def begin(house: House, client: Client, size: int) -> None:
    """Send the header of a 64 MiB request and `size` bytes of its body."""
    number = max(house.server._clients)
    rest = memoryview(protocol.FRAME_BYTES_MAX.to_bytes(4, "big") + bytes(size))
    while rest:
        try:
            rest = rest[client.socket.send(rest[:65_536]) :]
        except BlockingIOError:
            await asyncio.sleep(0)
    await async_until(
        lambda: number not in house.server._clients or house.server._clients[number].reader.held == size + 4
    )


def test_half_sent_requests_do_not_fill_the_memory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The client that has sent the most is dropped. Neither root nor another user is locked out."""
    monkeypatch.setattr(ipc, "_NON_ROOT_REQUEST_BYTES_MAX", 4 << 20)
    monkeypatch.setattr(ipc, "_ROOT_REQUEST_BYTES_MAX", 8 << 20)

    async def test(house: House) -> None:
        others = Others(house, monkeypatch)
        for _ in range(8):
            await begin(house, await others.dial(4242), 1 << 20)
        small = await others.dial(4243)
        await begin(house, small, 1 << 20)
        roots = await others.dial(os.geteuid())
        await begin(house, roots, 6 << 20)
        held: dict[int, int] = {}
        for client in house.server._clients.values():
            held[client.uid] = held.get(client.uid, 0) + client.held_bytes
        assert held[4242] + held[4243] <= (4 << 20) + 65_536 and held[4243] > 1 << 20 and held[os.geteuid()] > 6 << 20
        assert "exceeds the memory limit" in house.log.read_text()
        answer = await house.clients[0].answer()
        assert isinstance(answer, protocol.Reply) and answer.rc == 11 and "try again later" in answer.message

    inside(test, tmp_path)


def test_unanswered_requests_count_towards_the_memory_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ipc, "_NON_ROOT_REQUEST_BYTES_MAX", 1 << 20)

    async def test(house: House) -> None:
        client = await Others(house, monkeypatch).dial(4242)
        change = protocol.CibChange(serial=1, request="r", kind="modify", xml=bytes(700_000))
        for serial in (1, 2):
            data = memoryview(frames.frame(protocol.encode(change)))
            while data:
                with suppress(BlockingIOError):
                    data = data[client.socket.send(data) :]
                await asyncio.sleep(0)
            if serial == 1:
                await async_until(lambda: bool(asked(house)))
                house.server.send_answer(asked(house)[0].client, protocol.Reply(serial=1))
        await async_until(lambda: len(asked(house)) == 2)
        with suppress(ConnectionError):
            data = memoryview(frames.frame(protocol.encode(change)))
            while data:
                with suppress(BlockingIOError):
                    data = data[client.socket.send(data) :]
                await asyncio.sleep(0)
        await async_until(lambda: not house.server._clients)
        assert len(asked(house)) == 2

    inside(test, tmp_path)


def test_a_request_that_stays_half_sent_is_cut_and_one_that_waits_for_an_answer_is_not(tmp_path: Path) -> None:
    async def test(house: House) -> None:
        silent, half, client = house.client(), house.client(), house.client()
        half.socket.send(b"\0\0\1")
        client.ask(protocol.WaitIdle(serial=1, timeout_ms=600_000))
        await async_until(lambda: bool(asked(house)) and any(c.reader.held for c in house.server._clients.values()))
        house.server.drop_stuck_clients(clock.now() + 20 * SECOND)
        assert len(house.server._clients) == 3
        house.server.drop_stuck_clients(clock.now() + 31 * SECOND)
        assert list(house.server._clients) == [asked(house)[0].client]
        assert await silent.is_cut() and await half.is_cut()

    inside(test, tmp_path)


def test_other_users_never_take_the_connection_slots_of_root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ipc, "_CONNECTIONS_MAX", 4)

    async def test(house: House) -> None:
        others = Others(house, monkeypatch)
        for _ in range(4):
            await others.dial(4242)
        client = await others.dial(os.geteuid())
        client.ask(protocol.StatusQuery(serial=1))
        await async_until(lambda: bool(asked(house)))
        assert [event.uid for event in asked(house)] == [os.geteuid()]

    inside(test, tmp_path)


def test_a_user_with_many_connections_makes_room_for_another(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ipc, "_CONNECTIONS_MAX", 4)

    async def test(house: House) -> None:
        others = Others(house, monkeypatch)
        greedy = [await others.dial(4242) for _ in range(4)]
        answer = await house.client().answer()
        assert isinstance(answer, protocol.Reply) and answer.rc == 11, "he has all of them"
        others._uid = 4243
        client = house.client()
        client.ask(protocol.StatusQuery(serial=1))
        await async_until(lambda: bool(asked(house)))
        assert asked(house)[0].uid == 4243 and await greedy[-1].is_cut()
        assert [connection.uid for connection in house.server._clients.values()] == [4242, 4242, 4242, 4243]

    inside(test, tmp_path)


def test_a_user_who_does_not_read_makes_room_for_the_replies_of_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ipc, "_NON_ROOT_REPLY_BYTES_MAX", 8 << 20)

    async def test(house: House) -> None:
        others = Others(house, monkeypatch)
        for uid in (4242, 4242, 4242, 4243):
            (await others.dial(uid)).ask(protocol.StatusQuery(serial=1))
        await async_until(lambda: len(asked(house)) == 4)
        for event in asked(house):
            house.server.send_answer(event.client, protocol.Reply(serial=1, data=bytes(3 << 20)))
        assert [connection.uid for connection in house.server._clients.values()] == [4242, 4243]
        assert "bytes of replies" in house.log.read_text()

    inside(test, tmp_path)


def test_unanswered_requests_of_one_user_take_no_room_from_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ipc, "_NON_ROOT_REQUEST_BYTES_MAX", 4 << 20)

    async def test(house: House) -> None:
        others = Others(house, monkeypatch)
        change = frames.frame(
            protocol.encode(protocol.CibChange(serial=1, request="r", kind="modify", xml=bytes(1_500_000)))
        )
        for count, uid in enumerate((4242, 4242, 4243), 1):
            client, rest = await others.dial(uid), memoryview(change)
            while rest:
                with suppress(BlockingIOError):
                    rest = rest[client.socket.send(rest) :]
                await asyncio.sleep(0)
            await async_until(lambda count=count: len(asked(house)) == count)  # type: ignore[misc]
        assert [connection.uid for connection in house.server._clients.values()] == [4242, 4243]

    inside(test, tmp_path)
