"""Fuzzes the store's state machine with hostile requests, on two nodes that hold few or many keys.

Both nodes must end up with the same values, and everything they write must be decodable. Watches start and stop between
the requests, and their readers pause. Each watch must get exactly the changes to its keys, in order, until it is
cancelled.
"""

from __future__ import annotations

import functools
from collections import deque
from dataclasses import dataclass, field
from typing import Any, get_args
from unittest import mock

import msgspec

from quorate.model.store import entries, peer_messages, requests
from quorate.store import watches
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.machine import TICK_NS, Store
from quorate.store.etcd import messages as etcd

from .target import PART_DISABLED, Finding, Target, timed
from .values import HOLE, Binary, Deep, Many, Plausible, Source, cases, packed

NODES = ("n1", "n2")
STEPS = 14
WATCH_NUMBERS = 5  # fewer than the steps, so that numbers are reused
QUESTION_BYTES_MAX = 2 * entries.REQUEST_BYTES_MAX  # more than the socket accepts
_KEYS = tuple(Binary(key) for key in ("/", "/a", "/k00001", "/k5", "/z", "quorate/", "quorate/claims/a"))
PLAUSIBLE: Plausible = {
    "": ("a", "b", "/a", "n1"),
    "key": _KEYS,
    "end": (b"", b"", b"\0", b"0", *_KEYS),
    "lease": (0, 0, 0, 1, "@lease"),
    "ttl_ms": (0, 1, 1_000, 10_000),
    "start_revision": (0, 0, 0, 1, 2, 3, 5, 100, 102),
    "CancelWatchRequest.number": tuple(range(WATCH_NUMBERS)),
}
Case = tuple[int, int, list[tuple[str, Any, int]]]  # initial keys, watch backlog in bytes, steps


def _many(source: Source, item: Any, counts: tuple[int, ...]) -> Many:
    """Repeat an item by one of the given counts, limited to what fits into a request."""
    return Many(item, min(source.pick(counts), entries.REQUEST_BYTES_MAX // len(packed(item))))


def _request(source: Source) -> Any:
    match source.pick(
        (
            "any",
            "any",
            "any",
            "transaction",
            "long",
            "deep",
            "watch",
            "watch",
            "wide watch",
            "unwatch",
            "write",
            "write",
        )
    ):
        case "watch":
            return source.message(requests.WatchRequest)
        case "wide watch":
            return {"type": "watch", "key": b"/", "end": b"\0", "since": source.pick(PLAUSIBLE["start_revision"])}
        case "unwatch":
            return source.message(requests.CancelWatchRequest)
        case "write":
            return {
                "type": "do",
                "do": ["txn", [], [source.message(source.pick((entries.Put, entries.Delete))) for _ in range(2)], []],
            }
        case "transaction":
            return source.message(requests.TransactionRequest)
        case "long":
            step = source.message(source.pick((entries.Put, entries.Delete, entries.Transaction)))
            inner = [
                "txn",
                _many(source, source.message(entries.Compare), (0, 0, 60, 128)),
                _many(source, step, (9, 120, 128, 9_999)),
                [],
            ]
            return {"type": "do", "do": ["txn", [], _many(source, inner, (1, 13)), []] if source.one_in(2) else inner}
        case "deep":
            return {
                "type": "do",
                "do": Deep(source.pick((3, 7, 30, 150, 240, 330, 480, 900, 3_000)), ["txn", [], [HOLE], []]),
            }
    return source.message(requests.StoreRequest)


def _case(source: Source) -> Case:
    keys = source.pick((0, 0, 0, 100, 100, 100, 100, entries.KEYS_MAX - 100))
    backlog = source.pick((watches.BACKLOG_BYTES_MAX, 20_000, 600))
    return keys, backlog, [(source.pick(NODES), _request(source), source.pick((0, 0, 1, 8))) for _ in range(STEPS)]


@dataclass
class _Reader:
    """The client of one watch. It must receive all changes from the revision `since` on."""

    request: requests.WatchRequest
    since: int
    events: list[entries.KeyEvent] = field(default_factory=list)
    has_ended: bool = False

    def on_answer(
        self, answer: requests.WatchStarted | requests.WatchEvents | requests.WatchEnded | requests.RefusedReply
    ) -> None:
        if self.has_ended:
            raise Finding("an answer after the end of a watch", repr(answer)[:200])
        received = requests.decode_reply(requests.encode(requests.NumberedReply(1, answer))).reply
        msgspec.json.encode(etcd.watch_response(etcd.ResponseHeader(1, 1, 1, 1), received))
        if isinstance(received, requests.WatchEvents):
            if self.events and received.events[0].revision <= self.events[-1].revision:
                raise Finding("a revision was split or repeated")
            self.events += received.events
        self.has_ended = isinstance(received, requests.WatchEnded | requests.RefusedReply)


class Watches:
    """The watches of one node, and every event that they could have received."""

    def __init__(self, store: Store) -> None:
        self._store, self._changes = store, watches.ChangeFeed(store.log.table)
        self._events: list[entries.KeyEvent] = []
        self._readers: list[_Reader] = []
        self._by_number: dict[int, _Reader] = {}

    def begin(self, number: int, request: requests.WatchRequest) -> None:
        self.end(number)
        self._by_number[number] = reader = _Reader(
            request, request.start_revision or self._store.log.table.revision + 1
        )
        self._readers.append(reader)
        with timed("store, beginning a watch"):
            self._changes.watch(number, request, reader.on_answer)

    def end(self, number: int) -> None:
        self._changes.end_watch(number)
        if number in self._by_number:
            self._by_number.pop(number).has_ended = True

    def on_changed(self, events: tuple[entries.KeyEvent, ...]) -> None:
        self._events += events
        with timed("store, history"):
            self._changes.record(events)

    def deliver(self, slices: int) -> None:
        for _ in range(slices):
            with timed("store, delivery"):
                self._changes.deliver()

    def check(self) -> None:
        while self._changes.has_pending_events:
            self.deliver(1)
        for reader in self._readers:
            key, end = reader.request.key, reader.request.end
            expected = [
                event
                for event in self._events
                if event.revision >= reader.since and entries.is_key_in_range(event.key, key, end)
            ]
            if reader.events != (expected[: len(reader.events)] if reader.has_ended else expected):
                raise Finding("a watch got other events than happened", repr(reader.request)[:200])


class Pair:
    """Two stores whose disks and network never fail."""

    def __init__(self) -> None:
        self.now, self.lease, self._number = 0, 1, 0
        self.answers: dict[int, requests.StoreReply] = {}
        self.stores = {
            node: Store(
                node, other, f"boot-{node}", f"disk-{node}", entries.StoreSnapshot(), None, seed=7 + place, now=0
            )
            for place, (node, other) in enumerate((NODES, NODES[::-1]))
        }
        self.watches = {node: Watches(store) for node, store in self.stores.items()}
        self._queue: deque[tuple[str, ev.Event]] = deque((node, ev.ViewStarted((1, 1, 1), True)) for node in NODES)
        self.tick(2)
        assert all(store.is_replicating for store in self.stores.values())

    def ask(self, node: str, request: requests.StoreRequest) -> requests.StoreReply | None:
        self._number += 1
        self._queue.append((node, ev.ClientRequest(self._number, request)))
        self._drain()
        return self.answers.get(self._number)

    def tick(self, times: int) -> None:
        for _ in range(times):
            self.now += TICK_NS
            self._queue.extend((node, ev.Tick()) for node in NODES)
            self._drain()

    def _drain(self) -> None:
        while self._queue:
            node, event = self._queue.popleft()
            with timed(f"store, {type(event).__name__}"):
                effects = self.stores[node].handle(event, self.now)
            for effect in effects:
                self._carry_out(node, effect)

    def _carry_out(self, node: str, effect: fx.Effect) -> None:
        match effect:
            case fx.SendStoreMessage():
                message = peer_messages.decode(peer_messages.encode(effect.message))
                self._queue.extend((each, ev.MessageDelivered(message, each == node)) for each in NODES)
            case fx.AppendToJournal():
                for record in effect.records:
                    entries.decode_record(entries.encode(record))
                self._queue.append((node, ev.WriteCompleted(effect.write_number)))
            case fx.RewriteStoreFiles():
                entries.decode_snapshot(entries.encode(effect.image))
                self._queue.append((node, ev.WriteCompleted(effect.write_number)))
            case fx.AnswerClient():
                self.answers[effect.request_number] = requests.decode_reply(
                    requests.encode(requests.NumberedReply(1, effect.reply))
                ).reply
                self.lease = effect.reply.lease if isinstance(effect.reply, requests.LeaseReply) else self.lease
            case fx.ChangesCommitted():
                requests.encode(requests.NumberedReply(1, requests.WatchEvents(effect.events)))
                self.watches[node].on_changed(effect.events)
            case fx.LogLine() if effect.code == PART_DISABLED:
                raise Finding(PART_DISABLED, str(effect.fields))


@functools.cache
def _filling(keys: int) -> list[requests.TransactionRequest]:
    puts = [entries.Put(b"/k%05d" % number, b"v") for number in range(keys)]
    return [
        requests.TransactionRequest(entries.Transaction((), tuple(puts[first : first + 100]), ()))
        for first in range(0, keys, 100)
    ]


def run(case: Case) -> int:
    keys, backlog, steps = case
    with mock.patch.object(watches, "BACKLOG_BYTES_MAX", backlog):
        return _run_steps(keys, steps)


def _run_steps(keys: int, steps: list[tuple[str, Any, int]]) -> int:
    pair, accepted = Pair(), 0
    for request in _filling(keys):
        assert isinstance(pair.ask(NODES[0], request), requests.TransactionDone)
    for step, (node, tree, ticks) in enumerate(steps):
        data = packed([1, tree]).replace(packed("@lease"), packed(pair.lease))
        if len(data) > QUESTION_BYTES_MAX:
            continue
        try:
            with timed("store, decoding"):
                request = requests.decode_request(data).request
        except msgspec.MsgspecError:
            continue
        requests.is_within_prefix(request, requests.PUBLIC_PREFIX)
        if isinstance(request, requests.WatchRequest):
            pair.watches[node].begin(step % WATCH_NUMBERS, request)
        elif isinstance(request, requests.CancelWatchRequest):
            pair.watches[node].end(request.number)
        elif isinstance(request, get_args(requests.StoreRequest)):
            pair.ask(node, request)
        else:
            continue
        accepted += 1
        pair.tick(ticks)
        pair.watches[node].deliver(ticks)
    for node in NODES:
        pair.watches[node].check()
    first, second = (pair.ask(node, requests.ReadRequest(b"\0", b"\0")) for node in NODES)
    if not isinstance(first, requests.ReadResult):
        raise Finding("the store cannot be read", repr(first))
    if first != second:
        raise Finding("the stores differ")
    return accepted


def targets() -> list[Target]:
    return [Target("store", cases(_case, PLAUSIBLE), run, examples=60)]
