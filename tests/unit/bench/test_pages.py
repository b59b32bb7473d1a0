"""Tests of how the benchmarks measure the combined memory of several processes."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from bench import pages
from tests.waiting import PATIENCE_SECONDS

SHARED, OWN = 30_000_000, 10_000_000

# A fork of this program has 10 MB of private memory and shares 30 MB.
PROGRAM = f"""
import os, sys
shared = bytearray(os.urandom({SHARED}))
process = os.fork()
own = bytearray(os.urandom({OWN})) if process == 0 else None
print(os.getpid(), flush=True)
sys.stdin.read()
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may see which pages a process uses")
def test_shared_pages_count_once() -> None:
    started = subprocess.Popen(
        [sys.executable, "-c", PROGRAM], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    assert started.stdin is not None and started.stdout is not None
    with started:
        both = [int(started.stdout.readline()) for _ in range(2)]
        one, together = pages.used([started.pid]), pages.used([*both, 2**22 + 1])
        started.stdin.close()
        started.wait(PATIENCE_SECONDS)
    assert one > SHARED
    assert OWN < together - one < OWN + SHARED / 2
