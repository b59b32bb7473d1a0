"""Users of the processes that face a network: root's rights are given up for good before anybody outside can say a word.

Each of these processes has a user of its own, which owns nothing and is in no other group. So one that was taken over cannot disturb the
others, and can ask the cluster only through the socket that is made for it.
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
from quorate.host import confinement, memory, realtime
from quorate.host.log import Log
from quorate.model.alerts.answers import USER as ANSWERS
from quorate.model.confinement import Need
from quorate.model.state.console import USER as CONSOLE
from quorate.model.store.requests import ETCD_USER as ETCD

# no distribution gives these to anybody; `nobody` may have other programs, which could read along
_UNNAMED = {CONSOLE: range(65_520, 65_527), ANSWERS: range(65_527, 65_533), ETCD: range(65_513, 65_520)}
_PR_SET_NO_NEW_PRIVS = 38
_STANDARD_ERROR = 2


def account(name: str) -> tuple[int, int]:
    """User and group by number: those of `name`, else a pair that has no name. Raises OSError."""
    try:
        found = pwd.getpwnam(name)
        if found.pw_uid and found.pw_gid:
            return found.pw_uid, found.pw_gid
    except KeyError:
        pass
    free = next((number for number in _UNNAMED[name] if not _has_name(number)), None)
    if free is None:
        raise OSError(f"there is no user {name}, and no number is free for one; make it: useradd --system {name}")
    return free, free


def _has_name(number: int) -> bool:
    for find in (pwd.getpwuid, grp.getgrgid):
        try:
            find(number)
        except KeyError:
            continue
        return True
    return False


def let_go(*kept: int) -> None:
    """Let go of the files that the supervisor had open when it forked this process, `kept` excepted. Their numbers stay taken: objects that
    it has left here may still close them."""
    nothing = os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC)
    for name in os.listdir("/proc/self/fd"):
        if int(name) > _STANDARD_ERROR and int(name) not in (nothing, *kept):
            try:
                os.fstat(int(name))
            except OSError:
                continue  # of the listing itself
            os.dup2(nothing, int(name), inheritable=False)
    os.close(nothing)


def give_up(name: str, directory: Path | None = None) -> None:
    """Become this user, who may do nothing but what `directory` lets its group do. Without root's rights there are none to give up. Raises
    OSError."""
    if os.geteuid() != 0:
        return
    importlib.import_module(
        "concurrent.futures.thread"
    )  # asyncio loads it late, and the user may not be able to read where it lies
    parent = os.getppid()
    user, group = account(name)
    if directory is not None:
        _share(directory, group)
    os.setgroups([])
    os.setresgid(group, group, group)
    os.setresuid(user, user, user)
    ctypes.CDLL(None).prctl(_PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    realtime.end_with_parent(parent)  # who changes its user is not told any more of its parent's death


def confine(role: str, needs: Iterable[Need], log: Log) -> None:
    """Enter the confinement. Called after `give_up`, so that the policy has to allow nothing of root. This process may have threads only
    from here on."""
    confinement.enter_and_tell(role, needs, log)
    memory.keep_small()


def _share(directory: Path, group: int) -> None:
    directories.make(directory, 0o700)
    os.chown(directory, 0, group)
    os.chmod(directory, 0o2750)  # what is made there later belongs to the group, too
    for each in directory.iterdir():
        os.chown(each, -1, group, follow_symlinks=False)
