"""Who asks, by name, and the groups that count for him: access lists give rights to both.

Of who asks for himself, what the kernel knows of the process, supplementary groups included. Of a user that root names, root says the
groups, too. Groups without a name here are left out.

Names may come from a directory service, which is slow or silent when the network is. So a thread looks them up, and only who asks waits.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress

import msgspec

from quorate.host import accounts, clock
from quorate.model.ids import SECOND
from quorate.model.messages.request import Asked


class Caller(msgspec.Struct, frozen=True, kw_only=True):
    user: str
    groups: tuple[str, ...] = ()

    def asking(self, request: Asked, *, is_trusted: bool) -> Caller:
        """Whose rights count for a request. `is_trusted`: this one may name another user."""
        return Caller(user=request.user, groups=request.groups) if request.user and is_trusted else self


Then = Callable[[Caller], None]
Key = tuple[int, frozenset[int]]  # user and groups by number
YOUNG_NS = 10 * SECOND
KNOWN_SECONDS = 0.5
KNOWN_MAX = 1_000


class Callers:
    """A cache of the names of callers and their groups. Names that were found are asked for again after `YOUNG_NS`: a number may have got
    to another user. Who was known before waits for that no longer than `KNOWN_SECONDS`. Used by the event loop's thread only."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._known: dict[Key, tuple[int, Caller]] = {}  # when it was found
        self._waiting: dict[Key, list[Then]] = {}
        self._asked: set[Key] = set()

    def find(self, uid: int, groups: frozenset[int], then: Then) -> None:
        """Find the names of a caller's user and groups. `then` is called at once if the names are known, later if they must be looked up,
        and never if nobody answers."""
        key = (uid, groups)
        if uid == 0:  # whatever a directory service says
            then(Caller(user="root"))
            return
        known = self._known.get(key)
        if known is not None and clock.now() - known[0] < YOUNG_NS:
            then(known[1])
            return
        self._waiting.setdefault(key, []).append(then)
        if known is not None:
            self._loop.call_later(KNOWN_SECONDS, self._tell, key, known[1])
        if key not in self._asked:
            self._asked.add(key)
            threading.Thread(target=self._look_up, args=key, name="names", daemon=True).start()

    def _look_up(self, uid: int, groups: frozenset[int]) -> None:
        found: Caller | None = None
        try:
            user = accounts.name_of(uid)
        except accounts.Gone:
            user = str(uid)
        except accounts.Silent:
            user = ""
        if user:
            names = (accounts.group_name(id) for id in sorted(groups))
            found = Caller(user=user, groups=tuple(name for name in names if name is not None))
        with suppress(RuntimeError):  # the loop has ended meanwhile
            self._loop.call_soon_threadsafe(self._found, (uid, groups), found)

    def _found(self, key: Key, found: Caller | None) -> None:
        """Take the result of a look-up. None: nobody can say. Then a user who was known stays who he was, and another one has a number for
        a name."""
        self._asked.discard(key)
        if found is None:
            found = self._known[key][1] if key in self._known else Caller(user=str(key[0]))
        else:
            self._known.pop(key, None)
            self._known[key] = (clock.now(), found)
            while len(self._known) > KNOWN_MAX:
                del self._known[next(iter(self._known))]
        self._tell(key, found)

    def _tell(self, key: Key, caller: Caller) -> None:
        for then in self._waiting.pop(key, ()):
            then(caller)
