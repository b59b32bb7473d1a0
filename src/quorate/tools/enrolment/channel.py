"""The encrypted channel between `quorate invite` and `quorate join`, over which a new node gets its files.

The two ends first run a handshake (`quorate.base.handshake`), authenticated with the one-time code that `quorate
invite` shows. They then exchange encrypted, length-prefixed messages. In error messages, "it" is the peer. Recorded
traffic cannot be decrypted, even by someone who learns the code later.

Any protocol violation ends the exchange, with `ChannelError`, or with `AuthenticationError` for data that fails
authentication.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import TypeVar

import msgspec

from quorate.base import frames, handshake
from quorate.base.handshake import HELLO_BYTES, MAGIC_BYTES
from quorate.model.messages import enrolment

PROTOCOL_ID = handshake.ProtocolId(b"quorate-enrol-2\n", b"quorate enrolment 2\0")
TIMEOUT_SECONDS = 20.0  # the time limit for one exchange, on both ends
_T = TypeVar("_T")


class ChannelError(Exception):
    """The peer speaks another protocol, sent too much, or closed the connection."""


class VersionMismatchError(ChannelError):
    """The peer speaks another version of the invitation protocol, or closed the connection without answering."""


class EnrolmentChannel:
    """One end of the channel. Call `handshake_as_joiner` or `handshake_as_inviter` first."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._receive_bytes_max = 0
        self._cipher: handshake.SessionCipher | None = None

    async def handshake_as_joiner(self, code: bytes) -> None:
        """Run the handshake as the new node, which sends first so that a port scan learns nothing. Raises
        AuthenticationError, ChannelError.
        """
        initiator = handshake.Initiator(PROTOCOL_ID, handshake.Secret(code))
        self._writer.write(initiator.hello)
        try:
            magic = await self._read_exactly(MAGIC_BYTES)
        except ChannelError:
            raise VersionMismatchError(
                "it closed the connection at once: the invitation is over, or it has another version of quorate"
            ) from None
        if magic != PROTOCOL_ID.magic:
            raise VersionMismatchError(
                "it does not use this version's invitation protocol; install the same quorate on both machines"
            )
        self._receive_bytes_max = enrolment.ANSWER_BYTES_MAX
        self._cipher = initiator.finish(magic + await self._read_exactly(HELLO_BYTES - MAGIC_BYTES))

    async def handshake_as_inviter(self, *codes: bytes) -> bytes:
        """Run the handshake as the inviting node, and return the code that the new node has. Raises
        AuthenticationError, ChannelError.
        """
        magic = await self._read_exactly(MAGIC_BYTES)
        if magic != PROTOCOL_ID.magic:
            raise VersionMismatchError("it does not use this version's invitation protocol")
        self._writer.write(magic)  # so that the new node can tell a wrong code from another version
        hello = magic + await self._read_exactly(HELLO_BYTES - MAGIC_BYTES)
        reply, secret, self._cipher = handshake.respond(PROTOCOL_ID, hello, [handshake.Secret(code) for code in codes])
        self._writer.write(reply[MAGIC_BYTES:])
        self._receive_bytes_max = enrolment.REQUEST_BYTES_MAX
        return secret.value

    async def send(self, message: enrolment.Message) -> None:
        assert self._cipher is not None
        ciphertext = self._cipher.seal(enrolment.encode(message))
        self._writer.write(frames.frame(ciphertext))
        try:
            await self._writer.drain()
        except OSError as error:
            raise ChannelError(error.strerror or "the connection ended") from None

    async def receive(self, message_type: type[_T]) -> _T | enrolment.InvitationRefusal:
        """Receive a message of the given type, or a refusal. It is authenticated before it is decoded. Raises
        AuthenticationError, ChannelError.
        """
        assert self._cipher is not None
        data = self._cipher.open(await _await_read(frames.read(self._reader, self._receive_bytes_max)))
        try:
            message = enrolment.decode(data)
        except msgspec.MsgspecError as error:
            raise ChannelError(f"a message of another version ({error})") from None
        if not isinstance(message, message_type | enrolment.InvitationRefusal):
            raise ChannelError(f"{type(message).__name__} was not expected")
        return message

    async def _read_exactly(self, count: int) -> bytes:
        return await _await_read(self._reader.readexactly(count))


async def _await_read(read_operation: Coroutine[object, object, bytes]) -> bytes:
    """Await a read from the connection. Raises ChannelError if it fails."""
    try:
        return await read_operation
    except asyncio.IncompleteReadError:
        raise ChannelError("it closed the connection") from None
    except OSError as error:
        raise ChannelError(error.strerror or str(error) or "the connection ended") from None
