"""The cluster key in the form that `quorate invite` sends, and the files besides quorate.toml that a new node needs.

The files depend on the engine (the membership and messaging layer). The embedded engine uses quorate's key file.
Corosync has its own key, which is sent as base64, and a corosync.conf that is generated from the same settings.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import os
from collections.abc import Sequence
from pathlib import Path

import msgspec

from quorate.base.locations import corosync_conf_path
from quorate.model.files import authkey
from quorate.model.sentences import say, with_remedy
from quorate.model.settings import Settings
from quorate.model.settings import corosync as corosync_conf

from ..node.node_files import read_keys


class TransferKey(msgspec.Struct, frozen=True, kw_only=True):
    """A key in the form that is sent to a new node."""

    text: str
    # Fingerprints that identify a key that is already installed. They reveal nothing about the key.
    fingerprints: tuple[str, ...]

    def __repr__(self) -> str:
        return "TransferKey(...)"


def load_transfer_key(settings: Settings) -> TransferKey:
    """Load this node's key for sending. Raises AuthKeyError."""
    return (
        _load_corosync_key() if settings.engine == "corosync" else to_transfer_key(read_keys(Path(settings.key_file)))
    )


def to_transfer_key(keys: Sequence[authkey.AuthKey]) -> TransferKey:
    return TransferKey(text=authkey.format_key_file(keys), fingerprints=tuple(authkey.fingerprint(key) for key in keys))


def _load_corosync_key() -> TransferKey:
    path = corosync_conf_path()
    try:
        path = Path(corosync_conf.key_file_path(path.read_text(errors="replace"), str(path)))
        key = path.read_bytes()
    except OSError as error:
        problem = with_remedy(say("keys.unread", error=error.strerror or ""), say("keys.ask-check"))
        raise authkey.AuthKeyError(str(path), problem) from None
    except corosync_conf.ConfError as error:
        raise authkey.AuthKeyError(error.location, error.problem_with_remedy) from None
    return TransferKey(text=base64.b64encode(key).decode(), fingerprints=(hashlib.sha256(key).hexdigest()[:16],))


def key_path(settings: Settings) -> Path:
    """Return the path of a new node's key file."""
    return corosync_conf_path().with_name("authkey") if settings.engine == "corosync" else Path(settings.key_file)


def installed_fingerprints(settings: Settings) -> tuple[str, ...]:
    """Return the fingerprints of the installed key, or none if it is missing or unusable."""
    path = key_path(settings)
    try:
        if settings.engine == "corosync":
            return (hashlib.sha256(path.read_bytes()).hexdigest()[:16],)
        return to_transfer_key(read_keys(path)).fingerprints
    except (OSError, authkey.AuthKeyError):
        return ()


def engine_files(settings: Settings, key_text: str) -> list[tuple[Path, bytes, int]]:
    """Return the path, content and mode of each file to write, the key first. Raises ValueError if `key_text` is not a
    valid key.
    """
    path = key_path(settings)
    if settings.engine != "corosync":
        return [(path, key_text.encode(), 0o600)]
    try:
        key = base64.b64decode(key_text, validate=True)
    except binascii.Error:
        raise ValueError("this is not a Corosync key") from None
    key_file_option = "" if str(path) == corosync_conf.KEY_FILE_DEFAULT else os.path.abspath(path)
    return [
        (path, key, 0o400),
        (corosync_conf_path(), corosync_conf.format_conf(settings, key_file=key_file_option).encode(), 0o644),
    ]
