"""What the store's processes on the two nodes tell each other, in the engine's one order.

Each message names the view in which it was sent. The engine may deliver one in the next view, where it counts for nothing.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.decoding import decoded

from .entries import Crew

View = tuple[int, ...]
PIECE_BYTES = 48 * 1024


class StoreHello(msgspec.Struct, frozen=True, kw_only=True, tag="hello"):
    """What this node's disk has, at the beginning of a view of both. `held_for_off`: a boot of the other node. `is_aside`: its files cannot
    be used. `rules`: the newest entries that it knows. `fresh`: a random number, for a store that begins."""

    view: View
    node: str
    boot: str
    disk: str
    cluster: int
    crew: Crew
    length: int
    digest: int
    is_unbroken: bool
    held_for_off: str = ""
    is_aside: bool = False
    rules: int = 1
    fresh: int = 0


class ImagePiece(msgspec.Struct, frozen=True, kw_only=True, tag="piece"):
    """A piece of the source's image, for the node that joins it."""

    view: View
    data: bytes
    is_last: bool


class Have(msgspec.Struct, frozen=True, kw_only=True, tag="have"):
    """The joiner has the whole state on disk, and this crew."""

    view: View
    crew: Crew


class Take(msgspec.Struct, frozen=True, kw_only=True, tag="take"):
    """The source has this crew on disk; the joiner takes it, too."""

    view: View
    crew: Crew


class Proposed(msgspec.Struct, frozen=True, kw_only=True, tag="entry"):
    """An entry for the log. `number` is the sender's own."""

    view: View
    number: int
    entry: bytes


class HaveUpTo(msgspec.Struct, frozen=True, kw_only=True, tag="up-to"):
    """The sender says that it has so many entries on disk."""

    view: View
    length: int


class Aside(msgspec.Struct, frozen=True, kw_only=True, tag="aside"):
    """The sender says that it is broken from now on: the other may go on alone, until the two meet again."""

    view: View


class ReleaseClaim(msgspec.Struct, frozen=True, kw_only=True, tag="release"):
    """A node whose store is disabled asks the other one to delete its claim. Earlier releases ignore this, and keep the claim."""

    view: View
    name: str
    holder: str


class ClaimReleased(msgspec.Struct, frozen=True, kw_only=True, tag="released"):
    """The answer to `ReleaseClaim`: this holder does not have the claim any more. `node` has it now; "": none."""

    view: View
    name: str
    holder: str
    node: str


Message = Union[StoreHello, ImagePiece, Have, Take, Proposed, HaveUpTo, Aside, ReleaseClaim, ClaimReleased]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Message] = msgspec.msgpack.Decoder(Message)


def encode(message: Message) -> bytes:
    return _encoder.encode(message)


def decode(data: bytes) -> Message:
    """Decode a message of the other node. Raises msgspec.MsgspecError."""
    return decoded(_decoder, data)
