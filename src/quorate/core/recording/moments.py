"""What a manager heard, event by event, as bytes and back.

Each event stands with the time at which it was handled, and with a digest of all that came of it: whoever plays the recording sees by it
whether the same comes of it again.
"""

from __future__ import annotations

import typing
import zlib
from collections.abc import Iterable

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.cib import Cib
from quorate.model.decoding import decoded
from quorate.model.sentences import say
from quorate.model.words import SaidError

from .migrations import RETIRED
from .tags import CLASS_TAGS


class RecordedEvent(msgspec.Struct, frozen=True, array_like=True):
    """One recorded event. `at` is in BOOTTIME ns. `kind` names its class (`kind_of`). `effects` is the digest of its effects."""

    at: int
    kind: str
    event: msgspec.Raw
    effects: int


class MomentError(SaidError):
    """A recorded event cannot be read: it is damaged or of another release. The text is the end of a sentence."""


Heard = tuple[int, ev.Outer, list[fx.Effect]]
"""When, what, and what came of it."""


def _plain(value: object) -> object:
    """A configuration changes while it waits to be written, and what changed it stands in the recording."""
    if isinstance(value, Cib):
        return None
    # msgspec asks for this exception where a type cannot be written; `masked` counts on it, and the recorder goes on without the events
    raise NotImplementedError(f"no recording can hold a value of {type(value).__name__}")


def _spell(tag: str) -> str:
    """Return a tag as the frames of events spell it: `timer-fired` is `TimerFired`."""
    return tag.title().replace("-", "")


_KINDS = {cls: _spell(tag) for cls, tag in CLASS_TAGS.items()}


def kind_of(cls: type) -> str:
    """Return the fixed name under which a class of events or effects is recorded."""
    return _KINDS.get(cls) or cls.__name__


_encoder = msgspec.msgpack.Encoder()
_digesting = msgspec.msgpack.Encoder(enc_hook=_plain, order="deterministic")
_moments = msgspec.msgpack.Decoder(list[RecordedEvent])
_events: dict[str, msgspec.msgpack.Decoder[ev.Outer]] = {
    kind_of(kind): msgspec.msgpack.Decoder(kind) for kind in typing.get_args(ev.Outer)
}


def digest(effects: Iterable[fx.Effect]) -> int:
    return zlib.crc32(_digesting.encode([(kind_of(type(effect)), effect) for effect in effects]))


def encode(heard: Iterable[Heard]) -> bytes:
    return _encoder.encode([(at, kind_of(type(event)), event, digest(effects)) for at, event, effects in heard])


def decode(data: bytes) -> list[RecordedEvent]:
    """The recorded events that the bytes hold. Raises MomentError."""
    try:
        return decoded(_moments, data)
    except msgspec.MsgspecError as error:
        raise MomentError(say("recordings.no-events", error=str(error))) from None


def is_retired(moment: RecordedEvent) -> bool:
    """Return whether an earlier release recorded an event that no longer exists."""
    return moment.kind not in _events and moment.kind in map(_spell, RETIRED)


def event_of(moment: RecordedEvent) -> ev.Outer:
    """The decoded event of a moment. Raises MomentError."""
    decoder = _events.get(moment.kind)
    if decoder is None:
        raise MomentError(say("recordings.unknown-event", kind=moment.kind[:80]))
    try:
        return decoded(decoder, moment.event)
    except msgspec.MsgspecError as error:
        raise MomentError(say("recordings.bad-event", kind=moment.kind, error=str(error))) from None
