"""Decoding what others have sent: whatever is wrong with it is a `msgspec.DecodeError`.

msgspec itself raises other errors for a text that is no UTF-8, and for lists in lists in lists. A process that does not expect them would
end, and a stranger could choose when.
"""

from __future__ import annotations

from typing import Protocol, TypeVar

import msgspec

_T_co = TypeVar("_T_co", covariant=True)


class Decoder(Protocol[_T_co]):
    """`msgspec.msgpack.Decoder` or `msgspec.json.Decoder`."""

    def decode(self, buf: bytes | memoryview, /) -> _T_co: ...


def decoded(decoder: Decoder[_T_co], data: bytes | memoryview) -> _T_co:
    """Decode bytes that others have sent. Raises msgspec.DecodeError, which is a ValueError."""
    try:
        return decoder.decode(data)
    except (UnicodeDecodeError, RecursionError) as error:
        raise msgspec.DecodeError(str(error)) from None
