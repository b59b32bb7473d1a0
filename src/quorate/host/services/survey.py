"""Takes a snapshot (a "survey") of the live processes of a service, and collects the facts by which `core/leftovers.py`
decides which of them belong to the service after a stop.

Nothing here blocks on a disk: it reads only /proc and the pid files in /run, and enters no file system that is mounted
below /run.
"""

from __future__ import annotations

import contextlib
import os
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from pathlib import PurePath

import msgspec

from quorate.base import kernel
from quorate.base.process_stat import ProcessStat, read_stat

from .groups import PROCESSES_MAX, Groups
from .keeper_program import cgroup_of, is_login_session
from .processes import Process, children, program_of, read_uid

PID_DIRECTORY = "/run"
# One helper process serves all iSCSI volumes of a node. The first volume's agent starts it, but it belongs to no
# service, so a survey skips it. This is its process name.
SHARED_PROCESS_NAME = "quorate-fronts"
USER_SWITCH_PROGRAMS = frozenset({"su", "runuser"})
_SKIPPED_DIRECTORIES = frozenset(
    {"udev", "systemd", "log", "containerd", "user"}
)  # large directories of /run without pid files of services
_DEPTH_MAX = 3
_ENTRIES_MAX = 5000
_DESCRIPTORS_MAX = 64  # a FUSE daemon opens the device early


class LiveProcess(msgspec.Struct, frozen=True):
    """A process with its state at the time of a survey."""

    process: Process
    stat: ProcessStat


Survey = Mapping[int, LiveProcess]  # by PID


def survey(
    groups: Groups,
    service: str,
    known_processes: Iterable[Process],
    *,
    include_cgroup_members: bool = True,
    adopted_cgroups: Collection[str] = (),
) -> Survey:
    """Return the processes in the service's cgroup, the known ones that are alive, and the descendants of both.

    A process that has moved to another unit, container or login session is managed elsewhere, and is not included.
    `adopted_cgroups` are the cgroups in which the service was restarted manually.
    """
    group = groups.of(service)
    group_path = f"/{group.parent.name}/{group.name}/" if group is not None else None
    members = set(groups.pids_of(service))
    manager_group = cgroup_of("self")

    def is_in_expected_group(pid: int) -> bool:
        control_group = cgroup_of(pid)
        if control_group in adopted_cgroups:
            return True
        if group_path is None:
            return control_group == manager_group or is_login_session(control_group)
        return group_path in f"{control_group}/" or (is_login_session(control_group) and control_group != manager_group)

    queue = deque(sorted(members) if include_cgroup_members else ())
    queue += (
        process.pid
        for process in known_processes
        if process.is_alive() and (process.pid in members or is_in_expected_group(process.pid))
    )
    live_processes: dict[int, LiveProcess] = {}
    while queue and len(live_processes) < PROCESSES_MAX:
        pid = queue.popleft()
        if (
            pid in live_processes
            or (stat := read_stat(pid)) is None
            or stat.has_exited
            or stat.name == SHARED_PROCESS_NAME
        ):
            continue
        live_processes[pid] = LiveProcess(Process(pid, stat.start_ticks, program_of(pid)), stat)
        queue += (child for child in children(pid) if child in members or _belongs_to_parents_service(child, pid))
    return live_processes


def root_of(pid: int, live_processes: Survey) -> Process:
    """Return the highest ancestor of a process within a survey."""
    for _ in live_processes:
        if live_processes[pid].stat.parent_pid not in live_processes:
            break
        pid = live_processes[pid].stat.parent_pid
    return live_processes[pid].process


def pids_in_pid_files(is_mount_point: Callable[[str], bool], names: Collection[str] | None = None) -> frozenset[int]:
    """Return the PIDs in the pid files in /run. With `names`, only files with one of those names, with or without
    `.pid`, count.
    """
    return frozenset(find_pid_files(is_mount_point, names).values())


def find_pid_files(is_mount_point: Callable[[str], bool], names: Collection[str] | None = None) -> dict[str, int]:
    """Return the PID in each pid file in /run, by its path. The arguments are those of `pids_in_pid_files`."""
    pids: dict[str, int] = {}
    directories, count = deque([(PID_DIRECTORY, 1)]), 0
    while directories and count < _ENTRIES_MAX:
        directory, depth = directories.popleft()
        with contextlib.suppress(OSError), os.scandir(directory) as entries:
            for entry in entries:
                if (count := count + 1) > _ENTRIES_MAX:
                    break
                if entry.name in _SKIPPED_DIRECTORIES or not kernel.is_text(entry.name) or is_mount_point(entry.path):
                    continue
                if entry.is_dir(follow_symlinks=False) and depth < _DEPTH_MAX:
                    directories.append((entry.path, depth + 1))
                elif "pid" in entry.name.lower() and entry.is_file(follow_symlinks=False):
                    if names is None or entry.name in names or entry.name.removesuffix(".pid") in names:
                        pids[entry.path] = read_pid(entry.path)
    return pids


def serves_fuse(pid: int) -> bool:
    """Return whether a process has the FUSE device open."""
    for descriptor in range(_DESCRIPTORS_MAX):
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{pid}/fd/{descriptor}") == "/dev/fuse":
                return True
    return False


def read_pid(path: str) -> int:
    """Return the PID in a file, or 0. Any user can write to /run/lock, so the file must belong to root or to the user
    of that process.
    """
    try:
        with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW | os.O_CLOEXEC), "rb", buffering=0) as file:
            pid, owner = int((file.read(32) or b"").split()[0]), os.fstat(file.fileno()).st_uid
            return pid if owner in (0, read_uid(pid)) else 0
    except (OSError, ValueError, IndexError):
        return 0


def _belongs_to_parents_service(child: int, parent: int) -> bool:
    """Return whether a child is part of its parent's service. `su` opens a login session for the service; `sshd` opens
    one for a user.
    """
    control_group = cgroup_of(child)
    if f"{control_group}/".startswith(f"{cgroup_of(parent)}/"):
        return True
    return is_login_session(control_group) and PurePath(program_of(child)).name in (*USER_SWITCH_PROGRAMS, "sudo")
