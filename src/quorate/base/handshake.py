"""A pre-shared-key handshake and the encryption of the session that follows, without any socket I/O.

The shared secret is a remote node's key or the code of an invitation. The handshake has the shape of the Noise pattern
NNpsk0.

Both sides prove that they have the secret before anything else is read from them. Each sends a hello with an ephemeral
X25519 public key and a MAC (HMAC-SHA256 under the secret) over the transcript so far. The session keys, one per
direction, are derived with HKDF from the X25519 shared secret and the pre-shared secret. This gives forward secrecy: an
attacker who learns the secret later cannot decrypt recorded traffic.

Messages are encrypted with AES-256-GCM, with a counter as the nonce, so that none can be dropped, replayed or modified.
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
HELLO_BYTES = MAGIC_BYTES + 1 + 32 + 32  # The magic, the secret's number, a public key and the MAC.
TAG_BYTES = 16


class Forged(Exception):
    """A message was not made with the secret, or was modified in transit. The text is one sentence. The connection must
    be closed.
    """


class Language(msgspec.Struct, frozen=True):
    """Identifies the application protocol, so that a peer of one protocol is never mistaken for a peer of another."""

    magic: bytes  # The first `MAGIC_BYTES` of each hello.
    label: bytes  # The domain separator in the MACs and the key derivation.


class Secret(msgspec.Struct, frozen=True):
    """A pre-shared secret."""

    value: bytes
    number: int = 0  # Identifies the secret if there are several. It is sent in the clear.

    def __repr__(self) -> str:
        return f"Secret({self.number})"


class Seal:
    """One side's encryption state for one connection: a key and a message counter for each direction."""

    def __init__(self, out: bytes, into: bytes) -> None:
        self._out, self._in = AESGCM(out), AESGCM(into)
        self._sent = self._received = 0

    def seal(self, data: bytes) -> bytes:
        """Encrypt the next message."""
        self._sent += 1
        return self._out.encrypt(self._sent.to_bytes(12, "big"), data, None)

    def open(self, sealed: bytes) -> bytes:
        """Decrypt the next message. Raises AuthenticationError."""
        self._received += 1
        try:
            return self._in.decrypt(self._received.to_bytes(12, "big"), sealed, None)
        except InvalidTag:
            raise Forged("a message was changed on the way, or was not made with the common secret") from None


class Caller:
    """The side that starts the handshake. It sends `hello`, and passes the reply to `finish`."""

    def __init__(self, language: Language, secret: Secret) -> None:
        self._language, self._secret = language, secret
        self._own = X25519PrivateKey.generate()
        self.hello = _said(language, secret, b"caller", self._own, b"")

    def finish(self, answer: bytes) -> Seal:
        """Verify the responder's reply (`HELLO_BYTES` long), and derive the session keys. Raises AuthenticationError."""
        _check(self._language, self._secret, b"listener", answer, self.hello)
        out, into = _keys(self._language, self._secret, self._own, answer, self.hello + answer)
        return Seal(out, into)


def answered(language: Language, hello: bytes, secrets: Iterable[Secret]) -> tuple[bytes, Secret, Seal]:
    """Handle an initiator's hello (`HELLO_BYTES` long) as the responder.

    Return the reply to send, the secret that matched, and the session cipher. Raises AuthenticationError.
    """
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
    """Verify that a hello was made with the secret. `transcript` is what was exchanged before it. Raises
    AuthenticationError.
    """
    said, code = hello[:-32], hello[-32:]
    is_known = said.startswith(language.magic + bytes((secret.number,)))
    if not is_known or not hmac.compare_digest(code, _code(language, secret, who, before + said)):
        raise Forged("it does not have the secret")


def _code(language: Language, secret: Secret, who: bytes, said: bytes) -> bytes:
    return hmac.digest(secret.value, language.label + who + b"\0" + said, "sha256")


def _keys(language: Language, secret: Secret, own: X25519PrivateKey, theirs: bytes, said: bytes) -> tuple[bytes, bytes]:
    """Derive the two session keys: the one for what the initiator sends, and the one for what it receives."""
    try:
        common = own.exchange(X25519PublicKey.from_public_bytes(theirs[-64:-32]))
    except ValueError:
        raise Forged("its key for this connection is none") from None
    made = HKDF(SHA256(), 64, secret.value, language.label + said).derive(common)
    return made[:32], made[32:]
