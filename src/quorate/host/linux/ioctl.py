"""Computes ioctl request numbers, whose encoding depends on the CPU architecture.

See include/uapi/asm-generic/ioctl.h, and arch/powerpc/include/uapi/asm/ioctl.h, with which Alpha, MIPS and SPARC agree.
"""

from __future__ import annotations

import os

_POWERPC_STYLE_MACHINES = ("ppc", "mips", "sparc", "alpha")


def request(kind: int | str, number: int, size: int = 0, *, reads: bool = False, writes: bool = False) -> int:
    """Return the number of an ioctl request.

    `kind`, `number` and `size` are the arguments of the macro _IO, _IOR, _IOW or _IOWR in the header that defines it.
    `reads` means that the kernel returns data, and `writes` that it receives data.
    """
    if os.uname().machine.startswith(_POWERPC_STYLE_MACHINES):
        direction = (2 * reads + 4 * writes or 1) << 29
    else:
        direction = (2 * reads + writes) << 30
    return direction | size << 16 | (ord(kind) if isinstance(kind, str) else kind) << 8 | number
