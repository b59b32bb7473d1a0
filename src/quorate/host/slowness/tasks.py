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

from .calls import NAMES

PATIENCE_S = 0.2
THREADS_MAX = 64
CHILDREN_MAX = 500
FUNCTIONS_MAX = 16  # of the kernel's stack
PATH_BYTES_MAX = 4096
_PAGE = 4096
_TICKS = os.sysconf("SC_CLK_TCK")
T = TypeVar("T")


class Moment(NamedTuple):
    """What a thread does at one moment. `state`: a letter, as `ps` has it. `call`: "" outside of any, "?" for one that is not known here.
    `ran`, `waited`: ns on a processor, and ready without one, since it began."""

    task: int
    state: str
    call: str = ""
    arguments: tuple[int, ...] = ()
    ran: int = 0
    waited: int = 0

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


def moment(pid: int) -> Moment | None:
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
    return active[0] if first.call == "futex" and len(active) == 1 else first


def _of_task(pid: int, task: int, state: str) -> Moment:
    place = f"/proc/{pid}/task/{task}"
    call = text(f"{place}/syscall").split()
    times = text(f"{place}/schedstat").split()
    ran, waited = (int(times[0]), int(times[1])) if len(times) > 1 else (0, 0)
    if len(call) < 7 or call[0].startswith("-"):  # "running", or it waits outside of a call: for a page of memory, or because it is stopped
        return Moment(task, state, "", (), ran, waited)
    return Moment(task, state, NAMES.get(int(call[0]), "?"), tuple(int(each, 16) for each in call[1:7]), ran, waited)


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


# ---- what stands in its memory ---------------------------------------------------------------------------------------------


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
    return [int.from_bytes(found[start : start + size], sys.byteorder, signed=True) for start in range(0, len(found) - size + 1, size)]
