"""Helpers through which commands inspect the local node.

They read and write quorate.toml and the cluster key, check whether an address is local, check whether the manager is
running, and wait for nodes to leave the cluster.
"""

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
from quorate.base.inherited_token import inherited_token_ms
from quorate.model.files import authkey
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say, with_remedy
from quorate.model.settings import FILE_BYTES_MAX, Mistake, Settings, SettingsError

from ..client import SOCKET_NAME, Connection, no_permission_error
from ..failure import CommandFailed


def read_settings(path: Path) -> Settings:
    """Read a quorate.toml. Raises SettingsError, also when the file cannot be read. QUORATE_RUN overrides the run
    directory.
    """

    def read_error(problem: Sentence, remedy: Sentence) -> SettingsError:
        return SettingsError([Mistake(source=str(path), line=0, key="", what=problem, remedy=remedy)])

    try:
        with open(path, "rb") as file:
            data = file.read(FILE_BYTES_MAX + 1)
    except FileNotFoundError:
        raise read_error(say("machine.no-file"), say("machine.write-settings")) from None
    except OSError as error:
        raise read_error(say("machine.unread", error=error.strerror or ""), say("machine.correct-place")) from None
    settings = Settings.parse_bytes(data, str(path), inherited_token_ms)
    run_dir = os.environ.get("QUORATE_RUN")
    return msgspec.structs.replace(settings, run_dir=run_dir) if run_dir else settings


def read_keys(path: Path) -> tuple[authkey.AuthKey, ...]:
    """Read the cluster's keys.

    Raises AuthKeyError if the file is missing, accessible to others, owned by another user, or corrupt.
    """
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    except FileNotFoundError:
        raise authkey.AuthKeyError(str(path), with_remedy(say("keys.no-file"), say("keys.copy-first"))) from None
    except OSError as error:
        problem = with_remedy(say("keys.unread", error=error.strerror or ""), say("keys.be-root"))
        raise authkey.AuthKeyError(str(path), problem) from error
    try:
        file_stat = os.fstat(descriptor)
        data = os.read(descriptor, authkey.FILE_BYTES_MAX + 1) if stat.S_ISREG(file_stat.st_mode) else b""
    finally:
        os.close(descriptor)
    return authkey.check_and_parse_key_file(
        data, mode=file_stat.st_mode, owner_uid=file_stat.st_uid, reader_uid=os.geteuid(), source=str(path)
    )


def write_atomically(target: Path, text: str | bytes, mode: int) -> None:
    """Write a file atomically, creating missing parent directories. Raises OSError."""
    directories.make(target.parent, 0o755)
    atomic_file.write(target, text.encode() if isinstance(text, str) else text, mode)


def is_local_address(address: str) -> bool:
    """Return whether an address belongs to this machine. The kernel refuses to bind a socket to any other address."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
        return True


def is_manager_running(settings: Settings) -> bool:
    """Return whether a manager may be running on this node. It is False only if none listens on the node's socket.

    A socket that this user may not open, or whose manager is too busy to accept, does not show that the node is stopped.
    The caller's own connection then fails with the true reason.
    """
    error = _probe_manager_socket(settings)
    return error is None or isinstance(error, PermissionError | TimeoutError | BlockingIOError)


def require_manager_access(settings: Settings) -> None:
    """Raise CommandFailed(4) if this user may not find out whether the manager runs.

    Call it before a message that states that quorate runs here.
    """
    if isinstance(_probe_manager_socket(settings), PermissionError):
        raise no_permission_error(os.path.join(settings.run_dir, SOCKET_NAME))


def _probe_manager_socket(settings: Settings) -> OSError | None:
    """Connect to the manager's socket, and return the error, or None if the connection is accepted."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1)
        try:
            probe.connect(os.path.join(settings.run_dir, SOCKET_NAME))
        except OSError as error:
            return error
        return None


def has_stack_exited(settings: Settings) -> bool:
    """Return whether this node's stack has exited completely, so that it can be started again.

    The supervisor is the process that starts and watches the stack's other processes. It exits after the manager, so
    its lock file is checked as well as the manager's socket.
    """
    try:
        descriptor = os.open(os.path.join(settings.run_dir, "supervisor.lock"), os.O_RDONLY | os.O_CLOEXEC)
    except OSError:  # the stack has never run, or belongs to another user
        return not is_manager_running(settings)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    finally:
        os.close(descriptor)
    return not is_manager_running(settings)


def query_manager_status(settings: Settings) -> protocol.StatusReply | None:
    """Return the status from this node's manager, without the CIB, or None if no manager answers."""
    if not is_manager_running(settings):
        return None
    try:
        with Connection(settings.run_dir, client="quorate") as connection:
            query = protocol.StatusQuery(serial=connection.next_serial(), cib=False)
            return connection.ask(query, protocol.StatusReply)
    except CommandFailed:
        return None


# Waiting for nodes to leave the cluster, regardless of what asked them to leave.


LEAVE_TIMEOUT_S = 300.0
_POLL_SECONDS = 0.1


def wait_for_nodes_to_leave(
    leaving_nodes: Collection[str],
    query_members: Callable[[], Collection[str]],
    timeout_seconds: float = LEAVE_TIMEOUT_S,
) -> list[str]:
    """Wait until `query_members()` returns none of `leaving_nodes`.

    Return an empty list on success, or the nodes that are still members after the timeout.
    """
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + timeout_seconds
    while remaining_nodes := sorted({*leaving_nodes} & {*query_members()}):
        if time.clock_gettime(time.CLOCK_BOOTTIME) > deadline:
            return remaining_nodes
        time.sleep(_POLL_SECONDS)
    return []
