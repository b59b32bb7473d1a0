"""The one way to decode JSON and msgpack that others have written: whatever is wrong with it is a `msgspec.DecodeError`.

msgspec and `json` raise other errors for text that is not UTF-8 and for deep nesting. A process that does not expect them would crash, and
the sender could choose when. The depth at which Python gives up also depends on the caller's stack, so a value that one function has
decoded could be too deep for the next one that encodes it. Therefore the depth has a fixed bound.

XML of others goes through `cib.parse_fragment`. `tests/unit/test_guarded_input.py` finds code that calls a raw decoder.
"""

from __future__ import annotations

import functools
import itertools
import re
from collections.abc import Mapping
from typing import Any, Protocol, TypeVar, overload

import msgspec

DEPTH_MAX = 64  # of containers in containers; quorate's own messages have fewer than 20 levels
ATTRIBUTE_CHARACTERS_MAX = 256 * 1024  # of a node attribute that holds JSON
_T = TypeVar("_T")
_T_co = TypeVar("_T_co", covariant=True)
_FAULTS = (ValueError, RecursionError, OverflowError, TypeError)  # TypeError: a msgpack key that cannot be hashed
_NOT_BRACKETS = bytes(set(range(256)) - set(b"[]{}"))
_NO_CHARACTERS = "[\ud800-\udfff\ufffe\uffff]"


class Decoder(Protocol[_T_co]):
    """`msgspec.msgpack.Decoder` or `msgspec.json.Decoder`."""

    def decode(self, buf: bytes | memoryview, /) -> _T_co: ...


def decoded(decoder: Decoder[_T_co], data: bytes | memoryview | str) -> _T_co:
    """Decode what others have sent. Raises msgspec.DecodeError, which is a ValueError.

    The depth of msgpack is not checked here: all members must accept the same logged entries, whatever their release."""
    try:
        encoded = data.encode() if isinstance(data, str) else data
        if isinstance(decoder, msgspec.json.Decoder):
            _check_json_depth(bytes(encoded))
        return decoder.decode(encoded)
    except msgspec.DecodeError:
        raise
    except _FAULTS as error:
        raise msgspec.DecodeError(str(error)) from None


def decode_bounded(decoder: Decoder[_T_co], data: bytes | memoryview) -> _T_co:
    """Decode msgpack of a remote node or a local user, and refuse it if it is too deep to be passed on. Raises msgspec.DecodeError."""
    try:
        value = decoded(decoder, data)
    except MemoryError:  # five bytes can announce four billion items, and early versions of msgspec make room for them
        raise msgspec.DecodeError("the message announces more than fits into memory") from None
    level: list[object] = [value]
    for _ in range(DEPTH_MAX + 1):
        level = [child for parent in level for child in _children(parent) if not isinstance(child, (str, int, bytes))]
        if not level:
            return value
    raise _too_deep()


@overload
def decode_json(data: bytes | memoryview | str, kind: type[_T], *, strict: bool = True) -> _T: ...
@overload
def decode_json(data: bytes | memoryview | str, kind: object = Any, *, strict: bool = True) -> Any: ...
def decode_json(data: bytes | memoryview | str, kind: Any = Any, *, strict: bool = True) -> Any:
    """Decode JSON into a value of the type `kind`. Raises msgspec.DecodeError."""
    return decoded(_json_decoder(kind, strict), data)


@overload
def decode_msgpack(data: bytes | memoryview, kind: type[_T]) -> _T: ...
@overload
def decode_msgpack(data: bytes | memoryview, kind: object = Any) -> Any: ...
def decode_msgpack(data: bytes | memoryview, kind: Any = Any) -> Any:
    """Decode msgpack into a value of the type `kind`. Raises msgspec.DecodeError."""
    return decoded(_msgpack_decoder(kind), data)


def decode_attribute(text: str | None, kind: type[_T]) -> _T | None:
    """Return the value of a node attribute that holds JSON, or None if it is unset, too long or malformed. Whoever may set attributes may
    have written it. Its strings contain no non-characters, so the value can be stored in XML again as JSON."""
    if not text or len(text) > ATTRIBUTE_CHARACTERS_MAX:
        return None
    try:
        value = decode_json(text, kind)
        encoded = msgspec.json.encode(value).decode()
        return value if encoded.isascii() else decode_json(re.sub(_NO_CHARACTERS, "\ufffd", encoded), kind)
    except msgspec.DecodeError:
        return None


@functools.cache
def _json_decoder(kind: Any, strict: bool) -> Decoder[Any]:
    return msgspec.json.Decoder(kind, strict=strict)


@functools.cache
def _msgpack_decoder(kind: Any) -> Decoder[Any]:
    return msgspec.msgpack.Decoder(kind)


def _check_json_depth(data: bytes) -> None:
    if data.count(b"[") + data.count(b"{") <= DEPTH_MAX:
        return
    outside_strings = b"".join(data.replace(b"\\\\", b"").replace(b'\\"', b"").split(b'"')[::2])
    steps = (1 if bracket in b"[{" else -1 for bracket in outside_strings.translate(None, _NOT_BRACKETS))
    if any(depth > DEPTH_MAX for depth in itertools.accumulate(steps)):
        raise _too_deep()


def _children(value: object) -> tuple[object, ...]:
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.astuple(value)
    if isinstance(value, Mapping):
        return (*value, *value.values())
    return tuple(value) if isinstance(value, (list, tuple, set, frozenset)) else ()


def _too_deep() -> msgspec.DecodeError:
    return msgspec.DecodeError(f"the value is nested more than {DEPTH_MAX} levels deep")
