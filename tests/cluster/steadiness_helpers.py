"""The soak duration and a fixture that keeps all CPUs busy, shared by test_steadiness.py and other test files."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator

import pytest

MINUTES = float(os.environ.get("QUORATE_SOAK_MINUTES", "10"))


@pytest.fixture
def busy_cores() -> Iterator[None]:
    count = (os.cpu_count() or 1) * 2
    loops = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()
