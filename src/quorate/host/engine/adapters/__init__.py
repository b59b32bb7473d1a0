"""What carries packets: one adapter for each kind of heartbeat link, all of one shape."""

from __future__ import annotations

import errno
from collections.abc import Sequence
from typing import Protocol

_NOT_THERE = frozenset({errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT, errno.ENODEV, errno.ENOENT, errno.ENXIO})


class LinkError(Exception):
    """A link cannot be opened; one sentence with place and remedy. `is_missing` says that its address, interface or device is not there,
    which may change without anybody's help."""

    def __init__(self, text: str, cause: OSError | None = None) -> None:
        super().__init__(text)
        self.is_missing = cause is not None and cause.errno in _NOT_THERE


class Link(Protocol):
    """A heartbeat path of this node. Nothing here blocks; losing a packet is allowed."""

    name: str
    number: int
    kind: str
    dropped: int

    def open(self) -> None:
        """Open the link. Raises LinkError."""

    def close(self) -> None: ...

    def fileno(self) -> int:
        """The descriptor to poll; -1 while closed."""

    @property
    def wants_write(self) -> bool:
        """Whether `flush` should be called when the descriptor is writable."""

    def address_of(self, peer: int) -> str: ...

    def sender_at(self, address: str) -> int | None:
        """Which peer is configured at this address."""

    def is_from(self, peer: int, address: str) -> bool:
        """Whether the peer may send from this address; while settings change from its former one too."""

    def adopt(self, following: Link) -> bool:
        """Go on as this one, which was made of the next settings and is not open. False: a socket of its own is needed. What
        was valid stays so until `settle`."""

    def settle(self) -> None:
        """The former settings are over."""

    def receive(self, limit: int) -> list[tuple[bytes, str]]:
        """Read at most `limit` packets with their sender's address. Raises OSError when the device is gone."""

    def send(self, peers: tuple[int, ...], datagrams: Sequence[bytes], priority: int) -> str | None:
        """Send all datagrams to each peer, in order. Returns the cause if one was refused."""

    def flush(self) -> str | None: ...
