"""One task (a process, or a thread of it) as /proc tells of it at one moment: what it does, in which system call, with which arguments.

Whatever could wait for the task itself or for a disk is done by `patiently`, in a thread of its own: this program must end in time.
"""

from __future__ import annotations

import os
import sys
import threading
import time
from collections.abc import Callable
from typing import NamedTuple, TypeVar

# System calls in which a process can wait, by name: their numbers, and which argument says for what.
# Source: `asm/unistd_64.h` and `asm-generic/unistd.h` of Linux 6.1. On other machines no call is known, so no sentence is made of one.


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


def _table(text: str) -> dict[int, str]:
    words = text.split()
    return {int(number): name for number, name in zip(words[::2], words[1::2], strict=True)}


_TEXTS = {"x86_64": _X86_64, "aarch64": _AARCH64}
_CALL_NAMES = _table(_TEXTS.get(os.uname().machine, ""))

# Where the path is among the arguments; behind the number of a directory where it is the second.
PATH_FIRST = frozenset(
    "open stat lstat access execve truncate chdir rename mkdir rmdir creat link unlink readlink chmod chown lchown statfs umount2 "
    "setxattr getxattr lgetxattr".split()
)
PATH_SECOND = frozenset(
    "openat openat2 newfstatat statx faccessat faccessat2 mkdirat unlinkat renameat renameat2 linkat readlinkat fchmodat fchownat "
    "utimensat execveat mount".split()
)
# The first argument is the number of an open file.
DESCRIPTOR = frozenset(
    "read write close fstat ioctl pread64 pwrite64 readv writev preadv pwritev sendto recvfrom sendmsg recvmsg connect accept "
    "accept4 fcntl flock fsync fdatasync ftruncate getdents getdents64 fstatfs syncfs fallocate copy_file_range splice".split()
)
POLLS = frozenset("poll ppoll select pselect6 epoll_wait epoll_pwait epoll_pwait2".split())


PATIENCE_S = 0.2
THREADS_MAX = 64
CHILDREN_MAX = 500
FUNCTIONS_MAX = 16  # of the kernel's stack
PATH_BYTES_MAX = 4096
_PAGE = 4096
_TICKS = os.sysconf("SC_CLK_TCK")
T = TypeVar("T")


class ThreadSample(NamedTuple):
    """What a thread does at one moment. `state`: a letter, as `ps` has it. `call`: "" outside of any, "?" for one that is not known here.
    `ran`, `waited`: ns on a processor, and ready without one, since it began. `threads`: of its process. `active_threads`: the other
    threads that do not just wait for a thread of the same process."""

    task: int
    state: str
    call: str = ""
    arguments: tuple[int, ...] = ()
    ran: int = 0
    waited: int = 0
    threads: int = 1
    active_threads: int = 0

    @property
    def wait(self) -> tuple[object, ...]:
        """The same as long as it is the same wait. Later arguments are times, which a program counts down."""
        return self.task, self.call, self.arguments[:2]


def now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def text(path: str, most: int = 65536) -> str:
    """The text of a file; "" where it cannot be read."""
    try:
        with open(path, "rb") as file:  # buffered: the kernel gives a table page by page
            return (file.read(most) or b"").decode(errors="replace")
    except OSError:
        return ""


def link(path: str) -> str:
    try:
        return os.fsencode(os.readlink(path)).decode(errors="replace")
    except OSError:
        return ""


def patiently(ask: Callable[[], T], otherwise: T) -> T:
    """The answer, if it comes in time."""
    answers: list[T] = []
    thread = threading.Thread(target=lambda: answers.append(ask()), daemon=True)
    thread.start()
    thread.join(PATIENCE_S)
    return answers[0] if answers else otherwise


def stat(pid: int, task: int = 0) -> list[str]:
    """The fields of a process's `stat` file from the state on: field 3 of the kernel's documentation is the first. Nothing of one that has
    ended."""
    place = f"/proc/{pid}/task/{task}/stat" if task else f"/proc/{pid}/stat"
    fields = text(place).rpartition(")")[2].split()
    return fields if len(fields) > 20 and fields[0] not in "ZX" else []


def reaped_ms(pid: int) -> int:
    """Processor time of its children that have ended."""
    fields = stat(pid)
    return (int(fields[13]) + int(fields[14])) * 1000 // _TICKS if fields else 0


def name(pid: int) -> str:
    return text(f"/proc/{pid}/comm").strip()


def moment(pid: int) -> ThreadSample | None:
    """What says most of it: a thread that waits for a disk, else the first one; where that only waits for others, the one that does not."""
    fields = stat(pid)
    if not fields:
        return None
    first = _of_task(pid, pid, fields[0])
    if int(fields[17]) < 2 or first.state in "DTt":
        return first
    try:
        tasks = [int(each) for each in os.listdir(f"/proc/{pid}/task")[:THREADS_MAX]]
    except OSError:
        return None
    others = [_of_task(pid, task, found[0]) for task in tasks if task != pid and (found := stat(pid, task))]
    for each in others:
        if each.state == "D":
            return each
    active = [each for each in others if each.call not in ("futex", "?")]
    if first.call == "futex" and len(active) == 1:
        return active[0]._replace(threads=int(fields[17]))
    return first._replace(threads=int(fields[17]), active_threads=len(active))


def _of_task(pid: int, task: int, state: str) -> ThreadSample:
    place = f"/proc/{pid}/task/{task}"
    call = text(f"{place}/syscall").split()
    times = text(f"{place}/schedstat").split()
    ran, waited = (int(times[0]), int(times[1])) if len(times) > 1 else (0, 0)
    if len(call) < 7 or call[0].startswith(
        "-"
    ):  # "running", or it waits outside of a call: for a page of memory, or because it is stopped
        return ThreadSample(task, state, "", (), ran, waited)
    return ThreadSample(
        task, state, _CALL_NAMES.get(int(call[0]), "?"), tuple(int(each, 16) for each in call[1:7]), ran, waited
    )


def stack(pid: int, task: int) -> list[str]:
    """Functions of the kernel in which it waits, the innermost first."""
    lines = text(f"/proc/{pid}/task/{task}/stack").splitlines()[:FUNCTIONS_MAX]
    return [line.partition("] ")[2].partition("+")[0] for line in lines]


def children(pid: int) -> list[int]:
    found: list[int] = []
    try:
        for task in os.listdir(f"/proc/{pid}/task")[:THREADS_MAX]:
            found += map(int, text(f"/proc/{pid}/task/{task}/children").split())
    except OSError:
        pass
    return found[:CHILDREN_MAX]


def tree(first: list[int], most: int = CHILDREN_MAX) -> list[int]:
    """These processes and all below them: those further up come first."""
    found = list(dict.fromkeys(first))[:most]
    for pid in found:
        found += [each for each in children(pid) if each not in found][: most - len(found)]
    return found


def memory(pid: int, at: int, size: int) -> bytes:
    """Read a process's memory, as much of the range as there is."""

    def read() -> bytes:
        found = b""
        try:
            with open(f"/proc/{pid}/mem", "rb", buffering=0) as file:
                while len(found) < size:
                    file.seek(at + len(found))
                    piece = file.read(min(size - len(found), _PAGE - (at + len(found)) % _PAGE))
                    if not piece:
                        break
                    found += piece
        except (OSError, OverflowError, ValueError):
            pass
        return found

    return patiently(read, b"") if at else b""


def path_at(pid: int, at: int) -> str:
    found = memory(pid, at, 256)
    if b"\0" not in found:
        found = memory(pid, at, PATH_BYTES_MAX)
    return found.partition(b"\0")[0].decode(errors="replace")


def numbers(pid: int, at: int, count: int, size: int) -> list[int]:
    """Read an array of signed numbers from a process's memory."""
    found = memory(pid, at, count * size)
    return [
        int.from_bytes(found[start : start + size], sys.byteorder, signed=True)
        for start in range(0, len(found) - size + 1, size)
    ]
