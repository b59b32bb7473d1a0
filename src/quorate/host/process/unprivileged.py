"""Drop root privileges in the processes that face a network, permanently and before they accept any outside input.

Each of these processes has its own user, which owns nothing and is in no other group. So a compromised process cannot
disturb the others, and can reach the cluster only through the socket that is made for it.
"""

from __future__ import annotations

import ctypes
import grp
import importlib
import os
import pwd
from collections.abc import Iterable
from pathlib import Path

from quorate.base import directories
from quorate.host.log import Log
from quorate.host.process import confinement, memory, realtime
from quorate.model.access.confinement import Need
from quorate.model.alerts.answers import USER as ANSWERS
from quorate.model.state.console import USER as CONSOLE
from quorate.model.store.requests import ETCD_USER as ETCD

# If a process's user does not exist, it takes an ID from these ranges, which no distribution assigns. The users are
# those of the web console (CONSOLE), the receiver of operators' answers to alerts (ANSWERS), and the etcd gateway
# (ETCD). `nobody` is not used, because other programs that run as `nobody` could read this process's data.
_FALLBACK_IDS = {CONSOLE: range(65_520, 65_527), ANSWERS: range(65_527, 65_533), ETCD: range(65_513, 65_520)}
_PR_SET_NO_NEW_PRIVS = 38
_STANDARD_ERROR = 2


def account(name: str) -> tuple[int, int]:
    """Return the UID and GID of the user `name`, or else an unassigned pair of IDs. Raises OSError."""
    try:
        entry = pwd.getpwnam(name)
        if entry.pw_uid and entry.pw_gid:
            return entry.pw_uid, entry.pw_gid
    except KeyError:
        pass
    free_id = next((number for number in _FALLBACK_IDS[name] if not _has_name(number)), None)
    if free_id is None:
        raise OSError(f"there is no user {name}, and no ID is free for one; create it: useradd --system {name}")
    return free_id, free_id


def _has_name(number: int) -> bool:
    for lookup in (pwd.getpwuid, grp.getgrgid):
        try:
            lookup(number)
        except KeyError:
            continue
        return True
    return False


def close_inherited_files(*keep_fds: int) -> None:
    """Release the files that this process inherited from the supervisor (its parent), except the descriptors in
    `keep_fds`.

    The descriptors are redirected to /dev/null instead of being closed, because inherited objects may still close them
    later.
    """
    null_fd = os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC)
    for name in os.listdir("/proc/self/fd"):
        if int(name) > _STANDARD_ERROR and int(name) not in (null_fd, *keep_fds):
            try:
                os.fstat(int(name))
            except OSError:
                continue  # This was the descriptor of the directory listing itself.
            os.dup2(null_fd, int(name), inheritable=False)
    os.close(null_fd)


def drop_privileges(name: str, directory: Path | None = None) -> None:
    """Switch to the user `name`, and give that user's group read access to `directory`. Do nothing unless running as
    root. Raises OSError.
    """
    if os.geteuid() != 0:
        return
    importlib.import_module(
        "concurrent.futures.thread"
    )  # asyncio imports this lazily, and the new user may not be allowed to read its directory.
    parent_pid = os.getppid()
    uid, gid = account(name)
    if directory is not None:
        _share_with_group(directory, gid)
    os.setgroups([])
    os.setresgid(gid, gid, gid)
    os.setresuid(uid, uid, uid)
    ctypes.CDLL(None).prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    realtime.end_with_parent(parent_pid)  # Changing the user clears the parent-death signal, so set it again.


def confine(role: str, needs: Iterable[Need], log: Log) -> None:
    """Enter the confinement (the SELinux or AppArmor sandbox) of this role. `needs` are the paths that the process must
    use.

    Call this after `drop_privileges`, so that the policy need not allow anything that requires root. The process must
    not start threads before this call.
    """
    confinement.enter_and_log(role, needs, log)
    memory.keep_small()


def _share_with_group(directory: Path, gid: int) -> None:
    directories.make(directory, 0o700)
    os.chown(directory, 0, gid)
    os.chmod(directory, 0o2750)  # With the setgid bit, files created later belong to the group too.
    for path in directory.iterdir():
        os.chown(path, -1, gid, follow_symlinks=False)
