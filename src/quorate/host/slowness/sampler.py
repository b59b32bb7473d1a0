"""Finds out what a slow resource operation is waiting for. It samples the processes of the operation and of its
service, prints the facts as JSON, and exits.

This is a separate program because it may hang on whatever the operation hangs on. The cluster daemon runs it with a
time limit, and never samples processes itself. It uses only the standard library, which makes it start faster.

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

from . import files, sockets, tasks
from .tasks import DESCRIPTOR_CALLS, POLL_CALLS

SAMPLE_COUNT = 8
OPERATION_PROCESSES_MAX = 200  # Most processes of the operation that are sampled.
SERVICE_PROCESSES_MAX = 300
AWAITED_PROCESSES_MAX = 20  # Most other processes that are sampled because the operation or the service waits for them.
# For each sleep call, the index of the argument that holds the duration.
_SLEEP_CALLS = {"nanosleep": 0, "clock_nanosleep": 2}
_WRITABLE = 0o200


class SampledProcess:
    """The samples of one process. `missed_samples` is the number of samples that were taken before the process
    appeared.
    """

    def __init__(self, pid: int, parent: int, missed_samples: int) -> None:
        self.pid, self.parent, self.name = pid, parent, tasks.process_name(pid)
        self.states = "-" * missed_samples  # One state letter per sample; "-" if the process did not exist.
        self.reaped_cpu_ms = [0, 0]  # CPU time of its exited children in ms, at the first and at the last sample.
        self.samples: list[tasks.ThreadSample] = []
        # The file and its file system, for each sample in which the process waited for a disk.
        self.files: list[tuple[str, Any]] = []
        self.described_wait_key: tuple[object, ...] = ()  # Identifies the lasting wait that `wait_details` describes.
        self.wait_details: dict[str, Any] = {}


class WaitSampler:
    """Samples what the processes of a slow operation are waiting for.

    `main_pid` is the operation's main process, `cgroup` is the directory of the service's control group, and
    `service_main_pids` lists the service's main processes. With `has_keeper`, `main_pid` is a keeper (the wrapper
    process around an agent action): its oldest child is the agent, and its other children belong to the service.

    The facts are plain dictionaries, which `model/agents/waits.py` describes in full. The less obvious keys are:
    - "first": the operation's main process.
    - "ends": the PIDs that a process waits for: to exit, or at the other end of a pipe or socket.
    - "place": the file system of "file".
    - "part": whether a process belongs to the operation, to the service, or to neither.
    - "full": the full file systems that the processes use.
    - "answered_ms": how long ago the service last replied to one of its own clients.
    """

    def __init__(self, main_pid: int, cgroup: str, service_main_pids: list[int], *, has_keeper: bool) -> None:
        if has_keeper:
            main_pid = min(
                tasks.children(main_pid),
                key=lambda pid: int((tasks.read_stat_fields(pid) or ["0"] * 20)[19]) or 1 << 62,
                default=main_pid,
            )
        self._main_pid, self._cgroup, self._service_main_pids = main_pid, cgroup, service_main_pids
        self._processes: dict[int, SampledProcess] = {}
        self._operation_pids: set[int] = set()
        self._service_pids: set[int] = set()
        self._awaited_pids: dict[int, None] = {}  # An ordered set of the processes that sampled processes wait for.
        self._mounts: dict[int, list[files.MountEntry]] = {}
        self._sample_count = 0

    def take_sample(self) -> None:
        operation_pids = tasks.process_tree([self._main_pid], OPERATION_PROCESSES_MAX)
        cgroup_pids = (
            [int(field) for field in tasks.read_text(f"{self._cgroup}/cgroup.procs").split()[:SERVICE_PROCESSES_MAX]]
            if self._cgroup
            else []
        )
        service_pids = [
            pid
            for pid in tasks.process_tree([*self._service_main_pids, *cgroup_pids], SERVICE_PROCESSES_MAX)
            if pid not in operation_pids
        ]
        self._operation_pids.update(operation_pids)
        self._service_pids.update(service_pids)
        sampled_pids = {
            pid
            for pid in dict.fromkeys((*operation_pids, *service_pids, *self._awaited_pids))
            if self._sample_process(pid)
        }
        self._sample_count += 1
        for pid, process in self._processes.items():
            process.states += "" if pid in sampled_pids else "-"

    def has_interrupted_wait(self) -> bool:
        """Return whether the last sample found a process of the operation outside the wait that it was in before."""
        return any(
            process.wait_details and process.samples[-1].wait_key != process.described_wait_key
            for process in self._processes.values()
            if process.pid in self._operation_pids and "-" not in process.states
        )

    def _sample_process(self, pid: int) -> bool:
        """Take one sample of a process. Return False if the process no longer exists."""
        sample, reaped_cpu_ms = tasks.sample_process(pid), tasks.reaped_cpu_ms(pid)
        if sample is None:
            return False
        process = self._processes.get(pid)
        if process is None:
            is_outside_process = (
                pid in self._awaited_pids and pid not in self._service_pids and pid not in self._operation_pids
            )
            process = self._processes[pid] = SampledProcess(
                pid, int((tasks.read_stat_fields(pid) or ["", "0"])[1]), 0 if is_outside_process else self._sample_count
            )
            process.reaped_cpu_ms[0] = reaped_cpu_ms
        is_same_wait = bool(process.samples) and process.samples[-1].wait_key == sample.wait_key
        process.reaped_cpu_ms[1] = reaped_cpu_ms
        process.states += sample.state
        process.samples.append(sample)
        if sample.state == "D":
            file, mount = files.awaited_file(pid, sample)
            process.files.append(
                (
                    file,
                    files.file_system_facts(file, mount, self._cached_mounts(pid)) if file.startswith("/") else None,
                )
            )
        elif (is_same_wait or sample.call in _SLEEP_CALLS) and (
            process.described_wait_key != sample.wait_key
            or self._sample_count >= SAMPLE_COUNT - 1
            and "sockets" in process.wait_details
        ):
            process.described_wait_key, process.wait_details = sample.wait_key, self._wait_details(pid, sample)
        return True

    def _cached_mounts(self, pid: int) -> list[files.MountEntry]:
        if pid not in self._mounts:
            self._mounts[pid] = files.read_mounts(pid)
        return self._mounts[pid]

    def _wait_details(self, pid: int, sample: tasks.ThreadSample) -> dict[str, Any]:
        """Return the details of what a thread is waiting for, or {} unless it is in an interruptible sleep."""
        if sample.state != "S":
            return {}
        details: dict[str, Any] = {}
        if sample.call in _SLEEP_CALLS:
            details["sleeps_s"] = _sleep_duration_s(pid, sample)
        elif files.is_lock_wait(sample):
            details |= {
                "is_lock": True,
                "holders": [[holder, tasks.process_name(holder)] for holder in files.lock_holders(pid, sample)],
            }
        elif sample.call in ("wait4", "waitid"):
            child_pid = sample.arguments[0 if sample.call == "wait4" else 1] % (1 << 32)
            details["ends"] = (
                [child_pid] if 0 < child_pid < 1 << 31 and (sample.call == "wait4" or sample.arguments[0] == 1) else []
            )
        # A service that polls is only waiting for its clients.
        elif pid not in self._service_pids or sample.call not in POLL_CALLS:
            details |= self._descriptor_details(pid, sample)
        if sample.call not in POLL_CALLS and "sockets" not in details and "ends" not in details:
            file, mount = files.awaited_file(pid, sample)
            details |= {
                "file": file,
                "place": files.file_system_facts(file, mount, self._cached_mounts(pid))
                if file.startswith("/")
                else None,
            }
        return details

    def _descriptor_details(self, pid: int, sample: tasks.ThreadSample) -> dict[str, Any]:
        """Return the sockets that a thread waits for ("sockets"), and the processes behind the pipes and pidfds that it
        waits for ("ends").
        """
        if sample.call not in POLL_CALLS and sample.call not in DESCRIPTOR_CALLS:
            return {}
        socket_facts: list[dict[str, Any]] = []
        peer_pids: list[int] = []
        for fd in sockets.awaited_descriptors(pid, sample):
            target = tasks.read_link(f"/proc/{pid}/fd/{fd}")
            if target.startswith("pipe:["):
                peer_pids += self._pipe_peers(pid, fd, target)
            elif target == "anon_inode:[pidfd]":
                lines = tasks.read_text(f"/proc/{pid}/fdinfo/{fd}").splitlines()
                peer_pids += [
                    int(line.split()[1]) for line in lines if line.startswith("Pid:") and int(line.split()[1]) > 0
                ]
            elif (socket := sockets.socket_facts(pid, fd, sample)) is not None:
                socket["ends"] = self._socket_peers(pid, socket.pop("servers", []), socket.pop("listener", 0))
                socket_facts.append(socket)
        return {name: value for name, value in (("sockets", socket_facts), ("ends", peer_pids)) if value}

    def _pipe_peers(self, pid: int, fd: int, target: str) -> list[int]:
        """Return the processes that hold the opposite end of a pipe, and sample them from now on."""
        is_write_end = _is_writable(pid, fd)
        peers = []
        for other_pid in sockets.owning_pids(
            [int(target[6:-1])], [known_pid for known_pid in self._known_pids() if known_pid != pid], "pipe"
        ):
            pipe_fds = [
                int(entry)
                for entry in os.listdir(f"/proc/{other_pid}/fd")
                if tasks.read_link(f"/proc/{other_pid}/fd/{entry}") == target
            ]
            if any(_is_writable(other_pid, other_fd) != is_write_end for other_fd in pipe_fds):
                peers.append(other_pid)
        return self._add_awaited_pids(peers)

    def _socket_peers(self, pid: int, inodes: list[int], listener: int) -> list[int]:
        """Return the processes that own the sockets with these inodes, and sample them from now on.

        For a Unix socket, `listener` is the process that started to listen; one of its children may be serving the
        connection.
        """
        candidates = [
            candidate
            for candidate in dict.fromkeys((*self._known_pids(), *tasks.process_tree([listener] if listener else [])))
            if candidate != pid
        ]
        owners = sockets.owning_pids(inodes, candidates) or (
            [listener] if listener and listener != pid and tasks.read_stat_fields(listener) else []
        )
        if not owners and inodes:
            owners = sockets.owning_pids(inodes, files.all_pids(limit=2000))
        return self._add_awaited_pids(owners)

    def _add_awaited_pids(self, pids: list[int]) -> list[int]:
        """Include these processes in later samples, up to `AWAITED_PROCESSES_MAX` in total.

        Return the first `AWAITED_PROCESSES_MAX` of them.
        """
        for pid in pids[:AWAITED_PROCESSES_MAX]:
            if len(self._awaited_pids) < AWAITED_PROCESSES_MAX:
                self._awaited_pids[pid] = None
        return pids[:AWAITED_PROCESSES_MAX]

    def _known_pids(self) -> list[int]:
        return list(dict.fromkeys((*self._processes, *self._service_pids)))

    def facts(self, window_ms: int, counters_before: dict[str, tuple[str, int]]) -> dict[str, Any]:
        """Return the result of all samples. `counters_before` holds the I/O counters of the block devices from before
        the first sample.
        """
        counters_after = files.completed_requests()
        processes = [
            self._process_facts(process) for process in self._processes.values() if self._should_report(process)
        ]
        device_numbers = {entry["place"]["device"] for entry in processes if entry.get("place")}
        devices = {
            number: device
            for number in device_numbers
            if (device := files.device_facts(number, counters_before, counters_after)) is not None
        }
        sleepers = [entry["pid"] for entry in processes if "sleeps_s" in entry or "-" in entry["states"]]
        return {
            "first": self._main_pid,
            "window_ms": window_ms,
            "processes": processes,
            "devices": devices,
            "full": files.full_file_systems([self._main_pid, *sleepers[:3], *sorted(self._service_pids)[:20]]),
            "answered_ms": sockets.last_reply_age_ms(sorted(self._service_pids), sorted(self._operation_pids)),
        }

    def _should_report(self, process: SampledProcess) -> bool:
        """Return whether to report a process. A service may have hundreds of processes that only wait for their
        clients.
        """
        return (
            process.pid not in self._service_pids
            or process.pid in self._awaited_pids
            or not set(process.states) <= set("S-")
        )

    def _process_facts(self, process: SampledProcess) -> dict[str, Any]:
        first, last = process.samples[0], process.samples[-1]
        calls = {sample.call for sample in process.samples}
        facts: dict[str, Any] = {
            "pid": process.pid,
            "parent": process.parent,
            "name": process.name,
            "states": process.states,
        }
        is_operation = not self._operation_pids.isdisjoint(
            (process.pid, process.parent)
        )  # A child that the operation started in the meantime is in the service's cgroup too.
        # "part" says whom the process belongs to.
        facts["part"] = "operation" if is_operation else "service" if process.pid in self._service_pids else "other"
        facts["call"] = calls.pop() if len(calls) == 1 else ""
        facts["ran_ms"] = (
            _counter_increase_ms(process, first.cpu_ns, last.cpu_ns)
            + process.reaped_cpu_ms[1]
            - process.reaped_cpu_ms[0]
        )
        facts["waited_ms"] = _counter_increase_ms(process, first.runqueue_wait_ns, last.runqueue_wait_ns)
        facts["threads"], facts["active_threads"] = (
            last.threads,
            min(sample.active_threads for sample in process.samples[-2:]),
        )
        if last.wait_key == process.described_wait_key:
            facts |= process.wait_details
        if process.files and "D" in process.states:
            file_systems = {json.dumps(place) for _, place in process.files}
            facts |= {"file": process.files[-1][0], "place": process.files[-1][1]} if len(file_systems) == 1 else {}
        if last.state in "DTtS" and tasks.read_stat_fields(process.pid):
            facts["functions"] = tasks.kernel_stack(process.pid, last.thread_id)
            facts["is_frozen"] = _is_frozen(process.pid)
            facts["has_waiting_title"] = _has_waiting_title(process)
        if last.state == "t":
            lines = kernel.split_lines(tasks.read_text(f"/proc/{process.pid}/status"))
            tracer = next((line.split()[1] for line in lines if line.startswith("TracerPid")), "0")
            facts["tracer"] = [int(tracer), tasks.process_name(int(tracer))] if tracer != "0" else None
        return facts


def _counter_increase_ms(process: SampledProcess, first_ns: int, last_ns: int) -> int:
    """Return how much a nanosecond counter grew during the sampling, in ms. For a process that started meanwhile, count
    from zero.
    """
    return (last_ns - (0 if process.states.startswith("-") else first_ns)) // 1_000_000


def _sleep_duration_s(pid: int, sample: tasks.ThreadSample) -> float:
    if sample.call == "clock_nanosleep" and sample.arguments[1]:
        return 0  # The call sleeps until an absolute time.
    parts = tasks.read_numbers(pid, sample.arguments[_SLEEP_CALLS[sample.call]], 2, 8)
    return parts[0] + parts[1] / 1e9 if len(parts) == 2 else 0


def _is_writable(pid: int, fd: int) -> bool:
    try:
        return bool(os.lstat(f"/proc/{pid}/fd/{fd}").st_mode & _WRITABLE)
    except OSError:
        return False


def _is_frozen(pid: int) -> bool:
    """Return whether the control group of a process is frozen, under cgroup v2 or v1."""
    for line in kernel.split_lines(tasks.read_text(f"/proc/{pid}/cgroup")):
        _, controllers, path = line.split(":", 2)
        if not controllers and "frozen 1" in tasks.read_text(f"{_cgroup2_mount_point()}{path}/cgroup.events"):
            return True
        if controllers == "freezer" and tasks.read_text(f"/sys/fs/cgroup/freezer{path}/freezer.state").startswith(
            ("FROZEN", "FREEZING")
        ):
            return True
    return False


def _cgroup2_mount_point() -> str:
    return next((mount.point for mount in files.read_mounts(os.getpid()) if mount.type == "cgroup2"), "/sys/fs/cgroup")


def _has_waiting_title(process: SampledProcess) -> bool:
    """Return whether a PostgreSQL process shows "waiting" in its title.

    Only the end of the command line is examined, because the rest may contain passwords.
    """
    if not process.name.startswith("postgres"):
        return False
    return (
        tasks.call_with_timeout(lambda: tasks.read_text(f"/proc/{process.pid}/cmdline"), "")
        .rstrip("\0 ")
        .endswith(" waiting")
    )


def main(arguments: list[str]) -> None:
    """Take the samples and print the facts as JSON.

    The arguments are: the operation's main process; the service's control group ("" for none); the service's main
    processes; the sampling window in ms; and "kept" if the operation's main process is a keeper (see `WaitSampler`).
    """
    main_pid, cgroup, service_pids_text, window_ms_text, keeper_flag = arguments
    sampler = WaitSampler(
        int(main_pid), cgroup, [int(field) for field in service_pids_text.split()], has_keeper=keeper_flag == "kept"
    )
    counters_before, started_at = files.completed_requests(), tasks.now_s()
    interval_s = int(window_ms_text) / 1000 / (SAMPLE_COUNT - 1)
    for number in range(SAMPLE_COUNT):
        time.sleep(max(0.0, started_at + number * interval_s - tasks.now_s()))
        sampler.take_sample()
    if sampler.has_interrupted_wait():  # A client such as curl wakes up once a second, and then waits on.
        time.sleep(interval_s)
        sampler.take_sample()
    elapsed_ms = int((tasks.now_s() - started_at) * 1000)
    print(json.dumps(sampler.facts(elapsed_ms, counters_before)), flush=True)
    os._exit(0)  # A thread that is blocked on a dead disk must not delay the exit.


if __name__ == "__main__":
    main(sys.argv[1:])
