"""What this node knows of its services' processes: who they are, and where they belong.

The keeper tells the first processes of each service after its start (`keeper_program`). They are kept in a file in the run directory, so
that the next manager of this boot knows them. Nothing here fails: a service whose processes are not known is run as well.
"""

from __future__ import annotations

import contextlib
import os
import zlib
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path, PurePath

import msgspec

from quorate import atomic_file, directories
from quorate.core.events import ServiceNews
from quorate.core.leftovers import ServiceProcess, service_pids
from quorate.host import run_reserve
from quorate.host.timers import Loop
from quorate.model import python

from . import keeper_program
from .clearing import Clearing, Remains
from .exit_status import is_crash
from .groups import Groups, NoGroups, place_of
from .left_running import LeftRunning
from .processes import Process, children, line_below, look, read_stat, ticks_ago, topmost
from .survey import Survey, pids_in_pid_files, root_of, serves_fuse, survey
from .usage import ServicePlace
from .watching import KernelWatch

BRINGING = frozenset({"start", "promote", "demote", "reload", "reload-agent", "migrate_from"})  # may begin or replace processes
RESTLESS = 3
WATCHED_MAX = 16  # first processes of a service, the oldest: each costs descriptors, of which the manager has 1024
SETTLED_S = 3.0  # after a start: some agents end before their daemon has forked
HEARD_WITHIN_S = 1.0  # a supervisor may fork again before this manager hears of its child's exit
_KEEPER = Path(keeper_program.__file__).read_bytes()  # early: an upgrade may replace or remove the file before the next manager begins


class KeeperRecord(msgspec.Struct, frozen=True):
    """What the keeper writes. `error`: number of the error for which the agent could not be executed."""

    first: tuple[Process, ...] = ()
    error: int = 0
    sessions: dict[int, int] = {}  # of the first processes, by PID; the manager adds this field and the next
    definition: int = 0  # `ServiceDefinition.checksum`


class ServiceDefinition(msgspec.Struct, frozen=True, kw_only=True):
    """What the configuration of a resource reveals about its processes."""

    programs: frozenset[str]  # the names of the agent and of the files in its parameters
    checksum: int  # of the agent and the parameters

    @classmethod
    def of(cls, agent: str, parameters: Mapping[str, str]) -> ServiceDefinition:
        programs = frozenset(PurePath(value).name for value in parameters.values() if value.startswith("/")) | {agent}
        return cls(programs=programs, checksum=zlib.crc32(repr((agent, sorted(parameters.items()))).encode()))


class ProcessExit(msgspec.Struct, frozen=True, kw_only=True):
    """The exit of a watched process, after which no monitor has found the service running yet."""

    heard: int  # clock ticks after boot
    supervisors: tuple[Process, ...]  # the processes above it
    has_crashed: bool


_RECORD = msgspec.json.Decoder(KeeperRecord)


class Services:
    """Knows the processes of the services that run on this node. `run_directory`: of this node. `tell` hears when a service may have
    ended."""

    def __init__(self, loop: Loop, run_directory: Path, tell: Callable[[ServiceNews], None]) -> None:
        self.groups = Groups(run_directory)
        self._loop = loop
        self._directory = run_directory / "services"
        self._program = run_directory / "keeper.py"
        self._first: dict[str, tuple[Process, ...]] = {}
        self._tell = tell
        self._watch = KernelWatch(
            loop, self._ended, lambda address: tell(ServiceNews(about="address", name=address)),
            lambda place: tell(ServiceNews(about="mount", name=place)),
        )  # fmt: skip
        self._lines: dict[str, tuple[tuple[Process, ...], ...]] = {}  # of what is watched: each process below the one before
        self._settling: set[str] = set()  # started a moment ago
        self._changed: set[str] = set()  # services of which an event told since they were looked at
        self._restless: Counter[str] = Counter()  # how often the end of a process below another one meant nothing
        self._exits: dict[str, dict[Process, ProcessExit]] = {}
        self._sessions: dict[str, dict[int, int]] = {}
        self._definitions: dict[str, int] = {}
        self._roots: dict[str, dict[Process, Process]] = {}  # for each process at the last survey, its highest ancestor
        self._died_before_stop: dict[str, set[str]] = {}  # the programs of first processes
        self._interrupted: dict[str, list[Process]] = {}  # what an action had started when it was killed
        self._unconfirmed: set[str] = set()  # services of which a first process exited while they settled
        self.left = LeftRunning(loop, run_directory / "left-running.json", self.groups, self._first.__contains__)
        self.mounts: dict[str, tuple[str, ...]] = {}  # of services that run here
        self._units: dict[str, str] = {}  # control groups of services that systemd runs

    def prepare(self) -> None:
        """The keeper is run from a copy, which an upgrade of the package does not replace under this manager. Without room for it, agents
        run without a keeper."""
        self.groups.prepare()
        try:
            directories.own(self._directory, 0o700)
            run_reserve.write(self._program, _KEEPER, 0o600)
        except OSError as error:
            with contextlib.suppress(OSError):
                self._program.unlink()  # a former one may be of another release
            self.groups.why_not = f"{self._program} cannot be written: {error.strerror}"
        self._watch.begin()
        for file in self._directory.glob("*"):
            if atomic_file.is_unfinished(file.name):
                with contextlib.suppress(OSError):
                    file.unlink()
                continue
            with contextlib.suppress(OSError, msgspec.MsgspecError):
                record = _RECORD.decode(file.read_bytes())
                self._first[file.name], self._sessions[file.name] = record.first, record.sessions
                self._definitions[file.name] = record.definition
                self._look_at(file.name)
        self.left.load()

    # ---- before and after an action --------------------------------------------------------------------------------------

    def begun(self, service: str, definition: ServiceDefinition) -> str:
        """Prepare for an action of BRINGING. Return the control group that its agent enters, "" where there can be none."""
        self._first.setdefault(service, ())
        self._definitions[service] = definition.checksum
        file = self._file(service)
        if file is not None:
            with contextlib.suppress(OSError):
                file.unlink()
        return str(self.groups.make(service) or "")

    def kept(self, service: str, group: str, argv: Sequence[str]) -> list[str]:
        """The command line that runs the agent with a keeper; the agent's own where there can be none."""
        file = self._file(service)
        command = python.file(str(self._program), group, str(file or ""), *argv)
        can_run = file is not None and self._program.exists() and os.access(command[0], os.X_OK)  # an upgrade of Python may be under way
        return command if can_run else list(argv)

    def on_killing(self, service: str, keeper: int) -> None:
        """Note the descendants of a keeper that is about to be killed. It cannot record them any more, and those that `su` has put into a
        login session are not in the service's group."""
        started = (found[0] for pid in keeper_program.descendants(children(keeper)) if (found := look(pid)) is not None)
        self._interrupted.setdefault(service, []).extend(started)

    def acted(self, service: str, operation: str, killed: int = 0) -> int:
        """An action of BRINGING is over. `killed`: its process group, if that was killed. Returns the number of the error for which the
        agent could not be executed, or 0."""
        record = self._taken(service)
        is_start, started = operation == "start", self._interrupted.pop(service, ())
        new = record.first or topmost(survey(self.groups, service, started, with_group=is_start), killed)
        former = self._first.get(service, ())
        alive = [process for process in former if process.lives()]  # at a start: of one that no stop has followed
        self._know(service, tuple(dict.fromkeys((*alive, *new))) if new or is_start else former)
        if is_start:
            self._exits.pop(service, None)
        if is_start and not record.error:
            self._settling.add(service)
            self._loop.call_later(SETTLED_S, self._settled, service, self._first.get(service, ()))
        return record.error

    def first(self, service: str) -> tuple[int, ...]:
        """Numbers of its first processes that live."""
        return tuple(each.pid for each in self._first.get(service, ()) if each.lives())

    def watches(self, service: str) -> bool:
        """Whether its end is heard at once."""
        return self._watch.watches(service)

    def hears(self, service: str, values: Iterable[str]) -> bool:
        """Whether anybody tells of its end: its processes, or an address or a mount that is among the values of its parameters."""
        given = tuple(values)
        if mounts := tuple(value for value in given if value.startswith("/") and self._watch.has(value)):
            self.mounts[service] = mounts
        return bool(mounts) or service in self._settling or self._watch.watches(service) or any(map(self._watch.has, given))

    def stops(self, service: str) -> None:
        """Stop watching a service whose agent is told to end it: what ends now is no news. Note which process is below which, because
        that is lost when the agent kills a parent."""
        self._watch.forget(service)
        living = self._survey(service)
        if not self._first.get(service):  # the manager was restarted during the start, or the record could not be written
            self._first[service] = tuple(dict.fromkeys(root_of(pid, living) for pid in living))
        self._know(service, self._first[service])
        self._roots[service] = {entry.process: root_of(pid, living) for pid, entry in living.items()} | self._orphans(service)
        self._died_before_stop[service] = {process.program for process in self._first[service] if process.program and not process.lives()}

    def is_recovering(self, service: str) -> bool:
        """Return whether a supervisor of the service has forked a new child since a watched process below it exited."""
        watched = {process.pid for line in self._lines.get(service, ()) for process in line}
        slack = ticks_ago(0) - ticks_ago(HEARD_WITHIN_S)
        return any(
            child not in watched and (found := look(child)) is not None and found[0].began >= exit.heard - slack
            for exit in self._exits.get(service, {}).values()
            for supervisor in exit.supervisors
            if supervisor.lives()
            for child in children(supervisor.pid)
        )

    def answered(self, service: str, took_s: float = 0.0) -> None:
        """A monitor that took `took_s` says that the service runs, maybe by another process than before."""
        if any(exit.heard > ticks_ago(took_s) + 1 for exit in self._exits.get(service, {}).values()):
            return  # the monitor may have checked before that exit
        self._exits.pop(service, None)
        is_current = service not in self._changed and service not in self._unconfirmed and self._watch.watches(service)
        if service in self._settling or is_current:
            return
        if service in self._changed and any(line[0].lives() for line in self._lines.get(service, ())):
            self._restless[service] += 1
        self._changed.discard(service)
        former = self._first.get(service, ())
        alive = tuple(process for process in former if process.lives())
        if found := tuple(dict.fromkeys((*alive, *topmost(self.groups.processes(service))))):
            if service not in self._unconfirmed and {process.key for process in found} == {process.key for process in alive}:
                found = former  # a first process may have been replaced from outside, so the others may be only helpers
            self._unconfirmed.discard(service)
            if found != former:
                self._know(service, found)
            self._look_at(service)

    def stopped(self, service: str, definition: ServiceDefinition, limit_s: float, then: Callable[[Remains], None]) -> None:
        """Kill what is left of a service whose agent says that it is stopped. Call `then` when that is gone, or after `limit_s`."""

        def on_cleared(remains: Remains) -> None:
            if not remains.surviving:
                self._forget(service)
            self.left.record(service, remains.left)
            then(remains)

        Clearing(
            self._loop.call_later, partial(self._survey, service), partial(self._describe, service),
            own_programs=definition.programs, worker_programs=self._died_before_stop.get(service, ()), limit_s=limit_s, then=on_cleared,
        ).poll()  # fmt: skip

    def probed_as_stopped(self, service: str, definition: ServiceDefinition) -> tuple[Process, ...]:
        """Return the processes that contradict a probe which found the service stopped. Nothing is killed: it may be unmanaged.

        If there are none, no stop will follow, so all that lives counts as left running. So does what was started by another definition."""
        living = self._survey(service)
        if living and self._definitions.get(service) in (0, definition.checksum):
            if own := service_pids(self._describe(service, living), definition.programs):
                return tuple(living[pid].process for pid in sorted(own))
        if living or service in self._first:
            self._forget(service)
            self.left.record(service, (entry.process for entry in living.values()))
        return ()

    def places(self) -> dict[str, ServicePlace]:
        """Where the services run of which this node knows processes or a group."""
        found = {name: ServicePlace(group=str(self.groups.of(name) or ""), first=tuple(each.pid for each in first))
                 for name, first in self._first.items()}  # fmt: skip
        return found | {name: ServicePlace(group=group) for name, group in self._units.items()}

    def runs_in(self, service: str, group: str) -> None:
        """Note the control group of a service that systemd runs. `group`: of its unit, as systemd names it; "": it runs no more."""
        self._units.pop(service, None)
        if group:
            with contextlib.suppress(NoGroups):
                self._units[service] = str(place_of(group))

    def has_unit(self, service: str) -> bool:
        return service in self._units

    def close(self) -> None:
        self.left.close()
        self._watch.close()
        self.groups.close()

    # ---- what is known --------------------------------------------------------------------------------------------------

    def _file(self, service: str) -> Path | None:
        return None if "/" in service or len(os.fsencode(service)) > 250 else self._directory / service

    def _taken(self, service: str) -> KeeperRecord:
        file = self._file(service)
        if file is not None:
            with contextlib.suppress(OSError, msgspec.MsgspecError):
                return _RECORD.decode(file.read_bytes())
        return KeeperRecord()

    def _know(self, service: str, first: tuple[Process, ...]) -> None:
        self._first[service] = first
        former = self._sessions.get(service, {})
        self._sessions[service] = sessions = {
            each.pid: stat.session if (stat := read_stat(each.pid)) is not None and stat.began == each.began else former.get(each.pid, 0)
            for each in first
        }
        record = KeeperRecord(first, sessions=sessions, definition=self._definitions.get(service, 0))
        file = self._file(service)
        if file is not None:
            with contextlib.suppress(OSError):
                run_reserve.write(file, msgspec.json.encode(record), 0o600, recycles=True)

    def _forget(self, service: str) -> None:
        for kept in (self._first, self._lines, self._restless, self._exits, self.mounts):
            kept.pop(service, None)
        for table in (self._sessions, self._definitions, self._roots, self._died_before_stop):
            table.pop(service, None)
        self._changed.discard(service)
        self._unconfirmed.discard(service)
        self._watch.forget(service)
        self.groups.remove(service)
        file = self._file(service)
        if file is not None:
            with contextlib.suppress(OSError):
                file.unlink(missing_ok=True)

    def _settled(self, service: str, known: tuple[Process, ...]) -> None:
        """Add the processes that were forked since the service's start, if it is still the same start."""
        self._settling.discard(service)
        if self._first.get(service) != known:
            return
        if all(each.lives() for each in known):
            self._know(service, tuple(dict.fromkeys((*known, *topmost(self.groups.processes(service))))))
        else:
            self._unconfirmed.add(service)
        self._look_at(service)

    def _survey(self, service: str, more: Collection[Process] = ()) -> Survey:
        return survey(self.groups, service, (*self._first.get(service, ()), *self._roots.get(service, ()), *self.left.of(service), *more))

    def _orphans(self, service: str) -> dict[Process, Process]:
        """Return the processes that were seen below a first process that has exited since, each with that first process."""
        exited = {process.key for process in self._first.get(service, ()) if not process.lives()}
        return {process: root for process, root in self._roots.get(service, {}).items() if root.key in exited}

    def _describe(self, service: str, living: Survey) -> list[ServiceProcess]:
        """Return the facts about a service's living processes, and about its first processes that have exited."""
        first, sessions = self._first.get(service, ()), self._sessions.get(service, {})
        mains, orphans, left = ({process.key for process in group} for group in (first, self._orphans(service), self.left.of(service)))
        supervisors = {process.key for exit in self._exits.get(service, {}).values() if exit.has_crashed for process in exit.supervisors}
        named = pids_in_pid_files(self._watch.has) if any(entry.process.key in mains for entry in living.values()) else frozenset()
        exited = [
            ServiceProcess(pid=each.pid, session=sessions.get(each.pid, 0), program=each.name, is_main=True, has_exited=True)
            for each in first
            if not each.lives() and each.key not in left
        ]
        return exited + [
            ServiceProcess(
                pid=pid, parent=entry.stat.parent, session=entry.stat.session, program=entry.process.name,
                is_main=entry.process.key in mains, is_member=entry.process.key in orphans, was_left=entry.process.key in left,
                has_pid_file=pid in named, has_crashed_child=entry.process.key in supervisors,
                serves_fuse=entry.stat.parent not in living and serves_fuse(pid),
            )
            for pid, entry in living.items()
        ]  # fmt: skip

    # ---- events ----------------------------------------------------------------------------------------------------------

    def _look_at(self, service: str) -> None:
        """Watch a service's processes, so that its end is heard from now on."""
        first = sorted(self._first.get(service, ()), key=lambda each: (each.began, each.pid))[:WATCHED_MAX]
        is_restless = self._restless[service] >= RESTLESS  # a script that starts one program after the other
        self._lines[service] = tuple((each,) if is_restless else line_below(each) for each in first)
        self._watch.watch(service, dict.fromkeys(each for line in self._lines[service] for each in line), self.groups.of(service))
        living = self._survey(service)
        self._roots[service] = {entry.process: root_of(pid, living) for pid, entry in living.items()}

    def _ended(self, service: str, process: Process | None, status: int | None) -> None:
        has_crashed = is_crash(status)
        was_stopped = status is not None and not has_crashed
        above = [line[: line.index(process)] for line in self._lines.get(service, ()) if process in line] if process else []
        self._changed.add(service)
        supervisors = tuple(process for line in above for process in line if process.lives())
        if process is not None:
            exit = ProcessExit(heard=ticks_ago(0), supervisors=supervisors, has_crashed=has_crashed)
            self._exits.setdefault(service, {})[process] = exit
        news = ServiceNews(about="service", name=service, is_supervised=bool(supervisors), has_crashed=has_crashed, was_stopped=was_stopped)
        self._tell(news)
