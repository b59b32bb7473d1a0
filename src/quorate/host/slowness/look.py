"""A look at the processes of one slow operation, and at those of its service: a program of its own, which prints facts and ends.

It may hang where the operation hangs, so the manager gives it a limit, and never does the same itself. It uses the standard library alone,
as that starts faster.

It looks several times within a second. What lasted all the time is what is waited for; what changed is work.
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
OPERATION_MAX = 200  # processes
SERVICE_MAX = 300
LINKED_MAX = 20  # of others, on which these wait
_SLEEPS = {"nanosleep": 0, "clock_nanosleep": 2}  # which argument says how long
_WRITABLE = 0o200


class SeenProcess:
    """One process during the look. `wait`: the one that lasts, for which `told` has the details."""

    def __init__(self, pid: int, parent: int, before: int) -> None:
        self.pid, self.parent, self.name = pid, parent, tasks.name(pid)
        self.states = "-" * before
        self.reaped = [0, 0]  # processor time of its children that have ended, at first and at last
        self.moments: list[tasks.ThreadSample] = []
        self.files: list[tuple[str, Any]] = []  # and places, while it waited for a disk
        self.wait: tuple[object, ...] = ()
        self.told: dict[str, Any] = {}


class WaitSampler:
    """One look at what the processes of a slow action wait for. `is_kept`: the first process is a keeper. Its oldest child is the agent,
    and the others are the service."""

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
        self._own: set[int] = set()  # of the service
        self._linked: dict[int, None] = {}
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
        """Whether there is still such a process."""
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
        """What a thread waits for, if it sleeps until something happens."""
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
        elif pid not in self._own or moment.call not in POLLS:  # what a service polls are its clients
            told |= self._descriptors(pid, moment)
        if moment.call not in POLLS and "sockets" not in told and "ends" not in told:
            file, mount = places.waited_for(pid, moment)
            told |= {
                "file": file,
                "place": places.place(file, mount, self._mounts_of(pid)) if file.startswith("/") else None,
            }
        return told

    def _descriptors(self, pid: int, moment: tasks.ThreadSample) -> dict[str, Any]:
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
        """Who can write into a pipe that is read, or read what is written."""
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
        """The processes at the other end of these sockets. `listener`: of a socket in the file system, who began to listen; maybe its child
        answers."""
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
        """Look at these processes too from now on, as far as there is room."""
        for each in found[:LINKED_MAX]:
            if len(self._linked) < LINKED_MAX:
                self._linked[each] = None
        return found[:LINKED_MAX]

    def _known(self) -> list[int]:
        return list(dict.fromkeys((*self._seen, *self._own)))

    def facts(self, window_ms: int, before: dict[str, tuple[str, int]]) -> dict[str, Any]:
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
        """A service may have hundreds of processes that wait for their clients."""
        return seen.pid not in self._own or seen.pid in self._linked or not set(seen.states) <= set("S-")

    def _told(self, seen: SeenProcess) -> dict[str, Any]:
        first, last = seen.moments[0], seen.moments[-1]
        calls = {each.call for each in seen.moments}
        told: dict[str, Any] = {"pid": seen.pid, "parent": seen.parent, "name": seen.name, "states": seen.states}
        is_operation = not self._operation.isdisjoint(
            (seen.pid, seen.parent)
        )  # one that began since is in the service's group, too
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
    """By how many ms a counter has grown during the look. A process that began during the look has done all of it in this time."""
    return (last - (0 if seen.states.startswith("-") else first)) // 1_000_000


def _length(pid: int, moment: tasks.ThreadSample) -> float:
    if moment.call == "clock_nanosleep" and moment.arguments[1]:
        return 0  # until a time of the clock
    parts = tasks.numbers(pid, moment.arguments[_SLEEPS[moment.call]], 2, 8)
    return parts[0] + parts[1] / 1e9 if len(parts) == 2 else 0


def _is_writable(pid: int, number: int) -> bool:
    try:
        return bool(os.lstat(f"/proc/{pid}/fd/{number}").st_mode & _WRITABLE)
    except OSError:
        return False


def _is_frozen(pid: int) -> bool:
    """Whether a process's control group is frozen, in version 2 or 1."""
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
    """Whether a process of PostgreSQL says in its title that it waits. Only the end of the command line is looked at: it may hold
    passwords."""
    if not seen.name.startswith("postgres"):
        return False
    return tasks.patiently(lambda: tasks.text(f"/proc/{seen.pid}/cmdline"), "").rstrip("\0 ").endswith(" waiting")


def main(arguments: list[str]) -> None:
    """Take the look, and print its facts as JSON. The arguments: first process of the operation, control group of the service ("": none),
    its first processes, ms for the look, and "kept" if the first process is a keeper."""
    first, group, service, window, kept = arguments
    look = WaitSampler(int(first), group, [int(each) for each in service.split()], is_kept=kept == "kept")
    before, begun = places.completed(), tasks.now_s()
    pause = int(window) / 1000 / (MOMENTS - 1)
    for number in range(MOMENTS):
        time.sleep(max(0.0, begun + number * pause - tasks.now_s()))
        look.take()
    elapsed = int((tasks.now_s() - begun) * 1000)
    print(json.dumps(look.facts(elapsed, before)), flush=True)
    os._exit(0)  # a thread that waits for a dead disk must not hold up the end


if __name__ == "__main__":
    main(sys.argv[1:])
