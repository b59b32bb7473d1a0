"""The handshake of two programs that share a secret, without sockets: a remote node's key, or the code of an invitation.

Both sides prove the secret before anything else is read from them. Each gives a new X25519 key, and a code over what was said so far
(HMAC-SHA256 under the secret). The keys of the connection, one for each direction, are derived (HKDF) from what the X25519 keys have in
common and from the secret: who learns the secret later cannot read what was recorded. Messages are sealed with AES-256-GCM and numbered,
so that none can be left out, repeated or changed. The shape is that of the Noise pattern NNpsk0.
"""

from __future__ import annotations

import hmac
from collections.abc import Iterable

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

MAGIC_BYTES = 16
HELLO_BYTES = MAGIC_BYTES + 1 + 32 + 32  # with the secret's number, a public key, the code
TAG_BYTES = 16


class Forged(Exception):
    """A message was not made with the secret, or was changed on the way. The text is one sentence. The connection is over."""


class Language(msgspec.Struct, frozen=True):
    """What the two talk about, so that neither takes the other for something else. `magic`: the first `MAGIC_BYTES` of each."""

    magic: bytes
    label: bytes


class Secret(msgspec.Struct, frozen=True):
    """A secret that both sides have. `number`: which one it is, where there are several; it is said in clear."""

    value: bytes
    number: int = 0

    def __repr__(self) -> str:
        return f"Secret({self.number})"


class Seal:
    """One side's, for one connection."""

    def __init__(self, out: bytes, into: bytes) -> None:
        self._out, self._in = AESGCM(out), AESGCM(into)
        self._sent = self._received = 0

    def seal(self, data: bytes) -> bytes:
        self._sent += 1
        return self._out.encrypt(self._sent.to_bytes(12, "big"), data, None)

    def open(self, sealed: bytes) -> bytes:
        """Decrypt the next message. Raises Forged."""
        self._received += 1
        try:
            return self._in.decrypt(self._received.to_bytes(12, "big"), sealed, None)
        except InvalidTag:
            raise Forged("a message was changed on the way, or was not made with the common secret") from None


class Caller:
    """The side that speaks first."""

    def __init__(self, language: Language, secret: Secret) -> None:
        self._language, self._secret = language, secret
        self._own = X25519PrivateKey.generate()
        self.hello = _said(language, secret, b"caller", self._own, b"")

    def finish(self, answer: bytes) -> Seal:
        """Check the listener's answer, and make the keys of the conversation. `answer`: `HELLO_BYTES` of the other side. Raises Forged."""
        _check(self._language, self._secret, b"listener", answer, self.hello)
        out, into = _keys(self._language, self._secret, self._own, answer, self.hello + answer)
        return Seal(out, into)


def answered(language: Language, hello: bytes, secrets: Iterable[Secret]) -> tuple[bytes, Secret, Seal]:
    """The other side: what it says to a caller's `HELLO_BYTES`, with which of its secrets, and its seal. Raises Forged."""
    for secret in secrets:
        try:
            _check(language, secret, b"caller", hello, b"")
        except Forged:
            continue
        own = X25519PrivateKey.generate()
        reply = _said(language, secret, b"listener", own, hello)
        into, out = _keys(language, secret, own, hello, hello + reply)
        return reply, secret, Seal(out, into)
    raise Forged("it does not have the secret")


def _said(language: Language, secret: Secret, who: bytes, own: X25519PrivateKey, before: bytes) -> bytes:
    said = language.magic + bytes((secret.number,)) + own.public_key().public_bytes_raw()
    return said + _code(language, secret, who, before + said)


def _check(language: Language, secret: Secret, who: bytes, hello: bytes, before: bytes) -> None:
    """Check that a hello was made with the secret. Raises Forged."""
    said, code = hello[:-32], hello[-32:]
    is_known = said.startswith(language.magic + bytes((secret.number,)))
    if not is_known or not hmac.compare_digest(code, _code(language, secret, who, before + said)):
        raise Forged("it does not have the secret")


def _code(language: Language, secret: Secret, who: bytes, said: bytes) -> bytes:
    return hmac.digest(secret.value, language.label + who + b"\0" + said, "sha256")


def _keys(language: Language, secret: Secret, own: X25519PrivateKey, theirs: bytes, said: bytes) -> tuple[bytes, bytes]:
    """Derive the two keys: for what the caller sends, and for what it gets. `theirs`: the other side's hello."""
    try:
        common = own.exchange(X25519PublicKey.from_public_bytes(theirs[-64:-32]))
    except ValueError:
        raise Forged("its key for this connection is none") from None
    made = HKDF(SHA256(), 64, secret.value, language.label + said).derive(common)
    return made[:32], made[32:]
