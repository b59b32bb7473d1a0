"""A monitor whose result has not changed costs the manager few system calls and wake-ups.

These are counts, so a busy machine does not change them. `make bench ONLY=idle` measures the CPU time.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import plan_cluster, start_cluster

pytestmark = pytest.mark.namespaces

CONFIGURATION = """\
property stonith-enabled=false no-quorum-policy=ignore
primitive app ocf:heartbeat:Dummy op monitor interval=50ms timeout=60s
"""
SPAWN, MONITORS = "pidfd_open(", 60
CALLS_MAX, WAKE_UPS_MAX = 90, 2  # The monitor's timer, and its exit.


def find_manager(lab) -> int:
    for pid in lab.pids("n1"):
        with contextlib.suppress(OSError):
            if Path(f"/proc/{pid}/comm").read_text() == "quorated\n":
                return pid
    raise AssertionError("no manager runs")


def count_costs(trace: str) -> tuple[int, int]:
    """Return the system calls, and the polls that had to wait."""
    timeouts = re.findall(r"epoll_p?wait\(.*\], \d+, (-?\d+)", trace)
    return len(re.findall(r"^\d+ +\w+\(", trace, re.MULTILINE)), sum(timeout != "0" for timeout in timeouts)


@pytest.mark.skipif(shutil.which("strace") is None, reason="strace is not installed")
def test_a_repeated_monitor_is_cheap(tmp_path):
    stack = QuorateStack()
    lab = start_cluster(plan_cluster(stack, ["n1"]))
    lab.run("n1", ["crm", "-w", "configure", "load", "replace", "-"], input=CONFIGURATION)
    stack.wait_until_running(lab, "n1", ["app"])
    file = tmp_path / "trace"
    file.touch()
    threads = [f"--attach={thread}" for thread in os.listdir(f"/proc/{find_manager(lab)}/task")]
    # Locks are left out, because their calls depend on timing.
    with subprocess.Popen(["strace", "-qq", "-e", "trace=!futex", "-o", file, *threads]) as tracer:
        try:
            until(lambda: file.read_text().count(SPAWN) >= MONITORS, "enough monitors have run")
        finally:
            tracer.send_signal(signal.SIGINT)
    costs = [count_costs(round_trace) for round_trace in file.read_text().split(SPAWN)[1:-1]]
    # The cheapest rounds are those without a periodic check or a slow agent.
    calls, wake_ups = (sorted(counts)[MONITORS // 10] for counts in zip(*costs, strict=True))
    assert 0 < calls <= CALLS_MAX and 0 < wake_ups <= WAKE_UPS_MAX, costs
