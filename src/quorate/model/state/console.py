"""The web console's credentials: API tokens, session revocations and keys.

They are stored like secret resource parameters (`model.secrets`), under the names of pseudo-resources. They are
therefore replicated to all nodes together with the secrets of real resources. The names of the pseudo-resources contain
":", which no CIB resource id can. So no real resource can access these secrets.

A node's console process receives the credentials as a registry, the class `Book`. The registry has the token hashes and
the session signing key, but never the key of the certificate authority.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Final, Literal, TypeVar

import msgspec

from quorate.model.encoding.untrusted import decode_json
from quorate.model.secrets import Secret
from quorate.model.text.patterns import lazy_pattern

USER: Final = "quorate-console"  # the console runs as this user, if it exists
KEYS_RESOURCE: Final = "quorate:console"
TOKENS_RESOURCE: Final = "quorate:tokens"
REVOCATIONS_RESOURCE: Final = "quorate:closed"
AUTHORITY_PARAMETER: Final = "authority"  # the certificate authority's certificate and key, PEM
SESSION_KEY_PARAMETER: Final = "sessions"  # the key that signs sessions, hexadecimal
REGISTRY_FILE, CERTIFICATE_FILE, AUTHORITY_FILE = "book", "tls.pem", "authority.pem"  # file names in RUN_DIR/console
TOKEN_NAME_PATTERN: Final = lazy_pattern(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}")
DAY: Final = 86_400
# Alerts contain a signed link for the on-call operator (`Duty`). This label goes into its signature, so that the
# signature is valid for nothing else (see `model.encoding.signed`).
DUTY: Final = "duty"

TokenScope = Literal["read", "operate", "configure"]
StructT = TypeVar("StructT", bound=msgspec.Struct)


class ApiToken(msgspec.Struct, frozen=True, kw_only=True):
    """A token for the console's API, without its secret. Times are wall-clock seconds."""

    name: str
    user: str
    scope: TokenScope
    sha256: str
    created_at: int
    expires_at: int = msgspec.field(name="ends_at")

    def to_secret(self, version: int) -> Secret:
        return Secret(
            resource=TOKENS_RESOURCE, parameter=self.name, value=msgspec.json.encode(self).decode(), changed_at=version
        )


class SessionRevocation(msgspec.Struct, frozen=True, kw_only=True):
    """A revocation of all sessions of `user`.

    `revoked_at` increases with each revocation. Each session stores the value that was current when it started, and
    becomes invalid when that value changes. Sessions from earlier releases store no such value. They are invalid if
    they started at or before `revoked_at`, read as wall-clock seconds.
    """

    user: str
    revoked_at: int = msgspec.field(name="at")

    def to_secret(self, version: int) -> Secret:
        """Return this record as a secret. It is named by a digest, because user names may contain characters that file
        names cannot.
        """
        name = hashlib.sha256(self.user.encode()).hexdigest()[:32]
        return Secret(
            resource=REVOCATIONS_RESOURCE, parameter=name, value=msgspec.json.encode(self).decode(), changed_at=version
        )


class Duty(msgspec.Struct, frozen=True, kw_only=True):
    """The signed contents of the link in an alert: what the alert was about, and when the link expires."""

    node: str
    resource: str = ""
    at: int
    until: int


class Book(msgspec.Struct, frozen=True, kw_only=True):
    """The credentials that determine who may use the console."""

    key: str = ""
    url: str = ""  # the URL at which others reach this node's console; "" if they cannot
    tokens: tuple[ApiToken, ...] = ()
    revocations: dict[str, int] = msgspec.field(
        default={}, name="closed"
    )  # `SessionRevocation.revoked_at` for each user whose sessions were revoked.


def tokens_of(secrets: Iterable[Secret]) -> tuple[ApiToken, ...]:
    tokens = (_decode_secret(secret, ApiToken) for secret in secrets if secret.resource == TOKENS_RESOURCE)
    return tuple(token for token in tokens if token is not None)


def build_registry(secrets: Iterable[Secret]) -> Book:
    """Build the credential registry from these secrets. An entry from another release that cannot be decoded grants no
    access.
    """
    all_secrets = list(secrets)
    revocations = (
        _decode_secret(secret, SessionRevocation) for secret in all_secrets if secret.resource == REVOCATIONS_RESOURCE
    )
    keys = (
        secret.value or ""
        for secret in all_secrets
        if (secret.resource, secret.parameter) == (KEYS_RESOURCE, SESSION_KEY_PARAMETER)
    )
    return Book(
        key=next(keys, ""),
        tokens=tokens_of(all_secrets),
        revocations={revocation.user: revocation.revoked_at for revocation in revocations if revocation is not None},
    )


def _decode_secret(secret: Secret, struct_type: type[StructT]) -> StructT | None:
    try:
        return None if secret.value is None else decode_json(secret.value, struct_type)
    except msgspec.MsgspecError:
        return None
