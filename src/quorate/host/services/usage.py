"""Measures a service's memory and CPU time, from its cgroup and its processes.

Memory means what cannot be reclaimed without swapping: the service's anonymous pages, including those that are swapped
out, plus shared memory and huge pages, each counted once. The page cache is not counted. Only files that the kernel
serves from memory are read, so nothing here blocks on a disk or a process.

Source: proc(5); Control Group v2 of the kernel's documentation.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

import msgspec

from quorate.base import kernel
from quorate.base.process_stat import read_stat

from .groups import PROCESSES_MAX
from .processes import children

_BYTES_MAX = 16 * PROCESSES_MAX
_GROUPS_MAX = 50  # child cgroups examined per service
_MIB = 1024 * 1024
_TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
_PRIVATE_FIELDS, _SHARED_FIELDS = (b"RssAnon", b"VmSwap"), (b"RssShmem", b"HugetlbPages")
_FIELD = re.compile(rb"^(RssAnon|VmSwap|RssShmem|HugetlbPages):\s+(\d+) kB", re.MULTILINE)


class ServiceLocation(msgspec.Struct, frozen=True, kw_only=True):
    """Where a service runs."""

    cgroup: str = msgspec.field(default="", name="group")  # its cgroup; "" if it has none
    main_pids: tuple[int, ...] = msgspec.field(default=(), name="first")


class Usage(msgspec.Struct, frozen=True, kw_only=True):
    """The memory and CPU time that a service uses."""

    memory_mib: int
    cpu_s: float  # CPU seconds so far; this can decrease when processes outside a cgroup exit


def measure_usage(location: ServiceLocation) -> Usage | None:
    """Measure what a service uses. Return None if none of its known processes is running."""
    groups = list(_cgroup_tree(location.cgroup))
    pids_in_cgroup = {pid for group in groups for pid in _cgroup_pids(group)}
    pids_outside_cgroup = set(_with_descendants(location.main_pids)) - pids_in_cgroup
    if not pids_in_cgroup and not pids_outside_cgroup:
        return None
    cgroup_bytes = _cgroup_memory_bytes(location.cgroup) if pids_in_cgroup else None
    memory = (
        _memory_bytes(pids_in_cgroup | pids_outside_cgroup)
        if cgroup_bytes is None
        else cgroup_bytes + _huge_page_bytes(pids_in_cgroup) + _memory_bytes(pids_outside_cgroup)
    )
    group_cpu_s = _cgroup_cpu_seconds(location.cgroup) if pids_in_cgroup else None
    ticks = sum(
        map(_cpu_ticks, pids_outside_cgroup if group_cpu_s is not None else pids_in_cgroup | pids_outside_cgroup)
    )
    return Usage(memory_mib=memory // _MIB, cpu_s=(group_cpu_s or 0.0) + ticks / _TICKS_PER_SECOND)


def machine_memory(meminfo: Path = Path("/proc/meminfo")) -> tuple[int, int]:
    """Return the machine's total memory and the memory in use, in MiB. Unused huge pages count as free, because
    services may use them.
    """
    values = {
        name: int(rest.split()[0])
        for name, _, rest in (line.partition(":") for line in kernel.read_lines(meminfo))
        if rest
    }
    free_huge_kib = max(0, values.get("HugePages_Free", 0) - values.get("HugePages_Rsvd", 0)) * values.get(
        "Hugepagesize", 0
    )
    total = values["MemTotal"]
    return total // 1024, max(0, total - values.get("MemAvailable", values.get("MemFree", 0)) - free_huge_kib) // 1024


def _cgroup_tree(top: str) -> Iterator[str]:
    """Yield a cgroup and its child cgroups, which containers and some units have."""
    stack, count = [top] if top else [], 0
    while stack and count < _GROUPS_MAX:
        yield (group := stack.pop())
        count += 1
        try:
            with os.scandir(group) as entries:
                stack += [entry.path for entry in entries if entry.is_dir(follow_symlinks=False)]
        except OSError:
            pass  # the cgroup was removed


def _cgroup_pids(group: str) -> list[int]:
    return [int(number) for number in _read(f"{group}/cgroup.procs").rpartition(b"\n")[0].split()[:PROCESSES_MAX]]


def _with_descendants(main_pids: tuple[int, ...]) -> Iterator[int]:
    """Yield those of the processes that are alive, and all their descendants."""
    stack, count = [pid for pid in main_pids if read_stat(pid) is not None], 0
    while stack and count < PROCESSES_MAX:
        yield (pid := stack.pop())
        count += 1
        stack += children(pid)


def _cgroup_memory_bytes(group: str) -> int | None:
    """Return a cgroup's memory as the kernel accounts it, or None if the memory controller is off for it. It is on for
    systemd's units.
    """
    statistics = dict(line.split() for line in _read(f"{group}/memory.stat").splitlines())
    if b"anon" not in statistics:
        return None
    swapped = _read(f"{group}/memory.swap.current").strip()
    return int(statistics[b"anon"]) + int(statistics.get(b"shmem", 0)) + (int(swapped) if swapped.isdigit() else 0)


def _huge_page_bytes(pids: set[int]) -> int:
    """Return the bytes in huge pages, which are not charged to any cgroup. Processes mostly share these pages, so the
    largest value of any process is used instead of the sum.
    """
    sizes_kib = (
        int(text)
        for pid in pids
        for name, text in _FIELD.findall(_read(f"/proc/{pid}/status"))
        if name == b"HugetlbPages"
    )
    return max(sizes_kib, default=0) * 1024


def _memory_bytes(pids: set[int]) -> int:
    private_kib, shared_kib = 0, dict.fromkeys(_SHARED_FIELDS, 0)
    for pid in pids:
        for name, text in _FIELD.findall(_read(f"/proc/{pid}/status")):
            if name in _PRIVATE_FIELDS:
                private_kib += int(text)
            else:
                shared_kib[name] = max(shared_kib[name], int(text))
    return (private_kib + sum(shared_kib.values())) * 1024


def _cgroup_cpu_seconds(group: str) -> float | None:
    for line in _read(f"{group}/cpu.stat").splitlines():
        name, _, value = line.partition(b" ")
        if name == b"usage_usec":
            return int(value) / 1e6
    return None


def _cpu_ticks(pid: int) -> int:
    """Return a process's CPU time in clock ticks, including that of its exited children."""
    stat = read_stat(pid)
    return 0 if stat is None else stat.cpu_ticks


def _read(path: str) -> bytes:
    try:
        with open(path, "rb") as file:  # buffered, because the kernel returns a long list page by page
            return file.read(_BYTES_MAX)
    except OSError:
        return b""  # the process has exited, or the kernel lacks the file
