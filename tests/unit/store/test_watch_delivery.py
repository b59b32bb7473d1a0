"""Tests that one turn of the event loop delivers a bounded number of events, however many watches and changes there
are.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from quorate.base import frames
from quorate.model.store import requests
from quorate.model.store.entries import KeyEvent, KeyValue, Put, Transaction
from quorate.store.core import events as ev
from quorate.store.etcd.link import StoreLink
from quorate.store.programs import RETRY_SECONDS

from .alone import Alone, served
from .store_users_helpers import ANNA, BERT, Client, Rig, put

EVERYTHING = requests.WatchRequest(b"/", b"0")


@pytest.fixture
def rig(monkeypatch: pytest.MonkeyPatch) -> Rig:
    return Rig(monkeypatch)


def commit(rig: Rig, request: requests.TransactionRequest) -> int:
    """Apply a change without a turn of the event loop, and return its revision."""
    rig.wait()
    rig.store.happens(ev.ClientRequest(0, request))
    return rig.store.node.log.table.revision


async def next_answer(client: Client) -> requests.NumberedReply:
    return requests.decode_reply(await frames.read(client.reader, requests.FRAME_BYTES_MAX))


def test_one_turn_delivers_a_bounded_part_and_every_watch_gets_whole_revisions_in_order(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    encode, encoded = requests.encode, [0]

    def count_events(message: Any) -> bytes:
        encoded[-1] += len(getattr(getattr(message, "reply", None), "events", ()))
        return encode(message)

    def begin_turn() -> None:
        encoded.append(0)
        asyncio.get_running_loop().call_soon(begin_turn)

    async def read_revisions(watcher: Client) -> list[int]:
        revisions = list[int]()
        while len(revisions) < 3:
            events = (await watcher.answer()).events
            assert [event.key for event in events] == len(events) // 1_000 * [
                b"/0/%d" % place for place in range(1_000)
            ]
            revisions += [event.revision for event in events[::1_000]]
        return revisions

    async def test() -> None:
        watchers = [await rig.connect(ANNA) for _ in range(40)]
        for watcher in watchers:
            assert await watcher.ask(EVERYTHING) == requests.WatchStarted()
        monkeypatch.setattr(requests, "encode", count_events)
        begin_turn()
        revisions = [commit(rig, put(0, 1_000)) for _ in range(3)]
        assert await asyncio.gather(*map(read_revisions, watchers)) == 40 * [revisions]
        assert sum(encoded) == 120_000 and max(encoded) <= 10_000

    rig.run(test)


def test_answers_and_quiet_watches_do_not_wait_for_the_busy_watches_of_the_gateway(rig: Rig) -> None:
    async def test() -> None:
        gateway = await rig.connect(BERT, is_etcd=True)
        for request in (*(100 * [EVERYTHING]), requests.WatchRequest(b"/leader")):
            assert await gateway.ask(request, ANNA) == requests.WatchStarted()
        for _ in range(12):  # more than a new watch can begin with
            commit(rig, put(0, 1_000))
        commit(rig, requests.TransactionRequest(Transaction(then=(Put(b"/leader", b"n1"),))))
        gateway.writer.write(
            frames.frame(requests.encode(requests.NumberedRequest(102, requests.GrantLeaseRequest(5_000), ANNA)))
        )
        numbers = [(await next_answer(gateway)).number for _ in range(102)]
        assert 102 in numbers[:30] and 101 in numbers

    rig.run(test)


def test_a_watch_gets_its_events_while_other_users_keep_the_gateway_connection_full_of_answers(rig: Rig) -> None:
    async def test() -> None:
        def read_everything() -> None:
            gateway.writer.write(
                frames.frame(
                    requests.encode(
                        requests.NumberedRequest(2, requests.ReadRequest(b"/", b"0", is_linearizable=False), BERT)
                    )
                )
            )

        for number in range(10):
            commit(rig, put(number, size=59_000))
        gateway = await rig.connect(BERT, is_etcd=True)
        assert await gateway.ask(requests.WatchRequest(b"/leader"), ANNA) == requests.WatchStarted()
        for _ in range(5):
            read_everything()
        await gateway.answer()
        for value in (b"n1", b"n2"):
            commit(rig, requests.TransactionRequest(Transaction(then=(Put(b"/leader", value),))))
            for _ in range(50):
                if isinstance(answer := await gateway.answer(), requests.WatchEvents):
                    break
                read_everything()
                await asyncio.sleep(RETRY_SECONDS)
            assert isinstance(answer, requests.WatchEvents) and [
                event.row and event.row.value for event in answer.events
            ] == [value]

    rig.run(test)


def test_a_watch_that_is_not_read_is_cancelled_without_a_gap_and_its_connection_stays(rig: Rig) -> None:
    async def test() -> None:
        slow, quiet = await rig.connect(ANNA), await rig.connect(BERT)
        assert (
            await slow.ask(EVERYTHING) == await quiet.ask(requests.WatchRequest(b"/leader")) == requests.WatchStarted()
        )
        revisions = []
        for _ in range(700):
            revisions.append(commit(rig, put(0, size=59_000)))
            await asyncio.sleep(0)
        received = list[int]()
        while isinstance(answer := await slow.answer(), requests.WatchEvents):
            received += [event.revision for event in answer.events]
        assert (
            isinstance(answer, requests.WatchEnded)
            and received == revisions[: len(received)]
            and answer.oldest_revision > received[-1] + 1
        )
        assert isinstance(await slow.ask(requests.GrantLeaseRequest(5_000)), requests.LeaseReply)
        commit(rig, requests.TransactionRequest(Transaction(then=(Put(b"/leader", b"n1"),))))
        assert [event.key for event in (await quiet.answer()).events] == [b"/leader"]

    rig.run(test)


def test_the_gateway_cancels_the_watch_with_the_most_unread_events(tmp_path: Path) -> None:
    def seen(revision: int, size: int) -> requests.WatchEvents:
        return requests.WatchEvents((KeyEvent(revision, b"/k", KeyValue(bytes(size), revision, revision, 1, 0)),))

    async def test() -> None:
        accepted = asyncio.Queue[Client]()
        async with await asyncio.start_unix_server(
            lambda *streams: accepted.put_nowait(Client(*streams)), tmp_path / "s"
        ):
            link = StoreLink(tmp_path / "s")
            linked = asyncio.create_task(link.run())
            store = await accepted.get()

            def send(number: int, answer: Any) -> None:
                store.writer.write(frames.frame(requests.encode(requests.NumberedReply(number, answer, revision=50))))

            try:
                slow, other = link.watch(EVERYTHING), link.watch(EVERYTHING)
                for number, watch in enumerate((slow, other), 1):
                    first = asyncio.ensure_future(anext(watch))
                    await frames.read(store.reader, 1_000)
                    send(number, requests.WatchStarted())
                    await first
                for revision in range(40):
                    send(1, seen(revision, 1024 * 1024))
                send(2, seen(40, 1))
                assert (await anext(other)).reply == seen(40, 1)
                assert type((await anext(slow)).reply) is requests.WatchEnded
                assert requests.decode_request(
                    await frames.read(store.reader, 1_000)
                ).request == requests.CancelWatchRequest(1)
            finally:
                linked.cancel()
                await asyncio.wait({linked})
                store.writer.close()

    asyncio.run(asyncio.wait_for(test(), 60))


def test_the_gateway_asks_for_leases_on_a_connection_without_transactions(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ask, links = StoreLink.send_request, dict[type, StoreLink]()

    async def record_link(
        link: StoreLink, request: requests.StoreRequest, uid: int | None = None
    ) -> requests.NumberedReply:
        links[type(request)] = link
        return await ask(link, request, uid)

    monkeypatch.setattr(StoreLink, "send_request", record_link)
    store = Alone()
    store.open()
    with served(store, tmp_path) as client:
        lease = client.ask("/v3/lease/grant", {"TTL": 20})[1]["ID"]
        assert client.put("/k", lease=lease)[0] == 200
        assert client.ask("/v3/lease/keepalive", {"ID": lease})[1]["result"]["TTL"] == "20"
    assert (
        links[requests.GrantLeaseRequest] is links[requests.RenewLeaseRequest] is not links[requests.TransactionRequest]
    )
