"""Corosync itself: its file checked before anything starts, and the program run where nobody else runs it.

Under systemd (or by hand) Corosync is somebody else's: it is used as it is found. Otherwise the supervisor runs
`corosync -f` as one of its children, starts it again when it ends, and lets it take its leave with the node.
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

DIRECTORIES = (
    Path("/var/lib/corosync"),
    Path("/var/log/corosync"),
)  # since 3.1.10 only its unit makes them, which may never have run
_RELOAD_SECONDS = 30
_BETWEEN_SECONDS = 1.0  # a link that goes has gone before it comes anew


def check(chosen: settings.Settings) -> None:
    """Check corosync.conf. Raises PlaceError, a sentence for each fault, when this node must not run with Corosync as it is configured."""
    path = locations.corosync_conf_path()
    _take_next(path)
    try:
        text = path.read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError:
        raise PlaceError(f"{path}: there is no such file; `quorate init --engine corosync` writes one") from None
    except OSError as error:
        raise PlaceError(f"{path}: cannot be read: {error.strerror}; run as root") from None
    text = _corrected(path, text, chosen)
    problems = corosync_conf.check(text, chosen, str(path))
    faults = [str(each) for each in problems if each.severity == "error"]
    if not faults:
        fault = key_fault(Path(corosync_conf.key_file(text, str(path))))
        faults += [fault] if fault else []
    if faults:
        raise PlaceError("\n".join(faults))


def next_path(path: Path) -> Path:
    """What a running Corosync could not take, or was taking when this node ended: for its next start."""
    place = path.resolve()
    return place.with_name(place.name + ".next")


def _take_next(path: Path) -> None:
    if next_path(path).exists() and not locations.corosync_runs():
        os.replace(next_path(path), path.resolve())


def _corrected(path: Path, text: str, chosen: settings.Settings) -> str:
    """A Corosync that runs gets a better file with the next change of the settings."""
    better = corosync_change.corrected(text, chosen)
    if better == text or locations.corosync_runs():
        return text
    try:
        _write(path, better)
    except OSError:
        return text  # `quorate check` names what is wrong with it
    return better


class Reconfiguration(threading.Thread):
    """Other settings for Corosync, which may take its time: its file written and reloaded. `problem` is valid at the end."""

    def __init__(self, present: settings.Settings, following: settings.Settings, runs: bool) -> None:
        super().__init__(daemon=True)
        self.following = following
        self.problem = ""
        self._present = present
        self._runs = runs

    def run(self) -> None:
        path = locations.corosync_conf_path()
        try:
            self.problem = self._change(path)
        except OSError as error:
            self.problem = f"{path} cannot be changed: {error.strerror}"
        except ValueError as error:
            self.problem = str(error)

    def _change(self, path: Path) -> str:
        text = path.read_text(encoding="utf-8", errors="replace")
        wanted = corosync_change.plan(text, self._present, self.following)
        if wanted.final == text:
            return ""
        try:
            problem = self._install(path, text, wanted)
        except OSError:
            if wanted.is_asked:
                raise
            return ""  # as it was: `quorate check` names the times
        return problem if wanted.is_asked else ""

    def _install(self, path: Path, text: str, wanted: corosync_change.ReloadPlan) -> str:
        if not self._runs:
            _write(path, wanted.final)
            return ""
        _write(path, wanted.final, next_path(path))
        for number, step in enumerate(wanted.steps):
            time.sleep(_BETWEEN_SECONDS if number else 0)
            _write(path, step)
            if problem := _reload():
                _write(path, text)
                return f"Corosync does not take its new file ({problem}); it is used from the next start on"
        if wanted.problem is None:
            next_path(path).unlink()
            return ""
        return in_words(wanted.problem)


def _write(path: Path, text: str, place: Path | None = None) -> None:
    """Write a file of Corosync's. It belongs to people: a link to it stays one, and its owner and rights stay, also at another `place`."""
    atomic_file.write(
        place or path.resolve(), text.encode(errors="replace"), 0o600, prepare=atomic_file.like(path.stat())
    )


def _reload() -> str:
    """What Corosync objects to, or nothing."""
    program = locations.corosync_program("corosync-cfgtool")
    if program is None:
        return "corosync-cfgtool is not installed"
    try:
        done = subprocess.run(
            [program, "-R"], capture_output=True, text=True, errors="replace", timeout=_RELOAD_SECONDS, check=False
        )
    except subprocess.TimeoutExpired:
        return f"no answer within {_RELOAD_SECONDS} s"
    lines = (done.stdout + done.stderr).strip().splitlines() or [""]
    return "" if done.returncode == 0 and lines[-1] == "Done" else lines[-1]


def key_fault(key: Path) -> str:
    """What is wrong with Corosync's key file, with its place, or nothing."""
    try:
        facts = os.stat(key)
    except FileNotFoundError:
        return f"{key}: there is no key file; `quorate init --engine corosync` makes one, the same for all nodes"
    except OSError as error:
        return f"{key}: cannot be read ({error.strerror}); run as root"
    problem = corosync_conf.key_problem(facts.st_size, stat.S_IMODE(facts.st_mode), facts.st_uid)
    return f"{key}: {in_words(problem)}" if problem else ""


def children() -> list[list[str]]:
    """The command to run under the supervisor, unless somebody else runs Corosync."""
    if locations.corosync_runs():
        return []
    program = locations.corosync_program()
    if program is None:
        raise PlaceError(
            'corosync is not installed, and engine = "corosync" needs it: apt-get install corosync, or use '
            'engine = "heartbeat"'
        )
    for place in DIRECTORIES:
        try:
            directories.make(place, 0o755)
        except OSError as error:
            raise PlaceError(
                f"{place}: cannot be made, and Corosync does not start without it: {error.strerror}"
            ) from None
    return [[program, "-f", "-c", str(locations.corosync_conf_path())]]
