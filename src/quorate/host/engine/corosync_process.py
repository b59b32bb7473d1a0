"""Manages the Corosync daemon when quorate runs on top of it: checks its configuration before anything starts,
reconfigures it, and runs it if nothing else does.

If systemd or an operator has started Corosync, it is used as it is. Otherwise the supervisor (quorate's parent process
on the node) runs `corosync -f` as a child, restarts it when it exits, and shuts it down cleanly with the node.
"""

from __future__ import annotations

import os
import stat
import subprocess
import threading
import time
from pathlib import Path

from quorate.base import atomic_file, directories, locations
from quorate.host.places import PlaceError
from quorate.model import settings
from quorate.model.settings import corosync as corosync_conf
from quorate.model.settings import corosync_change
from quorate.model.words import in_words

COROSYNC_DIRECTORIES = (
    Path("/var/lib/corosync"),
    Path("/var/log/corosync"),
)  # since Corosync 3.1.10 only its systemd unit creates these, and the unit may never have run
_RELOAD_SECONDS = 30
_STEP_PAUSE_SECONDS = 1.0  # pause between reload steps, so that a removed link is gone before it is added again


def check_configuration(node_settings: settings.Settings) -> None:
    """Check corosync.conf and the key file. Raises PlaceError, with one sentence per fault, if this node must not run
    with them.
    """
    path = locations.corosync_conf_path()
    _activate_pending_conf(path)
    try:
        text = path.read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError:
        raise PlaceError(f"{path}: there is no such file; `quorate init --engine corosync` writes one") from None
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}; run as root") from None
    text = _correct_ping_settings(path, text, node_settings)
    problems = corosync_conf.check_conf(text, node_settings, str(path))
    faults = [str(problem) for problem in problems if problem.severity == "error"]
    if not faults:
        fault = key_file_problem(Path(corosync_conf.key_file_path(text, str(path))))
        faults += [fault] if fault else []
    if faults:
        raise PlaceError("\n".join(faults))


def pending_conf_path(path: Path) -> Path:
    """Return the path of the configuration file for Corosync's next start.

    The file exists if the running Corosync could not apply a change, or if this node went down in the middle of one.
    """
    real_path = path.resolve()
    return real_path.with_name(real_path.name + ".next")


def _activate_pending_conf(path: Path) -> None:
    if pending_conf_path(path).exists() and not locations.is_corosync_running():
        os.replace(pending_conf_path(path), path.resolve())


def _correct_ping_settings(path: Path, text: str, node_settings: settings.Settings) -> str:
    """Make the knet ping settings in corosync.conf match the node's settings, and return the file's text.

    The file is changed only if Corosync is not running.

    A running Corosync gets the corrections with the next settings change.
    """
    corrected_text = corosync_change.update_pings(text, node_settings)
    if corrected_text == text or locations.is_corosync_running():
        return text
    try:
        _write_conf(path, corrected_text)
    except OSError:
        return text  # `quorate check` reports what is wrong with the file
    return corrected_text


class ReconfigurationThread(threading.Thread):
    """A thread that writes new settings to corosync.conf and makes Corosync reload it, which may be slow.

    `problem` is valid once the thread has finished, and is "" on success.
    """

    def __init__(
        self, current_settings: settings.Settings, new_settings: settings.Settings, is_corosync_running: bool
    ) -> None:
        super().__init__(daemon=True)
        self.new_settings = new_settings
        self.problem = ""
        self._current_settings = current_settings
        self._is_corosync_running = is_corosync_running

    def run(self) -> None:
        path = locations.corosync_conf_path()
        try:
            self.problem = self._apply_settings(path)
        except OSError as error:
            self.problem = f"{path} cannot be changed: {error.strerror}"
        except ValueError as error:
            self.problem = str(error)

    def _apply_settings(self, path: Path) -> str:
        """Update corosync.conf for the new settings. Return the problem, or "" if there is none."""
        text = path.read_text(encoding="utf-8", errors="replace")
        plan = corosync_change.plan_reloads(text, self._current_settings, self.new_settings)
        if plan.final_text == text:
            return ""
        try:
            problem = self._install_conf(path, text, plan)
        except OSError:
            if plan.is_required:
                raise
            return ""  # the file stays unchanged; `quorate check` reports the timing values
        return problem if plan.is_required else ""

    def _install_conf(self, path: Path, text: str, plan: corosync_change.ReloadPlan) -> str:
        """Write the new file and, if Corosync is running, reload it step by step. Return the problem, or "" on success."""
        if not self._is_corosync_running:
            _write_conf(path, plan.final_text)
            return ""
        _write_conf(path, plan.final_text, pending_conf_path(path))
        for number, step in enumerate(plan.step_texts):
            time.sleep(_STEP_PAUSE_SECONDS if number else 0)
            _write_conf(path, step)
            if problem := _reload_corosync():
                _write_conf(path, text)
                return f"Corosync does not accept its new file ({problem}); it is used from the next start on"
        if plan.problem is None:
            pending_conf_path(path).unlink()
            return ""
        return in_words(plan.problem)


def _write_conf(path: Path, text: str, destination: Path | None = None) -> None:
    """Write corosync.conf, or write `destination` with the same owner and permissions.

    The file belongs to the administrator, so a symlink to it stays a symlink, and its owner and permissions are
    preserved.
    """
    atomic_file.write(
        destination or path.resolve(),
        text.encode(errors="replace"),
        0o600,
        prepare=atomic_file.copy_permissions(path.stat()),
    )


def _reload_corosync() -> str:
    """Make Corosync reload its configuration. Return its error message, or "" on success."""
    program = locations.corosync_program("corosync-cfgtool")
    if program is None:
        return "corosync-cfgtool is not installed"
    try:
        result = subprocess.run(
            [program, "-R"], capture_output=True, text=True, errors="replace", timeout=_RELOAD_SECONDS, check=False
        )
    except subprocess.TimeoutExpired:
        return f"no answer within {_RELOAD_SECONDS} s"
    lines = (result.stdout + result.stderr).strip().splitlines() or [""]
    return "" if result.returncode == 0 and lines[-1] == "Done" else lines[-1]


def key_file_problem(key_path: Path) -> str:
    """Return the problem with Corosync's key file, including its path, or "" if there is none."""
    try:
        status = os.stat(key_path)
    except FileNotFoundError:
        return f"{key_path}: there is no key file; `quorate init --engine corosync` makes one, the same for all nodes"
    except OSError as error:
        return f"{key_path}: cannot be read ({error.strerror}); run as root"
    problem = corosync_conf.key_file_problem(status.st_size, stat.S_IMODE(status.st_mode), status.st_uid)
    return f"{key_path}: {in_words(problem)}" if problem else ""


def child_commands() -> list[list[str]]:
    """Return the command that the supervisor must run, as a list of one, or an empty list if Corosync is already
    running.
    """
    if locations.is_corosync_running():
        return []
    program = locations.corosync_program()
    if program is None:
        raise PlaceError(
            'corosync is not installed, and engine = "corosync" needs it: apt-get install corosync, or use '
            'engine = "heartbeat"'
        )
    for directory in COROSYNC_DIRECTORIES:
        try:
            directories.make(directory, 0o755)
        except OSError as error:
            raise PlaceError(
                f"{directory}: cannot be created, and Corosync does not start without it: {error.strerror}"
            ) from None
    return [[program, "-f", "-c", str(locations.corosync_conf_path())]]
