"""The numbers of the kernel's ioctl requests, which are not the same on all processors (include/uapi/asm-generic/ioctl.h, and
arch/powerpc/include/uapi/asm/ioctl.h, with which Alpha, MIPS and SPARC agree)."""

from __future__ import annotations

import os

_OTHERS = ("ppc", "mips", "sparc", "alpha")


def request(kind: int | str, number: int, size: int = 0, *, reads: bool = False, writes: bool = False) -> int:
    """The number of an ioctl request. `kind`, `number` and `size` are as in the macros _IO, _IOR, _IOW and _IOWR of the header that defines
    it. `reads`: the kernel tells something; `writes`: it is told something."""
    if os.uname().machine.startswith(_OTHERS):
        direction = (2 * reads + 4 * writes or 1) << 29
    else:
        direction = (2 * reads + writes) << 30
    return direction | size << 16 | (ord(kind) if isinstance(kind, str) else kind) << 8 | number
