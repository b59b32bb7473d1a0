"""Who may use the console: tokens, ended sessions and keys, as the courier carries them with the secrets of resources.

No resource of the CIB can have a name with ":", so none gets at these. Of two values the one with the higher version counts.
`Book` is what a node's console is given of them: hashes of tokens, and a key to sign sessions with; never the authority's.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final, Literal, TypeVar

import msgspec

from quorate.model.patterns import lazy_pattern
from quorate.model.secrets import Secret
from quorate.model.untrusted import decode_json

USER: Final = "quorate-console"  # as which the console runs, where there is such a user
KEYS: Final = "quorate:console"
TOKENS: Final = "quorate:tokens"
CLOSED: Final = "quorate:closed"
AUTHORITY: Final = "authority"  # its certificate and key, PEM
SESSIONS: Final = "sessions"  # the key that signs them, hexadecimal
BOOK, CERTIFICATE, AUTHORITY_FILE = "book", "tls.pem", "authority.pem"  # below RUN_DIR/console
TOKEN_NAME: Final = lazy_pattern(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}")
DAY: Final = 86_400
DUTY: Final = "duty"  # the purpose for which links of alerts are signed

Scope = Literal["read", "operate", "configure"]
Kind = TypeVar("Kind", bound=msgspec.Struct)


class Token(msgspec.Struct, frozen=True, kw_only=True):
    """A token for the console's API, without its secret. Times are wall seconds."""

    name: str
    user: str
    scope: Scope
    sha256: str
    created_at: int
    ends_at: int

    def secret(self, version: int) -> Secret:
        return Secret(
            resource=TOKENS, parameter=self.name, value=msgspec.json.encode(self).decode(), changed_at=version
        )


class Closed(msgspec.Struct, frozen=True, kw_only=True):
    """The sessions of `user` were closed. `at` grows with each closing, and ends the sessions that began under another value.

    Sessions of earlier releases do not record that value. They end if they began until `at`, read as wall seconds.
    """

    user: str
    at: int

    def secret(self, version: int) -> Secret:
        """Named by a digest: names of users may have signs that a file's name has not."""
        name = hashlib.sha256(self.user.encode()).hexdigest()[:32]
        return Secret(resource=CLOSED, parameter=name, value=msgspec.json.encode(self).decode(), changed_at=version)


class Duty(msgspec.Struct, frozen=True, kw_only=True):
    """What an alert was about, for who opens its link `until` then."""

    node: str
    resource: str = ""
    at: int
    until: int


class Book(msgspec.Struct, frozen=True, kw_only=True):
    """What decides who may use the console: the key of sessions, the tokens, and the ended sessions. `url`: of this node's console, as
    others reach it; "" where they do not."""

    key: str = ""
    url: str = ""
    tokens: tuple[Token, ...] = ()
    closed: dict[str, int] = {}


def tokens_of(secrets: Iterable[Secret]) -> tuple[Token, ...]:
    found = (_read(secret, Token) for secret in secrets if secret.resource == TOKENS)
    return tuple(token for token in found if token is not None)


def book_of(secrets: Iterable[Secret]) -> Book:
    """The book that these secrets make. What another version has written and this one does not understand gives nobody a right."""
    known = list(secrets)
    closed = (_read(secret, Closed) for secret in known if secret.resource == CLOSED)
    keys = (secret.value or "" for secret in known if (secret.resource, secret.parameter) == (KEYS, SESSIONS))
    return Book(
        key=next(keys, ""), tokens=tokens_of(known), closed={each.user: each.at for each in closed if each is not None}
    )


def _read(secret: Secret, kind: type[Kind]) -> Kind | None:
    try:
        return None if secret.value is None else decode_json(secret.value, kind)
    except msgspec.MsgspecError:
        return None
