"""A minimal iSCSI discovery client, which lists the targets that a machine offers.

It avoids starting a process, because iSCSI clients are waiting while this storage controller searches for the other
controller's volume.

Source: RFC 7143, 11.2 (the header), 11.12 and 11.13 (login), 11.10 and 11.11 (text), 4.3 (discovery).
"""

from __future__ import annotations

import os
import socket
import struct

LOGIN, TEXT, LOGIN_RESPONSE, TEXT_RESPONSE = 0x03, 0x04, 0x23, 0x24
IMMEDIATE, FINAL, NEXT_STAGE = 0x40, 0x80, 0x80
SECURITY, OPERATIONAL, FULL_FEATURE = 0, 1, 3  # The login stages.
NO_TAG = 0xFFFFFFFF
# Opcode, flags, data length, 8 opcode-specific bytes, and the initiator's and the target's tags. A request then has its
# sequence number and that of the expected response; a response has its own sequence number.
_REQUEST_HEADER = struct.Struct(">BBxxI8sIIII16x")
_RESPONSE_HEADER = struct.Struct(">BBBxI8sIII")
ROUNDS_MAX = 64
RECEIVE_BYTES = 32_768
DATA_BYTES_MAX = 1 << 20


class DiscoveryError(Exception):
    """The machine offers no targets, or does not follow the protocol."""


def discover_targets(
    address: str, port: int, initiator: str, connect_seconds: float, response_seconds: float
) -> list[str]:
    """Return the names of the targets that a machine offers to `initiator`.

    `connect_seconds` is the timeout for connecting, and `response_seconds` for each response. Raises OSError,
    DiscoveryError.
    """
    with socket.create_connection((address, port), connect_seconds) as connection:
        connection.settimeout(response_seconds)
        session = _DiscoverySession(connection)
        session.log_in(initiator)
        return [
            pair.partition("=")[2] for pair in session.send_text("SendTargets=All") if pair.startswith("TargetName=")
        ]


class _DiscoverySession:
    """An iSCSI discovery session on an open connection."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        # A random session ID (ISID), and no session handle (TSIH) yet.
        self._session_id = struct.pack(">B5sH", 0x80, os.urandom(3) + bytes(2), 0)
        self._expected_stat_sn = 0

    def log_in(self, initiator: str) -> None:
        pairs = [f"InitiatorName={initiator}", "SessionType=Discovery", "AuthMethod=None"]
        stage, next_stage = SECURITY, OPERATIONAL
        for _ in range(ROUNDS_MAX):
            flags = NEXT_STAGE | stage << 2 | next_stage
            header, _ = self._exchange(LOGIN | IMMEDIATE, flags, self._session_id, 0, pairs, LOGIN_RESPONSE)
            pairs = []
            if not header[1] & NEXT_STAGE:
                continue  # The target has more to negotiate in this stage.
            if header[1] & 3 == FULL_FEATURE:
                return
            stage, next_stage, pairs = (
                OPERATIONAL,
                FULL_FEATURE,
                ["HeaderDigest=None", "DataDigest=None", f"MaxRecvDataSegmentLength={RECEIVE_BYTES}"],
            )
        raise DiscoveryError("the login does not end")

    def send_text(self, query: str) -> list[str]:
        """Send a text request, and return the key=value pairs of the response."""
        pairs, tag, response = [query], NO_TAG, b""
        for _ in range(ROUNDS_MAX):
            header, data = self._exchange(TEXT | IMMEDIATE, FINAL, bytes(8), tag, pairs, TEXT_RESPONSE)
            response += data
            if header[1] & FINAL:
                return [pair.decode(errors="replace") for pair in response.split(b"\0") if pair]
            pairs, tag = [], header[6]
        raise DiscoveryError("the list of targets does not end")

    def _exchange(
        self, code: int, flags: int, opcode_fields: bytes, tag: int, pairs: list[str], expected_code: int
    ) -> tuple[tuple[int, int, int, int, bytes, int, int, int], bytes]:
        """Send one PDU, and return the header fields and the data of the response. Raises DiscoveryError."""
        data = "".join(f"{pair}\0" for pair in pairs).encode()
        self._connection.sendall(
            _REQUEST_HEADER.pack(code, flags, len(data), opcode_fields, 1, tag, 1, self._expected_stat_sn) + _pad(data)
        )
        response = self._read(48)
        header = _RESPONSE_HEADER.unpack_from(response)
        length = header[3] & 0xFFFFFF
        if (
            header[0] & 0x3F != expected_code
            or header[3] >> 24
            or length > DATA_BYTES_MAX
            or (expected_code == LOGIN_RESPONSE and any(response[36:38]))
        ):
            raise DiscoveryError(f"answer {header[0]:#x}, status {response[36:38].hex()}")
        self._expected_stat_sn = header[7] + 1
        return header, self._read(length + -length % 4)[:length]

    def _read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            chunk = self._connection.recv(count - len(data))
            if not chunk:
                raise DiscoveryError("the connection ended")
            data += chunk
        return data


def _pad(data: bytes) -> bytes:
    return data + bytes(-len(data) % 4)
