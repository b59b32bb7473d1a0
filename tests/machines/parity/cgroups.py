"""Temporary cgroups of version 1, which limit a node without moving it out of its own cgroups of version 2."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

from .scenario import ScenarioError


@contextlib.contextmanager
def make_cgroup(controller: str, node: str) -> Iterator[Path]:
    """Yield a new cgroup below that of this process. Its processes are moved back at the end."""
    own_paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    parent = Path(f"/sys/fs/cgroup/{controller}{own_paths.get(controller, '')}")
    if not (parent / "tasks").exists():
        raise ScenarioError(
            f"it needs the {controller} controller of cgroup version 1: boot with systemd.unified_cgroup_hierarchy=0"
        )
    cgroup = parent / f"parity-{os.getpid()}-{node}"
    cgroup.mkdir()
    try:
        yield cgroup
    finally:
        while pids := (cgroup / "cgroup.procs").read_text().split():
            move_processes(map(int, pids), parent)
            time.sleep(0.02)  # A process that is exiting cannot be moved.
        cgroup.rmdir()


def move_processes(pids: Iterable[int], cgroup: Path) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            (cgroup / "cgroup.procs").write_text(str(pid))
