"""What programs of a node ask its store, and what it answers (`RUN_DIR/store.sock`: frames with one msgpack value each).

Each answer bears the number of its question. The questions of a connection may be under way at the same time.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.sentences import Sentence, say
from quorate.model.untrusted import decode_bounded

from .entries import Delete, Event, KeyValue, Put, Refill, Transaction
from .won import DISABLED

SOCKET_NAME = "store.sock"
ETCD_SOCKET_NAME = (
    "store-etcd.sock"  # for the process that speaks to clients of etcd: it gets only keys that begin with `PUBLIC`
)
ETCD_VERSION = "3.4.0"  # as which it answers: from there on Patroni uses the prefix /v3
ETCD_USER = "quorate-store"  # as which it runs, where there is such a user
PUBLIC = b"/"  # keys of other programs begin so
OWN = b"quorate/"  # and the store's own so, which all have a lease
FRAME_BYTES_MAX = 8 * 1024 * 1024  # an answer may be the whole store


class Do(msgspec.Struct, frozen=True, tag="do"):
    do: Transaction


class Read(msgspec.Struct, frozen=True, tag="read"):
    """Read a key or a range of keys. `is_fresh`: with everything that had been acknowledged to anybody when it was asked."""

    key: bytes
    end: bytes = b""
    is_fresh: bool = True


class Grant(msgspec.Struct, frozen=True, tag="grant"):
    ttl_ms: int


class Renew(msgspec.Struct, frozen=True, tag="renew"):
    lease: int


class Revoke(msgspec.Struct, frozen=True, tag="revoke"):
    lease: int


class Claim(msgspec.Struct, frozen=True, tag="claim"):
    """Claim a name for this node. `ttl_ms` 0: until it is released, or this boot is over. `holder`: one of several on this node that
    exclude each other."""

    name: str
    ttl_ms: int = 0
    holder: str = ""


class Release(msgspec.Struct, frozen=True, tag="release"):
    """Release a claim. `holder` None: whoever has it on this node."""

    name: str
    holder: str | None = None


class Claims(msgspec.Struct, frozen=True, tag="claims"):
    """All that are held, or the one of this name."""

    name: str = ""


class Restore(msgspec.Struct, frozen=True, tag="restore"):
    """A part of the values of a backup. The last one changes all at one stroke."""

    part: Refill


class AskState(msgspec.Struct, frozen=True, tag="look"):
    """How the store is: `StoreState`."""


class Accept(msgspec.Struct, frozen=True, tag="accept-loss"):
    """A person says that this disk's values count. `node`: the other one, whose newer values may be lost."""

    node: str


class Watch(msgspec.Struct, frozen=True, tag="watch"):
    """All changes of these keys from the revision `since` on, or from now on (0). The answers are `Watching`, then `Seen` again and again,
    and `WatchEnded` last, all with the same number."""

    key: bytes
    end: bytes = b""
    since: int = 0


class Unwatch(msgspec.Struct, frozen=True, tag="unwatch"):
    """Ends the watch whose question had this number. There is no answer."""

    number: int


class Part(msgspec.Struct, frozen=True, tag="part"):
    """A request that this node leave the store, and stay in the cluster: the other one goes on without it."""


Request = Union[Do, Read, Grant, Renew, Revoke, Claim, Release, Claims, Restore]


class TransactionDone(msgspec.Struct, frozen=True, kw_only=True, tag="done"):
    """What a transaction did. `steps` has one item for each: nothing, how many keys were deleted, or a nested one."""

    revision: int
    succeeded: bool
    steps: tuple[Union[TransactionDone, int, None], ...] = ()


class Found(msgspec.Struct, frozen=True, kw_only=True, tag="found"):
    revision: int
    rows: tuple[tuple[bytes, KeyValue], ...]


class Refused(msgspec.Struct, frozen=True, kw_only=True, tag="refused"):
    """The answer that a request is refused. Nothing was changed. `code`: "no-lease", "full", "too-large", "other-restore", or what `store`
    in `model.words` has for it, with `about` as its node or name."""

    code: str
    about: str = ""


class Granted(msgspec.Struct, frozen=True, tag="granted"):
    """The answer about a lease: its number and its time. `ttl_ms` -1: there is no such lease (any more)."""

    lease: int
    ttl_ms: int


class Claimed(msgspec.Struct, frozen=True, tag="claimed"):
    """Which node has the claim; "": none. `is_mine`: who asked has it; of a list, this boot of this node."""

    name: str
    node: str
    is_mine: bool


class Held(msgspec.Struct, frozen=True, tag="held"):
    claims: tuple[Claimed, ...]


class Unavailable(msgspec.Struct, frozen=True, tag="unavailable"):
    """The answer that a request is not possible now. `code`: why, a sentence in `model.words` (`store`). `may_count`: the change may be
    done all the same. `about`: the other node, and `because`: what the manager waits for, where the store's process fills them in."""

    code: str
    may_count: bool = False
    about: str = ""
    because: Sentence | None = None


class StoreState(msgspec.Struct, frozen=True, kw_only=True, tag="looks"):
    """The state of the store on this node. `mode`: "waits", "going", "alone", "meeting", "both" or "closed". `why`: why nothing can be
    changed; "": it can. `is_released`: this node has left the store, and the other goes on without it. `kept`: files with values that do
    not count any more. `because`: what the manager waits for."""

    node: str
    other: str
    mode: str
    why: str
    generation: int
    revision: int
    keys: int
    leases: int
    claims: int
    bytes: int = 0
    is_released: bool = False
    kept: tuple[str, ...] = ()
    because: Sentence | None = None


class Watching(msgspec.Struct, frozen=True, tag="watching"):
    """The watch has begun."""


class Seen(msgspec.Struct, frozen=True, tag="seen"):
    events: tuple[Event, ...]


class WatchEnded(msgspec.Struct, frozen=True, tag="ended"):
    """Some changes may be missing: read everything again. `oldest`: the first revision that a watch can begin with."""

    oldest: int


Reply = Union[TransactionDone, Found, Refused, Granted, Claimed, Held, Unavailable]


class StoreQuestion(msgspec.Struct, frozen=True, array_like=True):
    number: int
    request: Union[Request, AskState, Accept, Part, Watch, Unwatch]
    uid: int | None = None  # for whom the etcd gateway asks; ignored on `store.sock`


class Answered(msgspec.Struct, frozen=True, array_like=True):
    """An answer, with the number of its question. `cluster`, `generation`, `revision`: of the store, when it answered."""

    number: int
    answer: Union[Reply, StoreState, Watching, Seen, WatchEnded]
    cluster: int = 0
    generation: int = 0
    revision: int = 0


_encoder = msgspec.msgpack.Encoder()
_question_decoder = msgspec.msgpack.Decoder(StoreQuestion)
_answer_decoder = msgspec.msgpack.Decoder(Answered)


def encode(value: StoreQuestion | Answered) -> bytes:
    return _encoder.encode(value)


def decode_question(data: bytes) -> StoreQuestion:
    """Decode a program's question. Raises msgspec.MsgspecError."""
    return decode_bounded(_question_decoder, data)


def decode_answer(data: bytes) -> Answered:
    """Decode the store's answer. Raises msgspec.MsgspecError."""
    return decoded(_answer_decoder, data)


# Which keys of the store a request touches: so that a program gets only those that are its own.


def is_under(request: object, prefix: bytes) -> bool:
    """Whether all keys of the request begin so. Leases have no keys: who knows their number may renew and end them."""
    return all(_begins(key, end, prefix) for key, end in _ranges(request))


def _ranges(request: object) -> Iterator[tuple[bytes, bytes]]:
    match request:
        case Do():
            yield from _ranges(request.do)
        case Read() | Watch() | Delete():
            yield request.key, request.end
        case Put():
            yield request.key, b""
        case Transaction():
            yield from ((compare.key, b"") for compare in request.compare)
            for step in (*request.then, *request.otherwise):
                yield from _ranges(step)
        case _:
            return


def _begins(key: bytes, end: bytes, prefix: bytes) -> bool:
    return key.startswith(prefix) and (not end or (end != b"\0" and end <= end_of(prefix)))


def end_of(prefix: bytes) -> bytes:
    """The first key behind all that begin so; a zero byte where there is none."""
    short = prefix.rstrip(b"\xff")
    return short[:-1] + bytes((short[-1] + 1,)) if short else b"\0"


def is_disabled(answer: Unavailable) -> bool:
    """Return whether the answer is that of a disabled store. To the guardian of a claim, such a store says "leaving"."""
    return answer.code == DISABLED or (answer.because is not None and answer.because.code == f"store.{DISABLED}")


def why_not(answer: Unavailable) -> Sentence:
    """The sentence that says why the store cannot do something now."""
    why = say(f"store.{DISABLED if is_disabled(answer) else answer.code}", node=answer.about)
    if answer.because is not None and answer.code == "not-off":
        why = say("store.not-off-because", node=answer.about, because=answer.because)
    return say("store.may-count", why=why) if answer.may_count else why
