"""Packet transports for the engine (the membership and messaging process): one adapter per kind of heartbeat link, all
with the interface `Link`.
"""

from __future__ import annotations

import errno
from collections.abc import Sequence
from typing import Protocol

_MISSING_ERRNOS = frozenset({errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT, errno.ENODEV, errno.ENOENT, errno.ENXIO})


class LinkError(Exception):
    """A link cannot be opened. The message is one sentence with the location and the remedy.

    `is_missing` is true if the link's address, interface or device does not exist. Such an error may clear by itself,
    for example when the network comes up.
    """

    def __init__(self, text: str, cause: OSError | None = None) -> None:
        super().__init__(text)
        self.is_missing = cause is not None and cause.errno in _MISSING_ERRNOS


class Link(Protocol):
    """One heartbeat link of this node. No method blocks, and packets may be lost."""

    name: str
    number: int
    kind: str
    dropped: int  # outgoing packets that were dropped locally

    def open(self) -> None:
        """Open the link. Raises LinkError."""

    def close(self) -> None: ...

    def fileno(self) -> int:
        """Return the descriptor to poll, or -1 while the link is closed."""

    @property
    def wants_write(self) -> bool:
        """Whether `flush` should be called when the descriptor is writable."""

    def address_of(self, peer: int) -> str: ...

    def sender_at(self, address: str) -> int | None:
        """Return the ID of the peer that is configured at this address, or None."""

    def is_from(self, peer: int, address: str) -> bool:
        """Return whether the peer may send from this address. During a settings change, its previous address counts
        too.
        """

    def adopt(self, following: Link) -> bool:
        """Switch this open link to new settings. `following` is an unopened link that was built from them.

        Return False if the settings need a new socket. The peers' old addresses stay valid until `settle` is called.
        """

    def settle(self) -> None:
        """Finish a settings change: forget the peers' old addresses."""

    def receive(self, limit: int) -> list[tuple[bytes, str]]:
        """Read at most `limit` packets with their sender's address. Raises OSError when the device is gone."""

    def send(self, peers: tuple[int, ...], datagrams: Sequence[bytes], priority: int) -> str | None:
        """Send all datagrams to each peer, in order. If one could not be sent, return the cause."""

    def flush(self) -> str | None: ...
