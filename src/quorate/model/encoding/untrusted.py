"""Decodes untrusted data into values of a given type, within bounds. The only error is `msgspec.DecodeError`.

Import only `decoded` from the module `decoding`. A process that keeps running across an upgrade may load this file
while it still has the old `decoding` in memory, which lacks newer names.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Mapping
from typing import Any, TypeVar, overload

import msgspec

from quorate.model.encoding.decoding import Decoder, decoded

MESSAGE_DEPTH_MAX = 64  # the nesting depth of containers in a msgpack message
ATTRIBUTE_CHARACTERS_MAX = 256 * 1024  # the length of a node attribute that holds JSON
_NON_CHARACTERS = "[\ud800-\udfff\ufffe\uffff]"
_T = TypeVar("_T")


def decode_bounded(decoder: Decoder[_T], data: bytes | memoryview) -> _T:
    """Decode msgpack from a remote node or a local user, and reject it if it is nested too deeply to forward. Raises
    msgspec.DecodeError.
    """
    try:
        value = decoded(decoder, data)
    # a five-byte msgpack header can announce four billion items, and early versions of msgspec allocate space for them
    except MemoryError:
        raise msgspec.DecodeError("the message announces more than fits into memory") from None
    level: list[object] = [value]
    for _ in range(MESSAGE_DEPTH_MAX + 1):
        level = [child for parent in level for child in _children(parent) if not isinstance(child, (str, int, bytes))]
        if not level:
            return value
    raise msgspec.DecodeError(f"the message is nested more than {MESSAGE_DEPTH_MAX} levels deep")


@overload
def decode_json(data: bytes | memoryview | str, value_type: type[_T], *, strict: bool = True) -> _T: ...
@overload
def decode_json(data: bytes | memoryview | str, value_type: object = Any, *, strict: bool = True) -> Any: ...
def decode_json(data: bytes | memoryview | str, value_type: Any = Any, *, strict: bool = True) -> Any:
    """Decode JSON into a value of the type `value_type`. Raises msgspec.DecodeError."""
    return decoded(_json_decoder(value_type, strict), data)


@overload
def decode_msgpack(data: bytes | memoryview, value_type: type[_T]) -> _T: ...
@overload
def decode_msgpack(data: bytes | memoryview, value_type: object = Any) -> Any: ...
def decode_msgpack(data: bytes | memoryview, value_type: Any = Any) -> Any:
    """Decode msgpack into a value of the type `value_type`. Raises msgspec.DecodeError."""
    return decoded(_msgpack_decoder(value_type), data)


def decode_attribute(text: str | None, value_type: type[_T]) -> _T | None:
    """Return the value of a node attribute that holds JSON, or None if it is unset, too long or malformed.

    Any user who may set attributes could have written it. Unicode non-characters in its strings are replaced, so that
    the value can be stored in XML again as JSON.
    """
    if not text or len(text) > ATTRIBUTE_CHARACTERS_MAX:
        return None
    try:
        value = decode_json(text, value_type)
        encoded = msgspec.json.encode(value).decode()
        return value if encoded.isascii() else decode_json(re.sub(_NON_CHARACTERS, "\ufffd", encoded), value_type)
    except msgspec.DecodeError:
        return None


@functools.cache
def _json_decoder(value_type: Any, strict: bool) -> Decoder[Any]:
    return msgspec.json.Decoder(value_type, strict=strict)


@functools.cache
def _msgpack_decoder(value_type: Any) -> Decoder[Any]:
    return msgspec.msgpack.Decoder(value_type)


def _children(value: object) -> tuple[object, ...]:
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.astuple(value)
    if isinstance(value, Mapping):
        return (*value, *value.values())
    return tuple(value) if isinstance(value, (list, tuple, set, frozenset)) else ()
