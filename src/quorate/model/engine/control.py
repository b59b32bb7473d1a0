"""What an operator may ask an engine on its local socket (root and the engine's own user): the state of its keys, and to
read the key file again."""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.decoding import decoded


class KeysAsked(msgspec.Struct, frozen=True, kw_only=True, tag="keys-asked"):
    pass


class KeysReload(msgspec.Struct, frozen=True, kw_only=True, tag="keys-reload"):
    """Read the key file again; what cannot be used leaves the running keys in use."""


ControlRequest = Union[KeysAsked, KeysReload]


class PeerKeys(msgspec.Struct, frozen=True, kw_only=True):
    """What an engine knows of a peer's keys. `sends`: the epoch it seals with (0: not heard since this engine started). `holds`: the newest
    epoch that it has been seen to have. `is_heard`: it is up."""

    peer: str
    sends: int
    holds: int
    is_heard: bool


class KeyStatus(msgspec.Struct, frozen=True, kw_only=True, tag="key-status"):
    """The keys that an engine uses. `accepts`: newest first; `leaving`: those of them that are not in the key file any more. `problem`: why
    a reload was refused; empty if it was not."""

    sends: int
    accepts: tuple[int, ...]
    peers: tuple[PeerKeys, ...]
    problem: str = ""
    leaving: tuple[int, ...] = ()


class Unsupported(msgspec.Struct, frozen=True, kw_only=True, tag="unsupported"):
    cause: str


ControlAnswer = Union[KeyStatus, Unsupported]

_encoder = msgspec.msgpack.Encoder()
_requests: msgspec.msgpack.Decoder[ControlRequest] = msgspec.msgpack.Decoder(ControlRequest)
_answers: msgspec.msgpack.Decoder[ControlAnswer] = msgspec.msgpack.Decoder(ControlAnswer)


def encode(value: ControlRequest | ControlAnswer) -> bytes:
    return _encoder.encode(value)


def decode_request(data: bytes) -> ControlRequest:
    """Decode an operator's request. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError)."""
    return decoded(_requests, data)


def decode_answer(data: bytes) -> ControlAnswer:
    """Decode the engine's answer. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError)."""
    return decoded(_answers, data)
