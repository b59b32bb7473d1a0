"""Builders for malformed messages that quorate never sends but an unknown client could."""

from __future__ import annotations

import msgspec

# From Python 3.14 on, only the size of the stack limits the nesting.
_DEEP = msgspec.Raw(b"\x91" * 200_000 + b"\xc0")
_NO_TEXT = msgspec.Raw(b"\xa3\xff\xfe\xfd")


def deep(message: bytes) -> bytes:
    """Return the message with an unknown field added, as a later version might do. Its value is deeply nested."""
    return msgspec.msgpack.encode({**msgspec.msgpack.decode(message), "later": _DEEP})


def no_text(message: bytes, field: str) -> bytes:
    """Return the message with `field` set to a string that is not valid UTF-8."""
    return msgspec.msgpack.encode({**msgspec.msgpack.decode(message), field: _NO_TEXT})
