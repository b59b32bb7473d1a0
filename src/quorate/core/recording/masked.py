"""Removes the secrets from a recording (a manager's checkpoint and the events that follow it), so that it still replays
exactly.

Replacing the values is not enough. Nodes compare digests of the configuration, and a manager that receives a digest
other than its own behaves differently. Two managers are therefore replayed side by side, one with the secrets and one
without. Their messages differ only in digests, and those digests are replaced in all later events. The recorded digests
of effects are those of the manager without secrets.

The caller defines what is secret (`Masks`).
"""

from __future__ import annotations

import hashlib
import pickle
import zlib
from collections.abc import Iterator, Sequence
from typing import Any, Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager
from quorate.core.manager.restart_facts import RestartFacts
from quorate.core.replication.outbox import Envelopes
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.engine import group
from quorate.model.sentences import say
from quorate.model.untrusted import decode_msgpack
from quorate.model.words import SaidError

from . import checkpoint
from .moments import RecordedEvent, digest, event_of, is_retired, kind_of
from .restoring import restore

# fields that map names to values, as passed to agents
_BY_NAME = frozenset({"parameters", "meta", "attributes", "fields"})
_TEXTS = frozenset(
    {"reason", "output", "errors", "error", "message", "messages", "command", "text", "detail", "cause", "xpath"}
)
# localized messages, whose arguments may quote an agent
_SAID = frozenset({"said", "said_cause", "said_reason"})
_INSIDE = frozenset({"payload", "facts", "journal", "records"})  # fields that contain another encoded value
_PACKED = frozenset({"state", "status"})
_UNPACKED_MAX = 256 * 1024 * 1024
_LINEAGES = b"<!-- quorate-lineages"
_DIGEST_LENGTHS = (32, 64)
_PLAIN = frozenset(
    map(kind_of, (ev.TimerFired, ev.WallClock, ev.Saved, ev.ClientGone, ev.StopAsked, ev.ArbiterAnswered))
)


class Masks(Protocol):
    """Defines which values are secret and what replaces them. Equal values always get the same mask, and different
    values different ones.
    """

    def hides(self, name: str) -> bool: ...
    def instead(self, name: str, value: str) -> str: ...
    def text(self, text: str) -> str: ...
    def xml(self, data: bytes) -> bytes: ...


class Unmaskable(SaidError):
    """Raised if a recording cannot be masked. The text is a clause that completes the caller's message."""


class _Hider:
    """Masks the secrets in decoded msgpack values. `digests` maps each original digest to its replacement."""

    def __init__(self, masks: Masks) -> None:
        self._masks = masks
        self.digests: dict[str, str] = {}

    def encoded(self, data: bytes | msgspec.Raw) -> bytes:
        """Mask msgpack data. Return the same bytes if it contains no secret."""
        before = decode_msgpack(data)
        after = self.value(before)
        return bytes(data) if after == before else msgspec.msgpack.encode(after)

    def value(self, value: Any, name: str = "") -> Any:
        if isinstance(value, str):
            if name in _TEXTS or name in _SAID or "://" in value:
                return self._masks.text(value)
            return self.digests.get(value, value) if len(value) in _DIGEST_LENGTHS else value
        if isinstance(value, bytes):
            return self._bytes(value, name)
        if isinstance(value, dict) and name in _SAID:
            return {key: self.value(each, name) for key, each in value.items()}
        if isinstance(value, dict):
            return self._named(value) if name in _BY_NAME else self._fields(value)
        return [self.value(each, name) for each in value] if isinstance(value, list) else value

    def _fields(self, value: dict[Any, Any]) -> dict[Any, Any]:
        named, given = value.get("name"), value.get("value")
        hidden = {key: self.value(each, str(key)) for key, each in value.items()}
        if isinstance(named, str) and isinstance(given, str) and (shown := self._parameter(named, given)) != given:
            hidden["value"] = shown
        return hidden

    def _named(self, value: dict[Any, Any]) -> dict[Any, Any]:
        return {
            key: self._parameter(str(key), each) if isinstance(each, str) else self.value(each)
            for key, each in value.items()
        }

    def _parameter(self, name: str, value: str) -> str:
        if self._masks.hides(name):
            return self._masks.instead(name, value)
        return self._masks.text(value) if "=" in value or " " in value or "://" in value else value

    def _bytes(self, value: bytes, name: str) -> bytes:
        if value.startswith(b"<"):
            return self.document(value)
        if name in _INSIDE and value:
            return self.encoded(value)
        if name in _PACKED and value:
            unpacked = _unpacked(value)
            hidden = self.document(unpacked) if unpacked.startswith(b"<") else self.encoded(unpacked)
            return value if hidden == unpacked else zlib.compress(hidden, 1)
        return value

    def document(self, data: bytes) -> bytes:
        end = data.rfind(_LINEAGES)
        document, behind = (data[:end], data[end:]) if end > 0 else (data, b"")
        return self._masks.xml(document) + behind


def _unpacked(data: bytes) -> bytes:
    unpacker = zlib.decompressobj()
    try:
        unpacked = unpacker.decompress(data, _UNPACKED_MAX)
    except zlib.error as error:
        raise Unmaskable(say("recordings.packed-message", error=str(error))) from None
    if unpacker.unconsumed_tail:
        raise Unmaskable(say("recordings.message-long"))
    return unpacked


def _taken(manager: Manager, hider: _Hider) -> bytes:
    """Return a checkpoint of the manager without secrets."""

    class Pickler(checkpoint.StatePickler):
        def reducer_override(self, value: Any) -> Any:
            changed = _instead(value, hider)
            return super().reducer_override(value) if changed is None else changed

        def text(self, cib: Cib) -> checkpoint.CibText:
            return checkpoint.text_of(_hidden(cib, hider), cib.configuration_changes)

    data = checkpoint.finished(Pickler, manager)
    for former, new in hider.digests.items():  # both have the same length, so the pickle stays valid
        data = data.replace(former.encode(), new.encode())
    return data


def _instead(value: object, hider: _Hider) -> Any:
    """Return the pickle reduction of an object with its secrets masked, or None to pickle it unchanged."""
    if isinstance(value, RestartFacts):
        return _with(value, _kept=hider.encoded(value._kept) if value._kept else b"")
    if isinstance(value, Envelopes) and value._parts:
        return _with(value, _parts={})  # drop partly received messages
    if not isinstance(value, msgspec.Struct):
        return None
    try:
        before = msgspec.msgpack.encode(value)
    except (TypeError, NotImplementedError):  # it contains other objects, which the pickler visits separately
        return None
    after = hider.encoded(before)
    return None if after == before else checkpoint.reduce_struct(decode_msgpack(after, type(value)))


def _with(value: object, **changed: object) -> Any:
    """Return the default pickle reduction of an object, with the `changed` attributes replaced."""
    plain: tuple[Any, ...] = object.__reduce_ex__(value, 2)  # type: ignore[assignment]
    return (*plain[:2], {**vars(value), **changed})


def _hidden(cib: Cib, hider: _Hider) -> Cib:
    return Cib.parse(hider.document(cib.serialize()))


def masked(start: bytes, heard: Sequence[RecordedEvent], masks: Masks) -> tuple[bytes, list[RecordedEvent]] | None:
    """Return the checkpoint `start` and the events without secrets, or None if they contain none and can stay as they
    are.

    Raises Unmaskable, CheckpointError, MomentError.
    """
    try:
        return _masked(restore(start), start, heard, _Hider(masks))
    except (msgspec.MsgspecError, pickle.PicklingError) as error:
        raise Unmaskable(str(error)) from None


def _masked(
    open_: Manager, start: bytes, heard: Sequence[RecordedEvent], hider: _Hider
) -> tuple[bytes, list[RecordedEvent]] | None:
    has_retired = any(map(is_retired, heard))  # These events cannot be checked for secrets, so they are dropped.
    heard = [moment for moment in heard if not is_retired(moment)]
    events = [each if kept is None else kept for each, kept in zip(heard, _whole(heard, hider), strict=True)]
    is_touched = has_retired or any(after is not before for after, before in zip(events, heard, strict=True))
    is_touched |= any(each.kind not in _PLAIN and hider.encoded(each.event) != bytes(each.event) for each in events)
    cib = _hidden(open_.state.cib, hider)
    _learn_configuration(open_.state.cib, cib, hider)
    first = _taken(open_, hider)
    if not is_touched and first == checkpoint.taken(restore(start)):
        return None
    hidden = restore(first)
    return first, list(_side_by_side(open_, hidden, heard, events, hider))


def _side_by_side(
    open_: Manager, hidden: Manager, heard: Sequence[RecordedEvent], events: Sequence[RecordedEvent], hider: _Hider
) -> Iterator[RecordedEvent]:
    """Replay the events on the original and the masked manager, and yield the masked events with their new digests.

    If the two managers diverge, or the original does not match the recording, the digest is altered so that a replay
    notices.
    """
    changes = open_.state.cib.configuration_changes
    for original, moment in zip(heard, events, strict=True):
        told = open_.handle(event_of(original), original.at)
        event = moment.event if moment.kind in _PLAIN else msgspec.Raw(hider.encoded(moment.event))
        without = hidden.handle(event_of(RecordedEvent(moment.at, moment.kind, event, 0)), moment.at)
        is_alike = digest(told) == original.effects and [type(each) for each in told] == [
            type(each) for each in without
        ]
        yield RecordedEvent(moment.at, moment.kind, event, digest(without) ^ (not is_alike))
        _learn_messages(told, without, hider)
        if open_.state.cib.configuration_changes != changes:
            changes = open_.state.cib.configuration_changes
            _learn_configuration(open_.state.cib, hidden.state.cib, hider)


def _learn_configuration(open_: Cib, hidden: Cib, hider: _Hider) -> None:
    """Record which digests replace those of the original configuration."""
    one, other = open_.config_digest(), hidden.config_digest()
    hider.digests[one] = other
    hider.digests[_md5(one)] = _md5(other)


def _md5(text: str) -> str:
    return hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()


def _learn_messages(told: Sequence[fx.Effect], without: Sequence[fx.Effect], hider: _Hider) -> None:
    """Record the digests in which the two managers' messages to other nodes differ. The messages are otherwise equal."""
    for one, other in zip(told, without, strict=False):
        if not isinstance(one, fx.ToEngine) or not isinstance(other, fx.ToEngine):
            continue
        if (
            isinstance(one.request, group.Submit)
            and isinstance(other.request, group.Submit)
            and one.request != other.request
        ):
            open_, hidden = (decode_msgpack(each.payload)[1] for each in (one.request, other.request))
            for name, value in open_.items():
                found = hidden.get(name)
                if (
                    isinstance(value, str)
                    and isinstance(found, str)
                    and len(value) in _DIGEST_LENGTHS
                    and value != found
                ):
                    hider.digests[value] = found


def _whole(heard: Sequence[RecordedEvent], hider: _Hider) -> list[RecordedEvent | None]:
    """Return a masked replacement for each event that carries part of a long message, and None for events that need
    none.

    The parts are joined first, because a secret may span two parts and much of the content is compressed. The parts of
    an incomplete message are emptied.
    """
    found: list[RecordedEvent | None] = [None] * len(heard)
    open_: dict[tuple[object, ...], list[tuple[int, group.Delivered, entries.Envelope, entries.Part]]] = {}
    for place, moment in enumerate(heard):
        event = event_of(moment) if moment.kind == kind_of(ev.FromEngine) else None
        if isinstance(event, ev.FromEngine) and isinstance(event.event, group.Delivered):
            envelope = entries.decode(event.event.payload)
            if isinstance(envelope.message, entries.Part):
                key = (event.event.sender, envelope.view, envelope.message.message)
                open_.setdefault(key, []).append((place, event.event, envelope, envelope.message))
    for parts in open_.values():
        count = parts[0][3].count
        is_whole = [part.number for *_, part in parts] == list(range(count))
        joined = b"".join(part.data for *_, part in parts)
        data = hider.encoded(joined) if is_whole else b""
        if data == joined:
            continue
        step = -(-len(data) // count)
        for number, (place, delivered, envelope, part) in enumerate(parts):
            piece = msgspec.structs.replace(part, data=data[number * step : (number + 1) * step])
            payload = entries.encode(envelope.view, piece)
            event = ev.FromEngine(event=msgspec.structs.replace(delivered, payload=payload))
            found[place] = msgspec.structs.replace(heard[place], event=msgspec.Raw(msgspec.msgpack.encode(event)))
    return found
