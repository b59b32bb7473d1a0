"""Read the momentary state of a task (a process or a thread) from /proc: what it is doing, in which system call, and
with which arguments.

The sampler of slow operations must exit in time. So anything that could block on the task itself or on a disk goes
through `call_with_timeout`, which runs it in a separate thread.
"""

from __future__ import annotations

import os
import sys
import threading
import time
from collections.abc import Callable
from typing import NamedTuple, TypeVar

# The numbers and names of the system calls in which a process can wait. The sets further down say which argument names
# the object of the wait. Source: `asm/unistd_64.h` and `asm-generic/unistd.h` of Linux 6.1. On other architectures the
# table is empty, so waits cannot be explained by their system call.


_X86_64 = (
    "0 read 1 write 2 open 3 close 4 stat 5 fstat 6 lstat 7 poll 16 ioctl 17 pread64 18 pwrite64 19 readv 20 writev 21 access 23 "
    "select 26 msync 34 pause 35 nanosleep 40 sendfile 42 connect 43 accept 44 sendto 45 recvfrom 46 sendmsg 47 recvmsg 56 clone 57 "
    "fork 58 vfork 59 execve 61 wait4 65 semop 69 msgsnd 70 msgrcv 72 fcntl 73 flock 74 fsync 75 fdatasync 76 truncate 77 ftruncate "
    "78 getdents 80 chdir 82 rename 83 mkdir 84 rmdir 85 creat 86 link 87 unlink 88 symlink 89 readlink 90 chmod 92 chown 94 lchown "
    "128 rt_sigtimedwait 130 rt_sigsuspend 137 statfs 138 fstatfs 162 sync 165 mount 166 umount2 188 setxattr 191 getxattr 192 "
    "lgetxattr 202 futex 208 io_getevents 217 getdents64 220 semtimedop 230 clock_nanosleep 231 exit_group 232 epoll_wait 247 waitid "
    "257 openat 258 mkdirat 260 fchownat 262 newfstatat 263 unlinkat 264 renameat 265 linkat 266 symlinkat 267 readlinkat 268 "
    "fchmodat 269 faccessat 270 pselect6 271 ppoll 275 splice 280 utimensat 281 epoll_pwait 285 fallocate 288 accept4 295 preadv 296 "
    "pwritev 306 syncfs 316 renameat2 318 getrandom 322 execveat 326 copy_file_range 332 statx 426 io_uring_enter 435 clone3 437 "
    "openat2 439 faccessat2 441 epoll_pwait2"
)
_AARCH64 = (
    "4 io_getevents 5 setxattr 8 getxattr 9 lgetxattr 22 epoll_pwait 25 fcntl 29 ioctl 32 flock 34 mkdirat 35 unlinkat 36 symlinkat "
    "37 linkat 38 renameat 39 umount2 40 mount 43 statfs 44 fstatfs 45 truncate 46 ftruncate 47 fallocate 48 faccessat 49 chdir 53 "
    "fchmodat 54 fchownat 56 openat 57 close 61 getdents64 63 read 64 write 65 readv 66 writev 67 pread64 68 pwrite64 69 preadv 70 "
    "pwritev 71 sendfile 72 pselect6 73 ppoll 76 splice 78 readlinkat 79 newfstatat 80 fstat 81 sync 82 fsync 83 fdatasync 88 "
    "utimensat 94 exit_group 95 waitid 98 futex 101 nanosleep 115 clock_nanosleep 133 rt_sigsuspend 137 rt_sigtimedwait 188 msgrcv "
    "189 msgsnd 192 semtimedop 193 semop 202 accept 203 connect 206 sendto 207 recvfrom 211 sendmsg 212 recvmsg 220 clone 221 execve "
    "227 msync 242 accept4 260 wait4 267 syncfs 276 renameat2 278 getrandom 281 execveat 285 copy_file_range 291 statx 426 "
    "io_uring_enter 435 clone3 437 openat2 439 faccessat2 441 epoll_pwait2"
)


def _parse_call_table(text: str) -> dict[int, str]:
    fields = text.split()
    return {int(number): name for number, name in zip(fields[::2], fields[1::2], strict=True)}


_CALL_TABLES = {"x86_64": _X86_64, "aarch64": _AARCH64}
_CALL_NAMES = _parse_call_table(_CALL_TABLES.get(os.uname().machine, ""))

# Calls that take a path as their first argument, and calls that take it as their second, after a directory descriptor.
PATH_FIRST_CALLS = frozenset(
    "open stat lstat access execve truncate chdir rename mkdir rmdir creat link unlink readlink chmod chown lchown statfs umount2 "
    "setxattr getxattr lgetxattr".split()
)
PATH_SECOND_CALLS = frozenset(
    "openat openat2 newfstatat statx faccessat faccessat2 mkdirat unlinkat renameat renameat2 linkat readlinkat fchmodat fchownat "
    "utimensat execveat mount".split()
)
# Calls whose first argument is a file descriptor.
DESCRIPTOR_CALLS = frozenset(
    "read write close fstat ioctl pread64 pwrite64 readv writev preadv pwritev sendto recvfrom sendmsg recvmsg connect accept "
    "accept4 fcntl flock fsync fdatasync ftruncate getdents getdents64 fstatfs syncfs fallocate copy_file_range splice".split()
)
POLL_CALLS = frozenset("poll ppoll select pselect6 epoll_wait epoll_pwait epoll_pwait2".split())


CALL_TIMEOUT_S = 0.2
THREADS_MAX = 64
CHILDREN_MAX = 500
STACK_FRAMES_MAX = 16  # Most frames of a kernel stack that are reported.
PATH_BYTES_MAX = 4096
_PAGE = 4096
_TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
T = TypeVar("T")


class ThreadSample(NamedTuple):
    """What a thread is doing at one moment."""

    thread_id: int
    state: str  # The state letter, as `ps` shows it.
    call: str = ""  # The system call; "" outside a call, and "?" for a call that is not in the table.
    arguments: tuple[int, ...] = ()
    cpu_ns: int = 0  # CPU time since the thread started, in ns.
    runqueue_wait_ns: int = 0  # Time spent runnable but without a CPU since the thread started, in ns.
    threads: int = 1  # The number of threads in the process.
    # The number of other threads that are not merely waiting for a thread of the same process.
    active_threads: int = 0

    @property
    def wait_key(self) -> tuple[object, ...]:
        """Return a key that stays equal while the same wait lasts. Only the first two arguments count, because the
        others may be timeouts that the program counts down.
        """
        return self.thread_id, self.call, self.arguments[:2]


def now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def read_text(path: str, limit: int = 65536) -> str:
    """Return the text of a file, or "" if it cannot be read."""
    try:
        with open(path, "rb") as file:  # Buffered, because the kernel returns a table one page at a time.
            return (file.read(limit) or b"").decode(errors="replace")
    except OSError:
        return ""


def read_link(path: str) -> str:
    try:
        return os.fsencode(os.readlink(path)).decode(errors="replace")
    except OSError:
        return ""


def call_with_timeout(function: Callable[[], T], default: T) -> T:
    """Call `function` in a separate thread and return its result, or `default` if it takes longer than
    `CALL_TIMEOUT_S`.
    """
    results: list[T] = []
    thread = threading.Thread(target=lambda: results.append(function()), daemon=True)
    thread.start()
    thread.join(CALL_TIMEOUT_S)
    return results[0] if results else default


def read_stat_fields(pid: int, task: int = 0) -> list[str]:
    """Return the fields of a task's `stat` file, starting with the state (field 3 in the kernel's documentation).
    Return [] if the task has exited.
    """
    path = f"/proc/{pid}/task/{task}/stat" if task else f"/proc/{pid}/stat"
    fields = read_text(path).rpartition(")")[2].split()
    return fields if len(fields) > 20 and fields[0] not in "ZX" else []


def reaped_cpu_ms(pid: int) -> int:
    """Return the CPU time of the exited children of a process."""
    fields = read_stat_fields(pid)
    return (int(fields[13]) + int(fields[14])) * 1000 // _TICKS_PER_SECOND if fields else 0


def process_name(pid: int) -> str:
    return read_text(f"/proc/{pid}/comm").strip()


def sample_process(pid: int) -> ThreadSample | None:
    """Sample the most informative thread of a process. Return None if the process has exited.

    A thread that waits for a disk comes first. If the main thread only waits for other threads, and exactly one of them
    is active, that active thread is chosen. Otherwise the main thread is.
    """
    fields = read_stat_fields(pid)
    if not fields:
        return None
    main_thread = _sample_thread(pid, pid, fields[0])
    if int(fields[17]) < 2 or main_thread.state in "DTt":
        return main_thread
    try:
        tasks = [int(entry) for entry in os.listdir(f"/proc/{pid}/task")[:THREADS_MAX]]
    except OSError:
        return None
    other_threads = [
        _sample_thread(pid, task, task_fields[0])
        for task in tasks
        if task != pid and (task_fields := read_stat_fields(pid, task))
    ]
    for thread in other_threads:
        if thread.state == "D":
            return thread
    active_threads = [thread_sample for thread_sample in other_threads if thread_sample.call not in ("futex", "?")]
    if main_thread.call == "futex" and len(active_threads) == 1:
        return active_threads[0]._replace(threads=int(fields[17]))
    return main_thread._replace(threads=int(fields[17]), active_threads=len(active_threads))


def _sample_thread(pid: int, task: int, state: str) -> ThreadSample:
    directory = f"/proc/{pid}/task/{task}"
    call = read_text(f"{directory}/syscall").split()
    times = read_text(f"{directory}/schedstat").split()
    cpu_ns, runqueue_wait_ns = (int(times[0]), int(times[1])) if len(times) > 1 else (0, 0)
    if len(call) < 7 or call[0].startswith(
        "-"
    ):  # The task is "running", or waits outside a system call: for a memory page, or because it is stopped.
        return ThreadSample(task, state, "", (), cpu_ns, runqueue_wait_ns)
    return ThreadSample(
        task,
        state,
        _CALL_NAMES.get(int(call[0]), "?"),
        tuple(int(argument, 16) for argument in call[1:7]),
        cpu_ns,
        runqueue_wait_ns,
    )


def kernel_stack(pid: int, task: int) -> list[str]:
    """Return the kernel functions in which a thread is waiting, innermost first."""
    lines = read_text(f"/proc/{pid}/task/{task}/stack").splitlines()[:STACK_FRAMES_MAX]
    return [line.partition("] ")[2].partition("+")[0] for line in lines]


def children(pid: int) -> list[int]:
    pids: list[int] = []
    try:
        for task in os.listdir(f"/proc/{pid}/task")[:THREADS_MAX]:
            pids += map(int, read_text(f"/proc/{pid}/task/{task}/children").split())
    except OSError:
        pass
    return pids[:CHILDREN_MAX]


def process_tree(roots: list[int], limit: int = CHILDREN_MAX) -> list[int]:
    """Return these processes and all their descendants, breadth first."""
    pids = list(dict.fromkeys(roots))[:limit]
    for pid in pids:
        pids += [child for child in children(pid) if child not in pids][: limit - len(pids)]
    return pids


def read_memory(pid: int, address: int, size: int) -> bytes:
    """Read a range of a process's memory, or as much of the range as exists."""

    def read() -> bytes:
        data = b""
        try:
            with open(f"/proc/{pid}/mem", "rb", buffering=0) as file:
                while len(data) < size:
                    file.seek(address + len(data))
                    chunk = file.read(min(size - len(data), _PAGE - (address + len(data)) % _PAGE))
                    if not chunk:
                        break
                    data += chunk
        except (OSError, OverflowError, ValueError):
            pass
        return data

    return call_with_timeout(read, b"") if address else b""


def read_path(pid: int, address: int) -> str:
    data = read_memory(pid, address, 256)
    if b"\0" not in data:
        data = read_memory(pid, address, PATH_BYTES_MAX)
    return data.partition(b"\0")[0].decode(errors="replace")


def read_numbers(pid: int, address: int, count: int, size: int) -> list[int]:
    """Read an array of signed numbers from a process's memory."""
    data = read_memory(pid, address, count * size)
    return [
        int.from_bytes(data[start : start + size], sys.byteorder, signed=True)
        for start in range(0, len(data) - size + 1, size)
    ]
