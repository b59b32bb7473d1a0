"""Whether services can have control groups on this machine: without them quorate knows only the first process of each."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from quorate.core.doctor import Problem
from quorate.model.sentences import say, with_remedy

CODE = "no-service-groups"
_MOUNTS = Path("/proc/self/mountinfo")


def problems(mounts: Path = _MOUNTS) -> Iterator[Problem]:
    """The problem of a running node that has no cgroups to write to. What cannot be read says nothing."""
    try:
        lines = mounts.read_text(errors="replace").splitlines()
    except OSError:
        return
    found = [line.partition(" - ") for line in lines if " - cgroup2 " in line]
    if any(_is_writable(before, behind) for before, _, behind in found):
        return
    what = say("machine.groups-read-only") if found else say("machine.no-groups")
    yield Problem(code=CODE, place="/sys/fs/cgroup", said=with_remedy(what, say("machine.mount-groups")), fatal=False)


def _is_writable(before: str, behind: str) -> bool:
    """proc_pid_mountinfo(5): the options of the mount are the sixth field, those of the file system the last one."""
    fields = before.split(" ")
    options = fields[5].split(",") if len(fields) > 5 else []
    return "ro" not in options and "ro" not in behind.split(" ")[-1].split(",")
