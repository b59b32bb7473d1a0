"""A client on the host that writes numbers to a service in the machines, and remembers which were acknowledged."""

from __future__ import annotations

import itertools
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from typing import BinaryIO, NamedTuple

from quorate.lab.kernel import setns

from .lab import now

_LEDGER_PORT, _POSTGRES_PORT = 7001, 5432
_POSTGRES_PROTOCOL = 3 << 16
_INTERVAL_SECONDS = 0.1
_TIMEOUT_SECONDS = 3

Write = Callable[[int], None]  # returns when the number is acknowledged, or raises OSError


def open_ledger(connection: socket.socket, address: str, port: int = _LEDGER_PORT) -> Write:
    """Connect to the service `guest/ledger.py`."""
    connection.connect((address, port))
    replies = connection.makefile("rb")

    def write(number: int) -> None:
        connection.sendall(line := b"%d\n" % number)
        if replies.readline() != line:
            raise ConnectionError("no acknowledgement")

    return write


def open_postgres(connection: socket.socket, address: str) -> Write:
    """Connect to a PostgreSQL that asks for no password, and has the table `ledger`."""
    connection.connect((address, _POSTGRES_PORT))
    replies = connection.makefile("rb")
    user = b"user\0postgres\0\0"
    connection.sendall(struct.pack(">ii", len(user) + 8, _POSTGRES_PROTOCOL) + user)
    _await_ready_for_query(replies)

    def write(number: int) -> None:
        query = b"INSERT INTO ledger VALUES (%d)\0" % number
        connection.sendall(struct.pack(">ci", b"Q", len(query) + 4) + query)
        _await_ready_for_query(replies)

    return write


def _await_ready_for_query(replies: BinaryIO) -> None:
    while len(head := replies.read(5)) == 5:
        kind, length = struct.unpack(">ci", head)
        body = replies.read(length - 4)
        if kind == b"E":
            raise ConnectionError(body.decode(errors="replace"))
        if kind == b"Z":
            return
    raise ConnectionError("the server has closed the connection")


class Acknowledgement(NamedTuple):
    at: float
    address: str
    number: int


class Writer:
    """Writes to each of the addresses ten times a second, until `close` is called."""

    def __init__(
        self, network: str, addresses: Sequence[str], connect: Callable[[socket.socket, str], Write] = open_ledger
    ) -> None:
        self.acknowledgements: list[Acknowledgement] = []
        self._network, self._connect = network, connect
        self._numbers = itertools.count(1)
        self._is_closed = threading.Event()
        self._threads = [threading.Thread(target=self._write_to, args=(address,), daemon=True) for address in addresses]
        for thread in self._threads:
            thread.start()

    def close(self) -> None:
        self._is_closed.set()
        for thread in self._threads:
            thread.join()

    def serving_addresses(self, since: float) -> set[str]:
        """Return the addresses that have acknowledged a write after this time."""
        recent = itertools.takewhile(lambda entry: entry.at > since, reversed(self.acknowledgements))
        return {entry.address for entry in recent}

    def longest_pause(self, since: float) -> float:
        """Return the longest time without an acknowledgement between this time and now."""
        times = [since, *sorted(entry.at for entry in list(self.acknowledgements) if entry.at > since), now()]
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def lost_numbers(self, load_stored_numbers: Callable[[], Iterable[int]]) -> list[int]:
        """Return the acknowledged numbers that the service has not stored."""
        acknowledged = {entry.number for entry in list(self.acknowledgements)}
        return sorted(acknowledged.difference(load_stored_numbers()))

    def _write_to(self, address: str) -> None:
        setns(f"/run/netns/{self._network}")  # this moves only the calling thread
        while not self._is_closed.is_set():
            try:
                with socket.socket() as connection:
                    connection.settimeout(_TIMEOUT_SECONDS)
                    write = self._connect(connection, address)
                    while not self._is_closed.wait(_INTERVAL_SECONDS):
                        write(number := next(self._numbers))
                        self.acknowledgements.append(Acknowledgement(now(), address, number))
            except OSError:
                time.sleep(3 * _INTERVAL_SECONDS)  # the outage shows as a pause
