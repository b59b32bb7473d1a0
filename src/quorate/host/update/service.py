"""`quorate updater`: ask the cluster for this node's next update task, execute it, and report the result.

The updater is a separate systemd unit, because it stops and starts the cluster's unit, and because it holds the reboot
lock while `quorate reload` replaces all other processes. It uses the same socket as any command, so it works the same
on a cluster node and on a remote node. The decisions are made in `core/update/updater`.

Exit codes: 0 if it was asked to stop, 1 if its directory cannot be used, 78 for a configuration error.
"""

from __future__ import annotations

import fcntl
import os
import queue
import shutil
import signal
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import assert_never

import click
import msgspec

from quorate import _build
from quorate.base import atomic_file, directories
from quorate.core.update.updater import ClusterWord, Task, TaskResult, UpdateJob, Updater
from quorate.host import builds, clock, places
from quorate.host.keys import read_private
from quorate.host.log import Log
from quorate.host.manager_client import ask
from quorate.host.sockets.exchange import NotRunning
from quorate.model import python, settings
from quorate.model.files import remote_key
from quorate.model.files.authkey import AuthKeyError
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.untrusted import decode_json
from quorate.model.update import AT_REST, WORD, Survey, UpdateStep

from . import reboots
from .packages import TaskFailed, UpdatePrograms, manager_of, require_program
from .reboots import Inhibitor

# The tasks of `core/update/updater`, implemented for a real machine.


MIB = 1024 * 1024
ROOM = {"/": 256 * MIB, "/usr": 256 * MIB, "/var": 256 * MIB}  # Bytes that must be free after the download.
ROOM_FOR_A_KERNEL = {"/boot": 128 * MIB}
REBOOT_SECONDS = 600  # How long to wait for systemd to stop this program in a reboot.


class Tasks:
    """Executes the updater's tasks on this machine.

    `unit` is the systemd unit of the cluster software. `before_reboot` releases the lock that delays reboots.
    """

    def __init__(
        self, node: str, unit: str, log: Path, variables: dict[str, str], before_reboot: Callable[[], None]
    ) -> None:
        self._node, self._unit, self._log = node, unit, log
        self._variables = {**variables, "QUORATE_NODE": node}
        self._before_reboot = before_reboot

    def do(self, task: Task, job: UpdateJob) -> TaskResult:
        """Execute a task. This can take long, so call it in a thread."""
        try:
            return (
                self._done(task, job, UpdatePrograms(self._log, job.options.timeout_s, self._variables)) or TaskResult()
            )
        except TaskFailed as trouble:
            return TaskResult(problem=str(trouble))
        except OSError as error:
            return TaskResult(problem=f"{error.filename or 'the machine'}: {error.strerror}")

    def _done(self, task: Task, job: UpdateJob, programs: UpdatePrograms) -> TaskResult | None:
        options, packages = job.options, job.survey.packages if job.survey is not None else ()
        match task:
            case Task.SURVEY:
                return TaskResult(survey=self._survey(job, programs))
            case Task.FETCH:
                manager_of(programs, options.program).fetch(packages)
                require_room(has_kernel=bool(reboots.expected(packages)))
            case Task.CLEAR | Task.CHECK:
                ended = programs.run(python.command("update", "look", task.value, self._node))
                if ended.code:
                    raise TaskFailed(ended.complaint.removeprefix("quorate: "))
            case Task.LEAVE:
                programs.must("the node cannot leave the cluster", ["systemctl", "stop", self._unit])
            case Task.INSTALL:
                manager = manager_of(programs, options.program)
                notes = manager.install(packages)
                why = reboots.needed(programs) or ("the package manager asks for it" if manager.wants_reboot() else "")
                return TaskResult(notes=notes, reboot=why, kernel=reboots.newer_kernel())
            case Task.REBOOT:
                self._before_reboot()
                programs.must("the machine does not reboot", ["systemctl", "reboot"])
                time.sleep(REBOOT_SECONDS)
                raise TaskFailed(
                    f"the machine has not rebooted within {REBOOT_SECONDS} s; `systemctl list-jobs` says what it waits for"
                )
            case Task.CONFIRM:
                if job.kernel not in ("", reboots.running_kernel()):
                    raise TaskFailed(
                        f"it has booted the kernel {reboots.running_kernel()}, not {job.kernel}; look at its boot loader"
                    )
            case Task.JOIN:
                programs.must("the node cannot join the cluster", ["systemctl", "start", self._unit])
            case Task.VERIFY:
                programs.must("the check has failed", options.check)
            case _:
                assert_never(task)
        return None

    def _survey(self, job: UpdateJob, programs: UpdatePrograms) -> Survey:
        options = job.options
        if programs.run(["systemctl", "is-active", self._unit]).code:
            raise TaskFailed(f"{self._unit} was not started by systemd, so the updater cannot stop and start it")
        if options.reboot != "never" and programs.run(["systemctl", "is-enabled", self._unit]).code:
            raise TaskFailed(
                f"the node would not come back from a reboot: type `systemctl enable {self._unit}` there, or give --reboot never"
            )
        if options.check:
            require_program(options.check)
        manager = manager_of(programs, options.program)
        survey = manager.survey()
        require_room(has_kernel=bool(reboots.expected(survey.packages)))
        why = reboots.expected(survey.packages) or reboots.needed(programs)
        return msgspec.structs.replace(
            survey, reboot=why or ("the package manager asks for it" if manager.wants_reboot() else "")
        )


def require_room(*, has_kernel: bool) -> None:
    """Check that the file systems have enough free space for an update. Raises TaskFailed."""
    for place, needed in {**ROOM, **(ROOM_FOR_A_KERNEL if has_kernel else {})}.items():
        if Path(place).is_dir() and (free := shutil.disk_usage(place).free) < needed:
            raise TaskFailed(
                f"{place} has only {free // MIB} MiB free, and an update needs {needed // MIB}; free some space"
            )


REMOTE_KEY, REMOTE_RUN, REMOTE_STATE = "/etc/quorate/remotekey", "/run/quorate", "/var/lib/quorate"
LOOK_SECONDS, IDLE_LOOK_SECONDS = 0.5, 3.0
ANSWER_SECONDS = 20.0
ALONE_NS = 60 * SECOND  # How long a reboot waits for a cluster that cannot grant it a turn.


class Home(msgspec.Struct, frozen=True, kw_only=True):
    """The name, systemd unit and directories of the node on which this updater runs."""

    node: str
    unit: str
    run: Path
    state: Path
    source: Path  # The configuration or key file that this information comes from.
    log_file: str = ""


class UpdaterService:
    """The main loop of the updater. It polls the cluster, runs one task at a time in a thread, and saves its progress
    on disk.
    """

    def __init__(self, home: Home, log: Log) -> None:
        self._home, self._log = home, log
        self._file = home.state / "job.json"
        self._kept = self._read()
        self._updater = Updater(home.node, clock.boot_id(), self._kept)
        self._inhibitor = Inhibitor(lambda why: log.write("warning", "updater-no-lock", {"cause": why}))
        variables = {
            "QUORATE_RUN": str(home.run),
            **({"QUORATE_CONFIG": str(home.source)} if home.unit == "quorate" else {}),
        }
        self._tasks = Tasks(home.node, home.unit, home.state / "output.log", variables, self._inhibitor.release)
        self._news: queue.SimpleQueue[TaskResult | None] = queue.SimpleQueue()
        self._task: Task | None = None  # The task in flight.
        self._is_ending = False
        self._has_told = True  # An earlier run may have set the node attribute.
        self._stood_at = clock.now()
        self._files = self._marks()

    def serve(self) -> bool:
        """Serve until asked to stop. An installation is never interrupted.

        Return True if the updater must restart because its program or its settings have changed.
        """
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._asked_to_end)
        self._inhibitor.begin()
        while not self._is_ending or self._task is Task.INSTALL:
            status = self._ask(protocol.StatusQuery(serial=1, cib=False))
            told = status if isinstance(status, protocol.StatusReply) else None
            seen = (
                None
                if told is None or told.updates is None
                else ClusterWord(updates=told.updates, stands=told.update_stands)
            )
            self._let_reboot(seen, told)
            if self._task is None and not self._is_ending:
                self._begin(self._updater.due(seen))
            if seen is not None:
                self._tell(seen)
            if self._task is None and not self._inhibitor.is_waiting and self._marks() != self._files:
                return True
            self._wait(seen)
        return False

    def _asked_to_end(self, number: int, frame: object) -> None:
        self._is_ending = True
        self._news.put(None)

    def _wait(self, seen: ClusterWord | None) -> None:
        """Wait for one poll interval, or until the running task finishes, and process its result."""
        run = seen.updates.run if seen is not None else None
        rests = run is None or run.step in AT_REST or (run.step is UpdateStep.WAITING and not run.has_begun)
        is_idle = rests and not self._inhibitor.is_waiting
        try:
            result = self._news.get(timeout=IDLE_LOOK_SECONDS if is_idle else LOOK_SECONDS)
        except queue.Empty:
            return
        if result is not None and self._task is not None and (not self._is_ending or self._task is Task.INSTALL):
            if result.problem:
                self._log.write("error", "updater-failed", {"task": self._task.value, "problem": result.problem})
            self._updater.done(self._task, result)
            self._task = None
            self._keep()

    def _begin(self, task: Task | None) -> None:
        """Save the job and start the task, if there is one. If the job cannot be saved, only rejoining the cluster is
        allowed to start.
        """
        problem = self._keep()
        if task is None:
            return
        self._task = task
        if problem and task is not Task.JOIN:
            self._news.put(TaskResult(problem=problem))
            return
        self._log.write("notice", "updater-task", {"task": task.value})
        threading.Thread(target=self._work, args=(task, self._updater.job), daemon=True).start()

    def _work(self, task: Task, job: UpdateJob) -> None:
        try:
            self._news.put(self._tasks.do(task, job))
        # A bug in quorate. The node must still rejoin, and the update run must learn of the failure.
        except Exception as error:
            self._news.put(TaskResult(problem=f"an error in quorate: {error!r}"))

    def _read(self) -> UpdateJob:
        try:
            return decode_json(self._file.read_bytes(), UpdateJob)
        except FileNotFoundError:
            return UpdateJob()
        except (OSError, msgspec.MsgspecError) as error:
            self._log.write("warning", "updater-forgets", {"file": str(self._file), "error": str(error)})
            return UpdateJob()

    def _keep(self) -> str:
        """Save the job if it has changed. Return the error message, or "" on success."""
        job = self._updater.job
        if job != self._kept and job.key:
            try:
                atomic_file.write(self._file, msgspec.json.encode(job), 0o600)
            except OSError as error:
                return f"{self._file} cannot be written: {error.strerror}; free some space"
            self._kept = job
        return ""

    def _marks(self) -> tuple[int, ...]:
        """Return the change times of this program and of its configuration.

        A file that is briefly missing while a package replaces it counts as unchanged.
        """
        try:
            installed = Path(_build.installed_directory(), "__init__.py")
            return tuple(path.stat().st_ctime_ns for path in (installed, self._home.source))
        except OSError:
            return getattr(self, "_files", ())

    def _let_reboot(self, seen: ClusterWord | None, status: protocol.StatusReply | None) -> None:
        """Release a delayed reboot if it is this node's turn, if the node is not in the cluster, or if the cluster
        cannot grant a turn for too long.
        """
        now, is_waiting = clock.now(), self._inhibitor.is_waiting
        if not is_waiting or self._task is Task.INSTALL or (seen is not None and seen.stands):
            self._stood_at = now
        if is_waiting and not self._updater.wants_reboot:
            self._log.write("notice", "reboot-waits", {})
        is_outside = (
            status is None and not self._home.run.joinpath("manager.sock").exists() and self._task is not Task.INSTALL
        )
        if is_waiting and (self._updater.may_reboot(seen) or is_outside or now > self._stood_at + ALONE_NS):
            self._log.write("notice", "reboot-goes-on", {})
            self._inhibitor.release()
        self._updater.wants_reboot = self._inhibitor.is_waiting

    def _tell(self, seen: ClusterWord) -> None:
        """Set the updater's node attribute whenever the cluster lacks the current value. A node loses its attributes
        when it leaves.
        """
        word, node = self._updater.word(seen), self._home.node
        if word is None and not self._has_told:
            return
        text = None if word is None else word.text
        known = self._ask(protocol.AttributeQuery(serial=1, name=WORD, node=node))
        if known is None:
            return
        if next((each.value for each in getattr(known, "values", ())), None) == text:
            self._has_told = word is not None
            return
        self._has_told = True
        request = f"updater-{os.urandom(8).hex()}"
        self._ask(protocol.AttributeSet(serial=1, request=request, name=WORD, value=text, node=node, private=True))

    def _ask(self, request: protocol.Request) -> protocol.Answer | None:
        """Send a request to the manager. Return None while the cluster is not running here, as in the middle of every
        update.
        """
        try:
            return ask(self._home.run / "manager.sock", request, ANSWER_SECONDS)
        except (NotRunning, OSError, msgspec.MsgspecError):
            return None


def _home(config: str | None, key: str) -> Home:
    """Find this machine's name, unit and directories, as a cluster node or as a remote node. Raises PlaceError, SettingsError,
    AuthKeyError."""
    source = places.config_path(config)
    if not source.exists() and Path(key).exists():
        node = remote_key.parse(read_private(Path(key), say("keys.make-this-remote")), key).node
        run = Path(os.environ.get("QUORATE_RUN") or REMOTE_RUN)
        return Home(node=node, unit="quorate-remote", run=run, state=Path(REMOTE_STATE, "update"), source=Path(key))
    chosen = places.load_settings(source)
    where = places.places(chosen)
    return Home(
        node=chosen.node,
        unit="quorate",
        run=where.run,
        state=where.state / "update",
        source=source,
        log_file=chosen.log_file,
    )


def run_updater(config: str | None, key: str) -> int:
    """Run this node's updater and return its exit code. After an upgrade, it replaces itself with the installed version."""
    os.umask(places.UMASK)
    try:
        home = _home(config, key)
    except (places.PlaceError, settings.SettingsError, AuthKeyError) as error:
        click.echo(f"error: {error}", err=True)
        return 78
    try:
        directories.make(home.state.parent, 0o750)
        directories.own(home.state, 0o700)
        lock = os.open(home.state, os.O_RDONLY | os.O_CLOEXEC)
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        why = (
            "another updater runs on this machine"
            if isinstance(error, BlockingIOError)
            else f"{error.strerror}; run as root"
        )
        click.echo(f"error: {home.state}: {why}", err=True)
        return 1
    log = Log(home.node, "updater", home.log_file)
    if warning := builds.pin():
        log.write("warning", "settings", {"advice": warning})
    if UpdaterService(home, log).serve():
        os.execv(sys.executable, python.installed_command(*sys.argv[1:]))
    return 0
