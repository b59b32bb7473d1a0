"""The cluster's key as an invitation carries it, and the files that a new node needs for its engine beside quorate.toml.

The embedded engine has a key file of ours; Corosync has one of its own, which goes as base64, and a configuration that is made of the
same settings.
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

from ..node_files import read_keys


class Carried(msgspec.Struct, frozen=True, kw_only=True):
    """A key as it travels to a new node. `marks`: by which a key that is there already is known again; they tell nothing of it."""

    text: str
    marks: tuple[str, ...]

    def __repr__(self) -> str:
        return "Carried(...)"


def carried(settings: Settings) -> Carried:
    """This node's key. Raises AuthKeyError."""
    return _corosyncs() if settings.engine == "corosync" else of_file(read_keys(Path(settings.key_file)))


def of_file(keys: Sequence[authkey.AuthKey]) -> Carried:
    return Carried(text=authkey.render(keys), marks=tuple(authkey.fingerprint(key) for key in keys))


def _corosyncs() -> Carried:
    path = corosync_conf_path()
    try:
        path = Path(corosync_conf.key_file(path.read_text(errors="replace"), str(path)))
        key = path.read_bytes()
    except OSError as error:
        problem = with_remedy(say("keys.unread", error=error.strerror or ""), say("keys.ask-check"))
        raise authkey.AuthKeyError(str(path), problem) from None
    except corosync_conf.ConfError as error:
        raise authkey.AuthKeyError(error.place, error.problem) from None
    return Carried(text=base64.b64encode(key).decode(), marks=(hashlib.sha256(key).hexdigest()[:16],))


def place_of(settings: Settings) -> Path:
    """Where a new node has its key."""
    return corosync_conf_path().with_name("authkey") if settings.engine == "corosync" else Path(settings.key_file)


def marks_at(settings: Settings) -> tuple[str, ...]:
    """The fingerprints of the key that is there; none for one that cannot be used."""
    path = place_of(settings)
    try:
        if settings.engine == "corosync":
            return (hashlib.sha256(path.read_bytes()).hexdigest()[:16],)
        return of_file(read_keys(path)).marks
    except (OSError, authkey.AuthKeyError):
        return ()


def files(settings: Settings, text: str) -> list[tuple[Path, bytes, int]]:
    """Each with its content and mode, the key first. Raises ValueError for what is no key."""
    place = place_of(settings)
    if settings.engine != "corosync":
        return [(place, text.encode(), 0o600)]
    try:
        key = base64.b64decode(text, validate=True)
    except binascii.Error:
        raise ValueError("this is no key of Corosync") from None
    named = "" if str(place) == corosync_conf.KEY_FILE_DEFAULT else os.path.abspath(place)
    return [(place, key, 0o400), (corosync_conf_path(), corosync_conf.write(settings, key_file=named).encode(), 0o644)]
