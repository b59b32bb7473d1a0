"""Staying punctual: scheduling class, locked memory, no garbage collection. Each step that is refused is told once.

Measured (ENGINE notes in docs): heartbeats of a process of its own under SCHED_RR with locked memory and without
collection have a gap of 20.05 ms at the 99th percentile for 20 ms asked, with both cores busy.
"""

from __future__ import annotations

import ctypes
import gc
import os
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from quorate.base import kernel

from . import memory

# Memory that stays in the machine, so that a process goes on while the disk hangs, also where its code runs for the first time.
# All that is loaded is locked, whether it was used or not. But of the large cryptographic libraries a process uses a small part. If it
# can `rehearse` this part, only what the rehearsal touches of them is locked.


_CURRENT, _FUTURE, _ON_FAULT = 1, 2, 4  # man 2 mlock
_DONT_NEED = 4  # man 2 madvise
_GAP = "---p"  # between the code and the data of a library, by some linkers: it cannot be locked
_LARGE = ("_rust.abi3.so", "libcrypto.so", "libssl.so")


def _lock_memory(rehearse: Callable[[], None] | None = None) -> list[str]:
    """Lock this process's memory. Returns what was refused, in sentences."""
    libc = ctypes.CDLL(None, use_errno=True)
    if rehearse is not None and _lock_what_is_used(libc, rehearse):
        return []
    if libc.mlockall(_CURRENT | _FUTURE) == 0:
        return []
    reason = os.strerror(ctypes.get_errno())
    return [f"locking memory was refused ({reason}): allow CAP_IPC_LOCK or raise RLIMIT_MEMLOCK"]


def _lock_what_is_used(libc: ctypes.CDLL, rehearse: Callable[[], None]) -> bool:
    """Lock each page from now on when it is touched. All files but the large libraries are touched at once."""
    libc.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
    libc.mlock.argtypes = (ctypes.c_void_p, ctypes.c_size_t)
    for begin, size, rights, path in _files():
        if _is_large(path) and rights == "r-xp":  # code is as in the file: it can be read again
            libc.madvise(begin, size, _DONT_NEED)
    if libc.mlockall(_CURRENT | _FUTURE | _ON_FAULT):
        return False
    rehearse()
    wanted = [(begin, size) for begin, size, rights, path in _files() if not _is_large(path) and rights != _GAP]
    return not any([libc.mlock(begin, size) for begin, size in wanted])


def _is_large(path: str) -> bool:
    return os.path.basename(path).startswith(_LARGE)


def _files() -> Iterator[tuple[int, int, str, str]]:
    """The files that this process has mapped: where each is in memory, its size there, what is allowed, its path."""
    for line in kernel.read_lines("/proc/self/maps"):
        fields = line.split(maxsplit=5)
        if len(fields) == 6 and fields[5].startswith("/"):
            begin, end = (int(each, 16) for each in fields[0].split("-"))
            yield begin, end - begin, fields[1], fields[5].strip()


PRIORITY = 50
_NICE = -20
_NICE_FIRST = -10
_PR_SET_PDEATHSIG, _PR_SET_NAME = 1, 15
_REBOOT_RESTART, _REBOOT_POWER_OFF = 0x01234567, 0x4321FEDC
_SCHED_RESET_ON_FORK = 0x40000000


def become_realtime(priority: int = PRIORITY, rehearse: Callable[[], None] | None = None) -> list[str]:
    """Round-robin real time, else nice -20; memory locked (`rehearse`: see there); collection off. Returns what was refused, in
    sentences."""
    refused: list[str] = []
    try:
        os.sched_setscheduler(0, os.SCHED_RR | _SCHED_RESET_ON_FORK, os.sched_param(priority))
    except OSError as error:
        remedy = f"allow CAP_SYS_NICE or RLIMIT_RTPRIO {priority}"
        refused.append(f"real-time scheduling was refused ({error.strerror}): {remedy}")
        refused += _be_nice(_NICE)
    freeze_collector()
    memory.give_back()  # what is locked stays
    refused += _lock_memory(rehearse)
    return refused


def go_first() -> list[str]:
    """Go ahead of ordinary programs, for this thread alone: what it starts is ordinary again. Returns what was refused."""
    try:
        os.sched_setscheduler(0, os.SCHED_OTHER | _SCHED_RESET_ON_FORK, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, _NICE_FIRST)
    except OSError as error:
        return [f"nice {_NICE_FIRST} was refused ({error.strerror}): under load, decisions may take long"]
    return []


def freeze_collector() -> None:
    """Switch the garbage collector off. For processes whose code leaves no cycles: nothing is ever scanned."""
    gc.collect()
    gc.freeze()
    gc.disable()


def end_with_parent(expected_parent: int, how: signal.Signals = signal.SIGKILL) -> None:
    """Have this process die when the supervisor does: nothing of a node is left without its guardian."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl(_PR_SET_PDEATHSIG, int(how), 0, 0, 0)
    if os.getppid() != expected_parent:
        os.kill(os.getpid(), how)


def end_pid_namespace(off: bool) -> str:
    """End the PID namespace in which this node runs. reboot(2) inside a PID namespace of its own kills that namespace's process 1 and so
    all of it; the machine around it goes on (man 2 reboot). Returns the cause if it was refused. Never call it outside such a namespace."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.reboot(_REBOOT_POWER_OFF if off else _REBOOT_RESTART)
    return os.strerror(ctypes.get_errno())


def set_oom_score(score: int) -> None:
    """How readily the kernel ends this process when memory runs out; without the right to, it stays as it is."""
    try:
        with open("/proc/self/oom_score_adj", "w") as file:
            file.write(str(score))
    except OSError:
        return


@contextmanager
def with_ordinary_oom_score() -> Iterator[None]:
    """What is started meanwhile inherits none of this process's protection, which may come from its unit. Without the right to, it does."""
    own = Path("/proc/self/oom_score_adj").read_text(errors="replace").strip()
    if own == "0":
        yield
        return
    set_oom_score(0)
    try:
        yield
    finally:
        set_oom_score(int(own))


def name_process(name: str, *arguments: str) -> None:
    """What `ps` shows: the short name, and the command line of a fork, written over that of its parent (cut to its
    length; the kernel tells where it is, man 5 proc_pid_stat, fields 48 and 49)."""
    ctypes.CDLL(None).prctl(_PR_SET_NAME, name.encode()[:15] + b"\0", 0, 0, 0)
    if not arguments:
        return
    with open("/proc/self/stat", errors="replace") as file:
        fields = file.read().rpartition(")")[2].split()
    begin, end = int(fields[45]), int(fields[46])
    if 0 < begin < end:
        line = b"\0".join(os.fsencode(argument) for argument in (name, *arguments))[: end - begin - 1]
        ctypes.memmove(begin, line.ljust(end - begin, b"\0"), end - begin)


def _be_nice(wanted: int) -> list[str]:
    try:
        os.setpriority(os.PRIO_PROCESS, 0, wanted)
    except OSError as error:
        return [f"nice {wanted} was refused ({error.strerror}): heartbeats may be late under load"]
    return []
