"""The requests and replies between the processes and nodes of a cluster. The entries of the replicated log are in
`model/entries`.
"""

from __future__ import annotations

import msgspec


class RequestFields(msgspec.Struct, frozen=True, kw_only=True):
    """The fields of every request on the socket of the manager, quorate's main daemon (see `protocol`)."""

    serial: int  # Chosen by the client, and returned in the reply.
    # The user on whose behalf root sends the request. If empty, the request is from the connected user.
    user: str = ""
    groups: tuple[str, ...] = ()  # The names of that user's groups.
    client: str = ""  # The name of the program.
