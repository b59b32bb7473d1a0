"""A minimal iSCSI discovery client, which lists the targets that a machine offers.

It avoids starting a process, because clients are waiting while a volume export searches for the other controller's
volume.

Source: RFC 7143, 11.2 (the header), 11.12 and 11.13 (login), 11.10 and 11.11 (text), 4.3 (discovery).
"""

from __future__ import annotations

import os
import socket
import struct

LOGIN, TEXT, LOGIN_ANSWER, TEXT_ANSWER = 0x03, 0x04, 0x23, 0x24
IMMEDIATE, LAST, NEXT_STAGE = 0x40, 0x80, 0x80
SECURITY, OPERATIONAL, FULL = 0, 1, 3
NO_TAG = 0xFFFFFFFF
# Opcode, flags, data length, 8 opcode-specific bytes, and the initiator's and the target's tags. A request then has its
# sequence number and that of the expected response; a response has its own sequence number.
_HEADER = struct.Struct(">BBxxI8sIIII16x")
_ANSWER = struct.Struct(">BBBxI8sIII")
ROUNDS_MAX = 64
RECEIVE_BYTES = 32_768
DATA_BYTES_MAX = 1 << 20


class NoAnswer(Exception):
    """The machine offers no targets, or does not follow the protocol."""


def targets(address: str, port: int, initiator: str, reach_seconds: float, seconds: float) -> list[str]:
    """Return the names of the targets that a machine offers to `initiator`.

    `reach_seconds` is the timeout for connecting, and `seconds` for each response. Raises OSError, NoAnswer.
    """
    with socket.create_connection((address, port), reach_seconds) as connection:
        connection.settimeout(seconds)
        talk = _Talk(connection)
        talk.log_in(initiator)
        return [word.partition("=")[2] for word in talk.ask("SendTargets=All") if word.startswith("TargetName=")]


class _Talk:
    """An iSCSI discovery session on an open connection."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        # A random session ID (ISID), and no session handle (TSIH) yet.
        self._session = struct.pack(">B5sH", 0x80, os.urandom(3) + bytes(2), 0)
        self._next_answer = 0

    def log_in(self, initiator: str) -> None:
        words = [f"InitiatorName={initiator}", "SessionType=Discovery", "AuthMethod=None"]
        stage, wanted = SECURITY, OPERATIONAL
        for _ in range(ROUNDS_MAX):
            flags = NEXT_STAGE | stage << 2 | wanted
            header, _ = self._exchange(LOGIN | IMMEDIATE, flags, self._session, 0, words, LOGIN_ANSWER)
            words = []
            if not header[1] & NEXT_STAGE:
                continue  # The target has more to negotiate in this stage.
            if header[1] & 3 == FULL:
                return
            stage, wanted, words = (
                OPERATIONAL,
                FULL,
                ["HeaderDigest=None", "DataDigest=None", f"MaxRecvDataSegmentLength={RECEIVE_BYTES}"],
            )
        raise NoAnswer("the login does not end")

    def ask(self, question: str) -> list[str]:
        """Send a text request, and return the key=value pairs of the response."""
        words, tag, found = [question], NO_TAG, b""
        for _ in range(ROUNDS_MAX):
            header, data = self._exchange(TEXT | IMMEDIATE, LAST, bytes(8), tag, words, TEXT_ANSWER)
            found += data
            if header[1] & LAST:
                return [word.decode(errors="replace") for word in found.split(b"\0") if word]
            words, tag = [], header[6]
        raise NoAnswer("the list of targets does not end")

    def _exchange(
        self, code: int, flags: int, own: bytes, tag: int, words: list[str], wanted: int
    ) -> tuple[tuple[int, int, int, int, bytes, int, int, int], bytes]:
        """Send one PDU, and return the header fields and the data of the response. Raises NoAnswer."""
        data = "".join(f"{word}\0" for word in words).encode()
        self._connection.sendall(
            _HEADER.pack(code, flags, len(data), own, 1, tag, 1, self._next_answer) + _padded(data)
        )
        answer = self._read(48)
        header = _ANSWER.unpack_from(answer)
        length = header[3] & 0xFFFFFF
        if (
            header[0] & 0x3F != wanted
            or header[3] >> 24
            or length > DATA_BYTES_MAX
            or (wanted == LOGIN_ANSWER and any(answer[36:38]))
        ):
            raise NoAnswer(f"answer {header[0]:#x}, status {answer[36:38].hex()}")
        self._next_answer = header[7] + 1
        return header, self._read(length + -length % 4)[:length]

    def _read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            piece = self._connection.recv(count - len(data))
            if not piece:
                raise NoAnswer("the connection ended")
            data += piece
        return data


def _padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % 4)
