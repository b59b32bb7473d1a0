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


# The load shares one CPU with its parent, and computes for 0.2 s unless it is killed first.
BESIDE_A_LOAD = """
import os, time
from quorate.host.process import realtime
os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
if realtime.set_realtime_priority(realtime.PRIORITY):
    raise SystemExit
reader, writer = os.pipe()
if not (load := os.fork()):
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(80))
    os.write(writer, b"!")
    while time.process_time() < 0.2:
        pass
    os._exit(0)
os.close(writer)
os.read(reader, 1)
os.kill(load, 9)
print(os.waitpid(load, 0)[1])
"""


def test_a_real_time_load_does_not_delay_heartbeats() -> None:
    status = subprocess.check_output([sys.executable, "-c", BESIDE_A_LOAD], text=True).strip()
    if not status:
        pytest.skip("this user may not raise priorities")
    assert status == "9"
