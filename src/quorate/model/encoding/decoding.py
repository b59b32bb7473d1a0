"""Decode untrusted JSON and msgpack so that every error is a `msgspec.DecodeError`. All such input must go through this
module.

msgspec and `json` raise other errors for text that is not UTF-8 and for deep nesting. A process that does not expect
them would crash at a time of the sender's choosing. The depth at which Python gives up also depends on the caller's
stack, so a value that one function has decoded could be too deep for the next one to encode. Therefore the depth has a
fixed limit.

The module `untrusted` decodes by type, with further limits. Untrusted XML goes through `cib.parse_fragment`.
`tests/unit/repository/test_guarded_input.py` finds code that calls a raw decoder.
"""

from __future__ import annotations

import itertools
from typing import Protocol, TypeVar

import msgspec

DEPTH_MAX = 64  # The nesting limit for JSON. quorate's own messages have fewer than 20 levels.
_T_co = TypeVar("_T_co", covariant=True)
# TypeError is raised for a msgpack key that cannot be hashed.
_OTHER_DECODE_ERRORS = (ValueError, RecursionError, OverflowError, TypeError)
_NOT_BRACKETS = bytes(set(range(256)) - set(b"[]{}"))


class Decoder(Protocol[_T_co]):
    """`msgspec.msgpack.Decoder` or `msgspec.json.Decoder`."""

    def decode(self, buf: bytes | bytearray | memoryview, /) -> _T_co: ...


def decoded(decoder: Decoder[_T_co], data: bytes | bytearray | memoryview | str) -> _T_co:
    """Decode untrusted data. Raises msgspec.DecodeError, which is a ValueError.

    The depth of msgpack is not limited here. Cluster nodes exchange msgpack, and a new limit would make them reject
    messages that nodes of an older release accept.
    """
    try:
        encoded = data.encode() if isinstance(data, str) else data
        if isinstance(decoder, msgspec.json.Decoder):
            _check_json_depth(bytes(encoded))
        return decoder.decode(encoded)
    except msgspec.DecodeError:
        raise
    except _OTHER_DECODE_ERRORS as error:
        raise msgspec.DecodeError(str(error)) from None


def _check_json_depth(data: bytes) -> None:
    if data.count(b"[") + data.count(b"{") <= DEPTH_MAX:
        return
    outside_strings = b"".join(data.replace(b"\\\\", b"").replace(b'\\"', b"").split(b'"')[::2])
    depth_changes = (1 if bracket in b"[{" else -1 for bracket in outside_strings.translate(None, _NOT_BRACKETS))
    if any(depth > DEPTH_MAX for depth in itertools.accumulate(depth_changes)):
        raise msgspec.DecodeError(f"the value is nested more than {DEPTH_MAX} levels deep")
