"""Reads the cluster's key file, and checks its owner and permissions.

The format is defined in `model/files/authkey`. The file must belong to root or to the user who runs the engine (the
membership and messaging process), and no other user may be able to read it. Otherwise it is refused, and the error
names the command that fixes it.
"""

from __future__ import annotations

import hashlib
import os
import stat
from pathlib import Path

from quorate.base.locations import corosync_conf_path
from quorate.model.files import authkey, remote_key
from quorate.model.sentences import LocalizedText, say, with_remedy
from quorate.model.settings import Settings, corosync


def load_keys(path: Path) -> tuple[authkey.AuthKey, ...]:
    """Return all keys in the file, newest first. Raises authkey.AuthKeyError, with one sentence that gives the location
    and the remedy.
    """
    return authkey.parse_key_file(read_private_file(path), str(path))


def cluster_keys(settings: Settings) -> tuple[authkey.AuthKey, ...]:
    """Return the cluster's keys, from which the keys of remote nodes are derived.

    On Corosync, the result is one key that is derived from Corosync's authkey. Raises authkey.AuthKeyError.
    """
    if settings.engine != "corosync":
        return load_keys(Path(settings.key_file))
    conf_path = corosync_conf_path()
    try:
        path = Path(corosync.key_file_path(conf_path.read_text(errors="replace"), str(conf_path)))
        secret = path.read_bytes()
    except corosync.ConfError as error:
        raise authkey.AuthKeyError(error.location, error.problem_with_remedy) from None
    except OSError as error:
        problem = with_remedy(say("keys.unread", error=error.strerror or ""), say("keys.ask-check"))
        raise authkey.AuthKeyError(str(error.filename), problem) from None
    return (authkey.AuthKey(epoch=1, secret=hashlib.sha256(b"quorate remote nodes of corosync\0" + secret).digest()),)


def remote_key_of(settings: Settings, node: str) -> remote_key.RemoteKey:
    """Return the key of a remote or guest node. Raises authkey.AuthKeyError."""
    return remote_key.derive_remote_key(cluster_keys(settings), settings.cluster, node)


def read_private_file(path: Path, remedy: LocalizedText = "") -> str:
    """Return the text of a file that no other user may read. `remedy` says how to get one, if it is not the cluster's key.

    Raises authkey.AuthKeyError.
    """
    location, remedy = str(path), remedy or say("keys.copy-first")
    try:
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    except FileNotFoundError:
        raise authkey.AuthKeyError(location, with_remedy(say("keys.no-file"), remedy)) from None
    except OSError as error:
        problem = say("keys.unreadable", error=error.strerror or "")
        raise authkey.AuthKeyError(location, with_remedy(problem, say("keys.let-root-read"))) from None
    try:
        _check_permissions(path, os.fstat(fd), remedy)
        data = os.read(fd, authkey.FILE_BYTES_MAX + 1)
    finally:
        os.close(fd)
    if len(data) > authkey.FILE_BYTES_MAX or not data.isascii():
        raise authkey.AuthKeyError(location, with_remedy(say("keys.no-key-file"), remedy))
    return data.decode("ascii")


def _check_permissions(path: Path, status: os.stat_result, remedy: LocalizedText) -> None:
    location = str(path)
    if not stat.S_ISREG(status.st_mode):
        raise authkey.AuthKeyError(location, with_remedy(say("keys.not-regular"), remedy))
    if status.st_uid not in (0, os.geteuid()):
        raise authkey.AuthKeyError(
            location, with_remedy(say("keys.of-other", owner=status.st_uid), say("keys.chown", file=location))
        )
    if status.st_mode & 0o077:
        problem = say("keys.mode-open", mode=f"{stat.S_IMODE(status.st_mode):04o}")
        raise authkey.AuthKeyError(location, with_remedy(problem, say("keys.chmod", file=location)))
