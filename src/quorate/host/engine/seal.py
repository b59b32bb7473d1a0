"""Authenticates and encrypts ("seals") every packet of the engine (the membership and messaging process) with
AES-256-GCM, using a separate key for each run of an engine.

The key is derived with HKDF from the cluster's secret, the cluster's name, the sender, its incarnation (128 random bits
that identify the run) and the key epoch (the secret's generation number). The nonce consists of the link number and the
sequence number. The cleartext header is the associated data.

Replay protection is in `core/messaging/replay`. It challenges each new incarnation of a peer, and an incarnation that
has answered is called admitted.

During a key rotation, several epochs are accepted and one is used for sending (`host/engine/rotation` decides which).
Sequence numbers continue across epochs.

Packets with made-up incarnations must cost little. Keys are therefore cached for at most 64 incarnations that are not
admitted yet, and at most 200 keys are derived per second. Beyond that rate, packets that need a new key are dropped
without decryption.
"""

from __future__ import annotations

import contextlib
from collections import OrderedDict
from collections.abc import Iterable

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from quorate.model.engine import wire
from quorate.model.files import authkey
from quorate.model.files.authkey import AuthKey
from quorate.model.ids import SECOND

_UNVERIFIED_CIPHERS_MAX = 64
_KEY_DERIVATIONS_PER_SECOND = 200
_HKDF_LABEL = b"quorate packet key 1\0"

_CipherId = tuple[int, int, int]  # source, incarnation, key epoch


class DecryptionError(Exception):
    """A packet is damaged, or was not sealed with this cluster's key. `code` names the link problem to report, and is
    "" if none should be reported.
    """

    def __init__(self, code: str) -> None:
        super().__init__(code)
        self.code = code


class PacketCipher:
    """Encrypts the packets that this node sends, and decrypts those that it receives."""

    def __init__(self, keys: Iterable[AuthKey], cluster: str, node: int, incarnation: int) -> None:
        auth_keys = tuple(keys)
        self._cluster = cluster.encode()
        self._cluster_tag = wire.cluster_tag(cluster)
        self._node = node
        self._incarnation = incarnation
        self._secrets = {key.epoch: key.secret for key in auth_keys}
        self._send_ciphers: dict[int, AESGCM] = {}
        self._send_epoch = auth_keys[0].epoch
        self._sequences: dict[int, int] = {}  # the last sequence number sent, by link number
        self._admitted_ciphers: dict[_CipherId, AESGCM] = {}
        self._admitted_incarnations: dict[int, int] = {}  # by peer
        # ciphers of incarnations that are not admitted yet, least recently used first
        self._unverified_ciphers: OrderedDict[_CipherId, AESGCM] = OrderedDict()
        self._second = -1  # the second in which `_derived_count` keys were derived
        self._derived_count = 0

    @property
    def secrets(self) -> dict[int, bytes]:
        """The secrets that are accepted, by epoch."""
        return dict(self._secrets)

    def set_send_epoch(self, epoch: int) -> None:
        """Send with this epoch from now on. It must be one of the accepted epochs."""
        assert epoch in self._secrets
        self._send_epoch = epoch

    def set_accepted_epochs(self, keys: Iterable[AuthKey], epochs: Iterable[int]) -> None:
        """Accept only these epochs from now on. Their secrets come from `keys` or are already known."""
        known_secrets = self._secrets | {key.epoch: key.secret for key in keys}
        self._secrets = {epoch: known_secrets[epoch] for epoch in epochs}
        self._send_ciphers = {epoch: cipher for epoch, cipher in self._send_ciphers.items() if epoch in self._secrets}
        for stale_key in [key for key in self._admitted_ciphers if key[2] not in self._secrets]:
            del self._admitted_ciphers[stale_key]
        for stale_key in [key for key in self._unverified_ciphers if key[2] not in self._secrets]:
            del self._unverified_ciphers[stale_key]

    def seal(self, link: int, body: bytes, version: int = wire.VERSION_OLDEST, epoch: int = 0) -> bytes:
        """Encrypt `body` and return the datagram for one link. The same bytes may be sent to several peers.

        `version` is the wire version in which the body is encoded. `epoch` 0 selects the epoch set by `set_send_epoch`.
        """
        epoch = epoch or self._send_epoch
        cipher = self._send_ciphers.get(epoch)
        if cipher is None:
            cipher = self._send_ciphers[epoch] = self._derive_cipher(self._node, self._incarnation, epoch)
        sequence = self._sequences.get(link, 0) + 1
        self._sequences[link] = sequence
        header = wire.Header(
            cluster=self._cluster_tag,
            source=self._node,
            link=link,
            key_epoch=epoch,
            incarnation=self._incarnation,
            sequence=sequence,
            version=version,
        ).pack()
        return header + cipher.encrypt(_nonce(link, sequence), body, header)

    def unseal(self, header: wire.Header, datagram: bytes, now: int) -> bytes:
        """Authenticate and decrypt a datagram, and return its body. Raises DecryptionError."""
        cipher_id = (header.source, header.incarnation, header.key_epoch)
        cipher = self._admitted_ciphers.get(cipher_id)
        is_admitted = cipher is not None
        if cipher is None:
            cipher = self._unverified_cipher(cipher_id, now)
        try:
            body = cipher.decrypt(
                _nonce(header.link, header.sequence), datagram[wire.HEADER_BYTES :], datagram[: wire.HEADER_BYTES]
            )
        except InvalidTag:
            raise DecryptionError("garbage" if is_admitted else "wrong-key") from None
        if not is_admitted and self._admitted_incarnations.get(header.source) == header.incarnation:
            # The incarnation is already admitted, and has now used another key epoch.
            self._admitted_ciphers[cipher_id] = self._unverified_ciphers.pop(cipher_id)
        return body

    def admit_incarnation(self, header: wire.Header) -> None:
        """Admit an incarnation that has proved to be live: move its key out of the unverified cache, and drop its
        predecessor's keys.
        """
        cipher_id = (header.source, header.incarnation, header.key_epoch)
        for stale_id in [
            stale_id
            for stale_id in self._admitted_ciphers
            if stale_id[0] == cipher_id[0] and stale_id[1] != cipher_id[1]
        ]:
            del self._admitted_ciphers[stale_id]
        self._admitted_incarnations[header.source] = header.incarnation
        cipher = self._unverified_ciphers.pop(cipher_id, None)
        if cipher is not None:
            self._admitted_ciphers[cipher_id] = cipher

    def _unverified_cipher(self, cipher_id: _CipherId, now: int) -> AESGCM:
        """Return the cipher for a key that is not admitted yet. Derive it if necessary and the rate limit allows."""
        cipher = self._unverified_ciphers.get(cipher_id)
        if cipher is not None:
            self._unverified_ciphers.move_to_end(cipher_id)
            return cipher
        if cipher_id[2] not in self._secrets:
            raise DecryptionError("key-epoch")
        second = now // SECOND
        if second != self._second:
            self._second, self._derived_count = second, 0
        self._derived_count += 1
        if self._derived_count > _KEY_DERIVATIONS_PER_SECOND:
            raise DecryptionError("")
        cipher = self._unverified_ciphers[cipher_id] = self._derive_cipher(*cipher_id)
        if len(self._unverified_ciphers) > _UNVERIFIED_CIPHERS_MAX:
            self._unverified_ciphers.popitem(last=False)
        return cipher

    def _derive_cipher(self, source: int, incarnation: int, epoch: int) -> AESGCM:
        info = _HKDF_LABEL + source.to_bytes(4, "big") + bytes((epoch,)) + self._cluster
        return AESGCM(HKDF(SHA256(), 32, incarnation.to_bytes(16, "big"), info).derive(self._secrets[epoch]))


def warm_up_crypto() -> None:
    """Run the cryptographic code paths once, so that their pages are loaded before the memory is locked."""
    key = AuthKey(epoch=1, secret=bytes(32))
    authkey.parse_key_file(authkey.format_key_file((key,)), "")
    cipher = PacketCipher((key,), "", 1, 1)
    for size in range(1, wire.PACKET_BYTES_MAX, 37):  # long packets and odd lengths take separate code paths
        packet = cipher.seal(0, bytes(size))
        header = wire.unpack_header(packet)
        assert cipher.unseal(header, packet, 0) == bytes(size)
    with contextlib.suppress(DecryptionError):
        cipher.unseal(header, packet[:-1] + bytes([packet[-1] ^ 1]), 0)


def _nonce(link: int, sequence: int) -> bytes:
    return (link << 48 | sequence).to_bytes(12, "big")
