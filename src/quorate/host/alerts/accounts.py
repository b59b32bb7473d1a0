"""Whose rights an alert agent gets.

The user's name may come from a directory service, which is slow or silent when the network is. So a thread looks it up, and only the
alerts wait. A user that was found is kept: an alert about a lost network must not need it.
"""

from __future__ import annotations

import os
import pwd
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Protocol

USERS = ("hacluster", "nobody")

Account = pwd.struct_passwd | None  # None: the rights of this process


class NoUser(Exception):
    """The configured user cannot be used; one sentence."""


class Silent(Exception):
    """The directory service has not said in time whether there is such a user."""


Then = Callable[[Account | Exception], None]


class Timer(Protocol):
    def cancel(self) -> None: ...


class Loop(Protocol):
    def call_soon_threadsafe(self, callback: Callable[..., Any], *args: Any) -> Any: ...

    def call_later(self, delay: float, callback: Callable[..., Any], *args: Any) -> Timer: ...


def account_of(name: str) -> Account:
    """The account under which alert agents run; None: no change of user is needed or possible. `name` "": the usual user. Raises NoUser."""
    if os.geteuid() != 0:
        return None
    for candidate in (name,) if name else USERS:
        try:
            found = pwd.getpwnam(candidate)
        except KeyError:
            continue
        return found if found.pw_uid != 0 else None
    raise NoUser(
        f"there is no user {name or ' or '.join(USERS)}; make it, or name another as alerts.user in quorate.toml"
    )


class Accounts:
    """The account of one name. Used by the event loop's thread only."""

    def __init__(self, loop: Loop, name: str) -> None:
        self._loop = loop
        self._name = name
        self._known: list[Account] = []
        self._waiting: dict[int, tuple[Then, Timer]] = {}
        self._number = 0
        self._is_asked = False

    def find(self, then: Then, patience_s: float) -> None:
        """Look the account up. `then` gets the account or what is wrong with it, once: inside this call if it is known, else after
        `patience_s` at most."""
        if self._known:
            then(self._known[0])
            return
        self._number += 1
        self._waiting[self._number] = then, self._loop.call_later(patience_s, self._give_up, self._number)
        if not self._is_asked:
            self._is_asked = True
            threading.Thread(target=self._look_up, name="alert-user", daemon=True).start()

    def _give_up(self, number: int) -> None:
        then, _ = self._waiting.pop(number)
        name = self._name or " or ".join(USERS)
        then(Silent(f"this machine does not tell who {name} is; ask it with: getent passwd {name.split()[0]}"))

    def _look_up(self) -> None:
        found: Account | Exception
        try:
            found = account_of(self._name)
        except Exception as error:
            found = error
        with suppress(RuntimeError):  # the loop has ended meanwhile
            self._loop.call_soon_threadsafe(self._found, found)

    def _found(self, found: Account | Exception) -> None:
        self._is_asked = False
        if not isinstance(found, Exception):
            self._known = [found]
        waiting, self._waiting = self._waiting, {}
        for then, timer in waiting.values():
            timer.cancel()
            then(found)
