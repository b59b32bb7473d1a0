"""The process that keeps all fronts of a node: it answers their agents, looks at the kernel once a second, and ends with the last front.

Which fronts there are stands in files beside its socket; what state they are in, the kernel knows. So a keeper that is started after
another has died goes on at once. Only root can use the socket.

Bounds: 64 agents at a time, 256 KiB for a request, 15 s for it to arrive.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import queue
import socket
import syslog
import threading
import time
from collections.abc import Callable, Mapping
from pathlib import Path

import click
import msgspec

from quorate.base import directories
from quorate.core.volume_export import interface
from quorate.core.volume_export.interface import notice_in, owner_in, successor_in
from quorate.host import builds, clock, places, run_reserve
from quorate.host.realtime import set_oom_score
from quorate.host.services.groups import leave
from quorate.host.services.survey import MACHINE_WIDE
from quorate.host.sockets import listen
from quorate.host.sockets.admission import is_allowed
from quorate.model.access.table import CONNECTIONS, VOLUME_EXPORT
from quorate.model.files import is_name
from quorate.model.ids import SECOND
from quorate.model.reports import ExitCode
from quorate.model.settings import (
    NetworkLink,
    SettingsError,
    parser,  # noqa: F401 - the guardian outlives upgrades, so its forks must load nothing from the installed files
)

from .front import Callers, KeptFront, Sight
from .operations import Kernel, Operations
from .requests import (
    CLIENT_PORT,
    INNER_PORT,
    LINE_BYTES_MAX,
    NODES_MAX,
    UNKNOWN,
    Access,
    Reply,
    Request,
    Volume,
    decode,
    encode,
)
from .system import StepFailed, System

AGENTS_MAX = VOLUME_EXPORT.limits[CONNECTIONS].root
REQUEST_SECONDS = 15
IDLE_NS = 3 * SECOND  # after the last front
FIRST_NS = 60 * SECOND  # until an agent has come: the one that has started the keeper may be slow
LOOK_NS = SECOND
KernelOf = Callable[[Volume, str], Kernel]
Completed = Callable[[Volume, str], Volume]


class Keeper:
    """Keeps the fronts of a node. `directory`: for the socket and the fronts' files, private. `completed`: adds to a volume what the agent
    leaves to the cluster's settings."""

    def __init__(self, directory: Path, kernel_of: KernelOf, sight: Sight, completed: Completed) -> None:
        self._directory, self._kernel_of, self._sight, self._completed = directory, kernel_of, sight, completed
        self._fronts: dict[str, KeptFront] = {}
        self._inbox: queue.Queue[Callable[[], None]] = queue.Queue()
        self._agents = threading.Semaphore(AGENTS_MAX)
        self._ends_at = 0  # without a front
        self._waiting = 0  # agents that have no answer yet
        self._is_looking = False

    def open(self) -> socket.socket:
        """Open the listener, and take over the fronts that a former keeper has left."""
        listener = listen(self._directory / "socket", 0o600, backlog=16)
        listener.setblocking(True)
        for file in sorted(self._directory.glob("*.front")):
            try:
                request = decode(file.read_bytes())
                self._front_of(request)
            except (OSError, msgspec.MsgspecError, StepFailed):
                continue  # its agent says it again, with what is wrong
        return listener

    def run(self, listener: socket.socket) -> None:
        threading.Thread(target=self._accept, args=(listener,), daemon=True, name="accept").start()
        next_look = clock.now()
        self._ends_at = max(self._ends_at, next_look + FIRST_NS)
        while self._fronts or self._waiting or clock.now() < self._ends_at:
            now = clock.now()
            if now >= next_look:
                next_look = now + LOOK_NS
                self._look()
            timers = [at for front in self._fronts.values() if (at := front.next_timer) is not None]
            wait = max(0, min([next_look, *timers]) - now) / SECOND
            try:
                self._inbox.get(timeout=wait)()
            except queue.Empty:
                pass
            now = clock.now()
            for front in list(self._fronts.values()):
                if (at := front.next_timer) is not None and at <= now:
                    front.tick(now)
            self._forget_gone()
        (self._directory / "socket").unlink(missing_ok=True)
        listener.close()

    def _accept(self, listener: socket.socket) -> None:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return  # it is closed: this process ends
            if is_allowed(VOLUME_EXPORT, connection, Request.__name__) and self._agents.acquire(
                timeout=REQUEST_SECONDS
            ):
                threading.Thread(target=self._serve, args=(connection,), daemon=True, name="agent").start()
            else:
                connection.close()

    def _serve(self, connection: socket.socket) -> None:
        """Answer one agent. If the agent is killed meanwhile, its action goes on."""
        try:
            with connection:
                connection.settimeout(REQUEST_SECONDS)
                answers: queue.Queue[Reply] = queue.Queue()
                with connection.makefile("rb") as file:
                    line = file.readline(LINE_BYTES_MAX)
                self._inbox.put(lambda: self._answer(line, answers.put))
                try:
                    connection.sendall(encode(answers.get()))
                finally:
                    self._inbox.put(self._answered)
        except OSError:
            pass  # nobody waits for the answer any more
        finally:
            self._agents.release()

    def _answer(self, line: bytes, reply: Callable[[Reply], None]) -> None:
        self._waiting += 1
        try:
            request = decode(line)
            if request.is_known and request.volume.name not in self._fronts:
                reply(Reply(code=UNKNOWN))
                return
            if request.access is not None:
                reply = _admitting(reply)
            front = self._front_of(request)
        except msgspec.MsgspecError as error:
            reply(Reply(code=ExitCode.INVALID_PARAM, reason=f"the keeper does not understand its agent: {error}"))
            return
        except StepFailed as failure:
            reply(Reply(code=ExitCode.ERROR, reason=str(failure)))
            return
        notice = notice_in(request.environment) if request.action == "notify" else None
        owner = owner_in(request.environment, request.node)
        successor = successor_in(request.environment)
        front.ask(
            interface.Asked(number=0, action=request.action, owner=owner, successor=successor, notice=notice), reply
        )

    def _answered(self) -> None:
        self._waiting -= 1
        self._ends_at = clock.now() + IDLE_NS

    def _front_of(self, request: Request) -> KeptFront:
        """The front that a request names, made if it is new. It keeps the parameters of its start, but for who may log in. Raises
        StepFailed."""
        name = request.volume.name
        if name in self._fronts:
            if request.access is not None and request.access != self._fronts[name].access:
                self._fronts[name].admit(request.access)
                self._keep(request)
        else:
            volume = self._completed(request.volume, request.node)
            if (astray := next((each for each in volume.file_names if not is_name(each)), None)) is not None:
                raise StepFailed(f"{astray!r} is no name that the kernel could give to a volume, a node or a target")
            callers, kernel = Callers(self._sight, volume, request.node), self._kernel_of(volume, request.node)
            access = request.access or Access()
            self._fronts[name] = KeptFront(volume, request.node, kernel, callers, self._inbox.put, access)
            self._keep(request)
        return self._fronts[name]

    def _keep(self, request: Request) -> None:
        """Write a front's file, for a keeper that comes after this one."""
        kept = msgspec.structs.replace(request, action="monitor", environment={})
        run_reserve.write(self._directory / f"{request.volume.name}.front", encode(kept), 0o600, recycles=True)

    def _forget_gone(self) -> None:
        for name in [name for name, front in self._fronts.items() if front.is_gone]:
            del self._fronts[name]
            (self._directory / f"{name}.front").unlink(missing_ok=True)

    def _look(self) -> None:
        """Look at the kernel. In a thread, because a command may hang. Each front hears something every second all the same."""
        now = clock.now()
        for front in self._fronts.values():
            front.tick(now)
        if self._fronts and not self._is_looking:
            self._is_looking = True
            begun = {name: (front.changes, front.flows) for name, front in self._fronts.items()}
            threading.Thread(target=self._see, args=(begun, dict(self._fronts)), daemon=True, name="look").start()

    def _see(self, begun: Mapping[str, tuple[int, bool]], fronts: Mapping[str, KeptFront]) -> None:
        try:
            paths = self._sight.paths()
        except StepFailed:
            paths = None
        for name, front in fronts.items():
            changes, did_flow = begun[name]
            flows = None if paths is None else paths.get(front.volume.device, True)
            try:
                client_lost, borrower_silent = front.callers.look(clock.now(), flows=did_flow and flows is True)
            except OSError:
                client_lost, borrower_silent = True, False  # not known: nothing old is sent on
            self._inbox.put(
                lambda each=(front, changes, flows, client_lost, borrower_silent): each[0].looked(*each[1:])  # type: ignore[misc]
            )
        self._inbox.put(self._looked)

    def _looked(self) -> None:
        self._is_looking = False


def _admitting(reply: Callable[[Reply], None]) -> Callable[[Reply], None]:
    return lambda answer: reply(msgspec.structs.replace(answer, admits=True))


# `quorate fronts`: start the keeper of this node's fronts. The agent ocf:quorate:VolumeFront does it.
# A guardian starts the keeper again when it dies, so that nothing waits longer in a front than it may. It knows nothing itself.


RUN_DEFAULT = "/run/quorate"
AGAIN_SECONDS = 1
_OOM_SCORE = -900


def start_keeper(foreground: bool) -> int:
    """Start the keeper unless one is running, and return the exit code. Without `foreground`, return once it accepts requests."""
    directory = Path(os.environ.get("QUORATE_RUN") or RUN_DEFAULT) / "fronts"
    try:
        directories.own(directory, 0o700)
        lock = os.open(directory / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise click.ClickException(f"{directory}: {error.strerror}; run this as root") from None
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return 0  # one is there, or about to answer
    if foreground:
        _keep(directory)
        return 0
    reader, writer = os.pipe()
    if os.fork() == 0:
        os.close(reader)
        _guard(directory, writer)
    os.close(writer)
    if os.read(reader, 1) != b"1":
        raise click.ClickException("the keeper of the fronts has ended at once; the system's log says why")
    return 0


def _keep(directory: Path, writer: int | None = None) -> None:
    system = System()
    keeper = Keeper(directory, lambda volume, node: Operations(system, volume, node), Sight(system), completed)
    listener = keeper.open()
    if writer is not None:
        os.write(writer, b"1")
        os.close(writer)
    keeper.run(listener)


def _guard(directory: Path, writer: int) -> None:
    """Be the guardian, in the forked process; never returns."""
    try:
        os.setsid()
        leave()  # it keeps the fronts of all volumes, and was started for the first
        with contextlib.suppress(OSError):  # where there are no control groups, a stop spares it by this name
            Path("/proc/self/comm").write_text(MACHINE_WIDE)
        null = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):
            os.dup2(null, descriptor)
        os.chdir("/")
        syslog.openlog("quorate-fronts", syslog.LOG_PID, syslog.LOG_DAEMON)
        if warning := builds.pin():
            syslog.syslog(syslog.LOG_WARNING, warning)
        set_oom_score(_OOM_SCORE)
        told: int | None = writer
        while True:
            child = os.fork()
            if child == 0:
                _work(directory, told)
            if told is not None:
                os.close(told)
                told = None
            _, status = os.waitpid(child, 0)
            if status == 0:
                break
            syslog.syslog(
                syslog.LOG_ERR, f"the keeper ended ({os.waitstatus_to_exitcode(status)}); it is started again"
            )
            time.sleep(AGAIN_SECONDS)
    finally:
        os._exit(0)


def _work(directory: Path, writer: int | None) -> None:
    code = 1
    try:
        _keep(directory, writer)
        code = 0
    except Exception as error:
        syslog.syslog(syslog.LOG_ERR, f"an error of the program itself: {type(error).__name__}: {error}")
    finally:
        os._exit(code)


def completed(volume: Volume, node: str) -> Volume:
    """The volume with the addresses that the agent was not given: between the controllers the first heartbeat network, for clients all.
    Raises StepFailed."""
    inner = dict(volume.inner) or _heartbeat_addresses()
    if node not in inner:
        raise StepFailed(f"inner= has no address of {node}; it names {', '.join(sorted(inner))}")
    if len(inner) > NODES_MAX:
        raise StepFailed(f"{len(inner)} nodes would export the volume, and {NODES_MAX} can: name them with inner=")
    portals = dict(volume.portals)
    if node not in portals:
        if portals:
            raise StepFailed(f"portals= has no address of {node}; it names {', '.join(sorted(portals))}")
        portals[node] = (f"0.0.0.0:{CLIENT_PORT}",)
    return msgspec.structs.replace(volume, inner=inner, portals=portals)


def _heartbeat_addresses() -> dict[str, str]:
    try:
        settings = places.load_settings(places.config_path(None))
    except (SettingsError, places.PlaceError) as error:
        raise StepFailed(
            f"the addresses between the controllers are not known: give them with inner= ({error})"
        ) from None
    link = next((each for each in settings.links if isinstance(each, NetworkLink)), None)
    if link is None:
        raise StepFailed("the cluster has no heartbeat network: give the addresses between the controllers with inner=")
    return {
        name: f"[{address}]:{INNER_PORT}" if ":" in address else f"{address}:{INNER_PORT}"
        for name, address in link.addresses.items()
    }
