"""A pre-shared-key handshake and the encryption of the session that follows, without any socket I/O.

The pre-shared secret is a remote node's key, or the invitation code with which a new node joins. The handshake has the
shape of the Noise pattern NNpsk0.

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


class AuthenticationError(Exception):
    """A message was not made with the secret, or was modified in transit. The text is one sentence. The connection must
    be closed.
    """


class ProtocolId(msgspec.Struct, frozen=True):
    """Identifies the application protocol, so that a peer of one protocol is never mistaken for a peer of another."""

    magic: bytes  # The first `MAGIC_BYTES` of each hello.
    label: bytes  # The domain separator in the MACs and the key derivation.


class Secret(msgspec.Struct, frozen=True):
    """A pre-shared secret."""

    value: bytes
    number: int = 0  # Identifies the secret if there are several. It is sent in the clear.

    def __repr__(self) -> str:
        return f"Secret({self.number})"


class SessionCipher:
    """One side's encryption state for one connection: a key and a message counter for each direction."""

    def __init__(self, send_key: bytes, receive_key: bytes) -> None:
        self._send_cipher, self._receive_cipher = AESGCM(send_key), AESGCM(receive_key)
        self._sent_count = self._received_count = 0

    def seal(self, data: bytes) -> bytes:
        """Encrypt the next message."""
        self._sent_count += 1
        return self._send_cipher.encrypt(self._sent_count.to_bytes(12, "big"), data, None)

    def open(self, ciphertext: bytes) -> bytes:
        """Decrypt the next message. Raises AuthenticationError."""
        self._received_count += 1
        try:
            return self._receive_cipher.decrypt(self._received_count.to_bytes(12, "big"), ciphertext, None)
        except InvalidTag:
            raise AuthenticationError(
                "a message was modified in transit, or was not made with the common secret"
            ) from None


class Initiator:
    """The side that starts the handshake. It sends `hello`, and passes the reply to `finish`."""

    def __init__(self, protocol: ProtocolId, secret: Secret) -> None:
        self._protocol, self._secret = protocol, secret
        self._ephemeral_key = X25519PrivateKey.generate()
        self.hello = _build_hello(protocol, secret, b"caller", self._ephemeral_key, b"")

    def finish(self, reply: bytes) -> SessionCipher:
        """Verify the responder's reply (`HELLO_BYTES` long), and derive the session keys. Raises AuthenticationError."""
        _verify_hello(self._protocol, self._secret, b"listener", reply, self.hello)
        send_key, receive_key = _derive_keys(
            self._protocol, self._secret, self._ephemeral_key, reply, self.hello + reply
        )
        return SessionCipher(send_key, receive_key)


def respond(protocol: ProtocolId, hello: bytes, secrets: Iterable[Secret]) -> tuple[bytes, Secret, SessionCipher]:
    """Handle an initiator's hello (`HELLO_BYTES` long) as the responder.

    Return the reply to send, the secret that matched, and the session cipher. Raises AuthenticationError.
    """
    for secret in secrets:
        try:
            _verify_hello(protocol, secret, b"caller", hello, b"")
        except AuthenticationError:
            continue
        ephemeral_key = X25519PrivateKey.generate()
        reply = _build_hello(protocol, secret, b"listener", ephemeral_key, hello)
        receive_key, send_key = _derive_keys(protocol, secret, ephemeral_key, hello, hello + reply)
        return reply, secret, SessionCipher(send_key, receive_key)
    raise AuthenticationError("it does not have the secret")


def _build_hello(
    protocol: ProtocolId, secret: Secret, role: bytes, ephemeral_key: X25519PrivateKey, transcript: bytes
) -> bytes:
    body = protocol.magic + bytes((secret.number,)) + ephemeral_key.public_key().public_bytes_raw()
    return body + _mac(protocol, secret, role, transcript + body)


def _verify_hello(protocol: ProtocolId, secret: Secret, role: bytes, hello: bytes, transcript: bytes) -> None:
    """Verify that a hello was made with the secret. `transcript` is what was exchanged before it. Raises
    AuthenticationError.
    """
    body, mac = hello[:-32], hello[-32:]
    has_expected_prefix = body.startswith(protocol.magic + bytes((secret.number,)))
    if not has_expected_prefix or not hmac.compare_digest(mac, _mac(protocol, secret, role, transcript + body)):
        raise AuthenticationError("it does not have the secret")


def _mac(protocol: ProtocolId, secret: Secret, role: bytes, transcript: bytes) -> bytes:
    return hmac.digest(secret.value, protocol.label + role + b"\0" + transcript, "sha256")


def _derive_keys(
    protocol: ProtocolId, secret: Secret, ephemeral_key: X25519PrivateKey, peer_hello: bytes, transcript: bytes
) -> tuple[bytes, bytes]:
    """Derive the two session keys: the one for what the initiator sends, and the one for what it receives."""
    try:
        shared_secret = ephemeral_key.exchange(X25519PublicKey.from_public_bytes(peer_hello[-64:-32]))
    except ValueError:
        raise AuthenticationError("its key for this connection is invalid") from None
    key_material = HKDF(SHA256(), 64, secret.value, protocol.label + transcript).derive(shared_secret)
    return key_material[:32], key_material[32:]
