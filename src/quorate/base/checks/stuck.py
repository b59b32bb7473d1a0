"""Finds the programs of earlier checks that outlive SIGKILL, as while a disk hangs, so that no check adds another."""

from __future__ import annotations

import os
import signal
from pathlib import Path

from quorate.base.optional_files import read_text_or_empty

_PROC_DIRECTORY = Path("/proc")
_SIGKILL_MASK = 1 << (signal.SIGKILL - 1)


def find_stuck_program(*names: str) -> str:
    """Return one of these programs if a process of it was killed and has not exited, or else "".

    Each check is a new process, so only the kernel remembers the programs of an earlier one. They are recognized by
    name, because a process that hangs in its exit has no command line any more.
    """
    for pid in filter(str.isdecimal, os.listdir(_PROC_DIRECTORY)):
        lines = read_text_or_empty(_PROC_DIRECTORY / pid / "status").splitlines()
        fields = {key: value for key, _, value in (line.partition(":\t") for line in lines)}
        has_exited = fields.get("State", "Z").startswith("Z")
        if fields.get("Name") in names and not has_exited and int(fields.get("ShdPnd", "0"), 16) & _SIGKILL_MASK:
            return fields["Name"]
    return ""
