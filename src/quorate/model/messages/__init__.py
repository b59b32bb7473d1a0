"""What processes and nodes of one cluster say to each other: requests and answers. Entries of the common log are in `model/entries`."""

from __future__ import annotations

import msgspec


class RequestFields(msgspec.Struct, frozen=True, kw_only=True):
    """What every request on the manager's socket carries (`protocol`)."""

    serial: int
    user: str = ""  # set by a trusted proxy; empty: the peer's own
    groups: tuple[str, ...] = ()  # of that user, by name: who names him says them, too
    client: str = ""  # program name
