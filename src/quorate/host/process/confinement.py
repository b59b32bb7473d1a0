"""Lets a network-facing process enter its SELinux domain or AppArmor profile, by itself and irreversibly.

This limits the damage if such a process is compromised. It confines itself after it has opened its sockets, and before
it reads from them, whether it is a fork or a separate program. No confinement is inherited from a parent, so the
supervisor (the node's parent process), the manager (which runs resources) and all agents stay unconfined.

A policy that does not fit the node's settings must never keep the node from running. So the process first forks a
child, which enters the confinement as a trial and tests every path that the process needs. If anything is denied, the
process continues unconfined (docs/decisions/0430-processes-confine-themselves.md).

A `role` is the kind of process, such as "engine" (the membership daemon). A `Need` is a path that the process must be
able to use, and `Unconfined` is a reason to stay unconfined.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import select
import signal
import socket
import threading
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec

import quorate
from quorate.base import atomic_file, kernel
from quorate.base.optional_files import read_text_or_empty
from quorate.model.access import confinement
from quorate.model.access.confinement import APPARMOR, SELINUX, Need, Unconfined
from quorate.model.encoding.untrusted import decode_json
from quorate.model.ids import SECOND

from .. import clock
from ..log import STANDARD_ERROR, Log
from . import realtime

_MFD_CLOEXEC = 1
TRIAL_SECONDS = 30.0
_THREAD_EXIT_TIMEOUT_NS = (
    5 * SECOND
)  # a thread that Python has joined takes a moment longer to disappear from the kernel
_RUN_TYPE = b":quorate_run_t:"  # the SELinux type that the run directory must have
_TRIAL_FILE = "engine-counter.trial"
_TRIAL_RESULT_BYTES_MAX = 16 * 1024


def is_wanted() -> bool:
    """Return whether `enter` will try to confine this process."""
    return bool(confinement.active(read_text_or_empty)) and _reason_to_skip() is None


def enter(role: str, needs: Iterable[Need]) -> str:
    """Enter the SELinux domain or the AppArmor profile of a role. The process must have only one thread.

    Return a log message if a policy is loaded but cannot be used, and "" otherwise.
    """
    security_module = confinement.active(read_text_or_empty)
    if not security_module:
        return ""
    obstacle = (
        _reason_to_skip()
        or _wait_for_threads()
        or _run_trial(security_module, role, (*needs, *_common_needs()))
        or _change_label(security_module, role)
    )
    if obstacle is None:
        return ""
    _record_reason(obstacle)
    # Only two reasons deserve a warning: the policy denies a required path ("need"), or an error occurred ("failed").
    if obstacle.why not in ("need", "failed"):
        return ""
    reason = f"the policy would deny it {obstacle.need.path}" if obstacle.need else obstacle.error
    return f"{security_module} does not confine this process: {reason}; `quorate confinement` shows what to do"


def enter_and_log(role: str, needs: Iterable[Need], log: Log) -> None:
    """Enter the confinement, and log a warning if that fails. This is for a node's processes, which also need access to
    their log file.
    """
    log_needs = () if log.file is None else (Need("log", _path_of(log.file), log.file),)
    if problem := enter(role, (*needs, *log_needs)):
        log.write("warning", "unconfined", {"what": problem})


def _common_needs() -> Iterator[Need]:
    # the standard library, third-party packages and quorate may be in three different directories
    for module in (os, msgspec, quorate):
        yield Need("code", module.__file__ or os.devnull)
    yield Need("log", _path_of(STANDARD_ERROR), STANDARD_ERROR)


def _reason_to_skip() -> Unconfined | None:
    """Return the reason not to try confinement at all, or None."""
    if os.path.exists(confinement.OFF_FILE):
        return Unconfined("off")
    return (
        Unconfined("container") if clock.in_own_pid_namespace() else None
    )  # the host's policy does not know the container's files


def _wait_for_threads() -> Unconfined | None:
    """Wait until this process has only one thread. SELinux refuses a process with several threads, and AppArmor would
    confine only one of them.
    """
    deadline = clock.now() + _THREAD_EXIT_TIMEOUT_NS
    while len(os.listdir("/proc/self/task")) > 1:
        if clock.now() > deadline:
            return Unconfined("failed", error="it has several threads")
        time.sleep(0.005)
    return None


def _change_label(security_module: str, role: str) -> Unconfined | None:
    """Ask the kernel to give this process the label of a role. Sources: aa_change_profile(2), setcon(3),
    proc_pid_attr(5).
    """
    name = confinement.name_of(security_module, role)
    try:
        file = next(filter(os.path.exists, confinement.label_files(security_module, "self")), "/proc/self/attr/current")
        if security_module == APPARMOR:
            request = f"changeprofile {name}"
        else:
            user, user_role, _, *levels = read_text_or_empty(file).rstrip("\0\n").split(":")
            request = ":".join((user, user_role, name, *levels))
        with open(os.open(file, os.O_WRONLY), "wb", buffering=0) as label_file:
            label_file.write(request.encode())
    except ValueError:
        return Unconfined("not-loaded")  # the kernel has no policy at all
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EINVAL):
            return Unconfined("not-loaded")
        return Unconfined("failed", error=f"it may not change to {name} ({error.strerror})")
    return None


def _record_reason(reason: Unconfined) -> None:
    """Record why this process is unconfined, for the diagnostics of `quorate doctor`.

    The reason is kept in a memfd for the life of the process, so no writable directory is needed.
    """
    # Not every build of Python has `os.memfd_create`. After an error, the doctor reports the process without the reason.
    with contextlib.suppress(OSError, AttributeError):
        descriptor = ctypes.CDLL(None).memfd_create(confinement.NOTE_NAME.encode(), _MFD_CLOEXEC)
        os.write(descriptor, msgspec.json.encode(reason))


def _run_trial(security_module: str, role: str, needs: tuple[Need, ...]) -> Unconfined | None:
    """Test the confinement in a forked child. Return the reason to stay unconfined, or None if the trial passed."""
    try:
        parent_socket, child_socket = socket.socketpair()
        with parent_socket:
            with child_socket:
                pid = os.fork()
                if pid == 0:
                    try:
                        child_socket.sendall(msgspec.json.encode(_trial_in_child(security_module, role, needs)))
                    finally:
                        os._exit(0)
            poller = select.poll()
            poller.register(parent_socket, select.POLLIN)
            if not poller.poll(TRIAL_SECONDS * 1000):
                os.kill(pid, signal.SIGKILL)  # do not wait for it: it may be stuck in disk I/O
                return Unconfined(
                    "failed", error=f"the trial of the policy did not finish within {TRIAL_SECONDS:.0f} s"
                )
            answer = parent_socket.recv(_TRIAL_RESULT_BYTES_MAX)
        os.waitpid(pid, 0)
        result: Unconfined | None = decode_json(answer, Unconfined | None)
    except (OSError, msgspec.DecodeError) as error:
        return Unconfined("failed", error=f"the trial of the policy has failed ({error})")
    return result


def _trial_in_child(security_module: str, role: str, needs: tuple[Need, ...]) -> Unconfined | None:
    """Enter the confinement in the forked child and test it. Return the reason to stay unconfined, or None.

    Needs that are denied even without confinement are ignored, because the policy is not their cause.
    """
    realtime.name_process(confinement.TRIAL_NAME)
    resolved_needs = [Need(need.use, _real_path(need.path), need.descriptor) for need in needs]
    permitted_needs = [
        (need, resolved_need)
        for need, resolved_need in zip(needs, resolved_needs, strict=True)
        if not _is_denied(need, "")
    ]
    if (obstacle := _change_label(security_module, role)) is not None:
        return obstacle
    if denied_need := next(
        (resolved_need for need, resolved_need in permitted_needs if _is_denied(need, security_module)), None
    ):
        return Unconfined("need", Need(denied_need.use, denied_need.path))
    try:
        _try_threads_and_sockets(role)
    except (PermissionError, RuntimeError) as error:
        return Unconfined("failed", error=f"the policy would deny it sockets or threads ({error})")
    return None


def _is_denied(need: Need, security_module: str) -> bool:
    """Return whether this process is denied something that it needs. The security module is "" if the process is not
    confined.
    """
    try:
        if need.descriptor is not None:
            os.write(need.descriptor, b"")
        if need.use in ("read", "code"):
            os.close(os.open(need.path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY))
        elif need.use == "log" and need.descriptor != STANDARD_ERROR and os.geteuid() == 0:
            # the same flags as after a log rotation
            flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NONBLOCK | os.O_NOCTTY
            os.close(os.open(need.path, flags, 0o640))
        elif need.use == "device":  # opening a serial line would change its control signals
            return os.path.exists(need.path) and not os.access(need.path, os.R_OK | os.W_OK)
        elif need.use == "run":  # the sockets in it may not exist yet
            os.listdir(need.path)
            return security_module == SELINUX and _RUN_TYPE not in os.getxattr(need.path, "security.selinux")
        elif need.use in ("state", "store") and need.descriptor is None:
            _try_writing(Path(need.path), need.use == "store")
    except PermissionError:
        return True
    except OSError:
        return False  # not caused by the policy: a missing file or a full disk, for example
    return False


def _try_writing(directory: Path, owns_all_files: bool) -> None:
    """Try to write in a directory. With `owns_all_files`, also open every file in it for writing."""
    atomic_file.write(directory / _TRIAL_FILE, b"", 0o600, durable=False)
    (directory / _TRIAL_FILE).unlink()
    for entry in directory.iterdir() if owns_all_files else ():
        if entry.is_file():
            os.close(os.open(entry, os.O_RDWR))


def _try_threads_and_sockets(role: str) -> None:
    """Test threads and sockets, which a distribution's base policy may deny. Raises PermissionError, RuntimeError."""
    thread = threading.Thread(target=int)
    thread.start()
    thread.join()
    for pair_socket in socket.socketpair():
        pair_socket.close()
    if role != "engine":
        return
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp_socket:
        try:
            udp_socket.bind(("127.0.0.1", 0))
            udp_socket.sendto(b"", udp_socket.getsockname())
        except OSError as error:
            if error.errno == errno.EACCES:  # other errors mean that loopback is down or blocked by a firewall
                raise


def _real_path(path: str) -> str:
    return os.path.realpath(path) if path.startswith("/") else path


def _path_of(descriptor: int) -> str:
    try:
        return kernel.decode_name(os.readlink(f"/proc/self/fd/{descriptor}"))
    except OSError:
        return f"descriptor {descriptor}"
