"""Builders for malformed messages that quorate never sends but an unknown client could."""

from __future__ import annotations

import msgspec

_DEEP = msgspec.Raw(b"\x91" * 50_000 + b"\xc0")  # lists nested 50,000 deep
_NO_TEXT = msgspec.Raw(b"\xa3\xff\xfe\xfd")


def deep(message: bytes) -> bytes:
    """Return the message with an unknown field added, as a later version might do. Its value is deeply nested."""
    return msgspec.msgpack.encode({**msgspec.msgpack.decode(message), "later": _DEEP})


def no_text(message: bytes, field: str) -> bytes:
    """Return the message with `field` set to a string that is not valid UTF-8."""
    return msgspec.msgpack.encode({**msgspec.msgpack.decode(message), field: _NO_TEXT})
