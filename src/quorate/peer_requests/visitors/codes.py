"""One-time codes of links: each is good once, for some minutes, in this process. No input or output.

Each user who asks for links has places of his own: many links of one make no link of another void.
"""

from __future__ import annotations

import secrets

import msgspec

from quorate.host.web.access import token_hash
from quorate.model.messages.visits import CODE_SECONDS
from quorate.model.state.console import Scope

CODES_MAX = 64  # of one who asks


class Invited(msgspec.Struct, frozen=True, kw_only=True):
    """What a login link grants. `user` may enter; `by`: who has asked for the link."""

    user: str
    scope: Scope
    until: int
    by: str


class Codes:
    """The codes of login links, by their hash. Used ones are remembered until their time is over, to say so."""

    def __init__(self) -> None:
        self._open: dict[str, Invited] = {}
        self._used: dict[str, Invited] = {}

    def make(self, user: str, scope: Scope, now: int, by: str) -> str:
        """Make a code for a link. Beyond `CODES_MAX` the oldest code of whoever asks becomes void."""
        self._forget(now)
        _make_room(self._open, by)
        code = secrets.token_urlsafe(24)
        self._open[token_hash(code)] = Invited(user=user, scope=scope, until=now + CODE_SECONDS, by=by)
        return code

    def look(self, code: str, now: int) -> Invited | None:
        self._forget(now)
        return self._open.get(token_hash(code))

    def is_used(self, code: str) -> bool:
        return token_hash(code) in self._used

    def spend(self, code: str, now: int) -> Invited | None:
        invited = self.look(code, now)
        if invited is not None:
            del self._open[token_hash(code)]
            _make_room(self._used, invited.by)
            self._used[token_hash(code)] = invited
        return invited

    def close(self, user: str) -> None:
        self._open = {digest: each for digest, each in self._open.items() if each.user != user}

    def _forget(self, now: int) -> None:
        self._open = {digest: each for digest, each in self._open.items() if each.until > now}
        self._used = {digest: each for digest, each in self._used.items() if each.until > now}


def _make_room(codes: dict[str, Invited], by: str) -> None:
    own = [digest for digest, each in codes.items() if each.by == by]
    for digest in own[: len(own) - CODES_MAX + 1]:
        del codes[digest]
