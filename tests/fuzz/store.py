"""Fuzzes the store's machine with hostile requests, on two nodes that hold few or many keys.

Both nodes must end with the same values, and what they have written must be readable again.
"""

from __future__ import annotations

import functools
from collections import deque
from typing import Any, get_args

import msgspec

from quorate.core.store import effects as fx
from quorate.core.store import events as ev
from quorate.core.store.machine import TICK_NS, Store
from quorate.model.store import between, entries, requests

from .target import PART_DISABLED, Finding, Target, timed
from .values import HOLE, Binary, Deep, Many, Plausible, Source, cases, packed

NODES = ("n1", "n2")
STEPS = 10
QUESTION_BYTES_MAX = 2 * entries.REQUEST_BYTES_MAX  # more than the socket takes
_KEYS = tuple(Binary(key) for key in ("/", "/a", "/k00001", "/k5", "/z", "quorate/", "quorate/claims/a"))
PLAUSIBLE: Plausible = {
    "": ("a", "b", "/a", "n1"),
    "key": _KEYS,
    "end": (b"", b"", b"\0", b"0", *_KEYS),
    "lease": (0, 0, 0, 1, "@lease"),
    "ttl_ms": (0, 1, 1_000, 10_000),
}


def _many(source: Source, item: Any, counts: tuple[int, ...]) -> Many:
    """Repeat an item as often as one of the counts says, or as a request has room for."""
    return Many(item, min(source.pick(counts), entries.REQUEST_BYTES_MAX // len(packed(item))))


def _request(source: Source) -> Any:
    match source.pick(("any", "any", "any", "transaction", "long", "deep")):
        case "transaction":
            return source.message(requests.Do)
        case "long":
            step = source.message(source.pick((entries.Put, entries.Delete, entries.Transaction)))
            inner = ["txn", _many(source, source.message(entries.Compare), (0, 0, 60, 128)), _many(source, step, (9, 120, 128, 9_999)), []]
            return {"type": "do", "do": ["txn", [], _many(source, inner, (1, 13)), []] if source.one_in(2) else inner}
        case "deep":
            return {"type": "do", "do": Deep(source.pick((3, 7, 30, 150, 240, 330, 480, 900, 3_000)), ["txn", [], [HOLE], []])}
    return source.message(requests.Request)


def _case(source: Source) -> tuple[int, list[tuple[str, Any, int]]]:
    keys = source.pick((0, 0, 0, 100, 100, 100, 100, entries.KEYS_MAX - 100))
    return keys, [(source.pick(NODES), _request(source), source.pick((0, 0, 1, 8))) for _ in range(STEPS)]


class Pair:
    """Two stores whose disks and network never fail."""

    def __init__(self) -> None:
        self.now, self.lease, self._number = 0, 1, 0
        self.answers: dict[int, requests.Reply] = {}
        self.stores = {
            node: Store(node, other, f"boot-{node}", f"disk-{node}", entries.Image(), None, fresh=7 + place, now=0)
            for place, (node, other) in enumerate((NODES, NODES[::-1]))
        }
        self._queue: deque[tuple[str, ev.Event]] = deque((node, ev.Viewed((1, 1, 1), True)) for node in NODES)
        self.tick(2)
        assert all(store.is_both for store in self.stores.values())

    def ask(self, node: str, request: requests.Request) -> requests.Reply | None:
        self._number += 1
        self._queue.append((node, ev.Asked(self._number, request)))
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
            case fx.Send():
                message = between.decode(between.encode(effect.message))
                self._queue.extend((each, ev.MessageHeard(message, each == node)) for each in NODES)
            case fx.Save():
                for record in effect.records:
                    entries.decode_record(entries.encode(record))
                self._queue.append((node, ev.Saved(effect.number)))
            case fx.Replace():
                entries.decode_image(entries.encode(effect.image))
                self._queue.append((node, ev.Saved(effect.number)))
            case fx.Answer():
                self.answers[effect.number] = requests.decode_answer(requests.encode(requests.Answered(1, effect.answer))).answer
                self.lease = effect.answer.lease if isinstance(effect.answer, requests.Granted) else self.lease
            case fx.Changed():
                requests.encode(requests.Answered(1, requests.Seen(effect.events)))
            case fx.Note() if effect.code == PART_DISABLED:
                raise Finding(PART_DISABLED, str(effect.fields))


@functools.cache
def _filling(keys: int) -> list[requests.Do]:
    puts = [entries.Put(b"/k%05d" % number, b"v") for number in range(keys)]
    return [requests.Do(entries.Transaction((), tuple(puts[first : first + 100]), ())) for first in range(0, keys, 100)]


def run(case: tuple[int, list[tuple[str, Any, int]]]) -> int:
    keys, steps = case
    pair, accepted = Pair(), 0
    for request in _filling(keys):
        assert isinstance(pair.ask(NODES[0], request), requests.TransactionDone)
    for node, tree, ticks in steps:
        data = packed([1, tree]).replace(packed("@lease"), packed(pair.lease))
        if len(data) > QUESTION_BYTES_MAX:
            continue
        try:
            with timed("store, decoding"):
                request = requests.decode_question(data).request
        except msgspec.MsgspecError:
            continue
        if isinstance(request, get_args(requests.Request)):
            accepted += 1
            requests.is_under(request, requests.PUBLIC)
            pair.ask(node, request)
            pair.tick(ticks)
    first, second = (pair.ask(node, requests.Read(b"\0", b"\0")) for node in NODES)
    if not isinstance(first, requests.Found):
        raise Finding("the store cannot be read", repr(first))
    if first != second:
        raise Finding("the stores differ")
    return accepted


def targets() -> list[Target]:
    return [Target("store", cases(_case, PLAUSIBLE), run, examples=60)]
