"""Whether a user still has an account on this node, and in which groups he is.

Who has none any more has no rights, whatever token or session names him. A directory service that does not answer says nothing about
anybody: who was found in the last hour keeps the groups that he had, so that an operator can act while the network is in trouble. Who was
not found is asked for again with his next request, and nothing is revoked.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

import msgspec

from quorate.host import clock
from quorate.host.accounts import Gone, Silent, groups_of
from quorate.model.ids import SECOND

YOUNG_NS = 2 * SECOND  # a directory service is asked no more often
KEPT_NS = 3600 * SECOND
DIRECTORY_SECONDS = 5.0
KNOWN_SECONDS = 0.5  # for who was found before
_KNOWN_MAX = 1_000
T = TypeVar("T")
_DIRECTORY = ThreadPoolExecutor(max_workers=4, thread_name_prefix="directory")  # it may hang, and nothing else with it


async def looked_up(find: Callable[..., T], *given: object) -> T:
    """Call `find(*given)`, which asks the directory service, in a pool of threads of its own. So many people can wait for it, and hold up
    no work of the courier."""
    return await asyncio.get_running_loop().run_in_executor(_DIRECTORY, find, *given)


class _Known(msgspec.Struct):
    groups: tuple[str, ...]
    at: int


class Accounts:
    """A cache of the users' groups. `find`: as `host/accounts.groups_of`. It is called in a thread."""

    def __init__(self, find: Callable[[str], tuple[str, ...]] = groups_of, now: Callable[[], int] = clock.now) -> None:
        self._find, self._now = find, now
        self._known: dict[str, _Known] = {}
        self._asking: dict[str, asyncio.Future[tuple[str, ...]]] = {}

    async def groups_of(self, user: str) -> tuple[str, ...]:
        """The groups of a user. Raises Gone, Silent. Root is always there. A number is that of a user who had no name when he came in."""
        if user == "root" or user.isdecimal():
            return ()
        known = self._known.get(user)
        if known is not None and self._now() - known.at < YOUNG_NS:
            return known.groups
        asking = self._asking.get(user)
        if asking is None:
            asking = self._asking[user] = asyncio.get_running_loop().run_in_executor(_DIRECTORY, self._find, user)
            asking.add_done_callback(lambda done: self._found(user, done))
        try:
            return await asyncio.wait_for(asyncio.shield(asking), DIRECTORY_SECONDS if known is None else KNOWN_SECONDS)
        except Gone:
            raise
        except (Silent, TimeoutError):
            if known is not None and self._now() - known.at < KEPT_NS:
                return known.groups
            raise Silent from None

    def _found(self, user: str, done: asyncio.Future[tuple[str, ...]]) -> None:
        del self._asking[user]
        if done.cancelled():
            return
        error = done.exception()
        if error is None:
            self._known.pop(user, None)
            self._known[user] = _Known(done.result(), self._now())
            while len(self._known) > _KNOWN_MAX:
                del self._known[next(iter(self._known))]
        elif isinstance(error, Gone):
            self._known.pop(user, None)
