"""Operator requests on the local socket of the engine (the membership and messaging layer): query the state of its
encryption keys, and reload the key file.

Only root and the engine's own user may send them. Keys are identified by their epoch, a generation number that advances
with each key rotation.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.encoding.decoding import decoded


class KeyStatusRequest(msgspec.Struct, frozen=True, kw_only=True, tag="keys-asked"):
    """A request for the `KeyStatus`."""

    pass


class ReloadKeysRequest(msgspec.Struct, frozen=True, kw_only=True, tag="keys-reload"):
    """A request to reload the key file. If the file is unusable, the current keys stay in use."""


ControlRequest = Union[KeyStatusRequest, ReloadKeysRequest]


class PeerKeys(msgspec.Struct, frozen=True, kw_only=True):
    """What an engine knows about a peer's keys."""

    peer: str
    # The epoch that the peer encrypts with; 0 if it has not been heard since this engine started.
    sending_epoch: int = msgspec.field(name="sends")
    newest_epoch: int = msgspec.field(name="holds")  # The newest epoch that the peer is known to have.
    is_up: bool = msgspec.field(name="is_heard")


class KeyStatus(msgspec.Struct, frozen=True, kw_only=True, tag="key-status"):
    """The keys that an engine uses."""

    sending_epoch: int = msgspec.field(name="sends")  # The epoch that it encrypts with.
    accepted_epochs: tuple[int, ...] = msgspec.field(name="accepts")  # The epochs that it accepts, newest first.
    peers: tuple[PeerKeys, ...]
    problem: str = ""  # Why a reload was refused; empty if it was not.
    # The accepted epochs that are no longer in the key file.
    retiring_epochs: tuple[int, ...] = msgspec.field(default=(), name="leaving")


class UnsupportedRequestReply(msgspec.Struct, frozen=True, kw_only=True, tag="unsupported"):
    """The reply of an engine that does not support the request."""

    cause: str


ControlAnswer = Union[KeyStatus, UnsupportedRequestReply]

_encoder = msgspec.msgpack.Encoder()
_request_decoder: msgspec.msgpack.Decoder[ControlRequest] = msgspec.msgpack.Decoder(ControlRequest)
_answer_decoder: msgspec.msgpack.Decoder[ControlAnswer] = msgspec.msgpack.Decoder(ControlAnswer)


def encode(value: ControlRequest | ControlAnswer) -> bytes:
    return _encoder.encode(value)


def decode_request(data: bytes) -> ControlRequest:
    """Decode an operator's request. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError)."""
    return decoded(_request_decoder, data)


def decode_answer(data: bytes) -> ControlAnswer:
    """Decode the engine's answer. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError)."""
    return decoded(_answer_decoder, data)
