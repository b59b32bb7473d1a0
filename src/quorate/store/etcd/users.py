"""Who asks, and which keys are his. On loopback the kernel knows which user has the other end of a connection: there are no passwords."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping

from quorate.host import accounts, clock
from quorate.host.sockets.connections import user_at
from quorate.model.ids import SECOND
from quorate.model.store.requests import PUBLIC, is_under

from .refusals import denied

ROOT = "root"
KNOWN_NS = 60 * SECOND  # the name of a user; a directory service may be slow

Place = tuple[str, int]


class Users:
    """Finds out which user asks, and checks which keys that user may use. `allow`: how the keys of each user begin. `complain`: told the
    name of a user who is refused, once."""

    def __init__(self, allow: Mapping[str, str], complain: Callable[[str], None]) -> None:
        self._allow = {ROOT: PUBLIC, **{user: prefix.encode() for user, prefix in allow.items()}}
        self._complain = complain
        self._names: dict[int, tuple[str, int]] = {}
        self._refused: set[str] = set()

    async def who(self, client: Place, server: Place) -> str:
        """The user at the other end of a connection. Raises Refusal."""
        try:
            number = user_at(client, server)
        except OSError:
            number = None
        if number is None:
            raise denied("unknown-user")
        return ROOT if number == 0 else await self._name(number)

    def check(self, user: str, request: object) -> None:
        """Check a user's right to make a request. Raises Refusal where the request is about keys of others."""
        prefix = self._allow.get(user)
        if prefix is None or not is_under(request, prefix):
            if user not in self._refused:
                self._refused.add(user)
                self._complain(user)
            raise denied("not-allowed", user=user)

    async def _name(self, number: int) -> str:
        name, since = self._names.get(number, ("", 0))
        if not name or clock.now() - since > KNOWN_NS:
            try:
                name = await asyncio.to_thread(accounts.name_of, number)
            except accounts.Gone:
                name = f"#{number}"
            except accounts.Silent:
                name = name or f"#{number}"
            self._names[number] = name, clock.now()
        return name
