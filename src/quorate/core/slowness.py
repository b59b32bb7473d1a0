"""Explains in one message what a slow resource operation is waiting for.

The input is a `WaitSample`: the states, system calls and sockets of the operation's processes, which its node sampled
several times over a short window. `diagnose_wait` applies the rules in this module and returns None if none of them
fits.

These fields of a `ProcessSample` are used throughout:
- `states`: one letter per sample, as in /proc (R, S, D, T), or "-" if the process did not exist at that time.
- `belongs_to`: what the process belongs to: the "operation" (the agent), the "service" that it manages, or "other".
- `call`: the system call that the process was in for the whole window, or "".
- `requested_sleep_s`: the duration of the sleep that it requested.

Each cause has a code, such as "disk-silent", which is the key of its text in `model/words/english/slowness`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.agents.waits import NamedProcess, ProcessSample, Socket, WaitSample
from quorate.model.cib import Cib
from quorate.model.cib.meta import find_meta
from quorate.model.sentences import Field, LocalizedText, Sentence, say

# The first texts of these causes are stored by earlier releases, so their present ones have other keys.
_REWORDED = {"sleeps": "asleep", "repeats": "polls"}


def _format_process(name: str, pid: int) -> Sentence:
    return say("slowness.process", name=name, pid=pid)


class WaitCause(msgspec.Struct, frozen=True):
    """The reason why a process waits."""

    code: str  # The kind of wait at the end of the chain of waiting processes.
    subject: tuple[str, ...]  # Equal for all processes that wait for the same thing.
    localized_message: Sentence = msgspec.field(name="said")  # The localized explanation.

    @classmethod
    def of(cls, code: str, process: ProcessSample, subject: str = "", /, **fields: Field) -> WaitCause:
        """Create the cause with this code for a process. `subject` names what it waits for, or is "" if only the
        process is involved.
        """
        message = say(
            f"slowness.{_REWORDED.get(code, code)}", process=_format_process(process.name, process.pid), **fields
        )
        return cls(code, (code, subject or str(process.pid)), message)

    def as_cause_of(self, dependent_wait: WaitCause | None) -> WaitCause:
        """Combine two waits into one message: `dependent_wait` happens because of `self`.

        For example, a client waits for a server (`dependent_wait`), and that server waits for a disk (`self`).
        """
        return (
            self
            if dependent_wait is None
            else WaitCause(
                self.code,
                self.subject,
                say("slowness.behind", what=dependent_wait.localized_message, why=self.localized_message),
            )
        )

    def with_full_file_systems(self, file_systems: tuple[str, ...]) -> WaitCause:
        """Return this cause with a note that these file systems are full. The message does not claim that the two facts
        are related.
        """
        return WaitCause(
            "full",
            ("full", *file_systems),
            say("slowness.and-full", what=self.localized_message, places=", ".join(file_systems)),
        )


# The functions below follow the chain of waiting processes from the operation's main process. A shell waits for its
# child, a reader for the writer of its pipe, and a client for its server. The last process of the chain is checked
# against the rules here and those for storage and network.
# Only a wait that lasted for the whole sampling window counts. No cause is reported if the processes wait for different
# things. Source: `man 5 proc`, and experiments with each cause.

BUSY_PERCENT = 70  # CPU time as a percentage of the window.
_CHAIN_DEPTH_MAX = 50  # Each process is analyzed once, however many others wait for it.
_WAIT_CALLS = ("wait4", "waitid", "rt_sigsuspend", "rt_sigtimedwait", "pause")
_SPAWN_CALLS = ("vfork", "clone", "clone3")  # A parent blocks in these until its child has started its program.


def diagnose_wait(sample: WaitSample) -> WaitCause | None:
    """Return what the sampled operation waits for, or None if no rule fits."""
    return _WaitAnalyzer(sample).operation_cause()


def _without_idle_wait(process: ProcessSample) -> ProcessSample:
    """Return the sample of a process without the waits that may only mean that a thread is idle.

    It is not known which thread of a server handles the request. The main thread may sleep forever, or wait for a
    child, a terminal or a control connection, while a worker hangs. The explanation must not blame such a wait. A wait
    for a disk, a file system or a lock is never idle, and is kept.
    """
    is_server = process.belongs_to != "operation"
    if process.active_threads or (is_server and process.threads > 1):
        process = msgspec.structs.replace(process, requested_sleep_s=0)
    if process.active_threads and is_server:
        listening_sockets = tuple(socket for socket in process.sockets if socket.state == "listening")
        call = "" if process.call in (*_WAIT_CALLS, "read") else process.call
        process = msgspec.structs.replace(process, sockets=listening_sockets, awaited_pids=(), call=call)
    return process


class _WaitAnalyzer:
    """Follows the chains of waiting processes in one sample."""

    def __init__(self, sample: WaitSample) -> None:
        self._sample = msgspec.structs.replace(sample, processes=tuple(map(_without_idle_wait, sample.processes)))
        self._by_pid = {process.pid: process for process in self._sample.processes}
        self._causes: dict[int, WaitCause | None] = {}

    def operation_cause(self) -> WaitCause | None:
        main_process = self._by_pid.get(self._sample.main_pid)
        if main_process is None:
            return None
        wait_cause = self._follow_waits(main_process, 0) or self._short_lived_cause()
        if wait_cause is None or wait_cause.code in (
            "sleeps",
            "repeats",
        ):  # The agent is then waiting for the service, which may itself be waiting for something.
            service_cause = self._service_cause()
            if wait_cause is None or service_cause is not None and service_cause.subject != wait_cause.subject:
                return wait_cause if service_cause is None else service_cause.as_cause_of(wait_cause)
            if self._sample.full_file_systems:
                return wait_cause.with_full_file_systems(self._sample.full_file_systems)
        return wait_cause

    def _service_cause(self) -> WaitCause | None:
        """Return the common cause of the service's own processes, ignoring those that only sleep."""
        causes = [
            wait_cause
            for process in self._sample.processes
            if process.belongs_to == "service" and (wait_cause := self._direct_cause(process)) is not None
        ]
        return _common_cause([candidate for candidate in causes if candidate.code != "sleeps"])

    def _follow_waits(self, process: ProcessSample, depth: int) -> WaitCause | None:
        """Return the process's own cause, or else that of the processes it waits for."""
        if process.pid not in self._causes and depth <= _CHAIN_DEPTH_MAX:
            self._causes[process.pid] = None  # Stops the recursion if processes wait for each other.
            self._causes[process.pid] = self._direct_cause(process) or self._indirect_cause(process, depth + 1)
        return self._causes.get(process.pid)

    def _indirect_cause(self, process: ProcessSample, depth: int) -> WaitCause | None:
        """Return the cause for a process that waits for other processes."""
        if process.sockets:
            return self._server_cause(process, depth)
        awaited_processes = list(self._awaited_processes(process))
        causes = [
            cause
            for awaited_process in awaited_processes
            if (cause := self._follow_waits(awaited_process, depth)) is not None
        ]
        if any(candidate.code == "sleeps" for candidate in causes) and any(
            self._is_unexplained(candidate, depth) for candidate in awaited_processes
        ):
            return None  # The sleeper may be just a timeout that guards the unexplained process.
        return (
            _common_cause(causes)
            if causes or len(awaited_processes) != 1
            else _idle_peer_cause(process, awaited_processes[0])
        )

    def _is_unexplained(self, process: ProcessSample, depth: int) -> bool:
        """Return whether the process waits for something unknown and is not a server that the agent has started."""
        is_server = process.belongs_to == "service" or any(socket.state == "listening" for socket in process.sockets)
        return not is_server and self._follow_waits(process, depth) is None

    def _direct_cause(self, process: ProcessSample) -> WaitCause | None:
        """Return the cause that follows from this process alone, without looking at others."""
        states = set(process.states)
        if "-" in states:
            return None
        if states == {"T"}:
            return WaitCause.of("stopped", process, "signal")
        if states == {"t"} and process.tracer is not None:
            return WaitCause.of("traced", process, tracer=_format_named_process(process.tracer))
        if process.is_frozen and states <= {"S", "D"}:
            return WaitCause.of("frozen", process, "group")  # Its cgroup is frozen.
        if process.call in _SPAWN_CALLS:
            return None
        if process.states.count("D") >= len(process.states) - 1:
            return _storage_cause(process, self._sample)
        if (
            not process.states.endswith("S") or process.states.count("S") < len(process.states) - 1
        ):  # A client wakes up occasionally.
            return None
        if process.has_waiting_title:  # Its command line says that it waits for a lock, as with PostgreSQL.
            return WaitCause.of("database-lock", process)
        if process.waits_for_lock:  # It waits for a file lock.
            holders = tuple(_format_named_process(holder) for holder in process.lock_holders)
            return WaitCause.of(
                "lock" if holders else "lock-of-unknown", process, process.file, file=process.file, holders=holders
            )
        if process.requested_sleep_s >= self._sample.window_ms / 1000:
            return WaitCause.of("sleeps", process, time=f"{process.requested_sleep_s:.10g}s")
        return _sleeping_file_cause(process) or remote_peer_cause(process)

    def _awaited_processes(self, process: ProcessSample) -> Iterator[ProcessSample]:
        """Yield the processes that this one waits for: those in its `awaited_pids`, or else its children."""
        if process.awaited_pids:
            yield from (self._by_pid[pid] for pid in process.awaited_pids if pid in self._by_pid)
        elif process.call in (*_WAIT_CALLS, *_SPAWN_CALLS):
            yield from (
                child for child in self._sample.processes if child.parent == process.pid and "-" not in child.states
            )

    def _server_cause(self, process: ProcessSample, depth: int) -> WaitCause | None:
        """Return the cause for a process that waits for a server, on this machine or on another."""
        servers = [
            self._by_pid[peer_pid]
            for socket in _peer_sockets(process)
            for peer_pid in socket.peer_pids
            if peer_pid in self._by_pid
        ]
        causes = [wait_cause for server in servers if (wait_cause := self._follow_waits(server, depth)) is not None]
        # A sleeping server may be the idle parent of workers that share its socket.
        if len(causes) < len(servers):
            causes = [wait_cause for wait_cause in causes if wait_cause.code != "sleeps"]
        server_cause = _common_cause(causes)
        network_cause = _network_cause(process, servers)
        return (
            network_cause if server_cause is None or network_cause is None else server_cause.as_cause_of(network_cause)
        )

    def _short_lived_cause(self) -> WaitCause | None:
        """Return the cause for an agent that runs many short programs in turn, such as a shell loop that polls and
        sleeps.
        """
        main_process = self._by_pid[self._sample.main_pid]
        sample_count = len(main_process.states)  # A process that was first found as a socket's peer has fewer samples.
        processes = [
            process
            for process in self._sample.processes
            if process.belongs_to == "operation" and len(process.states) == sample_count
        ]
        window_ms = max(1, self._sample.window_ms)
        ran_ms, waited_ms = (
            sum(process.cpu_ms for process in processes),
            sum(process.runqueue_wait_ms for process in processes),
        )
        if all(
            any(process.states[sample_index] == "R" for process in processes) for sample_index in range(sample_count)
        ):
            percent = min(100, round(100 * ran_ms / window_ms))
            return WaitCause.of(
                "busy" if percent >= BUSY_PERCENT or percent >= waited_ms * 100 / window_ms else "no-processor",
                main_process,
                "",
                percent=percent,
            )
        disk_waiters = [process for process in processes if "D" in process.states and process.file_system is not None]
        if (
            sum(
                any(process.states[sample_index] == "D" for process in disk_waiters)
                for sample_index in range(sample_count)
            )
            >= sample_count - 1
        ):
            return _common_cause(
                [
                    wait_cause
                    for process in disk_waiters
                    if (wait_cause := _storage_cause(process, self._sample)) is not None
                ]
            )
        sleepers = [
            process
            for process in processes
            if 0 < process.requested_sleep_s < window_ms / 1000 or process.requested_sleep_s and "-" in process.states
        ]
        if (
            2
            * sum(
                any(process.states[sample_index] == "S" for process in sleepers) for sample_index in range(sample_count)
            )
            >= sample_count
        ):
            retrying_process = (
                sleepers[0] if "-" not in sleepers[0].states else self._by_pid.get(sleepers[0].parent, main_process)
            )
            return WaitCause.of(
                "repeats", retrying_process, time=f"{min(process.requested_sleep_s for process in sleepers):g}s"
            )
        return None


def _common_cause(causes: list[WaitCause]) -> WaitCause | None:
    """Return the first cause if all have the same subject, otherwise None."""
    return causes[0] if len({wait_cause.subject for wait_cause in causes}) == 1 else None


def _idle_peer_cause(process: ProcessSample, awaited_process: ProcessSample) -> WaitCause | None:
    """Return the cause for a process that waits for another one that is itself idle."""
    if awaited_process.states.strip("S"):
        return None
    if process.call not in _WAIT_CALLS and process.awaited_pids:
        return WaitCause.of(
            "output", process, str(awaited_process.pid), of=_format_process(awaited_process.name, awaited_process.pid)
        )
    return (
        WaitCause.of("serves", awaited_process)
        if any(socket.state == "listening" for socket in awaited_process.sockets)
        else None
    )


def _format_named_process(process: NamedProcess) -> LocalizedText:
    return _format_process(process.name, process.pid) if process.name else say("slowness.nameless", pid=process.pid)


# Waits for a disk, a file system or memory, identified by the file in the system call and by the kernel stack.
# Kernel function names change between versions, so they are used only to choose between messages or to suppress one.
# Except for memory, no message is produced without a file, device or mount that the kernel names.

_CGROUP_MEMORY_LIMIT_FUNCTIONS = (
    "mem_cgroup_oom_synchronize",
    "mem_cgroup_handle_over_high",
    "__mem_cgroup_handle_over_high",
    "try_to_free_mem_cgroup_pages",
)
_OUT_OF_MEMORY_FUNCTIONS = (
    "throttle_direct_reclaim",
    "try_to_free_pages",
    "__alloc_pages_direct_compact",
    "oom_killer_disable",
)
_SWAP_IN_FUNCTIONS = ("do_swap_page", "swap_readpage", "swap_read_folio")
_PAGE_FAULT_FUNCTIONS = ("filemap_fault", "__do_fault")
# These wait for a kernel lock, not for the disk itself.
_KERNEL_LOCKS = ("rwsem_", "__mutex_lock", "mutex_lock", "percpu_rwsem_wait", "__percpu_down_read")
_FROZEN_FILE_SYSTEM = ("percpu_rwsem_wait", "__percpu_down_read")  # Writers block here while a file system is frozen.
_NETWORK_FILE_SYSTEMS = ("nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "lustre", "ocfs2", "gfs2", "9p")
_FUSE_WAITS = ("fuse_", "request_wait_answer")
_FIFO_WAITS = ("wait_for_partner", "fifo_open")


def _storage_cause(process: ProcessSample, sample: WaitSample) -> WaitCause | None:
    """Return what a process in state D (uninterruptible sleep) waits for, or None if no rule fits."""
    if _is_in_kernel_function(process, *_CGROUP_MEMORY_LIMIT_FUNCTIONS):
        return WaitCause.of("no-memory-in-group", process, "memory")
    if _is_in_kernel_function(process, *_SWAP_IN_FUNCTIONS):
        return WaitCause.of("swapped", process, "memory")
    if _is_in_kernel_function(process, *_OUT_OF_MEMORY_FUNCTIONS):
        return WaitCause.of("no-memory", process, "memory")
    if process.call in ("mount", "umount2"):
        return _mount_cause(process)
    if process.call == "sync":
        return WaitCause.of("sync", process, "sync")
    if process.file_system is None:
        return (
            WaitCause.of("page", process)
            if not process.call and _is_in_kernel_function(process, *_PAGE_FAULT_FUNCTIONS)
            else None
        )
    return _file_system_cause(process) or _device_cause(process, sample)


def _sleeping_file_cause(process: ProcessSample) -> WaitCause | None:
    """Return the file or file system that a process in state S waits for, or None. Some file systems block in that
    state.
    """
    if process.call in ("mount", "umount2"):
        return _mount_cause(process)
    if not process.file.startswith("/"):
        return None
    if _is_in_kernel_function(process, *_FIFO_WAITS):
        return WaitCause.of("fifo", process, process.file, file=process.file)
    if wait_cause := _file_system_cause(process):
        return wait_cause
    is_terminal = process.file.startswith(("/dev/tty", "/dev/pts/", "/dev/console"))
    return (
        WaitCause.of("input", process, process.file, file=process.file)
        if is_terminal and process.call == "read"
        else None
    )


def _mount_cause(process: ProcessSample) -> WaitCause | None:
    code = "mounts" if process.call == "mount" else "unmounts"
    return WaitCause.of(code, process, process.file, file=process.file) if process.file else None


def _file_system_cause(process: ProcessSample) -> WaitCause | None:
    mount = process.file_system
    if mount is None:
        return None
    if mount.type.startswith("fuse") and mount.type != "fuseblk" or mount.type in _NETWORK_FILE_SYSTEMS:
        is_waiting = mount.type in _NETWORK_FILE_SYSTEMS or _is_in_kernel_function(process, *_FUSE_WAITS)
        # "server-of-files": a file server. "file-system": a FUSE daemon.
        code = "server-of-files" if mount.type in _NETWORK_FILE_SYSTEMS else "file-system"
        return (
            WaitCause.of(
                code, process, mount.mount_point, point=mount.mount_point, source=mount.source, type=mount.type
            )
            if is_waiting
            else None
        )
    if _is_in_kernel_function(process, *_FROZEN_FILE_SYSTEM) and (mount.device or mount.source.startswith("/dev/")):
        return WaitCause.of("file-system-frozen", process, mount.mount_point, point=mount.mount_point)
    return None


def _device_cause(process: ProcessSample, sample: WaitSample) -> WaitCause | None:
    assert process.file_system is not None
    device = sample.devices.get(process.file_system.device)
    if device is None or _is_in_kernel_function(
        process, "fuse_", "nfs", "rpc_"
    ):  # With FUSE or NFS on the stack, the wait is not for this block device.
        return None
    fields = {"device": device.name, "file": process.file}
    if device.is_suspended:
        return WaitCause.of("disk-suspended", process, device.name, **fields)
    if not device.completed_requests:
        return WaitCause.of("disk-silent", process, device.name, time=f"{sample.window_ms / 1000:.1f}s", **fields)
    return (
        None
        if _is_in_kernel_function(process, *_KERNEL_LOCKS)
        else WaitCause.of("disk", process, device.name, **fields)
    )


def _is_in_kernel_function(process: ProcessSample, *names: str) -> bool:
    """Return whether a function on the process's kernel stack begins with one of `names`."""
    return any(function.startswith(names) for function in process.kernel_stack)


# Waits for another program, on this machine or on another.
# A message never claims that a peer is dead, only that it is silent or does not answer. No cause is reported for a
# process that waits for several peers.

_SEND_CALLS = ("write", "writev", "sendto", "sendmsg", "sendfile")
_DNS_PORTS = (":53", ":853")


def remote_peer_cause(process: ProcessSample) -> WaitCause | None:
    """Return the network cause for a process whose sockets have no local process at the other end."""
    sockets = _peer_sockets(process)
    return None if any(socket.peer_pids for socket in sockets) else _network_cause(process, ())


def _network_cause(process: ProcessSample, servers: Sequence[ProcessSample]) -> WaitCause | None:
    """Return the peer that a process waits for as a cause, or None.

    `servers` are the local processes at the other end.
    """
    sockets = _peer_sockets(process)
    if any(socket.state == "listening" for socket in process.sockets):
        return None  # It is waiting for its clients.
    dns_sockets = [socket for socket in sockets if socket.kind in ("udp", "tcp") and socket.peer.endswith(_DNS_PORTS)]
    if dns_sockets and len(dns_sockets) == len(sockets):
        peers = _format_peers(dns_sockets)
        return WaitCause.of("name-server", process, peers, peer=peers)
    connecting_sockets = [socket for socket in sockets if socket.state == "connecting" and socket.peer]
    if connecting_sockets:
        peers = _format_peers(connecting_sockets)
        return (
            WaitCause.of("no-connection", process, peers, peer=peers)
            if len(connecting_sockets) == len(sockets)
            else None
        )
    if len({(socket.kind, socket.peer) for socket in sockets}) != 1:
        return None
    return _open_socket_cause(process, sockets[0], servers)


def _open_socket_cause(process: ProcessSample, socket: Socket, servers: Sequence[ProcessSample]) -> WaitCause | None:
    if socket.state == "closing":
        return None
    if socket.kind in ("icmp", "raw"):
        return WaitCause.of("echo", process, socket.peer)  # The process waits for the reply to a ping.
    if servers or socket.peer:
        peer: LocalizedText = _format_process(servers[0].name, servers[0].pid) if len(servers) == 1 else socket.peer
        if not peer:
            return None
        if socket.kind == "tcp" and socket.unacknowledged_bytes and socket.retransmissions:
            # The peer does not acknowledge the data.
            return WaitCause.of("not-confirmed", process, socket.peer, peer=peer)
        # "takes-nothing": the peer is not reading.
        code = "takes-nothing" if process.call in _SEND_CALLS else "no-answer"
        return WaitCause.of(code, process, socket.peer, peer=peer)
    return None


def _peer_sockets(process: ProcessSample) -> list[Socket]:
    """Return the sockets that connect the process to others, excluding connections to itself."""
    sockets = [
        socket
        for socket in process.sockets
        if socket.kind != "other" and socket.state != "listening" and socket.peer_pids != (process.pid,)
    ]
    return [socket for socket in sockets if socket.kind != "unix" or socket.peer or socket.peer_pids]


def _format_peers(sockets: Sequence[Socket]) -> str:
    return ", ".join(dict.fromkeys(socket.peer for socket in sockets))


# The rest tells a slow service from a failed one. A service is merely slow if it still answers its clients and its
# monitor only waited for something harmless, such as CPU time. Stalled storage always counts as a failure, even if the
# service still answers from memory, because a failover to another node would help.

LAST_ANSWER_AGE_MAX_MS = 5_000  # The service must have answered a client within this time.
# With the meta-attribute `on-slow=tell`, a merely slow service is reported instead of being recovered.
ON_SLOW_OPTION, REPORT_ONLY = "on-slow", "tell"
_SLOW_CODES = frozenset(
    {
        "no-processor",
        "busy",
        "no-memory",
        "no-memory-in-group",
        "swapped",
        "disk",
        "page",
        "sync",
        "lock",
        "database-lock",
        "name-server",
    }
)
_STALLED_STORAGE_CODES = frozenset(
    {"disk-silent", "disk-suspended", "file-system-frozen", "file-system", "server-of-files"}
)


def is_merely_slow(sample: WaitSample, wait_cause: WaitCause) -> bool:
    """Return whether the service is slow but working, given the cause of its monitor's wait."""
    if wait_cause.code not in _SLOW_CODES or not 0 <= sample.last_reply_age_ms <= LAST_ANSWER_AGE_MAX_MS:
        return False
    storage_causes = [
        _storage_cause(process, sample)
        for process in sample.processes
        if process.states.strip("-") and set(process.states) <= {"D", "-"}
    ]
    return not any(
        storage_cause is not None and storage_cause.code in _STALLED_STORAGE_CODES for storage_cause in storage_causes
    )


def is_report_only(cib: Cib, resource: str) -> bool:
    """Return whether the resource has `on-slow=tell`, set on itself, its template, a parent or the resource defaults."""
    return find_meta(cib, resource, ON_SLOW_OPTION) == REPORT_ONLY
