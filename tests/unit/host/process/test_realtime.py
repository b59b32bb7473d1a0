"""The manager runs at a higher priority than ordinary programs, but its children do not."""

from __future__ import annotations

import subprocess
import sys

import pytest

PROGRAM = """
import os, subprocess
from quorate.host.process import realtime
refused = realtime.raise_priority()
print(len(refused), os.getpriority(os.PRIO_PROCESS, 0), subprocess.run(["nice"], capture_output=True, text=True, check=True).stdout.strip())
"""


def test_children_of_the_manager_have_normal_priority() -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True)
    refused, own, started = map(int, done.stdout.split())
    if refused:
        pytest.skip("this user may not raise priorities")
    assert own < 0
    assert started == 0
