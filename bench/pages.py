"""Measure the combined memory of several processes, counting each physical page once, whoever else shares it.

On an otherwise idle machine, this equals the sum of their proportional set sizes. That sum is too small when other
Python programs are running.
"""

from __future__ import annotations

import array
import os
from collections.abc import Iterable

PAGE = os.sysconf("SC_PAGE_SIZE")
_PRESENT, _NUMBER = 1 << 63, (1 << 55) - 1  # bit fields of an entry in /proc/PID/pagemap (man 5 proc)
_KERNEL_MAPPINGS = ("[vvar", "[vdso]", "[vsyscall]")


def used(processes: Iterable[int]) -> int:
    """Return the memory in bytes, ignoring processes that have exited. Only root can see page frame numbers."""
    pages: set[int] = set()
    for process in processes:
        try:
            pages |= _pages(process)
        except (FileNotFoundError, ProcessLookupError):
            continue
    return len(pages) * PAGE


def _pages(process: int) -> set[int]:
    frames: set[int] = set()
    with open(f"/proc/{process}/maps") as maps, open(f"/proc/{process}/pagemap", "rb", buffering=0) as entries:
        for line in maps:
            if any(name in line for name in _KERNEL_MAPPINGS):
                continue
            begin, end = (int(address, 16) // PAGE for address in line.split(" ", 1)[0].split("-"))
            entries.seek(begin * 8)
            read = array.array("Q", entries.read((end - begin) * 8))
            frames.update(entry & _NUMBER for entry in read if entry & _PRESENT)
    if frames == {0}:
        raise PermissionError("only root may see which pages a process uses")
    return frames
