"""One connection between a cluster node and a remote node, on asyncio: greeted, sealed, in bounded frames, with a deadline for silence.

Frames: 4 bytes length, big endian, then the sealed message. Nothing that a stranger sends is read further than its `HELLO_BYTES`.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Awaitable, Callable, Sequence

from quorate.base import frames, handshake
from quorate.base.handshake import HELLO_BYTES, MAGIC_BYTES, TAG_BYTES, Forged, Seal
from quorate.model.files.authkey import AuthKey
from quorate.model.messages import protocol

# What makes the connection to a remote node private and authentic: the handshake (`quorate.base.handshake`) with that node's key.


_LANGUAGE = handshake.Language(b"quorate-remote-1", b"quorate remote connection 1\0")


class ClusterSide(handshake.Caller):
    """The cluster's side, which speaks first."""

    def __init__(self, key: AuthKey) -> None:
        super().__init__(_LANGUAGE, _secret(key))


def answered(hello: bytes, keys: Sequence[AuthKey]) -> tuple[bytes, Seal]:
    """The remote node's side: what it says to a caller's `HELLO_BYTES`, and its seal. Raises Forged."""
    if not hello.startswith(_LANGUAGE.magic):
        raise Forged("it does not speak as a quorate of this version does")
    epoch = hello[MAGIC_BYTES]
    if all(key.epoch != epoch for key in keys):
        raise Forged(
            f"it has the key of epoch {epoch}, and this node has not; bring a new key file here (`quorate remote-key NAME`)"
        )
    reply, _, seal = handshake.answered(_LANGUAGE, hello, [_secret(key) for key in keys])
    return reply, seal


def _secret(key: AuthKey) -> handshake.Secret:
    return handshake.Secret(key.secret, key.epoch)


CONNECT_S = 2.0  # a machine that is there answers at once, however busy it is; one that comes back is soon called again
GREETING_S = 5.0
GREETING_BYTES_MAX = 64 * 1024
POKE_S = 1.0  # between two signs of life
SILENCE_S = 5.0  # then the other side is lost
FRAME_BYTES_MAX = protocol.FRAME_BYTES_MAX + 4096  # a command's answer is the longest message
WAITING_BYTES_MAX = 2 * FRAME_BYTES_MAX  # of what the other side has not taken


class LinkBroken(Exception):
    """The connection cannot be made, or is over; one sentence."""


class RemoteLink:
    """An encrypted connection between a cluster node and a remote node. `send` never waits. `serve` gives every message to `hear`, and ends
    with Broken."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, seal: Seal) -> None:
        self._reader = reader
        self._writer = writer
        self._seal = seal

    @property
    def peer(self) -> str:
        return str((self._writer.get_extra_info("peername") or ("?",))[0])

    def send(self, data: bytes) -> None:
        transport = self._writer.transport
        if transport.is_closing():
            return  # `serve` tells it
        if len(data) > FRAME_BYTES_MAX - TAG_BYTES or transport.get_write_buffer_size() > WAITING_BYTES_MAX:
            transport.abort()  # it takes nothing: to wait longer would fill the memory
            return
        sealed = self._seal.seal(data)
        self._writer.write(frames.frame(sealed))

    async def serve(
        self, hear: Callable[[bytes], None], poke: bytes, handled: Callable[[], Awaitable[None]] | None = None
    ) -> None:
        """Receive messages until the connection ends, which is always by Broken. `poke`: the message that says nothing but that this side
        lives. `handled`: awaited before the next message is read, so that the other side cannot say more than is worked off."""
        poking = asyncio.get_running_loop().create_task(self._poke(poke))
        try:
            while True:
                hear(await self.receive(SILENCE_S))
                if handled is not None:
                    await handled()
        finally:
            poking.cancel()
            self.close()

    async def receive(self, seconds: float, longest: int = FRAME_BYTES_MAX) -> bytes:
        """The next message. `longest`: little is read of one who may have recorded another's greeting. Raises LinkBroken."""
        try:
            async with asyncio.timeout(seconds):
                return self._seal.open(await frames.read(self._reader, longest))
        except TimeoutError:
            raise LinkBroken(f"it has been silent for {seconds:g} s") from None
        except asyncio.IncompleteReadError:
            raise LinkBroken("the connection was closed") from None
        except (OSError, Forged) as error:
            raise LinkBroken(_said(error)) from None

    async def _poke(self, data: bytes) -> None:
        while True:
            await asyncio.sleep(POKE_S)
            self.send(data)

    def close(self) -> None:
        """What was sent still goes out."""
        self._writer.close()


async def call(address: str, port: int, key: AuthKey) -> RemoteLink:
    """Connect to a remote node. Raises LinkBroken."""
    try:
        async with asyncio.timeout(GREETING_S):
            async with asyncio.timeout(CONNECT_S):
                reader, writer = await asyncio.open_connection(address, port)
            try:
                _set(writer)
                caller = ClusterSide(key)
                writer.write(caller.hello)
                return RemoteLink(reader, writer, caller.finish(await reader.readexactly(HELLO_BYTES)))
            except BaseException:
                writer.close()
                raise
    except TimeoutError:
        raise LinkBroken(f"{address} port {port}: no answer") from None
    except asyncio.IncompleteReadError:
        raise LinkBroken(
            f"{address} port {port}: it ended the connection; does `quorate remote` run there, with the key file of this node?"
        ) from None
    except UnicodeError:
        raise LinkBroken(f"{address!r} is no address and no host name; correct the parameter server") from None
    except (OSError, Forged) as error:
        raise LinkBroken(f"{address} port {port}: {_said(error)}") from None


async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, keys: Sequence[AuthKey]) -> RemoteLink:
    """A caller, on the remote node. Raises LinkBroken; then the connection is closed."""
    try:
        async with asyncio.timeout(GREETING_S):
            _set(writer)
            reply, seal = answered(await reader.readexactly(HELLO_BYTES), keys)
            writer.write(reply)
            return RemoteLink(reader, writer, seal)
    except (TimeoutError, asyncio.IncompleteReadError):
        writer.close()
        raise LinkBroken("it connected and did not say who it is") from None
    except (OSError, Forged) as error:
        writer.close()
        raise LinkBroken(_said(error)) from None


def _set(writer: asyncio.StreamWriter) -> None:
    """Set a connection up so that small messages go at once."""
    connection = writer.get_extra_info("socket")
    if connection is not None:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


def _said(error: Exception) -> str:
    if isinstance(error, OSError) and error.errno and error.errno > 0:
        return os.strerror(error.errno)  # asyncio's own words are longer
    return str(error)
