"""This node as commands see it: quorate.toml and the key, read and written whole; its addresses; whether it runs, or has left."""

from __future__ import annotations

import fcntl
import os
import socket
import stat
import time
from collections.abc import Callable, Collection
from pathlib import Path

import msgspec

from quorate.base import atomic_file, directories
from quorate.model.files import authkey
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say, with_remedy
from quorate.model.settings import FILE_BYTES_MAX, Mistake, Settings, SettingsError

from .client import Connection
from .failure import CommandFailed


def read_settings(path: Path) -> Settings:
    """Read a quorate.toml. Raises SettingsError, also when the file cannot be read. QUORATE_RUN overrides the run directory."""

    def unreadable(what: Sentence, remedy: Sentence) -> SettingsError:
        return SettingsError([Mistake(source=str(path), line=0, key="", what=what, remedy=remedy)])

    try:
        with open(path, "rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except FileNotFoundError:
        raise unreadable(say("machine.no-file"), say("machine.write-settings")) from None
    except OSError as error:
        raise unreadable(say("machine.unread", error=error.strerror or ""), say("machine.correct-place")) from None
    settings = Settings.parse_bytes(data, str(path))
    run_dir = os.environ.get("QUORATE_RUN")
    return msgspec.structs.replace(settings, run_dir=run_dir) if run_dir else settings


def read_keys(path: Path) -> tuple[authkey.AuthKey, ...]:
    """The cluster's keys; raises AuthKeyError for a file that is absent, not private, not ours, or damaged."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    except FileNotFoundError:
        raise authkey.AuthKeyError(str(path), with_remedy(say("keys.no-file"), say("keys.make-or-fetch"))) from None
    except OSError as error:
        problem = with_remedy(say("keys.unread", error=error.strerror or ""), say("keys.be-root"))
        raise authkey.AuthKeyError(str(path), problem) from error
    try:
        facts = os.fstat(descriptor)
        data = os.read(descriptor, authkey.FILE_BYTES_MAX + 1) if stat.S_ISREG(facts.st_mode) else b""
    finally:
        os.close(descriptor)
    return authkey.accept(data, mode=facts.st_mode, owner=facts.st_uid, reader=os.geteuid(), source=str(path))


def write_whole(target: Path, text: str | bytes, mode: int) -> None:
    """Write a file as a whole, and make the directories above it that are missing. Raises OSError."""
    directories.make(target.parent, 0o755)
    atomic_file.write(target, text.encode() if isinstance(text, str) else text, mode)


def is_local(address: str) -> bool:
    """Whether an address is this machine's own: the kernel lets a socket be bound to no other."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
        return True


def is_running(settings: Settings) -> bool:
    """Whether a manager answers on this node's socket."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1)
        try:
            probe.connect(os.path.join(settings.run_dir, "manager.sock"))
        except OSError:
            return False
        return True


def has_left(settings: Settings) -> bool:
    """Whether this node's program has ended, so that it can be started again: its manager ends before it does."""
    try:
        descriptor = os.open(os.path.join(settings.run_dir, "supervisor.lock"), os.O_RDONLY | os.O_CLOEXEC)
    except OSError:  # it has never run, or is another user's
        return not is_running(settings)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    finally:
        os.close(descriptor)
    return not is_running(settings)


def running_status(settings: Settings) -> protocol.StatusReply | None:
    """The status of this node's manager, without the CIB. None where no manager answers."""
    if not is_running(settings):
        return None
    try:
        with Connection(settings.run_dir, client="quorate") as connection:
            asked = protocol.StatusQuery(serial=connection.next_serial(), cib=False)
            return connection.ask(asked, protocol.StatusReply)
    except CommandFailed:
        return None


# Waiting until nodes have left the cluster, whoever has asked them to.


LEAVING_SECONDS = 300.0
_POLL_SECONDS = 0.1


def who_stays(
    leaving: Collection[str], present: Callable[[], Collection[str]], seconds: float = LEAVING_SECONDS
) -> list[str]:
    """Wait for nodes to leave. Returns as soon as none of them is `present` any more: nobody; or, when the time is over, those that still
    are."""
    until = time.clock_gettime(time.CLOCK_BOOTTIME) + seconds
    while staying := sorted({*leaving} & {*present()}):
        if time.clock_gettime(time.CLOCK_BOOTTIME) > until:
            return staying
        time.sleep(_POLL_SECONDS)
    return []
