"""Sample the processes of one slow operation and of its service, print the facts as JSON, and exit.

This is a separate program because it may hang on whatever the operation hangs on. The manager runs it with a time
limit, and never samples processes itself. It uses only the standard library, which makes it start faster.

It takes several samples within a second. A wait that lasts through all samples is what the process is blocked on;
anything that changes counts as work.
"""

from __future__ import annotations

import json
import os
import sys
import time
from typing import Any

from quorate.base import kernel

from . import places, sockets, tasks
from .tasks import DESCRIPTOR, POLLS

MOMENTS = 8
OPERATION_MAX = 200  # Most processes of the operation that are sampled.
SERVICE_MAX = 300
LINKED_MAX = 20  # Most other processes that are sampled because the operation or the service waits for them.
# For each sleep call, the index of the argument that holds the duration.
_SLEEPS = {"nanosleep": 0, "clock_nanosleep": 2}
_WRITABLE = 0o200


class SeenProcess:
    """The samples of one process. `missed_samples` is the number of samples that were taken before the process
    appeared.
    """

    def __init__(self, pid: int, parent: int, before: int) -> None:
        self.pid, self.parent, self.name = pid, parent, tasks.name(pid)
        self.states = "-" * before  # One state letter per sample; "-" if the process did not exist.
        self.reaped = [0, 0]  # CPU time of its exited children in ms, at the first and at the last sample.
        self.moments: list[tasks.ThreadSample] = []
        # The file and its file system, for each sample in which the process waited for a disk.
        self.files: list[tuple[str, Any]] = []
        self.wait: tuple[object, ...] = ()  # Identifies the lasting wait that `wait_details` describes.
        self.told: dict[str, Any] = {}


class WaitSampler:
    """Samples what the processes of a slow operation are waiting for.

    `main_pid` is the operation's main process, `cgroup` is the directory of the service's control group, and `service`
    lists the service's main processes. With `has_holder`, `main_pid` is a holder process: its oldest child is the
    agent, and its other children belong to the service.
    """

    def __init__(self, first: int, group: str, service: list[int], *, is_kept: bool) -> None:
        if is_kept:
            first = min(
                tasks.children(first),
                key=lambda pid: int((tasks.stat(pid) or ["0"] * 20)[19]) or 1 << 62,
                default=first,
            )
        self._first, self._group, self._service = first, group, service
        self._seen: dict[int, SeenProcess] = {}
        self._operation: set[int] = set()
        self._own: set[int] = set()
        self._linked: dict[int, None] = {}  # An ordered set of the processes that sampled processes wait for.
        self._mounts: dict[int, list[places.Mount]] = {}
        self._count = 0

    def take(self) -> None:
        operation = tasks.tree([self._first], OPERATION_MAX)
        in_group = (
            [int(each) for each in tasks.text(f"{self._group}/cgroup.procs").split()[:SERVICE_MAX]]
            if self._group
            else []
        )
        service = [pid for pid in tasks.tree([*self._service, *in_group], SERVICE_MAX) if pid not in operation]
        self._operation.update(operation)
        self._own.update(service)
        present = {pid for pid in dict.fromkeys((*operation, *service, *self._linked)) if self._add(pid)}
        self._count += 1
        for pid, seen in self._seen.items():
            seen.states += "" if pid in present else "-"

    def _add(self, pid: int) -> bool:
        """Take one sample of a process. Return False if the process no longer exists."""
        moment, reaped = tasks.moment(pid), tasks.reaped_ms(pid)
        if moment is None:
            return False
        seen = self._seen.get(pid)
        if seen is None:
            is_other = pid in self._linked and pid not in self._own and pid not in self._operation
            seen = self._seen[pid] = SeenProcess(
                pid, int((tasks.stat(pid) or ["", "0"])[1]), 0 if is_other else self._count
            )
            seen.reaped[0] = reaped
        is_same = bool(seen.moments) and seen.moments[-1].wait == moment.wait
        seen.reaped[1] = reaped
        seen.states += moment.state
        seen.moments.append(moment)
        if moment.state == "D":
            file, mount = places.waited_for(pid, moment)
            seen.files.append((file, places.place(file, mount, self._mounts_of(pid)) if file.startswith("/") else None))
        elif (is_same or moment.call in _SLEEPS) and (
            seen.wait != moment.wait or self._count == MOMENTS - 1 and "sockets" in seen.told
        ):
            seen.wait, seen.told = moment.wait, self._details(pid, moment)
        return True

    def _mounts_of(self, pid: int) -> list[places.Mount]:
        if pid not in self._mounts:
            self._mounts[pid] = places.mounts(pid)
        return self._mounts[pid]

    def _details(self, pid: int, moment: tasks.ThreadSample) -> dict[str, Any]:
        """Return the details of what a thread is waiting for, or {} unless it is in an interruptible sleep."""
        if moment.state != "S":
            return {}
        told: dict[str, Any] = {}
        if moment.call in _SLEEPS:
            told["sleeps_s"] = _length(pid, moment)
        elif places.is_lock(moment):
            told |= {
                "is_lock": True,
                "holders": [[each, tasks.name(each)] for each in places.lock_holders(pid, moment)],
            }
        elif moment.call in ("wait4", "waitid"):
            wanted = moment.arguments[0 if moment.call == "wait4" else 1] % (1 << 32)
            told["ends"] = (
                [wanted] if 0 < wanted < 1 << 31 and (moment.call == "wait4" or moment.arguments[0] == 1) else []
            )
        # A service that polls is only waiting for its clients.
        elif pid not in self._own or moment.call not in POLLS:
            told |= self._descriptors(pid, moment)
        if moment.call not in POLLS and "sockets" not in told and "ends" not in told:
            file, mount = places.waited_for(pid, moment)
            told |= {
                "file": file,
                "place": places.place(file, mount, self._mounts_of(pid)) if file.startswith("/") else None,
            }
        return told

    def _descriptors(self, pid: int, moment: tasks.ThreadSample) -> dict[str, Any]:
        """Return the sockets that a thread waits for ("sockets"), and the processes behind the pipes and pidfds that it
        waits for ("ends").
        """
        if moment.call not in POLLS and moment.call not in DESCRIPTOR:
            return {}
        found: list[dict[str, Any]] = []
        ends: list[int] = []
        for number in sockets.waited_for(pid, moment):
            target = tasks.link(f"/proc/{pid}/fd/{number}")
            if target.startswith("pipe:["):
                ends += self._other_ends(pid, number, target)
            elif target == "anon_inode:[pidfd]":
                lines = tasks.text(f"/proc/{pid}/fdinfo/{number}").splitlines()
                ends += [int(line.split()[1]) for line in lines if line.startswith("Pid:") and int(line.split()[1]) > 0]
            elif (socket := sockets.facts(pid, number, moment)) is not None:
                socket["ends"] = self._servers(pid, socket.pop("servers", []), socket.pop("listener", 0))
                found.append(socket)
        return {name: value for name, value in (("sockets", found), ("ends", ends)) if value}

    def _other_ends(self, pid: int, number: int, target: str) -> list[int]:
        """Return the processes that hold the opposite end of a pipe, and sample them from now on."""
        writes = _is_writable(pid, number)
        found = []
        for other in sockets.owners([int(target[6:-1])], [each for each in self._known() if each != pid], "pipe"):
            ends = [
                int(each)
                for each in os.listdir(f"/proc/{other}/fd")
                if tasks.link(f"/proc/{other}/fd/{each}") == target
            ]
            if any(_is_writable(other, each) != writes for each in ends):
                found.append(other)
        return self._link(found)

    def _servers(self, pid: int, inodes: list[int], listener: int) -> list[int]:
        """Return the processes that own the sockets with these inodes, and sample them from now on.

        For a Unix socket, `listener` is the process that started to listen; one of its children may be serving the
        connection.
        """
        near = [
            each for each in dict.fromkeys((*self._known(), *tasks.tree([listener] if listener else []))) if each != pid
        ]
        found = sockets.owners(inodes, near) or (
            [listener] if listener and listener != pid and tasks.stat(listener) else []
        )
        if not found and inodes:
            found = sockets.owners(inodes, places.all_processes(most=2000))
        return self._link(found)

    def _link(self, found: list[int]) -> list[int]:
        """Include these processes in later samples, up to `LINKED_MAX` in total. Return the first `LINKED_MAX` of them."""
        for each in found[:LINKED_MAX]:
            if len(self._linked) < LINKED_MAX:
                self._linked[each] = None
        return found[:LINKED_MAX]

    def _known(self) -> list[int]:
        return list(dict.fromkeys((*self._seen, *self._own)))

    def facts(self, window_ms: int, before: dict[str, tuple[str, int]]) -> dict[str, Any]:
        """Return the result of all samples. `before` holds the I/O counters of the block devices from before the first
        sample.
        """
        after = places.completed()
        processes = [self._told(each) for each in self._seen.values() if self._is_of_interest(each)]
        numbers = {each["place"]["device"] for each in processes if each.get("place")}
        devices = {number: found for number in numbers if (found := places.device(number, before, after)) is not None}
        sleepers = [each["pid"] for each in processes if "sleeps_s" in each or "-" in each["states"]]
        return {
            "first": self._first,
            "window_ms": window_ms,
            "processes": processes,
            "devices": devices,
            "full": places.full([self._first, *sleepers[:3], *sorted(self._own)[:20]]),
            "answered_ms": sockets.answered_ms(sorted(self._own), sorted(self._operation)),
        }

    def _is_of_interest(self, seen: SeenProcess) -> bool:
        """Return whether to report a process. A service may have hundreds of processes that only wait for their
        clients.
        """
        return seen.pid not in self._own or seen.pid in self._linked or not set(seen.states) <= set("S-")

    def _told(self, seen: SeenProcess) -> dict[str, Any]:
        first, last = seen.moments[0], seen.moments[-1]
        calls = {each.call for each in seen.moments}
        told: dict[str, Any] = {"pid": seen.pid, "parent": seen.parent, "name": seen.name, "states": seen.states}
        is_operation = not self._operation.isdisjoint(
            (seen.pid, seen.parent)
        )  # A child that the operation started in the meantime is in the service's cgroup too.
        told["part"] = "operation" if is_operation else "service" if seen.pid in self._own else "other"
        told["call"] = calls.pop() if len(calls) == 1 else ""
        told["ran_ms"] = _since(seen, first.ran, last.ran) + seen.reaped[1] - seen.reaped[0]
        told["waited_ms"] = _since(seen, first.waited, last.waited)
        told["threads"], told["active_threads"] = (
            last.threads,
            min(moment.active_threads for moment in seen.moments[-2:]),
        )
        if last.wait == seen.wait:
            told |= seen.told
        if seen.files and "D" in seen.states:
            points = {json.dumps(place) for _, place in seen.files}
            told |= {"file": seen.files[-1][0], "place": seen.files[-1][1]} if len(points) == 1 else {}
        if last.state in "DTtS" and tasks.stat(seen.pid):
            told["functions"] = tasks.stack(seen.pid, last.task)
            told["is_frozen"] = _is_frozen(seen.pid)
            told["has_waiting_title"] = _has_waiting_title(seen)
        if last.state == "t":
            lines = kernel.split_lines(tasks.text(f"/proc/{seen.pid}/status"))
            tracer = next((line.split()[1] for line in lines if line.startswith("TracerPid")), "0")
            told["tracer"] = [int(tracer), tasks.name(int(tracer))] if tracer != "0" else None
        return told


def _since(seen: SeenProcess, first: int, last: int) -> int:
    """Return how much a nanosecond counter grew during the sampling, in ms. For a process that started meanwhile, count
    from zero.
    """
    return (last - (0 if seen.states.startswith("-") else first)) // 1_000_000


def _length(pid: int, moment: tasks.ThreadSample) -> float:
    if moment.call == "clock_nanosleep" and moment.arguments[1]:
        return 0  # The call sleeps until an absolute time.
    parts = tasks.numbers(pid, moment.arguments[_SLEEPS[moment.call]], 2, 8)
    return parts[0] + parts[1] / 1e9 if len(parts) == 2 else 0


def _is_writable(pid: int, number: int) -> bool:
    try:
        return bool(os.lstat(f"/proc/{pid}/fd/{number}").st_mode & _WRITABLE)
    except OSError:
        return False


def _is_frozen(pid: int) -> bool:
    """Return whether the control group of a process is frozen, under cgroup v2 or v1."""
    for line in kernel.split_lines(tasks.text(f"/proc/{pid}/cgroup")):
        _, controllers, path = line.split(":", 2)
        if not controllers and "frozen 1" in tasks.text(f"{_unified()}{path}/cgroup.events"):
            return True
        if controllers == "freezer" and tasks.text(f"/sys/fs/cgroup/freezer{path}/freezer.state").startswith(
            ("FROZEN", "FREEZING")
        ):
            return True
    return False


def _unified() -> str:
    return next((each.point for each in places.mounts(os.getpid()) if each.type == "cgroup2"), "/sys/fs/cgroup")


def _has_waiting_title(seen: SeenProcess) -> bool:
    """Return whether a PostgreSQL process shows "waiting" in its title.

    Only the end of the command line is examined, because the rest may contain passwords.
    """
    if not seen.name.startswith("postgres"):
        return False
    return tasks.patiently(lambda: tasks.text(f"/proc/{seen.pid}/cmdline"), "").rstrip("\0 ").endswith(" waiting")


def main(arguments: list[str]) -> None:
    """Take the samples and print the facts as JSON.

    The arguments are: the operation's main process; the service's control group ("" for none); the service's main
    processes; the sampling window in ms; and "kept" if the operation's main process is a holder process.
    """
    first, group, service, window, kept = arguments
    look = WaitSampler(int(first), group, [int(each) for each in service.split()], is_kept=kept == "kept")
    before, begun = places.completed(), tasks.now_s()
    pause = int(window) / 1000 / (MOMENTS - 1)
    for number in range(MOMENTS):
        time.sleep(max(0.0, begun + number * pause - tasks.now_s()))
        look.take()
    elapsed = int((tasks.now_s() - begun) * 1000)
    print(json.dumps(look.facts(elapsed, before)), flush=True)
    os._exit(0)  # A thread that is blocked on a dead disk must not delay the exit.


if __name__ == "__main__":
    main(sys.argv[1:])
