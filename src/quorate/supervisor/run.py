"""The command `quorate run`: it checks that the node can run here, and then supervises its processes (`supervisor`).

Exit codes: 0 if the node left the cluster, 70 if the manager (the main cluster process) failed repeatedly, 75 if the
node had to go down, 78 for a configuration error.
"""

from __future__ import annotations

import importlib
import os
from pathlib import Path

import click

from quorate.base.locations import CONFIG_FILE_DEFAULT
from quorate.base.optional_files import is_present
from quorate.base.requirements import find_unmet_requirement
from quorate.host import keys, places
from quorate.host.engine import corosync_process
from quorate.host.engine.adapters import LinkError
from quorate.host.engine.process import report_start_failure
from quorate.host.log import Log
from quorate.host.process import builds, realtime
from quorate.host.state import kept_settings, last_exit, removal_mark, state_format
from quorate.model import settings
from quorate.model.files import authkey
from quorate.model.words import in_words

from . import engine_switch, old_units, preloading
from .adoption import find_survivors
from .children import SettingsWatcher, children_for_settings, node_names
from .first_link import wait_for_first_link
from .handover import Handover
from .listeners import Listeners
from .notify import Notifier
from .run_lock import AlreadyRunningError, lock_run_dir
from .succession import ReloadCoordinator
from .supervisor import EXIT_CONFIGURATION, EXIT_LEFT_CLUSTER, Supervisor
from .unsupervised import stop_survivors_with_unit, wait_beside_survivors


def _warn_on_first_start(node_settings: settings.Settings, log: Log) -> None:
    """Log the unsafe settings at a node's first start. Later, `quorate doctor` and the cluster status report them."""
    # This imports much of the core, and is needed only at the first start.
    doctor = importlib.import_module("quorate.diagnosis.doctor")
    for finding in doctor.examine_cluster(doctor.DoctorFacts(settings=node_settings)).findings:
        if finding.severity >= doctor.Severity.UNSAFE:
            log.write("warning", "not-safe-yet", {"what": finding.problem, "remedy": finding.remedy})


def _check_keys(path: Path) -> None:
    """Check the key file in a separate process. Raises AuthKeyError.

    No key may enter this process's memory, because its forks, including the unprivileged console, would inherit it.
    """
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        problem = "the key file could not be read"
        try:
            keys.load_keys(path)
            problem = ""
        except authkey.AuthKeyError as error:
            problem = str(error)
        finally:
            os.write(writer, problem.encode())
            os._exit(0)
    os.close(writer)
    with os.fdopen(reader, "rb") as pipe:
        problem = pipe.read().decode(errors="replace")
    os.waitpid(pid, 0)
    if problem:
        raise authkey.AuthKeyError("", problem)


def _guess_run_dir(config: Path) -> Path | None:
    """Return the likely run directory for settings that cannot be read. The default one belongs to the default file."""
    if run_dir := os.environ.get("QUORATE_RUN"):
        return Path(run_dir)
    return Path("/run/quorate") if config == Path(CONFIG_FILE_DEFAULT) else None


def finish_unit(config: str | None, unit: str) -> None:
    """Complete a stop of the systemd unit that found no supervisor. The unit calls this after each exit of one."""
    path = places.config_path(config).absolute()
    run_dir: Path | None
    try:
        run_dir = places.places(places.load_settings(path)).run
    except (places.PlaceError, settings.SettingsError):
        run_dir = _guess_run_dir(path)
    if run_dir is not None:
        stop_survivors_with_unit(run_dir, unit)


def run_node(config: str | None) -> int:
    """Run the supervisor with the quorate.toml at `config` (None: the default), and return its exit code."""
    os.umask(places.UMASK)  # All children inherit it.
    path = places.config_path(config).absolute()
    paths, problem = None, ""
    while True:
        try:
            node_settings = kept_settings.node_settings(path)
            paths = places.places(node_settings)
            state_format.check_format(paths.state_dir)
            places.make_places(paths)
            if unmet := find_unmet_requirement():
                raise places.PlaceError(in_words(unmet))
            if node_settings.engine == "heartbeat":  # Corosync has its own key.
                _check_keys(Path(node_settings.key_file))
            else:
                corosync_process.check_configuration(node_settings)
            lock_fd = lock_run_dir(paths)
            state_format.write_format(paths.state_dir)
            break
        except (places.PlaceError, settings.SettingsError, authkey.AuthKeyError) as error:
            if problem != (problem := str(error)):
                click.echo(problem, err=True)
            if isinstance(error, AlreadyRunningError):
                return EXIT_CONFIGURATION
            if paths is not None:
                last_exit.record_reason(paths.run, problem)
            run_dir = _guess_run_dir(path) if paths is None else paths.run
            if run_dir is None or not wait_beside_survivors(run_dir, problem):
                return EXIT_CONFIGURATION
    last_exit.clear_reason(paths.run)
    realtime.name_process("quorate")
    log = Log(node_settings.node, "supervisor", node_settings.log_file)
    # From now on, import from a private copy of the installed files, so that an upgrade cannot mix two versions.
    if warning := builds.pin_to_copy():
        log.write("warning", "settings", {"advice": warning})
    for warning in node_settings.warnings():
        log.write("warning", "settings", {"advice": warning})
    if not is_present(paths.state_dir / "cib"):
        _warn_on_first_start(node_settings, log)
    os.chdir("/")
    try:
        return _supervise(node_settings, path, lock_fd, log)
    finally:
        os.close(lock_fd)


def _supervise(node_settings: settings.Settings, config: Path, lock_fd: int, log: Log) -> int:
    """Wait for a heartbeat link if there is none, and run the node. Return the exit code."""
    if find_survivors(places.places(node_settings).run) is not None:
        return build_supervisor(node_settings, config, lock_fd, log).run()
    try:
        removal_mark.refuse_if_removed(places.places(node_settings).state_dir)
        current_settings = wait_for_first_link(node_settings, config, log, Notifier(os.environ.get("NOTIFY_SOCKET")))
    except (LinkError, places.PlaceError, settings.SettingsError) as error:
        return report_start_failure(error, log, node_settings)
    if current_settings is None:
        return EXIT_LEFT_CLUSTER
    old_units.start_enabled_corosync(current_settings, log)
    return build_supervisor(current_settings, config, lock_fd, log).run()


def build_supervisor(
    node_settings: settings.Settings, config: Path, lock_fd: int, log: Log, inherited: Handover | None = None
) -> Supervisor:
    """Build the supervisor of a node.

    `lock_fd` is the file descriptor that holds the lock on the run directory. `inherited` is the state from the
    previous supervisor after a reload.
    """
    old_units.update_drop_ins(node_settings, log)
    switch = engine_switch.EngineSwitch(node_settings, config, log)
    notifier = Notifier.from_environment(node_names(node_settings))
    watcher = SettingsWatcher(node_settings, config, log, switch, notifier)
    run_dir = places.places(node_settings).run
    listeners = Listeners(run_dir, log, inherited.listeners if inherited is not None else ())
    reload_coordinator = ReloadCoordinator(run_dir, config, lock_fd, notifier.socket_address, log, listeners, inherited)
    children = children_for_settings(node_settings, config)
    return Supervisor(
        node_settings,
        log,
        children,
        preloading.shared_modules(node_settings),
        poll_children=watcher,
        engine_switcher=switch,
        notifier=notifier,
        reload_coordinator=reload_coordinator,
        listeners=listeners,
        heartbeat_addresses=watcher.heartbeat_addresses,
        lock_fd=lock_fd,
    )
