"""`quorate updater`: ask the cluster for this node's next task in a rolling update, execute it, and report the result.

The updater is a separate systemd unit, because it stops and starts the cluster's unit, and because it holds the reboot
lock (a logind inhibitor) while `quorate reload` replaces all other processes. It uses the same socket as any command,
so it works the same on a cluster node and on a remote node. The decisions are made in `core/update/updater`.

A *run* is one rolling update of the cluster. At each step of the run, the updater gets a *task* from the manager, such
as listing the available updates (a *survey*), installing them or rebooting. It saves its progress on disk as an
`UpdateJob`, so that it can continue after a reboot.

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
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import assert_never

import click
import msgspec

from quorate import _build
from quorate.base import atomic_file, directories
from quorate.base.optional_files import is_present
from quorate.base.package_managers.detection import detect_package_manager
from quorate.base.package_managers.interface import PackageManager
from quorate.base.package_managers.runner import TaskFailed, UpdateProgramRunner, require_program
from quorate.core.update.updater import ClusterUpdateState, TaskResult, UpdateJob, Updater, UpdaterTask
from quorate.host import clock, places
from quorate.host.keys import read_private_file
from quorate.host.log import Log
from quorate.host.process import builds
from quorate.host.sockets.exchange import NotRunning
from quorate.host.sockets.manager_client import ask
from quorate.model import python, settings
from quorate.model.encoding.untrusted import decode_json
from quorate.model.files import remote_key
from quorate.model.files.authkey import AuthKeyError
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.update import PAUSED_STEPS, RESULT_ATTRIBUTE, Package, PackageSurvey, UpdateStep
from quorate.model.words import in_words

from . import reboots
from .reboots import RebootInhibitor

# The tasks of `core/update/updater`, implemented for a real machine.


MIB = 1024 * 1024
REQUIRED_FREE_BYTES = {
    "/": 256 * MIB,
    "/usr": 256 * MIB,
    "/var": 256 * MIB,
}  # Bytes that must be free after the download.
REQUIRED_FREE_BYTES_FOR_KERNEL = {"/boot": 128 * MIB}
REBOOT_TIMEOUT_SECONDS = 600  # How long to wait for systemd to stop this program in a reboot.


class TaskExecutor:
    """Executes the updater's tasks on this machine.

    `unit` is the systemd unit of the cluster software. `before_reboot` releases the lock that delays reboots.
    """

    def __init__(
        self, node: str, unit: str, log: Path, variables: dict[str, str], before_reboot: Callable[[], None]
    ) -> None:
        self._node, self._unit, self._log = node, unit, log
        self._variables = {**variables, "QUORATE_NODE": node}
        self._before_reboot = before_reboot

    def run_task(self, task: UpdaterTask, job: UpdateJob) -> TaskResult:
        """Execute a task. This can take long, so call it in a thread."""
        try:
            return (
                self._execute(task, job, UpdateProgramRunner(self._log, job.options.timeout_s, self._variables))
                or TaskResult()
            )
        except TaskFailed as failure:
            return TaskResult(problem=str(failure))
        except OSError as error:
            return TaskResult(problem=f"{error.filename or 'the machine'}: {error.strerror}")

    def _execute(self, task: UpdaterTask, job: UpdateJob, programs: UpdateProgramRunner) -> TaskResult | None:
        options, packages = job.options, job.survey.packages if job.survey is not None else ()
        match task:
            case UpdaterTask.SURVEY:
                return TaskResult(survey=self._list_updates(job, programs))
            case UpdaterTask.FETCH:
                detect_package_manager(programs, options.install_command).fetch(packages)
                require_free_space(has_kernel=bool(reboots.expected_reboot_reason(packages)))
            # CLEAR checks that the cluster can do without this node, and CHECK that this node could start the services.
            case UpdaterTask.CLEAR | UpdaterTask.CHECK:
                if task is UpdaterTask.CLEAR and packages:
                    _require_downloaded(detect_package_manager(programs, options.install_command), packages)
                result = programs.run(python.command_argv("update", "look", task.value, self._node))
                if result.code:
                    raise TaskFailed(result.error_summary.removeprefix("quorate: "))
            case UpdaterTask.LEAVE:
                programs.run_checked("the node cannot leave the cluster", ["systemctl", "stop", self._unit])
            case UpdaterTask.INSTALL:
                package_manager = detect_package_manager(programs, options.install_command)
                notes = package_manager.install(packages)
                reboot_reason = reboots.pending_reboot_reason(programs) or (
                    "the package manager asks for it" if package_manager.wants_reboot() else ""
                )
                return TaskResult(notes=notes, reboot_reason=reboot_reason, expected_kernel=reboots.newer_kernel())
            case UpdaterTask.REBOOT:
                self._before_reboot()
                programs.run_checked("the machine does not reboot", ["systemctl", "reboot"])
                time.sleep(REBOOT_TIMEOUT_SECONDS)
                raise TaskFailed(
                    f"the machine has not rebooted within {REBOOT_TIMEOUT_SECONDS} s; `systemctl list-jobs` says what it waits for"
                )
            case UpdaterTask.CONFIRM:  # Check that the node has booted the expected kernel.
                if job.expected_kernel not in ("", reboots.running_kernel()):
                    raise TaskFailed(
                        f"it has booted the kernel {reboots.running_kernel()}, not {job.expected_kernel}; check its boot loader"
                    )
            case UpdaterTask.JOIN:
                programs.run_checked("the node cannot join the cluster", ["systemctl", "start", self._unit])
            case UpdaterTask.VERIFY:  # Run the user's check command.
                programs.run_checked("the check has failed", options.check_command)
            case _:
                assert_never(task)
        return None

    def _list_updates(self, job: UpdateJob, programs: UpdateProgramRunner) -> PackageSurvey:
        options = job.options
        if programs.run(["systemctl", "is-active", self._unit]).code:
            raise TaskFailed(f"{self._unit} was not started by systemd, so the updater cannot stop and start it")
        if options.reboot != "never" and programs.run(["systemctl", "is-enabled", self._unit]).code:
            raise TaskFailed(
                f"the node would not come back from a reboot: type `systemctl enable {self._unit}` there, or give --reboot never"
            )
        if options.check_command:
            require_program(options.check_command)
        package_manager = detect_package_manager(programs, options.install_command)
        survey = package_manager.list_updates()
        require_free_space(has_kernel=bool(reboots.expected_reboot_reason(survey.packages)))
        reboot_reason = reboots.expected_reboot_reason(survey.packages) or reboots.pending_reboot_reason(programs)
        return msgspec.structs.replace(
            survey,
            reboot_reason=reboot_reason
            or ("the package manager asks for it" if package_manager.wants_reboot() else ""),
        )


def _require_downloaded(package_manager: PackageManager, packages: Sequence[Package]) -> None:
    """Repeat the download before the node is drained, because the cache or the source may have changed while the run
    was waiting. Raises TaskFailed.
    """
    try:
        package_manager.fetch(packages)
    except TaskFailed as failure:
        raise TaskFailed(in_words(say("update.plan-outdated", problem=str(failure)))) from None


def require_free_space(*, has_kernel: bool) -> None:
    """Check that the file systems have enough free space for an update. Raises TaskFailed."""
    for directory, needed_bytes in {
        **REQUIRED_FREE_BYTES,
        **(REQUIRED_FREE_BYTES_FOR_KERNEL if has_kernel else {}),
    }.items():
        if Path(directory).is_dir() and (free_bytes := shutil.disk_usage(directory).free) < needed_bytes:
            raise TaskFailed(
                f"{directory} has only {free_bytes // MIB} MiB free, and an update needs {needed_bytes // MIB}; free some space"
            )


# The defaults of a remote node: its key file, its run directory and its state directory.
REMOTE_KEY_FILE, REMOTE_RUN_DIR, REMOTE_STATE_DIR = "/etc/quorate/remotekey", "/run/quorate", "/var/lib/quorate"
POLL_SECONDS, IDLE_POLL_SECONDS = 0.5, 3.0
MANAGER_TIMEOUT_SECONDS = 20.0
NO_CLUSTER_WAIT_NS = 60 * SECOND  # How long a reboot waits for a cluster that cannot grant it a turn.


class LocalNode(msgspec.Struct, frozen=True, kw_only=True):
    """The name, systemd unit and directories of the node on which this updater runs."""

    node: str
    unit: str
    run_dir: Path
    state_dir: Path
    source_file: Path  # The configuration or key file that this information comes from.
    log_file: str = ""


class UpdaterService:
    """The main loop of the updater. It polls the cluster, runs one task at a time in a thread, and saves its progress
    on disk.
    """

    def __init__(self, local_node: LocalNode, log: Log) -> None:
        self._local_node, self._log = local_node, log
        self._job_file = local_node.state_dir / "job.json"
        self._saved_job = self._load_job()
        self._updater = Updater(local_node.node, clock.boot_id(), self._saved_job)
        self._inhibitor = RebootInhibitor(lambda reason: log.write("warning", "updater-no-lock", {"cause": reason}))
        variables = {
            "QUORATE_RUN": str(local_node.run_dir),
            **({"QUORATE_CONFIG": str(local_node.source_file)} if local_node.unit == "quorate" else {}),
        }
        self._executor = TaskExecutor(
            local_node.node, local_node.unit, local_node.state_dir / "output.log", variables, self._inhibitor.release
        )
        self._results: queue.SimpleQueue[TaskResult | None] = queue.SimpleQueue()
        self._task: UpdaterTask | None = None  # The task in flight.
        self._is_stopping = False
        self._may_have_attribute = True  # An earlier process may have set the node attribute with its result.
        self._cluster_ready_at = clock.now()  # When the timeout `NO_CLUSTER_WAIT_NS` was last restarted.
        # The change times of this program and of its configuration at startup, before the build is copied.
        self._files = self._file_ctimes()

    def serve(self) -> bool:
        """Serve until asked to stop. An installation is never interrupted.

        Return True if the updater must restart because its program or its settings have changed.
        """
        for signal_number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(signal_number, self._on_stop_signal)
        self._inhibitor.start()
        while not self._is_stopping or self._task is UpdaterTask.INSTALL:
            status = self._ask_manager(protocol.StatusQuery(serial=1, cib=False))
            reply = status if isinstance(status, protocol.StatusReply) else None
            cluster = (
                None
                if reply is None or reply.updates is None
                # Authoritative means that the state is committed, and that this partition has quorum.
                else ClusterUpdateState(updates=reply.updates, is_authoritative=reply.is_update_committed)
            )
            self._update_reboot_lock(cluster, reply)
            if self._task is None and not self._is_stopping:
                self._start_task(self._updater.next_task(cluster))
            if cluster is not None:
                self._publish_report(cluster)
            is_idle = self._task is None and not self._inhibitor.is_delaying_reboot
            if is_idle and self._file_ctimes() != self._files and not builds.is_being_installed():
                return True
            self._wait(cluster)
        return False

    def _on_stop_signal(self, number: int, frame: object) -> None:
        self._is_stopping = True
        self._results.put(None)

    def _wait(self, cluster: ClusterUpdateState | None) -> None:
        """Wait for one poll interval, or until the running task finishes, and process its result."""
        update_run = cluster.updates.run if cluster is not None else None
        is_run_inactive = (
            update_run is None
            or update_run.step in PAUSED_STEPS
            or (update_run.step is UpdateStep.WAITING and not update_run.has_started_node)
        )
        is_idle = is_run_inactive and not self._inhibitor.is_delaying_reboot
        try:
            result = self._results.get(timeout=IDLE_POLL_SECONDS if is_idle else POLL_SECONDS)
        except queue.Empty:
            return
        if (
            result is not None
            and self._task is not None
            and (not self._is_stopping or self._task is UpdaterTask.INSTALL)
        ):
            if result.problem:
                self._log.write("error", "updater-failed", {"task": self._task.value, "problem": result.problem})
            self._updater.on_task_done(self._task, result)
            self._task = None
            self._save_job()

    def _start_task(self, task: UpdaterTask | None) -> None:
        """Save the job and start the task, if there is one. If the job cannot be saved, only rejoining the cluster is
        allowed to start.
        """
        problem = self._save_job()
        if task is None:
            return
        self._task = task
        if problem and task is not UpdaterTask.JOIN:
            self._results.put(TaskResult(problem=problem))
            return
        self._log.write("notice", "updater-task", {"task": task.value})
        threading.Thread(target=self._run_task, args=(task, self._updater.job), daemon=True).start()

    def _run_task(self, task: UpdaterTask, job: UpdateJob) -> None:
        try:
            self._results.put(self._executor.run_task(task, job))
        # A bug in quorate. The node must still rejoin, and the update run must learn of the failure.
        except Exception as error:
            self._results.put(TaskResult(problem=f"an error in quorate: {error!r}"))

    def _load_job(self) -> UpdateJob:
        try:
            return decode_json(self._job_file.read_bytes(), UpdateJob)
        except FileNotFoundError:
            return UpdateJob()
        except (OSError, msgspec.MsgspecError) as error:
            self._log.write("warning", "updater-forgets", {"file": str(self._job_file), "error": str(error)})
            return UpdateJob()

    def _save_job(self) -> str:
        """Save the job if it has changed. Return the error message, or "" on success."""
        job = self._updater.job
        if job != self._saved_job and job.order_key:
            try:
                atomic_file.write(self._job_file, msgspec.json.encode(job), 0o600)
            except OSError as error:
                return f"{self._job_file} cannot be written: {error.strerror}; free some space"
            self._saved_job = job
        return ""

    def _file_ctimes(self) -> tuple[int, ...]:
        """Return the change times of this program and of its configuration.

        A file that is briefly missing while a package replaces it counts as unchanged.
        """
        try:
            package_file = Path(_build.installed_directory(), "__init__.py")
            return tuple(path.stat().st_ctime_ns for path in (package_file, self._local_node.source_file))
        except OSError:
            return getattr(self, "_files", ())

    def _update_reboot_lock(self, cluster: ClusterUpdateState | None, status: protocol.StatusReply | None) -> None:
        """Let a delayed reboot proceed when it is this node's turn.

        The reboot also proceeds if the node is not in the cluster, or if the cluster has been unable to grant a turn
        for `NO_CLUSTER_WAIT_NS`.
        """
        now, is_waiting = clock.now(), self._inhibitor.is_delaying_reboot
        if not is_waiting or self._task is UpdaterTask.INSTALL or (cluster is not None and cluster.is_authoritative):
            self._cluster_ready_at = now
        if is_waiting and not self._updater.wants_reboot:
            self._log.write("notice", "reboot-waits", {})
            holdings = dict(status.leader_keys_by_node).get(self._local_node.node) if status is not None else None
            if holdings is not None and holdings.won_keys:
                self._log.write("warning", "reboot-has-primary", {})
        is_outside_cluster = (
            status is None
            and not self._local_node.run_dir.joinpath("manager.sock").exists()
            and self._task is not UpdaterTask.INSTALL
        )
        if is_waiting and (
            self._updater.may_reboot(cluster) or is_outside_cluster or now > self._cluster_ready_at + NO_CLUSTER_WAIT_NS
        ):
            self._log.write("notice", "reboot-goes-on", {})
            self._inhibitor.release()
        self._updater.wants_reboot = self._inhibitor.is_delaying_reboot

    def _publish_report(self, cluster: ClusterUpdateState) -> None:
        """Set the updater's node attribute whenever the cluster lacks the current value. A node loses its attributes
        when it leaves.
        """
        report, node = self._updater.order_result(cluster), self._local_node.node
        if report is None and not self._may_have_attribute:
            return
        text = None if report is None else report.text
        reply = self._ask_manager(protocol.AttributeQuery(serial=1, name=RESULT_ATTRIBUTE, node=node))
        if reply is None:
            return
        if next((attribute.value for attribute in getattr(reply, "values", ())), None) == text:
            self._may_have_attribute = report is not None
            return
        self._may_have_attribute = True
        request_id = f"updater-{os.urandom(8).hex()}"
        self._ask_manager(
            protocol.AttributeSet(
                serial=1, request=request_id, name=RESULT_ATTRIBUTE, value=text, node=node, private=True
            )
        )

    def _ask_manager(self, request: protocol.Request) -> protocol.Answer | None:
        """Send a request to the manager. Return None while the cluster is not running here, as in the middle of every
        update.
        """
        try:
            return ask(self._local_node.run_dir / "manager.sock", request, MANAGER_TIMEOUT_SECONDS)
        except (NotRunning, OSError, msgspec.MsgspecError):
            return None


def _find_local_node(config: str | None, key_file: str) -> LocalNode:
    """Find this machine's name, unit and directories, as a cluster node or as a remote node. Raises PlaceError,
    SettingsError, AuthKeyError.
    """
    source = places.config_path(config)
    if not is_present(source) and is_present(Path(key_file)):
        node = remote_key.parse_remote_key_file(
            read_private_file(Path(key_file), say("keys.make-this-remote")), key_file
        ).node
        run = Path(os.environ.get("QUORATE_RUN") or REMOTE_RUN_DIR)
        return LocalNode(
            node=node,
            unit="quorate-remote",
            run_dir=run,
            state_dir=Path(REMOTE_STATE_DIR, "update"),
            source_file=Path(key_file),
        )
    node_settings = places.load_settings(source)
    paths = places.places(node_settings)
    return LocalNode(
        node=node_settings.node,
        unit="quorate",
        run_dir=paths.run,
        state_dir=paths.state_dir / "update",
        source_file=source,
        log_file=node_settings.log_file,
    )


def run_updater(config: str | None, key_file: str) -> int:
    """Run this node's updater and return its exit code. After an upgrade, it replaces itself with the installed
    version.
    """
    os.umask(places.UMASK)
    try:
        local_node = _find_local_node(config, key_file)
    except (places.PlaceError, settings.SettingsError, AuthKeyError) as error:
        click.echo(f"error: {error}", err=True)
        return 78
    try:
        directories.make(local_node.state_dir.parent, 0o750)
        directories.own(local_node.state_dir, 0o700)
        lock = os.open(local_node.state_dir, os.O_RDONLY | os.O_CLOEXEC)
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        reason = (
            "another updater runs on this machine"
            if isinstance(error, BlockingIOError)
            else f"{error.strerror}; run as root"
        )
        click.echo(f"error: {local_node.state_dir}: {reason}", err=True)
        return 1
    log = Log(local_node.node, "updater", local_node.log_file)
    service = UpdaterService(local_node, log)  # It must notice a change of the files during the copying too.
    # From now on, import from a private copy of the installed build, which an upgrade does not replace.
    if warning := builds.pin_to_copy():
        log.write("warning", "settings", {"advice": warning})
    if service.serve():
        os.execv(_build.installed_interpreter(), python.installed_command_argv(*sys.argv[1:]))
    return 0
