"""Receives the kernel events that suggest that a service (a resource) has failed: one of its processes exits, a
local address is removed, or a file system is unmounted.

An event is only a reason to run the resource agent's monitor. It does not say whether the service runs. All events
reach the event loop through one descriptor. Watching is optional: after an internal error it is disabled, and methods
marked `@guarded(x)` then return x.

Source: pidfd_open(2), epoll(7), rtnetlink(7); proc(5) on `mountinfo`.
"""

from __future__ import annotations

import contextlib
import os
import resource
import select
import socket
from collections.abc import Callable, Collection, Iterator
from functools import partial

from quorate.base import kernel, pidfds
from quorate.host import clock
from quorate.host.event_loop.optional_parts import GuardedLoop, OptionalPartGuard, guarded
from quorate.host.event_loop.timers import Loop
from quorate.host.linux import netlink
from quorate.model.ids import SECOND

from .exit_status import read_wait_status
from .processes import Process

_NETLINK_GROUPS = 0x10 | 0x100  # RTMGRP_IPV4_IFADDR, RTMGRP_IPV6_IFADDR
_MESSAGES_MAX = 64  # per loop iteration
_MOUNTS_BYTES_MAX = 4 * 1024 * 1024
_MOUNT_TABLE = "/proc/self/mountinfo"
_MOUNTS_FRESH_NS = SECOND  # how long a read of the mount table stays valid while events are disabled


class KernelWatch:
    """Watches for process exits, removed addresses and unmounted file systems. Call `start` before any other method.

    `on_exit` gets the service, the exited process, and its wait status if known.
    `on_address_removed` gets the address, and `on_unmounted` gets the mount point.
    """

    def __init__(
        self,
        loop: Loop,
        on_exit: Callable[[str, Process, int | None], None],
        on_address_removed: Callable[[str], None],
        on_unmounted: Callable[[str], None],
        guard: OptionalPartGuard | None = None,
    ) -> None:
        self.guard = guard or OptionalPartGuard("events")
        self._loop = GuardedLoop(loop, self.guard)
        self._on_exit, self._on_address_removed, self._on_unmounted = on_exit, on_address_removed, on_unmounted
        self._epoll = select.epoll()
        self._handlers: dict[int, Callable[[], None]] = {}  # by descriptor
        self._descriptors: dict[str, list[int]] = {}  # by service
        self._processes: dict[int, Process] = {}
        self._mount_table_fd = -1
        self._mounts: frozenset[bytes] = frozenset()
        self._mounts_expire_at = 0
        self._socket: socket.socket | None = None

    @guarded(None)
    def start(self) -> None:
        """Start watching. Event sources that this machine does not offer are skipped."""
        self._loop.add_reader(self._epoll.fileno(), self._dispatch_events)
        with contextlib.suppress(OSError):
            self._socket = socket.socket(
                socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.NETLINK_ROUTE
            )
            self._socket.bind((0, _NETLINK_GROUPS))
            self._register(self._socket.fileno(), select.EPOLLIN, self._on_address_event)
        with contextlib.suppress(OSError):
            table = os.open(_MOUNT_TABLE, os.O_RDONLY | os.O_CLOEXEC)
            self._mounts = _read_mount_points(table)
            self._mount_table_fd = table
            self._register(table, select.EPOLLPRI, lambda: None)

    @guarded(None)
    def watch(self, service: str, processes: Collection[Process]) -> None:
        """Watch these processes of a service instead of those watched so far.

        Most descriptors must remain for agents and clients, so further services are left to their regular monitors.
        """
        self.forget(service)
        watched_max = resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 4
        if self._epoll.closed or len(self._processes) + len(processes) > watched_max:
            return
        for process in processes:
            with contextlib.suppress(OSError), _close_on_error(pidfds.open_process(process.pid)) as descriptor:
                if not process.is_alive():
                    raise ProcessLookupError  # the PID was reused by another process
                self._register(descriptor, select.EPOLLIN, partial(self._on_process_exit, service, descriptor))
                self._processes[descriptor] = process
                self._descriptors.setdefault(service, []).append(descriptor)

    @guarded(False)
    def is_watched(self, service: str) -> bool:
        return bool(self._descriptors.get(service))

    def is_address_or_mount(self, value: str) -> bool:
        """Return whether `value` is an address of this machine or a mount point."""
        if value.startswith("/"):
            if self.guard.is_disabled:
                self._poll_mounts()
            return os.fsencode(value.rstrip("/") or "/") in self._mounts
        return self._socket is not None and _is_own_address(value.partition("/")[0])

    @guarded(None)
    def forget(self, service: str) -> None:
        for descriptor in self._descriptors.pop(service, ()):
            self._unregister(descriptor)

    def close(self) -> None:
        with contextlib.suppress(ValueError):  # `start` was never called
            self._loop.remove_reader(self._epoll.fileno())
        for descriptor in list(self._handlers):
            if self._socket is None or descriptor != self._socket.fileno():
                os.close(descriptor)
        for table in (self._handlers, self._descriptors, self._processes):
            table.clear()  # the descriptor numbers may now be reused for other files
        if self._socket is not None:
            self._socket.close()
        self._epoll.close()

    def _dispatch_events(self) -> None:
        for descriptor, _ in self._epoll.poll(0, 256):
            handler = self._handlers.get(descriptor)
            if handler is not None:  # an earlier handler in this batch may have removed it
                handler()
        # Always check the mounts: a mount event is reported only once, and the event loop's own poll has consumed it.
        if self._mount_table_fd >= 0:
            self._check_mounts()

    def _on_process_exit(self, service: str, descriptor: int) -> None:
        process = self._processes[descriptor]
        status = read_wait_status(process, descriptor)
        self._descriptors[service].remove(descriptor)
        self._unregister(descriptor)
        self._on_exit(service, process, status)

    def _on_address_event(self) -> None:
        assert self._socket is not None
        for _ in range(_MESSAGES_MAX):
            try:
                data = self._socket.recv(netlink.DATAGRAM_BYTES_MAX)
            except OSError:
                return  # no more messages, or the socket overflowed; the next monitor will notice
            for address in removed_addresses(data):
                self._on_address_removed(address)

    def _check_mounts(self) -> None:
        previous, self._mounts = self._mounts, _read_mount_points(self._mount_table_fd)
        for mount_point in sorted(previous - self._mounts):
            self._on_unmounted(kernel.decode_name(mount_point))

    def _poll_mounts(self) -> None:
        """Reread the mount table if the last read is too old. This replaces mount events once watching is disabled,
        because disk health checks and the search for pid files still need the table.
        """
        if (now := clock.now()) >= self._mounts_expire_at:
            self._mounts_expire_at = now + _MOUNTS_FRESH_NS
            with contextlib.suppress(OSError), open(_MOUNT_TABLE, "rb", buffering=0) as table:
                self._mounts = _read_mount_points(table.fileno())

    def _register(self, descriptor: int, events: int, handler: Callable[[], None]) -> None:
        self._epoll.register(descriptor, events)
        self._handlers[descriptor] = handler

    def _unregister(self, descriptor: int) -> None:
        self._handlers.pop(descriptor, None)
        self._processes.pop(descriptor, None)
        with contextlib.suppress(OSError):
            self._epoll.unregister(descriptor)
        os.close(descriptor)


@contextlib.contextmanager
def _close_on_error(descriptor: int) -> Iterator[int]:
    """Yield the descriptor, and close it if the block raises OSError."""
    try:
        yield descriptor
    except OSError:
        os.close(descriptor)
        raise


def _is_own_address(text: str) -> bool:
    if ":" not in text and text.count(".") != 3:
        return False
    family = socket.AF_INET6 if ":" in text else socket.AF_INET
    try:
        socket.inet_pton(family, text)
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.bind((text, 0))
    except (OSError, ValueError):
        return False
    return True


def removed_addresses(data: bytes) -> list[str]:
    """Return the addresses whose removal these netlink messages report."""
    bodies = (body for kind, _, body in netlink.split_messages(data) if kind == netlink.RTM_DELADDR)
    return [address for body in bodies if (address := netlink.local_address(body))]


def _read_mount_points(table_fd: int) -> frozenset[bytes]:
    """Read the mount table from its beginning, and return the mount points."""
    os.lseek(table_fd, 0, os.SEEK_SET)
    text = b""
    while len(text) < _MOUNTS_BYTES_MAX and (chunk := os.read(table_fd, 65536)):
        text += chunk
    fields = (line.split(b" ", 5) for line in text.split(b"\n"))
    return frozenset(_unescape(row[4]) for row in fields if len(row) > 5)


def _unescape(mount_point: bytes) -> bytes:
    """Decode the octal escapes that the kernel uses for spaces and some other characters."""
    for code, character in ((b"\\040", b" "), (b"\\011", b"\t"), (b"\\012", b"\n"), (b"\\134", b"\\")):
        mount_point = mount_point.replace(code, character)
    return mount_point
