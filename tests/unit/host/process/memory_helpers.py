"""A helper that test_memory.py shares with the program that it starts."""

from __future__ import annotations

import os
from pathlib import Path


def resident() -> int:
    return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")
