"""What the processes of a slow operation were doing: facts, as `host/slowness` collects them. `core/slowness` judges them."""

from __future__ import annotations

from typing import Literal

import msgspec


class Named(msgspec.Struct, frozen=True, array_like=True):
    pid: int
    name: str


class FilePlace(msgspec.Struct, frozen=True, omit_defaults=True):
    """Where a file is. `point`: of its mount; `source`: what is mounted there; `device`: number of the disk, "" for none."""

    point: str
    type: str
    source: str
    device: str = ""


class BlockDevice(msgspec.Struct, frozen=True, omit_defaults=True):
    """A block device that is waited for. `completed`: requests that it ended during the look."""

    name: str
    completed: int = 0
    is_suspended: bool = False


class Socket(msgspec.Struct, frozen=True, omit_defaults=True):
    """A socket that a process has open. `kind`: tcp, udp, icmp, raw, unix, other. `state`: open, connecting, listening, closing; "" where
    there is none. `peer`: address and port, or a file. `repeats`: how often the kernel sent the same again. `unsent`: bytes that the peer
    has not confirmed. `ends`: processes of this machine at the other end."""

    kind: str
    state: str = ""
    peer: str = ""
    repeats: int = 0
    unsent: int = 0
    ends: tuple[int, ...] = ()


class ProcessSample(msgspec.Struct, frozen=True, omit_defaults=True):
    """What one process did while it was looked at. `states`: a letter for each moment of the look, as `ps` has them; "-" before it began,
    or after its end. `part`: of what it is; "other" is who is at the other end of something. `call`: the system call in which it was all
    the time, "" if it was in several, or in none. `functions`: of the kernel, in which it waited, the innermost first. `file`, `place`:
    what that call is about; while a disk is waited for, only if it was the same `place` each time. `ran_ms`, `waited_ms`: on a processor,
    and ready without one, during the look. `sleeps_s`: for how long it had itself put to sleep. `ends`: processes on which it waits: at the
    other end of a pipe, or for whose end. `has_waiting_title`: it shows in its command line that it waits for a lock, as PostgreSQL's
    do. The wait is that of one of its `threads`. `active_threads`: the others that work, or wait for something outside of the process."""

    pid: int
    parent: int
    name: str
    states: str
    part: Literal["operation", "service", "other"] = "operation"
    call: str = ""
    functions: tuple[str, ...] = ()
    file: str = ""
    place: FilePlace | None = None
    sockets: tuple[Socket, ...] = ()
    ends: tuple[int, ...] = ()
    holders: tuple[Named, ...] = ()
    is_lock: bool = False
    ran_ms: int = 0
    waited_ms: int = 0
    sleeps_s: float = 0
    has_waiting_title: bool = False
    is_frozen: bool = False
    tracer: Named | None = None
    threads: int = 1
    active_threads: int = 0


class WaitSample(msgspec.Struct, frozen=True, omit_defaults=True):
    """One look at the processes of a slow operation. `first`: the process that runs the operation. `window_ms`: how long was looked.
    `full`: file systems without room that the processes use. `answered_ms`: how long ago the service sent something to a client of its own;
    -1: not known."""

    first: int
    window_ms: int
    processes: tuple[ProcessSample, ...] = ()
    devices: dict[str, BlockDevice] = {}
    full: tuple[str, ...] = ()
    answered_ms: int = -1
