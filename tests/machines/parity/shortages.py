"""Shortages of descriptors, memory and CPU time. Each is confined to one node, so that clusters can run side by side."""

from __future__ import annotations

import contextlib
import errno
import itertools
import os
import resource
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .cgroups import make_cgroup, move_processes
from .cluster import Cluster
from .scenario import ScenarioError

MEMORY_BYTES = 256 << 20  # This is more than any daemon has, so the OOM killer has a reason to choose the leak.
CPU_PERIOD_US, CPU_QUOTA_US, SPINNER_COUNT = 20_000, 3_000, 3  # A daemon gets what it would at a load of 25 per core.
_LEAK = f"ulimit -v {4 * MEMORY_BYTES >> 10}; while :; do tail /dev/zero; sleep 2; done"


@contextmanager
def exhaust_descriptors(cluster: Cluster, node: str) -> Iterator[None]:
    """Let no process open one more file. The service is spared, so that only the stack can cause a downtime."""
    lab = cluster.lab
    old_limits = {}
    for pid in set(lab.pids(node)) - set(lab.pids(node, cluster.services.server_pattern)):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            old_limits[pid], descriptors = _descriptor_limit(pid), os.listdir(f"/proc/{pid}/fd")
            _limit_descriptors(pid, next(number for number in itertools.count() if str(number) not in descriptors))
    yield
    usual_limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    for pid in lab.pids(node):  # New processes have inherited the shortage.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if _descriptor_limit(pid) < (limit := old_limits.get(pid, min(usual_limit, 1024))):
                _limit_descriptors(pid, limit)


@contextmanager
def leak_memory(cluster: Cluster, node: str) -> Iterator[None]:
    """Let a program fill the node's memory again and again. That evicts the stack's code, and calls the OOM killer."""
    cgroup = cluster.page_caches[node]
    move_processes(cluster.lab.pids(node), cgroup)
    (cgroup / "memory.limit_in_bytes").write_text(str(MEMORY_BYTES))
    with _run_in_cgroup(_LEAK, cgroup):
        yield
    (cgroup / "memory.limit_in_bytes").write_text("-1")


@contextmanager
def occupy_cpus(cluster: Cluster, node: str) -> Iterator[None]:
    """Make the node share a small CPU quota with endless loops. As under a real load, real-time processes are spared."""
    with make_cgroup("cpu", node) as cgroup:
        (cgroup / "cpu.cfs_period_us").write_text(str(CPU_PERIOD_US))
        (cgroup / "cpu.cfs_quota_us").write_text(str(CPU_QUOTA_US))
        for pid in cluster.lab.pids(node):
            try:
                move_processes([pid], cgroup)
            except OSError as error:
                if error.errno != errno.EINVAL:  # Some kernels admit no real-time process to a new cgroup.
                    raise
        with _run_in_cgroup("while :; do :; done & " * SPINNER_COUNT, cgroup):
            yield


def _run_in_cgroup(script: str, cgroup: Path) -> subprocess.Popen[bytes]:
    """Run a script in a process group of its own, until its input is closed. That happens even if this process dies."""
    argv = ["sh", "-c", f'(echo 0 >"$0/cgroup.procs" || exit; {script}) & read -r _; kill -KILL 0', str(cgroup)]
    return subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True)


def _descriptor_limit(pid: int) -> int:
    words = Path(f"/proc/{pid}/limits").read_text().partition("Max open files")[2].split()
    if not words:
        raise ProcessLookupError(pid)
    return int(words[0])


def _limit_descriptors(pid: int, limit: int) -> None:
    """Set the soft limit as the process's own user, which needs no capability."""
    owner = os.stat(f"/proc/{pid}")
    argv = ["prlimit", f"--pid={pid}", f"--nofile={limit}:"]
    result = subprocess.run(argv, user=owner.st_uid, group=owner.st_gid, capture_output=True, text=True, check=False)
    if result.returncode and os.path.exists(f"/proc/{pid}"):
        raise ScenarioError(f"the descriptors of process {pid} cannot be limited: {result.stderr}")
