"""Keeps a process punctual: real-time scheduling, locked memory and no garbage collection. Each step that is refused is
reported once.

In a measurement with both CPU cores busy, such a process sent heartbeats at a 20 ms interval with a 99th-percentile gap
of 20.05 ms.

The module also has small process controls: the OOM score, the process name, and exiting with the parent.
"""

from __future__ import annotations

import _thread
import ctypes
import gc
import os
import resource
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from quorate.base import kernel

from . import memory
from .memory import MCL_CURRENT, MCL_FUTURE, MCL_ONFAULT

_MADV_DONTNEED, _MADV_POPULATE_READ = 4, 22  # man 2 madvise
_GAP_PERMISSIONS = "---p"  # some linkers leave this gap between a library's code and data; it cannot be locked
_LARGE_LIBRARIES = ("_rust.", "libcrypto.so", "libssl.so")  # The name of the first ends with its ABI.


def _lock_memory(warm_up: Callable[[], None] | None = None) -> list[str]:
    """Lock this process's memory, so that it keeps running while the disk hangs. Return a message if that was refused.

    Everything that is loaded is locked, even code that has not run yet. The cryptographic libraries are an exception if
    `warm_up` is given, because they are large and little of them is used. Only the pages that `warm_up` touches are
    then locked.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    if warm_up is not None and _lock_used_pages(libc, warm_up):
        return []
    if libc.mlockall(MCL_CURRENT | MCL_FUTURE) == 0:
        return []
    return [_format_lock_refusal()]


def _format_lock_refusal() -> str:
    return f"locking memory was refused ({os.strerror(ctypes.get_errno())}): allow CAP_IPC_LOCK or raise RLIMIT_MEMLOCK"


def lock_shared_memory() -> list[str]:
    """Lock the memory of a process that shares pages with its forks or its parent. Return a message if that was refused.

    Pages are locked as they are used, because locking a writable page in advance would copy it. Programs and libraries
    are read in at once, except the unused parts of the cryptographic ones. Neither a fork nor a program inherits this.
    """
    if not memory.lock_used_pages():
        return [_format_lock_refusal()]
    libc = ctypes.CDLL(None)
    libc.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
    libc.mlock.argtypes = (ctypes.c_void_p, ctypes.c_size_t)
    mappings = list(_mapped_files())
    programs = {path for _, _, permissions, path in mappings if "x" in permissions and not _is_large_library(path)}
    for begin, size, permissions, path in mappings:
        if path in programs and permissions != _GAP_PERMISSIONS and libc.madvise(begin, size, _MADV_POPULATE_READ):
            libc.mlock(begin, size)  # The kernel is older than 5.14.
    return []


def _lock_used_pages(libc: ctypes.CDLL, warm_up: Callable[[], None]) -> bool:
    """Lock the memory except the unused parts of the large libraries, and return whether that worked.

    Pages are first set to be locked when they are touched. Then `warm_up` runs, and finally all other mapped files are
    locked completely.
    """
    libc.madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
    libc.mlock.argtypes = (ctypes.c_void_p, ctypes.c_size_t)
    for begin, size, permissions, path in _mapped_files():
        # code pages equal the file, so they can be dropped and read again
        if _is_large_library(path) and permissions == "r-xp":
            libc.madvise(begin, size, _MADV_DONTNEED)
    if libc.mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT):
        return False
    warm_up()
    ranges = [
        (begin, size)
        for begin, size, permissions, path in _mapped_files()
        if not _is_large_library(path) and permissions != _GAP_PERMISSIONS
    ]
    return not any([libc.mlock(begin, size) for begin, size in ranges])


def _is_large_library(path: str) -> bool:
    return os.path.basename(path).startswith(_LARGE_LIBRARIES)


def _mapped_files() -> Iterator[tuple[int, int, str, str]]:
    """Yield (address, size, permissions, path) for each file mapping of this process."""
    for line in kernel.read_lines("/proc/self/maps"):
        fields = line.split(maxsplit=5)
        if len(fields) == 6 and fields[5].startswith("/"):
            begin, end = (int(bound, 16) for bound in fields[0].split("-"))
            yield begin, end - begin, fields[1], fields[5].strip()


PRIORITY = 98  # Only the feeder is higher. Corosync and sbd take 99, so sites run real-time loads above 50.
LOADING_PRIORITY = 1  # It is above all ordinary programs, and delays no heartbeat.
_PRIORITY_MAX = 99
_OOM_SCORE_FILE = "/proc/self/oom_score_adj"
_STACK_BYTES = 512 * 1024
_NICE_FALLBACK = -20
_NICE_RAISED = -10
_PR_SET_PDEATHSIG, _PR_SET_NAME = 1, 15
_REBOOT_RESTART, _REBOOT_POWER_OFF = 0x01234567, 0x4321FEDC
_SCHED_RESET_ON_FORK = 0x40000000


def set_realtime_priority(priority: int) -> list[str]:
    """Switch to round-robin real-time scheduling, or else to nice -20. Return a message for each refusal.

    Under a lower RLIMIT_RTPRIO, all priorities drop alike, so that the feeder stays above the engine.
    """
    limit = resource.getrlimit(resource.RLIMIT_RTPRIO)[0]
    for candidate in (priority, max(1, priority - max(0, _PRIORITY_MAX - limit))):
        try:
            os.sched_setscheduler(0, os.SCHED_RR | _SCHED_RESET_ON_FORK, os.sched_param(candidate))
        except OSError as error:
            cause = error.strerror
        else:
            return []
    remedy = f"allow CAP_SYS_NICE or RLIMIT_RTPRIO {_PRIORITY_MAX}"
    return [f"real-time scheduling was refused ({cause}): {remedy}", *_set_nice(_NICE_FALLBACK)]


def become_realtime(priority: int = PRIORITY, warm_up: Callable[[], None] | None = None) -> list[str]:
    """Take real-time priority, lock the memory, and disable garbage collection.

    `warm_up` exercises the parts of the large libraries that must be locked. Return a message for each step that was
    refused.
    """
    refusals = set_realtime_priority(priority)
    _thread.stack_size(_STACK_BYTES)  # The stack of each later thread is locked too.
    disable_garbage_collector()
    memory.trim_heap()  # do this first, because locked pages cannot be released
    refusals += _lock_memory(warm_up)
    return refusals


def raise_priority() -> list[str]:
    """Give this thread priority over ordinary programs. Threads and processes that it starts have normal priority
    again. Return a message if that was refused.
    """
    try:
        os.sched_setscheduler(0, os.SCHED_OTHER | _SCHED_RESET_ON_FORK, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, _NICE_RAISED)
    except OSError as error:
        return [f"nice {_NICE_RAISED} was refused ({error.strerror}): under load, decisions may take long"]
    return []


def disable_garbage_collector() -> None:
    """Disable the garbage collector, so that nothing is ever scanned. This is for processes whose code creates no
    reference cycles.
    """
    gc.collect()
    gc.freeze()
    gc.disable()


def end_with_parent(expected_parent_pid: int, death_signal: signal.Signals = signal.SIGKILL) -> None:
    """Make this process die when its parent does."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl(_PR_SET_PDEATHSIG, int(death_signal), 0, 0, 0)
    if os.getppid() != expected_parent_pid:
        os.kill(os.getpid(), death_signal)


def end_pid_namespace(power_off: bool) -> str:
    """Terminate the PID namespace in which this node runs. Return the cause if that was refused.

    Inside a PID namespace, reboot(2) kills the namespace's PID 1 and thus all its processes, while the host keeps
    running (man 2 reboot). Never call this outside such a namespace.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    libc.reboot(_REBOOT_POWER_OFF if power_off else _REBOOT_RESTART)
    return os.strerror(ctypes.get_errno())


def set_oom_score(score: int) -> None:
    """Set how readily the kernel kills this process when memory runs out. Without permission, the score stays
    unchanged.
    """
    try:
        with open(_OOM_SCORE_FILE, "wb", buffering=0) as file:
            file.write(b"%d" % score)
    except OSError:
        return


@contextmanager
def with_ordinary_oom_score() -> Iterator[None]:
    """Start processes with the normal OOM score, instead of the protection that this process may have from its systemd
    unit or its supervisor.

    Without permission to change the score, they inherit it.
    """
    descriptor = os.open(_OOM_SCORE_FILE, os.O_RDONLY | os.O_CLOEXEC)
    try:
        current_score = int(os.read(descriptor, 16))
    finally:
        os.close(descriptor)
    if current_score:
        set_oom_score(0)
    try:
        yield
    finally:
        if current_score:
            set_oom_score(current_score)


def name_process(name: str, *arguments: str) -> None:
    """Set what `ps` shows: the short name and, if `arguments` are given, the command line of a forked process.

    The new command line overwrites the parent's and is cut to its length. The kernel reports its location (man 5
    proc_pid_stat, fields 48 and 49).
    """
    ctypes.CDLL(None).prctl(_PR_SET_NAME, name.encode()[:15] + b"\0", 0, 0, 0)
    if not arguments:
        return
    with open("/proc/self/stat", errors="replace") as file:
        fields = file.read().rpartition(")")[2].split()
    begin, end = int(fields[45]), int(fields[46])
    if 0 < begin < end:
        line = b"\0".join(os.fsencode(argument) for argument in (name, *arguments))[: end - begin - 1]
        ctypes.memmove(begin, line.ljust(end - begin, b"\0"), end - begin)


def _set_nice(nice: int) -> list[str]:
    try:
        os.setpriority(os.PRIO_PROCESS, 0, nice)
    except OSError as error:
        return [f"nice {nice} was refused ({error.strerror}): heartbeats may be late under load"]
    return []
