"""Encodes and decodes the events in a recording of the manager.

Each event is stored with the time at which it was handled and a digest of its *effects*, the outputs that the manager
returned for it. A replay uses the digest to check that the event has the same effects again.
"""

from __future__ import annotations

import typing
import zlib
from collections.abc import Iterable

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.cib import Cib
from quorate.model.encoding.decoding import decoded
from quorate.model.sentences import say
from quorate.model.words import LocalizedError

from .migrations import RETIRED_TAGS
from .tags import CLASS_TAGS


class RecordedEvent(msgspec.Struct, frozen=True, array_like=True):
    """One recorded event.

    `at` is in BOOTTIME ns. `kind` names its class (`recorded_kind`). `effects_digest` is the digest of its effects.
    """

    at: int
    kind: str
    event: msgspec.Raw
    effects_digest: int = msgspec.field(name="effects")


class RecordedEventError(LocalizedError):
    """Raised if a recorded event is damaged or comes from another release. The text is a clause that completes the
    caller's message.
    """


HandledEvent = tuple[int, ev.Outer, list[fx.Effect]]
"""The time at which an event was handled, the event, and its effects."""


def _encode_unsupported(value: object) -> object:
    """Encode a CIB as None when computing a digest, and reject any other unsupported type.

    The CIB in an effect may have changed by the time the recorder computes the digest. Leaving it out loses nothing,
    because the events that changed it are recorded.
    """
    if isinstance(value, Cib):
        return None
    # msgspec expects this exception for a type that cannot be encoded. The code that removes secrets catches it too.
    # The recorder skips the affected events and continues.
    raise NotImplementedError(f"no recording can hold a value of {type(value).__name__}")


def _kind_from_tag(tag: str) -> str:
    """Convert a class's fixed name (see `tags`) to the spelling in recorded events: `timer-fired` to `TimerFired`."""
    return tag.title().replace("-", "")


_KIND_BY_CLASS = {cls: _kind_from_tag(tag) for cls, tag in CLASS_TAGS.items()}


def recorded_kind(cls: type) -> str:
    """Return the fixed name under which a class of events or effects is recorded."""
    return _KIND_BY_CLASS.get(cls) or cls.__name__


_encoder = msgspec.msgpack.Encoder()
_digest_encoder = msgspec.msgpack.Encoder(enc_hook=_encode_unsupported, order="deterministic")
_list_decoder = msgspec.msgpack.Decoder(list[RecordedEvent])
_event_decoders: dict[str, msgspec.msgpack.Decoder[ev.Outer]] = {
    recorded_kind(kind): msgspec.msgpack.Decoder(kind) for kind in typing.get_args(ev.Outer)
}


def digest_effects(effects: Iterable[fx.Effect]) -> int:
    return zlib.crc32(_digest_encoder.encode([(recorded_kind(type(effect)), effect) for effect in effects]))


def encode_events(events: Iterable[HandledEvent]) -> bytes:
    return _encoder.encode(
        [(at, recorded_kind(type(event)), event, digest_effects(effects)) for at, event, effects in events]
    )


def decode_events(data: bytes) -> list[RecordedEvent]:
    """Decode a list of recorded events. Raises RecordedEventError."""
    try:
        return decoded(_list_decoder, data)
    except msgspec.MsgspecError as error:
        raise RecordedEventError(say("recordings.no-events", error=str(error))) from None


def is_retired(recorded_event: RecordedEvent) -> bool:
    """Return whether an earlier release recorded an event that no longer exists."""
    return recorded_event.kind not in _event_decoders and recorded_event.kind in map(_kind_from_tag, RETIRED_TAGS)


def unpack_event(recorded_event: RecordedEvent) -> ev.Outer:
    """Decode the event inside a `RecordedEvent`. Raises RecordedEventError."""
    decoder = _event_decoders.get(recorded_event.kind)
    if decoder is None:
        raise RecordedEventError(say("recordings.unknown-event", kind=recorded_event.kind[:80]))
    try:
        return decoded(decoder, recorded_event.event)
    except msgspec.MsgspecError as error:
        raise RecordedEventError(say("recordings.bad-event", kind=recorded_event.kind, error=str(error))) from None
