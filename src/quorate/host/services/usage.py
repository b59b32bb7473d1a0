"""How much memory and processor time a service needs, from its control group and its processes.

Memory is what cannot be taken from it without swapping: its own pages, also those that are swapped out, shared memory once, and huge pages
once. Cached files are nobody's. Only files that the kernel answers from memory are read, so nothing here waits for a disk or for a process.
Source: proc(5); Control Group v2 of the kernel's documentation.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

import msgspec

from quorate.base import kernel

from .groups import PROCESSES_MAX
from .processes import children

_BYTES_MAX = 16 * PROCESSES_MAX
_GROUPS_MAX = 50  # below that of a service
_MIB = 1024 * 1024
_TICKS = os.sysconf("SC_CLK_TCK")
_OWN, _SHARED = (b"RssAnon", b"VmSwap"), (b"RssShmem", b"HugetlbPages")
_FIELD = re.compile(rb"^(RssAnon|VmSwap|RssShmem|HugetlbPages):\s+(\d+) kB", re.MULTILINE)


class ServicePlace(msgspec.Struct, frozen=True, kw_only=True):
    """Where a service runs. `group`: its control group, "" where there is none. `first`: numbers of its first processes."""

    group: str = ""
    first: tuple[int, ...] = ()


class Usage(msgspec.Struct, frozen=True, kw_only=True):
    """The memory and processor time that a service uses. `cpu_s`: seconds of a processor so far; it can fall when processes end that are in
    no group."""

    memory_mib: int
    cpu_s: float


def usage_of(place: ServicePlace) -> Usage | None:
    """Measure what a service uses. None: nothing of it runs that this node knows."""
    groups = list(_groups(place.group))
    inside = {pid for group in groups for pid in _processes(group)}
    outside = set(_below(place.first)) - inside
    if not inside and not outside:
        return None
    counted = _counted(place.group) if inside else None
    memory = _memory(inside | outside) if counted is None else counted + _huge(inside) + _memory(outside)
    spent = _spent_by_group(place.group) if inside else None
    ticks = sum(map(_ticks, outside if spent is not None else inside | outside))
    return Usage(memory_mib=memory // _MIB, cpu_s=(spent or 0.0) + ticks / _TICKS)


def room(meminfo: Path = Path("/proc/meminfo")) -> tuple[int, int]:
    """MiB of the machine, and how many of them are needed by all that runs. Huge pages that nobody uses are free: services may use them."""
    found = {
        name: int(rest.split()[0])
        for name, _, rest in (line.partition(":") for line in kernel.read_lines(meminfo))
        if rest
    }
    pages = max(0, found.get("HugePages_Free", 0) - found.get("HugePages_Rsvd", 0)) * found.get("Hugepagesize", 0)
    total = found["MemTotal"]
    return total // 1024, max(0, total - found.get("MemAvailable", found.get("MemFree", 0)) - pages) // 1024


def _groups(top: str) -> Iterator[str]:
    """A control group and those below it, which containers and some units have."""
    waiting, seen = [top] if top else [], 0
    while waiting and seen < _GROUPS_MAX:
        yield (group := waiting.pop())
        seen += 1
        try:
            with os.scandir(group) as entries:
                waiting += [entry.path for entry in entries if entry.is_dir(follow_symlinks=False)]
        except OSError:
            pass  # it is gone


def _processes(group: str) -> list[int]:
    return [int(number) for number in _read(f"{group}/cgroup.procs").rpartition(b"\n")[0].split()[:PROCESSES_MAX]]


def _below(first: tuple[int, ...]) -> Iterator[int]:
    """The processes that live, with all that they have started."""
    waiting, seen = [pid for pid in first if _read(f"/proc/{pid}/stat")], 0
    while waiting and seen < PROCESSES_MAX:
        yield (pid := waiting.pop())
        seen += 1
        waiting += children(pid)


def _counted(group: str) -> int | None:
    """The memory of a group as the kernel counts it, where the memory controller is on for this group, as it is for systemd's units."""
    found = dict(line.split() for line in _read(f"{group}/memory.stat").splitlines())
    if b"anon" not in found:
        return None
    swapped = _read(f"{group}/memory.swap.current").strip()
    return int(found[b"anon"]) + int(found.get(b"shmem", 0)) + (int(swapped) if swapped.isdigit() else 0)


def _huge(pids: set[int]) -> int:
    """Huge pages, which the kernel counts for no group. Processes that have some mostly share them."""
    found = (
        int(text)
        for pid in pids
        for name, text in _FIELD.findall(_read(f"/proc/{pid}/status"))
        if name == b"HugetlbPages"
    )
    return max(found, default=0) * 1024


def _memory(pids: set[int]) -> int:
    own, shared = 0, dict.fromkeys(_SHARED, 0)
    for pid in pids:
        for name, text in _FIELD.findall(_read(f"/proc/{pid}/status")):
            if name in _OWN:
                own += int(text)
            else:
                shared[name] = max(shared[name], int(text))
    return (own + sum(shared.values())) * 1024


def _spent_by_group(group: str) -> float | None:
    for line in _read(f"{group}/cpu.stat").splitlines():
        name, _, value = line.partition(b" ")
        if name == b"usage_usec":
            return int(value) / 1e6
    return None


def _ticks(pid: int) -> int:
    """The processor time of a process in clock ticks, with that of its children that have ended."""
    fields = _read(f"/proc/{pid}/stat").rpartition(b")")[2].split()
    return sum(map(int, fields[11:15]))


def _read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:  # buffered: the kernel gives a long list page by page
            return file.read(_BYTES_MAX)
    except OSError:
        return b""  # it has ended, or the kernel does not tell
