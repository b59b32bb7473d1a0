"""The file format of `quorate store backup`: the key-value store's contents as JSON that a person can read and edit.

Keys with a lease are omitted, because they belong to running programs. Keys and values that are not text are stored
under `binary`, in base64.
"""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping

import msgspec

from quorate.model.encoding.untrusted import decode_json
from quorate.model.sentences import LocalizedText, say

from .entries import BYTES_MAX, KEYS_MAX, KeyValue
from .requests import INTERNAL_PREFIX

FORMAT = "quorate-store-1"
FILE_BYTES_MAX = 16 * BYTES_MAX


class BackupError(ValueError):
    """The file is not a valid backup. `localized_message` is the localized reason."""

    def __init__(self, localized_message: LocalizedText) -> None:
        super().__init__(str(localized_message))
        self.localized_message = localized_message


class _BackupFile(msgspec.Struct, kw_only=True):
    format: str
    node: str = ""
    taken_at: str = msgspec.field(default="", name="taken")
    revision: int = 0
    values: dict[str, str] = {}
    binary: dict[str, str] = {}


def persistent_values(rows: Mapping[bytes, KeyValue]) -> dict[bytes, bytes]:
    """Return the values of the keys without a lease, which outlive the programs that wrote them."""
    return {key: row.value for key, row in sorted(rows.items()) if not row.lease}


def encode_backup(values: Mapping[bytes, bytes], *, node: str, taken_at: str, revision: int) -> bytes:
    """Return the contents of a backup file with these values. `taken_at` is the time of the backup, for human readers."""
    file = _BackupFile(format=FORMAT, node=node, taken_at=taken_at, revision=revision, values={}, binary={})
    for key, value in values.items():
        try:
            file.values[key.decode()] = value.decode()
        except UnicodeDecodeError:
            file.binary[base64.b64encode(key).decode()] = base64.b64encode(value).decode()
    return msgspec.json.format(msgspec.json.encode(file), indent=1) + b"\n"


def decode_backup(data: bytes) -> dict[bytes, bytes]:
    """Return the values in a backup. Raises BackupError."""
    try:
        file = decode_json(data, _BackupFile)
        binary = {
            base64.b64decode(key, validate=True): base64.b64decode(value, validate=True)
            for key, value in file.binary.items()
        }
    except (msgspec.MsgspecError, binascii.Error, ValueError) as error:
        raise BackupError(say("store.no-backup", why=str(error))) from None
    if file.format != FORMAT:
        raise BackupError(say("store.no-backup", why=f'"format" is {file.format!r}, not {FORMAT!r}'))
    values = {key.encode(): value.encode() for key, value in file.values.items()} | binary
    if reserved_key := min((key for key in values if key.startswith(INTERNAL_PREFIX)), default=b""):
        raise BackupError(
            say("store.own-keys", value=INTERNAL_PREFIX.decode(), key=reserved_key.decode(errors="replace"))
        )
    if len(values) > KEYS_MAX or sum(len(key) + len(value) for key, value in values.items()) > BYTES_MAX:
        raise BackupError(say("store.full"))
    return values
