"""The cluster's key file: 32 random bytes and a key epoch (the key's generation number), encoded as text.

Comment lines begin with "#". There is one line for each key, and at most two (the second during a key rotation):

    key EPOCH BASE64 CHECK

EPOCH runs from 1 to 255, and then wraps around to 1. All keys in the file are accepted, and `host/engine/rotation`
decides which one is used for sending. CHECK is the first eight hexadecimal digits of SHA-256 over a label, the epoch
and the key, which detects a truncated or mistyped file. Messages never show a key.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import stat
from collections.abc import Sequence

import msgspec

from quorate.model.sentences import LocalizedText, say, with_remedy
from quorate.model.words import LocalizedError

SECRET_BYTES = 32
EPOCH_MAX = 255  # The epoch is one byte in each packet.
KEYS_MAX = 2
FILE_BYTES_MAX = 4096


class AuthKey(msgspec.Struct, frozen=True, kw_only=True):
    epoch: int
    secret: bytes

    def __repr__(self) -> str:
        return f"AuthKey(epoch={self.epoch})"  # The secret must never reach a log.


class AuthKeyError(LocalizedError):
    """The key file cannot be used. `place` is the file, with the line if there is one. `problem` includes the remedy.

    Each may be plain text or a translatable message, which `say` builds from its code.
    """

    def __init__(self, place: LocalizedText, problem: LocalizedText) -> None:
        super().__init__(say("flaws.at", place=place, problem=problem) if place else problem)
        self.place = place
        self.problem = problem


def check_and_parse_key_file(
    data: bytes, *, mode: int, owner_uid: int, reader_uid: int, source: str
) -> tuple[AuthKey, ...]:
    """Check a key file's content, mode and owner, and return its keys. `reader_uid` is the user who reads it.

    Raises AuthKeyError if the file is not private, belongs to another user, or is damaged.
    """
    if not stat.S_ISREG(mode):
        raise AuthKeyError(source, with_remedy(say("keys.not-regular"), say("keys.name-file")))
    if mode & 0o077:
        # others than the owner have access to the file
        problem = say("keys.open", mode=f"{stat.S_IMODE(mode):04o}")
        raise AuthKeyError(source, with_remedy(problem, say("keys.close", file=source)))
    if owner_uid not in (0, reader_uid):
        raise AuthKeyError(source, with_remedy(say("keys.of-other", owner=owner_uid), say("keys.give-to-root")))
    if len(data) > FILE_BYTES_MAX:
        raise AuthKeyError(source, say("keys.too-long"))
    return parse_key_file(data.decode("ascii", "replace"), source)


def parse_key_file(text: str, source: str) -> tuple[AuthKey, ...]:
    """Return all keys of the file, newest first."""
    keys: list[AuthKey] = []
    for number, line in enumerate(text.splitlines(), start=1):
        fields = line.split()
        if not fields or fields[0].startswith("#"):
            continue
        key, location = _parse_line(fields), say("flaws.line-of", element=source, line=number)
        if key is None:
            raise AuthKeyError(location, with_remedy(say("keys.damaged"), say("keys.copy-again")))
        if any(earlier_key.epoch == key.epoch for earlier_key in keys):
            raise AuthKeyError(location, with_remedy(say("keys.epoch-twice", epoch=key.epoch), say("keys.remove-one")))
        keys.append(key)
    if not keys:
        raise AuthKeyError(source, with_remedy(say("keys.none"), say("keys.copy-first")))
    if len(keys) > KEYS_MAX:
        raise AuthKeyError(
            source, with_remedy(say("keys.too-many", count=len(keys), most=KEYS_MAX), say("keys.remove-oldest"))
        )
    if len(keys) == 2 and is_newer_epoch(keys[1].epoch, keys[0].epoch):
        keys.reverse()
    return tuple(keys)


def next_epoch(epoch: int) -> int:
    return epoch % EPOCH_MAX + 1


def is_newer_epoch(epoch: int, other_epoch: int) -> bool:
    """Return whether `epoch` is newer than `other_epoch`. Epochs wrap around, so it must be less than half the range
    ahead.
    """
    return 0 < (epoch - other_epoch) % EPOCH_MAX <= EPOCH_MAX // 2


def fingerprint(key: AuthKey) -> str:
    """Return a hash that shows whether two files have the same key, without revealing the key."""
    return hashlib.sha256(b"quorate key fingerprint" + key.secret).hexdigest()


def format_key_file(keys: Sequence[AuthKey]) -> str:
    lines = ["# Key of a quorate cluster. Keep it secret: owner root, mode 0600, the same file on all nodes."]
    for key in keys:
        lines.append(f"key {key.epoch} {base64.b64encode(key.secret).decode()} {_checksum(key.epoch, key.secret)}")
    return "\n".join(lines) + "\n"


def _parse_line(fields: Sequence[str]) -> AuthKey | None:
    if len(fields) != 4 or fields[0] != "key" or not fields[1].isascii() or not fields[1].isdecimal():
        return None
    epoch = int(fields[1][:6])
    try:
        secret = base64.b64decode(fields[2], validate=True)
    except (binascii.Error, ValueError):
        return None
    if len(secret) != SECRET_BYTES or not 1 <= epoch <= EPOCH_MAX or _checksum(epoch, secret) != fields[3]:
        return None
    return AuthKey(epoch=epoch, secret=secret)


def _checksum(epoch: int, secret: bytes) -> str:
    return hashlib.sha256(b"quorate key file" + bytes([epoch]) + secret).hexdigest()[:8]
