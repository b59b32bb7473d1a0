"""Tests of iSCSI target discovery against an in-process target that behaves like LIO."""

from __future__ import annotations

import socket
import struct
import threading
from collections.abc import Iterator

import pytest

from quorate.storage.volume_export.discovery import DiscoveryError, discover_targets
from tests.waiting import PATIENCE_SECONDS

NAMES = [f"iqn.2003-01.org.linux-iscsi:lent-md11-lun.c{number}" for number in (1, 2)]


class Target:
    """Serves one discovery session. With `refuses`, it rejects the login."""

    def __init__(self, *, refuses: bool = False) -> None:
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        self._refuses = refuses
        self.heard: list[str] = []
        threading.Thread(target=self._serve, daemon=True).start()

    def close(self) -> None:
        self._listener.close()

    def _serve(self) -> None:
        connection = self._listener.accept()[0]
        with connection, connection.makefile("rb") as file:
            pieces = [
                b"TargetName=%s\0TargetAd" % NAMES[0].encode(),
                b"dress=127.0.0.1:3261,1\0TargetName=%s\0" % NAMES[1].encode(),
            ]
            while header := file.read(48):
                code, flags, length = struct.unpack_from(">BBxxI", header)
                self.heard += file.read(length + -length % 4)[:length].decode().split("\0")[:-1]
                if code & 0x3F == 3:
                    status = 0x0201 if self._refuses else 0
                    connection.sendall(
                        struct.pack(">BBxxI8s4x4xIIIH10x", 0x23, flags, 0, header[8:16], 7, 1, 9, status)
                    )
                    continue
                data, last = pieces.pop(0), 0 if pieces else 0x80
                tag = 0xFFFFFFFF if last else 5
                answer = struct.pack(">BBxxI8x4xIIII12x", 0x24, last, len(data), tag, 8, 1, 9)
                connection.sendall(answer + data + bytes(-len(data) % 4))


@pytest.fixture
def target() -> Iterator[Target]:
    server = Target()
    yield server
    server.close()


def test_all_targets_are_discovered(target: Target) -> None:
    assert discover_targets("127.0.0.1", target.port, "iqn.x:borrower", PATIENCE_SECONDS, PATIENCE_SECONDS) == NAMES
    assert (
        target.heard[:2] == ["InitiatorName=iqn.x:borrower", "SessionType=Discovery"]
        and target.heard[-1] == "SendTargets=All"
    )


def test_a_login_that_is_refused() -> None:
    refusing = Target(refuses=True)
    with pytest.raises(DiscoveryError, match="status 0201"):
        discover_targets("127.0.0.1", refusing.port, "iqn.x:borrower", PATIENCE_SECONDS, PATIENCE_SECONDS)
    refusing.close()


def test_a_refused_connection_raises_an_error() -> None:
    with socket.socket() as silent, pytest.raises(ConnectionRefusedError):
        silent.bind(("127.0.0.1", 0))
        discover_targets("127.0.0.1", silent.getsockname()[1], "iqn.x:borrower", PATIENCE_SECONDS, PATIENCE_SECONDS)
