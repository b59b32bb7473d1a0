"""Explains in one message what a slow resource operation is waiting for.

The input is a `WaitSample`: the states, system calls and sockets of the operation's processes, which its node sampled
several times over a short window. `diagnose_wait` applies the rules in this module and returns None if none of them
fits.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.agents.waits import Named, ProcessSample, Socket, WaitSample
from quorate.model.cib import Cib
from quorate.model.cib.meta import find_meta
from quorate.model.sentences import Field, Said, Sentence, say


def _who(name: str, pid: int) -> Sentence:
    return say("slowness.process", name=name, pid=pid)


class WaitCause(msgspec.Struct, frozen=True):
    """The reason why a process waits."""

    code: str  # The kind of wait at the end of the chain of waiting processes.
    subject: tuple[str, ...]  # Equal for all processes that wait for the same thing.
    said: Sentence  # The localized explanation.

    @classmethod
    def of(cls, code: str, process: ProcessSample, subject: str = "", /, **fields: Field) -> WaitCause:
        """Create the cause with this code for a process. `subject` names what it waits for, or is "" if only the
        process is involved.
        """
        said = say(f"slowness.{code}", process=_who(process.name, process.pid), **fields)
        return cls(code, (code, subject or str(process.pid)), said)

    def behind(self, other: WaitCause | None) -> WaitCause:
        """Return this cause, worded as the reason for the wait `other`."""
        return (
            self
            if other is None
            else WaitCause(self.code, self.subject, say("slowness.behind", what=other.said, why=self.said))
        )

    def and_full(self, places: tuple[str, ...]) -> WaitCause:
        """Return this cause with a note that these file systems are full. The message does not claim that the two facts
        are related.
        """
        return WaitCause("full", ("full", *places), say("slowness.and-full", what=self.said, places=", ".join(places)))


# Follow the operation's processes from the main process to the one whose wait explains the others, and find what it
# waits for.
# A shell waits for its child, a reader for the writer of its pipe, and a client for its server. The last process of
# that chain is checked against the rules here and those for storage and network. Only a wait that lasted for the whole
# sampling window counts, and no cause is reported if the processes wait for different things. Source: `man 5 proc`, and
# experiments with each cause.

BUSY = 70  # CPU time as a percentage of the window.
_FOLLOWED_MAX = 50  # Each process is analyzed once, however many others wait for it.
_WAITS = ("wait4", "waitid", "rt_sigsuspend", "rt_sigtimedwait", "pause")
_BIRTHS = ("vfork", "clone", "clone3")  # A parent blocks in these until its child has started its program.


def cause(look: WaitSample) -> WaitCause | None:
    """Return what the sampled operation waits for, or None if no rule fits."""
    return _Judge(look).operation()


def _without_idle_wait(process: ProcessSample) -> ProcessSample:
    """Return the process without any wait that may belong to an idle thread, so that the explanation does not blame
    that wait.

    It is not known which thread of a server handles the request. The main thread may sleep forever, or wait for a
    child, a terminal or a control connection, while a worker hangs. A wait for a disk, a file system or a lock is never
    idle, and is kept.
    """
    is_server = process.part != "operation"
    if process.active_threads or (is_server and process.threads > 1):
        process = msgspec.structs.replace(process, sleeps_s=0)
    if process.active_threads and is_server:
        listening = tuple(socket for socket in process.sockets if socket.state == "listening")
        call = "" if process.call in (*_WAITS, "read") else process.call
        process = msgspec.structs.replace(process, sockets=listening, ends=(), call=call)
    return process


class _Judge:
    """Follows the chains of waiting processes in one sample."""

    def __init__(self, look: WaitSample) -> None:
        self._look = msgspec.structs.replace(look, processes=tuple(map(_without_idle_wait, look.processes)))
        self._known = {each.pid: each for each in self._look.processes}
        self._judged: dict[int, WaitCause | None] = {}

    def operation(self) -> WaitCause | None:
        first = self._known.get(self._look.first)
        if first is None:
            return None
        found = self._follow(first, 0) or self._work()
        if found is None or found.code in (
            "sleeps",
            "repeats",
        ):  # The agent is then waiting for the service, which may itself be waiting for something.
            of_service = self._service()
            if found is None or of_service is not None and of_service.subject != found.subject:
                return found if of_service is None else of_service.behind(found)
            if self._look.full:
                return found.and_full(self._look.full)
        return found

    def _service(self) -> WaitCause | None:
        """Return the common cause of the service's own processes, ignoring those that only sleep."""
        own = [
            found
            for each in self._look.processes
            if each.part == "service" and (found := self._alone(each)) is not None
        ]
        return _only([each for each in own if each.code != "sleeps"])

    def _follow(self, process: ProcessSample, depth: int) -> WaitCause | None:
        """Return the process's own cause, or else that of the processes it waits for."""
        if process.pid not in self._judged and depth <= _FOLLOWED_MAX:
            self._judged[process.pid] = None  # Stops the recursion if processes wait for each other.
            self._judged[process.pid] = self._alone(process) or self._behind(process, depth + 1)
        return self._judged.get(process.pid)

    def _behind(self, process: ProcessSample, depth: int) -> WaitCause | None:
        """Return the cause for a process that waits for other processes."""
        if process.sockets:
            return self._served(process, depth)
        awaited = list(self._awaited(process))
        causes = [cause for each in awaited if (cause := self._follow(each, depth)) is not None]
        if any(each.code == "sleeps" for each in causes) and any(self._is_riddle(each, depth) for each in awaited):
            return None  # The sleeping process may only be a timeout for the other one.
        return _only(causes) if causes or len(awaited) != 1 else _idle(process, awaited[0])

    def _is_riddle(self, process: ProcessSample, depth: int) -> bool:
        """Return whether the process waits for something unknown and is not a server that the agent has started."""
        is_server = process.part == "service" or any(each.state == "listening" for each in process.sockets)
        return not is_server and self._follow(process, depth) is None

    def _alone(self, process: ProcessSample) -> WaitCause | None:
        """Return the cause that follows from this process alone, without looking at others."""
        states = set(process.states)
        if "-" in states:
            return None
        if states == {"T"}:
            return WaitCause.of("stopped", process, "signal")
        if states == {"t"} and process.tracer is not None:
            return WaitCause.of("traced", process, tracer=_named(process.tracer))
        if process.is_frozen and states <= {"S", "D"}:
            return WaitCause.of("frozen", process, "group")
        if process.call in _BIRTHS:
            return None
        if process.states.count("D") >= len(process.states) - 1:
            return _storage_cause(process, self._look)
        if (
            not process.states.endswith("S") or process.states.count("S") < len(process.states) - 1
        ):  # A client wakes up occasionally.
            return None
        if process.has_waiting_title:
            return WaitCause.of("database-lock", process)
        if process.is_lock:
            holders = tuple(_named(each) for each in process.holders)
            return WaitCause.of(
                "lock" if holders else "lock-of-unknown", process, process.file, file=process.file, holders=holders
            )
        if process.sleeps_s >= self._look.window_ms / 1000:
            return WaitCause.of("sleeps", process, time=f"{process.sleeps_s:.10g}s")
        return _asleep(process) or alone(process)

    def _awaited(self, process: ProcessSample) -> Iterator[ProcessSample]:
        """Yield the processes that this one waits for: those in its `ends`, or else its children."""
        if process.ends:
            yield from (self._known[each] for each in process.ends if each in self._known)
        elif process.call in (*_WAITS, *_BIRTHS):
            yield from (each for each in self._look.processes if each.parent == process.pid and "-" not in each.states)

    def _served(self, process: ProcessSample, depth: int) -> WaitCause | None:
        """Return the cause for a process that waits for a server, on this machine or on another."""
        servers = [self._known[end] for socket in _conversations(process) for end in socket.ends if end in self._known]
        causes = [found for each in servers if (found := self._follow(each, depth)) is not None]
        # A sleeping server may be the idle parent of workers that share its socket.
        if len(causes) < len(servers):
            causes = [found for found in causes if found.code != "sleeps"]
        behind = _only(causes)
        answer = _network_cause(process, servers)
        return answer if behind is None or answer is None else behind.behind(answer)

    def _work(self) -> WaitCause | None:
        """Return the cause for an agent that runs one short program after another, none of which lasts for the whole
        window.
        """
        first = self._known[self._look.first]
        moments = len(first.states)  # A process that was first found as a socket's peer has fewer samples.
        own = [each for each in self._look.processes if each.part == "operation" and len(each.states) == moments]
        window = max(1, self._look.window_ms)
        ran, waited = sum(each.ran_ms for each in own), sum(each.waited_ms for each in own)
        if all(any(each.states[number] == "R" for each in own) for number in range(moments)):
            percent = min(100, round(100 * ran / window))
            return WaitCause.of(
                "busy" if percent >= BUSY or percent >= waited * 100 / window else "no-processor",
                first,
                "",
                percent=percent,
            )
        disks = [each for each in own if "D" in each.states and each.place is not None]
        if sum(any(each.states[number] == "D" for each in disks) for number in range(moments)) >= moments - 1:
            return _only([found for each in disks if (found := _storage_cause(each, self._look)) is not None])
        pauses = [each for each in own if 0 < each.sleeps_s < window / 1000 or each.sleeps_s and "-" in each.states]
        if 2 * sum(any(each.states[number] == "S" for each in pauses) for number in range(moments)) >= moments:
            who_tries = pauses[0] if "-" not in pauses[0].states else self._known.get(pauses[0].parent, first)
            return WaitCause.of("repeats", who_tries, time=f"{min(each.sleeps_s for each in pauses):g}s")
        return None


def _only(found: list[WaitCause]) -> WaitCause | None:
    """Return the first cause if all have the same subject, otherwise None."""
    return found[0] if len({each.subject for each in found}) == 1 else None


def _idle(process: ProcessSample, awaited: ProcessSample) -> WaitCause | None:
    """Return the cause for a process that waits for another one that is itself idle."""
    if awaited.states.strip("S"):
        return None
    if process.call not in _WAITS and process.ends:
        return WaitCause.of("output", process, str(awaited.pid), of=_who(awaited.name, awaited.pid))
    return WaitCause.of("serves", awaited) if any(each.state == "listening" for each in awaited.sockets) else None


def _named(process: Named) -> Said:
    return _who(process.name, process.pid) if process.name else say("slowness.nameless", pid=process.pid)


# Waits for a disk, a file system or memory, identified by the file in the system call and by the kernel stack.
# Kernel function names change between versions, so they are used only to choose between messages or to suppress one.
# Except for memory, no message is produced without a file, device or mount that the kernel names.

_OWN_LIMIT = (
    "mem_cgroup_oom_synchronize",
    "mem_cgroup_handle_over_high",
    "__mem_cgroup_handle_over_high",
    "try_to_free_mem_cgroup_pages",
)
_NO_MEMORY = ("throttle_direct_reclaim", "try_to_free_pages", "__alloc_pages_direct_compact", "oom_killer_disable")
_SWAPPED = ("do_swap_page", "swap_readpage", "swap_read_folio")
_READ_WHILE_RUNNING = ("filemap_fault", "__do_fault")
# These wait for a kernel lock, not for the disk itself.
_HELD_BY_OTHERS = ("rwsem_", "__mutex_lock", "mutex_lock", "percpu_rwsem_wait", "__percpu_down_read")
_NO_WRITES = ("percpu_rwsem_wait", "__percpu_down_read")  # Writers block here while a file system is frozen.
_NETWORK = ("nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "lustre", "ocfs2", "gfs2", "9p")
_FOR_FILES = ("fuse_", "request_wait_answer")
_FILLING = ("wait_for_partner", "fifo_open")


def _storage_cause(process: ProcessSample, look: WaitSample) -> WaitCause | None:
    """Return what a process in state D (uninterruptible sleep) waits for, or None if no rule fits."""
    if _stands_in(process, *_OWN_LIMIT):
        return WaitCause.of("no-memory-in-group", process, "memory")
    if _stands_in(process, *_SWAPPED):
        return WaitCause.of("swapped", process, "memory")
    if _stands_in(process, *_NO_MEMORY):
        return WaitCause.of("no-memory", process, "memory")
    if process.call in ("mount", "umount2"):
        return _mounting(process)
    if process.call == "sync":
        return WaitCause.of("sync", process, "sync")
    if process.place is None:
        return WaitCause.of("page", process) if not process.call and _stands_in(process, *_READ_WHILE_RUNNING) else None
    return _of_file_system(process) or _of_device(process, look)


def _asleep(process: ProcessSample) -> WaitCause | None:
    """Return the file or file system that a process in state S waits for, or None. Some file systems block in that
    state.
    """
    if process.call in ("mount", "umount2"):
        return _mounting(process)
    if not process.file.startswith("/"):
        return None
    if _stands_in(process, *_FILLING):
        return WaitCause.of("fifo", process, process.file, file=process.file)
    if found := _of_file_system(process):
        return found
    is_terminal = process.file.startswith(("/dev/tty", "/dev/pts/", "/dev/console"))
    return (
        WaitCause.of("input", process, process.file, file=process.file)
        if is_terminal and process.call == "read"
        else None
    )


def _mounting(process: ProcessSample) -> WaitCause | None:
    code = "mounts" if process.call == "mount" else "unmounts"
    return WaitCause.of(code, process, process.file, file=process.file) if process.file else None


def _of_file_system(process: ProcessSample) -> WaitCause | None:
    place = process.place
    if place is None:
        return None
    if place.type.startswith("fuse") and place.type != "fuseblk" or place.type in _NETWORK:
        is_there = place.type in _NETWORK or _stands_in(process, *_FOR_FILES)
        code = "server-of-files" if place.type in _NETWORK else "file-system"
        return (
            WaitCause.of(code, process, place.point, point=place.point, source=place.source, type=place.type)
            if is_there
            else None
        )
    if _stands_in(process, *_NO_WRITES) and (place.device or place.source.startswith("/dev/")):
        return WaitCause.of("file-system-frozen", process, place.point, point=place.point)
    return None


def _of_device(process: ProcessSample, look: WaitSample) -> WaitCause | None:
    assert process.place is not None
    device = look.devices.get(process.place.device)
    if device is None or _stands_in(process, "fuse_", "nfs", "rpc_"):  # The path led to another file system.
        return None
    about = {"device": device.name, "file": process.file}
    if device.is_suspended:
        return WaitCause.of("disk-suspended", process, device.name, **about)
    if not device.completed:
        return WaitCause.of("disk-silent", process, device.name, time=f"{look.window_ms / 1000:.1f}s", **about)
    return None if _stands_in(process, *_HELD_BY_OTHERS) else WaitCause.of("disk", process, device.name, **about)


def _stands_in(process: ProcessSample, *names: str) -> bool:
    """Return whether a function on the process's kernel stack begins with one of `names`."""
    return any(function.startswith(names) for function in process.functions)


# Waits for another program, on this machine or on another.
# A message never claims that a peer is dead, only that it is silent or does not answer. No cause is reported for a
# process that waits for several peers.

_SENDS = ("write", "writev", "sendto", "sendmsg", "sendfile")
_NAMES = (":53", ":853")


def alone(process: ProcessSample) -> WaitCause | None:
    """Return the network cause for a process whose sockets have no local process at the other end."""
    sockets = _conversations(process)
    return None if any(each.ends for each in sockets) else _network_cause(process, ())


def _network_cause(process: ProcessSample, servers: Sequence[ProcessSample]) -> WaitCause | None:
    """Return the peer that a process waits for as a cause, or None. `servers` are the local processes at the other end."""
    sockets = _conversations(process)
    if any(each.state == "listening" for each in process.sockets):
        return None  # It is waiting for its clients.
    asked = [each for each in sockets if each.kind in ("udp", "tcp") and each.peer.endswith(_NAMES)]
    if asked and len(asked) == len(sockets):
        peers = _peers(asked)
        return WaitCause.of("name-server", process, peers, peer=peers)
    calling = [each for each in sockets if each.state == "connecting" and each.peer]
    if calling:
        peers = _peers(calling)
        return WaitCause.of("no-connection", process, peers, peer=peers) if len(calling) == len(sockets) else None
    if len({(each.kind, each.peer) for each in sockets}) != 1:
        return None
    return _of_open(process, sockets[0], servers)


def _of_open(process: ProcessSample, socket: Socket, servers: Sequence[ProcessSample]) -> WaitCause | None:
    if socket.state == "closing":
        return None
    if socket.kind in ("icmp", "raw"):
        return WaitCause.of("echo", process, socket.peer)
    if servers or socket.peer:
        peer: Said = _who(servers[0].name, servers[0].pid) if len(servers) == 1 else socket.peer
        if not peer:
            return None
        if socket.kind == "tcp" and socket.unsent and socket.repeats:
            return WaitCause.of("not-confirmed", process, socket.peer, peer=peer)
        code = "takes-nothing" if process.call in _SENDS else "no-answer"
        return WaitCause.of(code, process, socket.peer, peer=peer)
    return None


def _conversations(process: ProcessSample) -> list[Socket]:
    """Return the sockets that connect the process to others, excluding connections to itself."""
    others = [
        each
        for each in process.sockets
        if each.kind != "other" and each.state != "listening" and each.ends != (process.pid,)
    ]
    return [each for each in others if each.kind != "unix" or each.peer or each.ends]


def _peers(sockets: Sequence[Socket]) -> str:
    return ", ".join(dict.fromkeys(each.peer for each in sockets))


# Decide whether a service is merely slow: it still answers its clients, and its monitor waited for something that is
# not a service failure.
# Stalled storage is a failure even if the service keeps answering from memory, because another node could serve and
# this one cannot.

ANSWERED_MS = 5_000  # The service must have answered a client within this time.
OPTION, TELL = "on-slow", "tell"
_SLOW = frozenset(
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
_STOPPED_STORAGE = frozenset({"disk-silent", "disk-suspended", "file-system-frozen", "file-system", "server-of-files"})


def is_alive(look: WaitSample, found: WaitCause) -> bool:
    """Return whether the service is slow but working, given the cause of its monitor's wait."""
    if found.code not in _SLOW or not 0 <= look.answered_ms <= ANSWERED_MS:
        return False
    waiting = [
        _storage_cause(each, look)
        for each in look.processes
        if each.states.strip("-") and set(each.states) <= {"D", "-"}
    ]
    return not any(each is not None and each.code in _STOPPED_STORAGE for each in waiting)


def only_tells(cib: Cib, resource: str) -> bool:
    """Return whether the resource has `on-slow=tell`, set on itself, its template, a parent or the resource defaults."""
    return find_meta(cib, resource, OPTION) == TELL
