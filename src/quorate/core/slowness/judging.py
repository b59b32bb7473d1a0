"""Follows an operation's processes from the first to the one whose wait explains the others, and finds what that one waits for.

A shell waits for its child, a reader for who writes into its pipe, a client for its server: these are followed. The last one is judged
by `storage`, `network` and the rules here. Decided here: only what lasted for the whole look counts, and where the processes wait for
different things, nothing is said. Source: `man 5 proc`, and trials of each cause.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.agents.waits import Look, Named, Process
from quorate.model.sentences import Said, say

from . import network, storage
from .cause import Cause, who

BUSY = 70  # percent of the time on a processor
_FOLLOWED_MAX = 50  # one after the other; each process is judged once, however many wait for it
_WAITS = ("wait4", "waitid", "rt_sigsuspend", "rt_sigtimedwait", "pause")
_BIRTHS = ("vfork", "clone", "clone3")  # a parent waits in there until its child has begun its program


def cause(look: Look) -> Cause | None:
    return _Judge(look).operation()


class _Judge:
    def __init__(self, look: Look) -> None:
        self._look = look
        self._known = {each.pid: each for each in look.processes}
        self._judged: dict[int, Cause | None] = {}

    def operation(self) -> Cause | None:
        first = self._known.get(self._look.first)
        if first is None:
            return None
        found = self._follow(first, 0) or self._work()
        if found is None or found.code in ("sleeps", "repeats"):  # then it waits for the service, which may wait for something itself
            of_service = self._service()
            if found is None or of_service is not None and of_service.subject != found.subject:
                return found if of_service is None else of_service.behind(found)
            if self._look.full:
                return found.and_full(self._look.full)
        return found

    def _service(self) -> Cause | None:
        own = [found for each in self._look.processes if each.part == "service" and (found := self._alone(each)) is not None]
        return _only([each for each in own if each.code != "sleeps"])

    # ---- one process after the other -------------------------------------------------------------------------------------

    def _follow(self, process: Process, depth: int) -> Cause | None:
        if process.pid not in self._judged and depth <= _FOLLOWED_MAX:
            self._judged[process.pid] = None  # for those that wait for each other in a circle
            self._judged[process.pid] = self._alone(process) or self._behind(process, depth + 1)
        return self._judged.get(process.pid)

    def _behind(self, process: Process, depth: int) -> Cause | None:
        """What it waits for is another process."""
        if process.sockets:
            return self._served(process, depth)
        awaited = list(self._awaited(process))
        causes = [cause for each in awaited if (cause := self._follow(each, depth)) is not None]
        if any(each.code == "sleeps" for each in causes) and any(self._is_riddle(each, depth) for each in awaited):
            return None  # the one that sleeps may only watch over the time of the other
        return _only(causes) if causes or len(awaited) != 1 else _idle(process, awaited[0])

    def _is_riddle(self, process: Process, depth: int) -> bool:
        """Nobody knows what it waits for, and it is no server that the agent has started."""
        is_server = process.part == "service" or any(each.state == "listening" for each in process.sockets)
        return not is_server and self._follow(process, depth) is None

    def _alone(self, process: Process) -> Cause | None:
        """What can be said of it without the others."""
        states = set(process.states)
        if "-" in states:
            return None
        if states == {"T"}:
            return Cause.of("stopped", process, "signal")
        if states == {"t"} and process.tracer is not None:
            return Cause.of("traced", process, tracer=_named(process.tracer))
        if process.is_frozen and states <= {"S", "D"}:
            return Cause.of("frozen", process, "group")
        if process.call in _BIRTHS:
            return None
        if process.states.count("D") >= len(process.states) - 1:
            return storage.cause(process, self._look)
        if not process.states.endswith("S") or process.states.count("S") < len(process.states) - 1:  # a client wakes up now and then
            return None
        if process.has_waiting_title:
            return Cause.of("database-lock", process)
        if process.is_lock:
            holders = tuple(_named(each) for each in process.holders)
            return Cause.of("lock" if holders else "lock-of-unknown", process, process.file, file=process.file, holders=holders)
        if process.sleeps_s >= self._look.window_ms / 1000:
            return Cause.of("sleeps", process, time=f"{process.sleeps_s:g}s")
        return storage.asleep(process) or network.alone(process)

    def _awaited(self, process: Process) -> Iterator[Process]:
        if process.ends:
            yield from (self._known[each] for each in process.ends if each in self._known)
        elif process.call in (*_WAITS, *_BIRTHS):
            yield from (each for each in self._look.processes if each.parent == process.pid and "-" not in each.states)

    def _served(self, process: Process, depth: int) -> Cause | None:
        """The cause if a process waits to be served by another process of this machine, or by another machine."""
        servers = [self._known[end] for socket in network.conversations(process) for end in socket.ends if end in self._known]
        behind = _only([found for each in servers if (found := self._follow(each, depth)) is not None])
        answer = network.cause(process, servers)
        return answer if behind is None or answer is None else behind.behind(answer)

    # ---- all of them together --------------------------------------------------------------------------------------------

    def _work(self) -> Cause | None:
        """The cause for an agent that starts one program after the other: none of them lasts for the whole look."""
        first = self._known[self._look.first]
        moments = len(first.states)  # of one that was found at the end of a socket first, not all moments are known
        own = [each for each in self._look.processes if each.part == "operation" and len(each.states) == moments]
        window = max(1, self._look.window_ms)
        ran, waited = sum(each.ran_ms for each in own), sum(each.waited_ms for each in own)
        if all(any(each.states[number] == "R" for each in own) for number in range(moments)):
            percent = min(100, round(100 * ran / window))
            return Cause.of("busy" if percent >= BUSY or percent >= waited * 100 / window else "no-processor", first, "", percent=percent)
        disks = [each for each in own if "D" in each.states and each.place is not None]
        if sum(any(each.states[number] == "D" for each in disks) for number in range(moments)) >= moments - 1:
            return _only([found for each in disks if (found := storage.cause(each, self._look)) is not None])
        pauses = [each for each in own if 0 < each.sleeps_s < window / 1000 or each.sleeps_s and "-" in each.states]
        if 2 * sum(any(each.states[number] == "S" for each in pauses) for number in range(moments)) >= moments:
            who_tries = pauses[0] if "-" not in pauses[0].states else self._known.get(pauses[0].parent, first)
            return Cause.of("repeats", who_tries, time=f"{min(each.sleeps_s for each in pauses):g}s")
        return None


def _only(found: list[Cause]) -> Cause | None:
    """The first, if all say the same."""
    return found[0] if len({each.subject for each in found}) == 1 else None


def _idle(process: Process, awaited: Process) -> Cause | None:
    """The cause for a process that waits for another, which itself waits for work."""
    if awaited.states.strip("S"):
        return None
    if process.call not in _WAITS and process.ends:
        return Cause.of("output", process, str(awaited.pid), of=who(awaited.name, awaited.pid))
    return Cause.of("serves", awaited) if any(each.state == "listening" for each in awaited.sockets) else None


def _named(process: Named) -> Said:
    return who(process.name, process.pid) if process.name else say("slowness.nameless", pid=process.pid)
