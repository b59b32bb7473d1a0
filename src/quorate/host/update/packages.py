"""Run package managers unattended for the updater: apt, dnf, zypper, or a program that the user supplies.

Each one lists the available updates (`survey`), downloads exactly those versions (`fetch`), and installs them
(`install`). None removes a package or replaces a configuration file that was changed locally. Every method raises
`TaskFailed`.
"""

from __future__ import annotations

import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from quorate.checks.programs import NotChecked, require_trusted
from quorate.checks.trusted_paths import command_paths
from quorate.host.log import timestamp
from quorate.model import python
from quorate.model.patterns import lazy_pattern
from quorate.model.update import Package, Survey

# The updater runs programs without a terminal and in English, and writes all their output to one log.


LOG_BYTES_MAX = 8 * 1024 * 1024  # Beyond this size the log is rotated; one old log is kept.
OUTPUT_BYTES_MAX = 16 * 1024 * 1024
LINES_TOLD = 3
_NOBODY_THERE = {
    "LC_ALL": "C.UTF-8",
    "LANGUAGE": "C",
    "DEBIAN_FRONTEND": "noninteractive",
    "APT_LISTCHANGES_FRONTEND": "none",
    "UCF_FORCE_CONFFOLD": "1",
    "NEEDRESTART_SUSPEND": "1",
}
_COMPLAINTS = ("E: ", "Err:", "dpkg: error", "Error", "error:", "Problem")


class TaskFailed(Exception):
    """An update task failed. The message is one sentence, with the remedy if there is one."""


class ProgramEnded(msgspec.Struct, frozen=True, kw_only=True):
    """The exit code and output of a program."""

    code: int
    output: str

    @property
    def complaint(self) -> str:
        """Return the lines of the output that most likely describe the error."""
        lines = [line.strip() for line in self.output.splitlines() if line.strip()]
        return "; ".join([line for line in lines if line.startswith(_COMPLAINTS)][:LINES_TOLD] or lines[-LINES_TOLD:])


class UpdatePrograms:
    """Runs the programs of an update and logs their output.

    `seconds` is the time after which a program is killed. `variables` are added to the environment of every program.
    """

    def __init__(self, log: Path, seconds: float, variables: dict[str, str] | None = None) -> None:
        self.log = log
        self._seconds = seconds
        self._environment = {**python.without_variables(os.environ), **_NOBODY_THERE, **(variables or {})}

    def must(
        self, what: str, words: Sequence[str], *, good: Collection[int] = (0,), is_endless: bool = False
    ) -> ProgramEnded:
        """Run a program that must succeed. Raises TaskFailed, with a message that begins with `failure_text`, for any
        other exit code.
        """
        ended = self.run(words, is_endless=is_endless)
        if ended.code not in good:
            said = f": {ended.complaint}" if ended.complaint else ""
            raise TaskFailed(f"{what} ({Path(words[0]).name} ends with {ended.code}{said}); see {self.log}")
        return ended

    def run(self, words: Sequence[str], *, is_endless: bool = False) -> ProgramEnded:
        """Run a program and return its result. Raises TaskFailed.

        With `no_timeout` it is never killed, because a killed package manager does more harm than one that hangs. The
        output goes to a file, because a daemon that a package starts would hold a pipe open.
        """
        if words[0] != sys.executable:
            _require_trusted(words)
        try:
            with tempfile.TemporaryFile(dir=self.log.parent) as file:
                process = subprocess.Popen(
                    words,
                    stdin=subprocess.DEVNULL,
                    stdout=file,
                    stderr=subprocess.STDOUT,
                    env=self._environment,
                    cwd="/",
                    start_new_session=True,
                )
                code = self._awaited(process, None if is_endless else self._seconds)
                file.seek(max(0, file.tell() - OUTPUT_BYTES_MAX))
                output = file.read().decode(errors="replace")
        except OSError as error:
            raise TaskFailed(f"{words[0]} cannot be run: {error.strerror}") from None
        self._keep(f"{timestamp()} {shlex.join(words)}\n{output}{timestamp()} exit code {code}\n")
        if code is None:
            raise TaskFailed(f"{Path(words[0]).name} has not ended within {self._seconds:g} s; see {self.log}")
        return ProgramEnded(code=code, output=output)

    @staticmethod
    def _awaited(process: subprocess.Popen[bytes], seconds: float | None) -> int | None:
        """Return the exit code of a process, or kill its process group after `seconds` and return None."""
        try:
            return process.wait(seconds)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            return None

    def _keep(self, text: str) -> None:
        """Append text to the log. Raises TaskFailed, because nothing should be installed if there is no space even for
        this.
        """
        try:
            if self.log.exists() and self.log.stat().st_size > LOG_BYTES_MAX:
                self.log.replace(self.log.with_suffix(".old"))
            with open(self.log, "a", errors="replace") as file:
                file.write(text)
        except OSError as error:
            raise TaskFailed(f"{self.log} cannot be written: {error.strerror}") from None


LOCK_SECONDS = 600  # How long to wait for another package manager's lock once the node has been drained.
FIRST_LOCK_SECONDS = 30  # The same wait while the update is being planned.
_NO_SOURCE = "a package source does not answer"
_NOT_FETCHED = "the packages cannot be downloaded"
_NOT_INSTALLED = "a package cannot be installed"
_NO_LIST = "the new packages cannot be listed"
_NO_DATABASE = "the package database is locked or broken"


class Manager(Protocol):
    """The operations that the updater needs of a package manager."""

    def survey(self) -> Survey: ...
    def fetch(self, packages: Sequence[Package]) -> None: ...

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        """Install packages and return notes for the user. This completes an interrupted installation, and may be
        repeated.
        """

    def wants_reboot(self) -> bool: ...


def manager_of(programs: UpdatePrograms, own: Sequence[str] = ()) -> Manager:
    """Return the package manager of this machine, or the user's program if `custom_argv` is given.

    A distribution may also ship the package managers of others, for building images, so the order of the checks
    matters.
    """
    if own:
        return Own(programs, own)
    if shutil.which("apt-get") and shutil.which("dpkg") and programs.run(["dpkg", "--status", "dpkg"]).code == 0:
        return Apt(programs)
    if shutil.which("zypper"):
        return Zypper(programs)
    if shutil.which("dnf"):
        return Dnf(programs)
    raise TaskFailed("there is no apt, dnf or zypper; name a program that installs the updates with --program")


def _survey(manager: str, packages: Sequence[Package], kept_back: Sequence[str] = ()) -> Survey:
    return Survey(manager=manager, count=len(packages), packages=tuple(packages), kept_back=tuple(kept_back[:50]))


_INSTALLS = lazy_pattern(r"(?m)^Inst (\S+) (?:\[(\S+)\] )?\((\S+) ")
_KEPT_BACK = lazy_pattern(r"have been kept back:\n((?: .*\n)+)")
_CHANGED_FILE = lazy_pattern(r"(?m)^Configuration file '(.+)'$")
_OLD_FILES = ("--force-confdef", "--force-confold")


class Apt:
    def __init__(self, programs: UpdatePrograms) -> None:
        self._programs = programs

    def survey(self) -> Survey:
        """Return the available updates.

        A dry run succeeds even if the lock is held or an installation was interrupted, and `update` succeeds even if no
        source answers. So each of these conditions is checked separately.
        """
        must = self._programs.must
        if self._programs.run(["dpkg", "--audit"]).output.strip():
            raise TaskFailed(
                "an earlier installation is not complete; `dpkg --audit` names it, and `dpkg --configure -a` completes it"
            )
        must(_NO_DATABASE, ["apt-get", "-q", "-o", f"DPkg::Lock::Timeout={FIRST_LOCK_SECONDS}", "check"])
        must(_NO_SOURCE, ["apt-get", "-q", "--error-on=any", "update"])
        told = must(_NO_LIST, ["apt-get", "-q", "--simulate", "--with-new-pkgs", "upgrade"]).output
        packages = [Package(name, version, former) for name, former, version in _INSTALLS.findall(told)]
        kept = _KEPT_BACK.search(told)
        return _survey("apt", packages, kept[1].split() if kept else ())

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.must(_NOT_FETCHED, self._install(packages, "--download-only"))

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        told = ""
        if (
            self._programs.run(["dpkg", "--audit"]).output.strip()
            or self._programs.run(["apt-get", "-q", "check"]).code
        ):
            told = self._programs.run(
                ["dpkg", *_OLD_FILES, "--configure", "-a"], is_endless=True
            ).output  # If this fails, apt reports what is left.
        if packages:
            told += self._programs.must(_NOT_INSTALLED, self._install(packages), is_endless=True).output
        changed = dict.fromkeys(_CHANGED_FILE.findall(told))
        return tuple(f"{path} is kept as it was; the package's is {path}.dpkg-dist" for path in changed)

    @staticmethod
    def _install(packages: Sequence[Package], *more: str) -> list[str]:
        """Return the command that installs packages. New packages are pulled in as dependencies, so that apt may remove
        them again.
        """
        options = [
            f"DPkg::Lock::Timeout={LOCK_SECONDS}",
            "Dpkg::Use-Pty=0",
            *(f"Dpkg::Options::={each}" for each in _OLD_FILES),
        ]
        named = [f"{each.name}={each.version}" for each in packages if each.former]
        given = [word for each in options for word in ("-o", each)]
        return ["apt-get", "-q", "--yes", "--no-remove", "--only-upgrade", *given, *more, "install", "--", *named]

    def wants_reboot(self) -> bool:
        return False  # Debian packages request a reboot by writing a file.


_DNF_LINE = lazy_pattern(r"(?m)^new (\S+) (\S+)$")


class Dnf:
    def __init__(self, programs: UpdatePrograms) -> None:
        self._programs = programs

    def survey(self) -> Survey:
        must = self._programs.must
        must(_NO_DATABASE, ["rpm", "--query", "--all", "--quiet"])
        must(_NO_SOURCE, ["dnf", "-y", "--refresh", "--setopt=*.skip_if_unavailable=false", "makecache"])
        form = "new %{name}.%{arch} %{epoch}:%{version}-%{release}\n"
        told = must(
            _NO_LIST, ["dnf", "-q", "-y", "repoquery", "--upgrades", "--latest-limit=1", "--queryformat", form]
        ).output
        return _survey(
            "dnf", [Package(name, version) for name, version in _DNF_LINE.findall(told) if not name.endswith(".src")]
        )

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.must(_NOT_FETCHED, ["dnf", "-y", "upgrade", "--downloadonly", *self._named(packages)])

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        """Install the packages. dnf exits with 0 even if a package's script fails after its files are in place."""
        if not packages:
            return ()
        told = self._programs.must(
            _NOT_INSTALLED, ["dnf", "-y", "upgrade", *self._named(packages)], is_endless=True
        ).output
        if failed := next((line.strip() for line in told.splitlines() if "scriptlet failed" in line), ""):
            raise TaskFailed(f"{_NOT_INSTALLED} ({failed}); see {self._programs.log}")
        return _kept_by_rpm(told)

    @staticmethod
    def _named(packages: Sequence[Package]) -> list[str]:
        return [
            f"{name}-{each.version}.{machine}" for each in packages for name, _, machine in (each.name.rpartition("."),)
        ]

    def wants_reboot(self) -> bool:
        """Return whether dnf asks for a reboot. The output is checked too, because dnf also exits with 1 if the plug-in
        is missing.
        """
        ended = self._programs.run(["dnf", "needs-restarting", "-r"])
        return ended.code == 1 and "Reboot is required" in ended.output


_RPM_NEW = lazy_pattern(r"warning: (\S+) created as (\S+\.rpmnew)")


def _kept_by_rpm(told: str) -> tuple[str, ...]:
    """Return a note for each changed configuration file that rpm kept."""
    return tuple(
        f"{path} is kept as it was; the package's is {new}" for path, new in dict.fromkeys(_RPM_NEW.findall(told))
    )


_ZYPPER = ("zypper", "--non-interactive")
_ZYPPER_UPDATE = lazy_pattern(r"<update ([^<>]*)>")
_ZYPPER_VALUE = lazy_pattern(r'(?<![\w-])([\w-]++)="([^"]*)"')
_ZYPPER_REBOOT, _ZYPPER_AGAIN = (
    102,
    103,
    # Other codes are failures. 106: a source was skipped. 107: a script failed, although the package counts as installed.
)


class Zypper:
    def __init__(self, programs: UpdatePrograms) -> None:
        self._programs = programs

    def survey(self) -> Survey:
        must = self._programs.must
        must(_NO_DATABASE, ["rpm", "--query", "--all", "--quiet"])
        must(f"{_NO_SOURCE}, or zypper is locked", [*_ZYPPER, "refresh"])
        told = must(_NO_LIST, [*_ZYPPER, "--xmlout", "--no-refresh", "list-updates"]).output
        found = [dict(_ZYPPER_VALUE.findall(each)) for each in _ZYPPER_UPDATE.findall(told)]
        packages = [
            Package(f"{each['name']}.{each['arch']}", each["edition"], each.get("edition-old", "")) for each in found
        ]
        return _survey("zypper", packages)

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.must(_NOT_FETCHED, self._install(packages, "--download-only"))

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        if not packages:
            return ()
        words = self._install(packages)
        ended = self._programs.must(_NOT_INSTALLED, words, good=(0, _ZYPPER_REBOOT, _ZYPPER_AGAIN), is_endless=True)
        told = ended.output
        if ended.code == _ZYPPER_AGAIN:  # zypper has updated itself and must run again.
            told += self._programs.must(_NOT_INSTALLED, words, good=(0, _ZYPPER_REBOOT), is_endless=True).output
        return _kept_by_rpm(told)

    @staticmethod
    def _install(packages: Sequence[Package], *more: str) -> list[str]:
        named = [f"{each.name}={each.version}" for each in packages]
        return [*_ZYPPER, "--no-refresh", "install", "--no-force-resolution", *more, "--", *named]

    def wants_reboot(self) -> bool:
        return self._programs.run([*_ZYPPER, "needs-rebooting"]).code == _ZYPPER_REBOOT


class Own:
    """The user's own program in place of a package manager. It is run only to install, because a script may not support
    a dry run.
    """

    def __init__(self, programs: UpdatePrograms, words: Sequence[str]) -> None:
        self._programs, self._words = programs, words

    def survey(self) -> Survey:
        require_program(self._words)
        return _survey(self._words[0], ())

    def fetch(self, packages: Sequence[Package]) -> None:
        require_program(self._words)

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        self._programs.must("the program has failed", self._words, is_endless=True)
        return ()

    def wants_reboot(self) -> bool:
        return False


def require_program(words: Sequence[str]) -> None:
    """Check that root can run the user's command, before the node leaves the cluster. Raises TaskFailed."""
    if shutil.which(words[0]) is None:
        raise TaskFailed(f"{words[0]} is missing, or is not executable; copy it to every node")
    _require_trusted(words)


def _require_trusted(words: Sequence[str]) -> None:
    try:
        require_trusted(words[0], command_paths(words))
    except NotChecked as refusal:
        raise TaskFailed(f"{refusal}; copy it to a place that only root can write") from None
