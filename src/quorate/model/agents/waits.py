"""The facts about what the processes of a slow resource operation were doing.

`host/slowness` collects them by sampling the processes several times within a short window, and `core/slowness` turns
them into an explanation for the user.
"""

from __future__ import annotations

from typing import Literal

import msgspec


class NamedProcess(msgspec.Struct, frozen=True, array_like=True):
    """The PID and name of a process."""

    pid: int
    name: str


class FileSystem(msgspec.Struct, frozen=True, omit_defaults=True):
    """The file system on which a file lies."""

    mount_point: str = msgspec.field(name="point")
    type: str
    source: str  # What is mounted there.
    device: str = ""  # The device number of the disk; "" for none.


class BlockDevice(msgspec.Struct, frozen=True, omit_defaults=True):
    """A block device that a process is waiting for."""

    name: str
    completed_requests: int = msgspec.field(
        default=0, name="completed"
    )  # The requests that it completed during the sampling window.
    is_suspended: bool = False


class Socket(msgspec.Struct, frozen=True, omit_defaults=True):
    """A socket that a process has open."""

    kind: str  # tcp, udp, icmp, raw, unix or other.
    state: str = ""  # open, connecting, listening or closing; "" if it has no state.
    peer: str = ""  # An address and port, or a path.
    retransmissions: int = msgspec.field(default=0, name="repeats")
    unacknowledged_bytes: int = msgspec.field(default=0, name="unsent")
    peer_pids: tuple[int, ...] = msgspec.field(
        default=(), name="ends"
    )  # The PIDs of the local processes at the other end.


class ProcessSample(msgspec.Struct, frozen=True, omit_defaults=True):
    """What one process did during the sampling window.

    If it has several threads, the wait is that of the most informative one.
    """

    pid: int
    parent: int
    name: str
    states: str  # One state letter per sample, as in `ps`; "-" before the process started or after it exited.
    # What the process belongs to; "other" is a process that one of the others waits for.
    belongs_to: Literal["operation", "service", "other"] = msgspec.field(default="operation", name="part")
    call: str = ""  # The system call that it was in all the time; "" if it was in several or in none.
    kernel_stack: tuple[str, ...] = msgspec.field(
        default=(), name="functions"
    )  # The kernel functions in which it waited, innermost first.
    # The file that the call works on. For a disk wait, this and `file_system` are set only if the file system was the
    # same in every sample.
    file: str = ""
    file_system: FileSystem | None = msgspec.field(default=None, name="place")  # The file system of `file`.
    sockets: tuple[Socket, ...] = ()
    awaited_pids: tuple[int, ...] = msgspec.field(
        default=(), name="ends"
    )  # The PIDs that it waits for: at the other end of a pipe, or to exit.
    lock_holders: tuple[NamedProcess, ...] = msgspec.field(
        default=(), name="holders"
    )  # The holders of the file lock that it waits for.
    waits_for_lock: bool = msgspec.field(default=False, name="is_lock")
    cpu_ms: int = msgspec.field(default=0, name="ran_ms")  # Its CPU time during the window.
    runqueue_wait_ms: int = msgspec.field(
        default=0, name="waited_ms"
    )  # The time that it was runnable but without a CPU during the window.
    requested_sleep_s: float = msgspec.field(default=0, name="sleeps_s")  # The duration of the sleep that it requested.
    # Its command line shows that it waits for a lock, as PostgreSQL's processes do.
    has_waiting_title: bool = False
    is_frozen: bool = False
    tracer: NamedProcess | None = None
    threads: int = 1
    active_threads: int = 0  # The other threads that are working, or waiting for something outside the process.


class WaitSample(msgspec.Struct, frozen=True, omit_defaults=True):
    """The result of sampling the processes of a slow operation."""

    main_pid: int = msgspec.field(name="first")  # The PID of the process that runs the operation.
    window_ms: int  # The length of the sampling window.
    processes: tuple[ProcessSample, ...] = ()
    devices: dict[str, BlockDevice] = {}
    full_file_systems: tuple[str, ...] = msgspec.field(
        default=(), name="full"
    )  # The full file systems that the processes use.
    last_reply_age_ms: int = msgspec.field(
        default=-1, name="answered_ms"
    )  # How long ago the service last replied to one of its own clients; -1 if unknown.
