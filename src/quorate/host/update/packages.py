"""Run package managers unattended for the updater (the per-node service behind `quorate update`): apt, dnf, zypper, or
a program that the user supplies.

Each one lists the available updates as a `PackageSurvey`, downloads exactly those versions, and installs them. None
removes a package or replaces a configuration file that was changed locally. Every method raises `TaskFailed`.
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
from quorate.model.update import Package, PackageSurvey

# The updater runs programs without a terminal and in English, and writes all their output to one log.


LOG_BYTES_MAX = 8 * 1024 * 1024  # Beyond this size the log is rotated; one old log is kept.
OUTPUT_BYTES_MAX = 16 * 1024 * 1024
ERROR_LINES_MAX = 3
_UNATTENDED_ENV = {
    "LC_ALL": "C.UTF-8",
    "LANGUAGE": "C",
    "DEBIAN_FRONTEND": "noninteractive",
    "APT_LISTCHANGES_FRONTEND": "none",
    "UCF_FORCE_CONFFOLD": "1",
    "NEEDRESTART_SUSPEND": "1",
}
_ERROR_PREFIXES = ("E: ", "Err:", "dpkg: error", "Error", "error:", "Problem")


class TaskFailed(Exception):
    """An update task failed. The message is one sentence, with the remedy if there is one."""


class ProgramResult(msgspec.Struct, frozen=True, kw_only=True):
    """The exit code and output of a program."""

    code: int
    output: str

    @property
    def error_summary(self) -> str:
        """Return the lines of the output that most likely describe the error."""
        lines = [line.strip() for line in self.output.splitlines() if line.strip()]
        return "; ".join(
            [line for line in lines if line.startswith(_ERROR_PREFIXES)][:ERROR_LINES_MAX] or lines[-ERROR_LINES_MAX:]
        )


class UpdateProgramRunner:
    """Runs the programs of an update and logs their output.

    `timeout_s` is the time after which a program is killed. `variables` are added to the environment of every program.
    """

    def __init__(self, log: Path, timeout_s: float, variables: dict[str, str] | None = None) -> None:
        self.log = log
        self._timeout_seconds = timeout_s
        self._environment = {**python.without_python_variables(os.environ), **_UNATTENDED_ENV, **(variables or {})}

    def run_checked(
        self, failure_text: str, argv: Sequence[str], *, success_codes: Collection[int] = (0,), no_timeout: bool = False
    ) -> ProgramResult:
        """Run a program that must succeed. Raises TaskFailed, with a message that begins with `failure_text`, for any
        other exit code.
        """
        result = self.run(argv, no_timeout=no_timeout)
        if result.code not in success_codes:
            detail = f": {result.error_summary}" if result.error_summary else ""
            raise TaskFailed(f"{failure_text} ({Path(argv[0]).name} exited with {result.code}{detail}); see {self.log}")
        return result

    def run(self, argv: Sequence[str], *, no_timeout: bool = False) -> ProgramResult:
        """Run a program and return its result. Raises TaskFailed.

        With `no_timeout` it is never killed, because a killed package manager does more harm than one that hangs. The
        output goes to a file, because a daemon that a package starts would hold a pipe open.
        """
        if argv[0] != sys.executable:
            _require_trusted(argv)
        try:
            with tempfile.TemporaryFile(dir=self.log.parent) as file:
                process = subprocess.Popen(
                    argv,
                    stdin=subprocess.DEVNULL,
                    stdout=file,
                    stderr=subprocess.STDOUT,
                    env=self._environment,
                    cwd="/",
                    start_new_session=True,
                )
                code = self._wait_or_kill(process, None if no_timeout else self._timeout_seconds)
                file.seek(max(0, file.tell() - OUTPUT_BYTES_MAX))
                output = file.read().decode(errors="replace")
        except OSError as error:
            raise TaskFailed(f"{argv[0]} cannot be run: {error.strerror}") from None
        self._append_to_log(f"{timestamp()} {shlex.join(argv)}\n{output}{timestamp()} exit code {code}\n")
        if code is None:
            raise TaskFailed(f"{Path(argv[0]).name} did not exit within {self._timeout_seconds:g} s; see {self.log}")
        return ProgramResult(code=code, output=output)

    @staticmethod
    def _wait_or_kill(process: subprocess.Popen[bytes], seconds: float | None) -> int | None:
        """Return the exit code of a process, or kill its process group after `seconds` and return None."""
        try:
            return process.wait(seconds)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            return None

    def _append_to_log(self, text: str) -> None:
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
SURVEY_LOCK_SECONDS = 30  # The same wait while the update is being planned.
_SOURCE_FAILURE_TEXT = "a package source does not answer"
_DOWNLOAD_FAILURE_TEXT = "the packages cannot be downloaded"
_INSTALL_FAILURE_TEXT = "a package cannot be installed"
_LIST_FAILURE_TEXT = "the new packages cannot be listed"
_DATABASE_FAILURE_TEXT = "the package database is locked or broken"


class PackageManager(Protocol):
    """The operations that the updater needs of a package manager."""

    def list_updates(self) -> PackageSurvey: ...
    def fetch(self, packages: Sequence[Package]) -> None: ...

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        """Install packages and return notes for the user. This completes an interrupted installation, and may be
        repeated.
        """

    def wants_reboot(self) -> bool: ...


def detect_package_manager(programs: UpdateProgramRunner, custom_argv: Sequence[str] = ()) -> PackageManager:
    """Return the package manager of this machine, or the user's program if `custom_argv` is given.

    A distribution may also ship the package managers of others, for building images, so the order of the checks
    matters.
    """
    if custom_argv:
        return CustomProgram(programs, custom_argv)
    if shutil.which("apt-get") and shutil.which("dpkg") and programs.run(["dpkg", "--status", "dpkg"]).code == 0:
        return Apt(programs)
    if shutil.which("zypper"):
        return Zypper(programs)
    if shutil.which("dnf"):
        return Dnf(programs)
    raise TaskFailed("there is no apt, dnf or zypper; name a program that installs the updates with --program")


def _make_survey(manager: str, packages: Sequence[Package], kept_back: Sequence[str] = ()) -> PackageSurvey:
    return PackageSurvey(
        package_manager=manager, count=len(packages), packages=tuple(packages), kept_back=tuple(kept_back[:50])
    )


_INSTALL_LINE = lazy_pattern(r"(?m)^Inst (\S+) (?:\[(\S+)\] )?\((\S+) ")
_KEPT_BACK = lazy_pattern(r"have been kept back:\n((?: .*\n)+)")
_CHANGED_FILE = lazy_pattern(r"(?m)^Configuration file '(.+)'$")
_KEEP_CONFFILES = ("--force-confdef", "--force-confold")


class Apt:
    def __init__(self, programs: UpdateProgramRunner) -> None:
        self._programs = programs

    def list_updates(self) -> PackageSurvey:
        """Return the available updates.

        A dry run succeeds even if the lock is held or an installation was interrupted, and `update` succeeds even if no
        source answers. So each of these conditions is checked separately.
        """
        run_checked = self._programs.run_checked
        if self._programs.run(["dpkg", "--audit"]).output.strip():
            raise TaskFailed(
                "an earlier installation is not complete; `dpkg --audit` names it, and `dpkg --configure -a` completes it"
            )
        run_checked(
            _DATABASE_FAILURE_TEXT, ["apt-get", "-q", "-o", f"DPkg::Lock::Timeout={SURVEY_LOCK_SECONDS}", "check"]
        )
        run_checked(_SOURCE_FAILURE_TEXT, ["apt-get", "-q", "--error-on=any", "update"])
        output = run_checked(_LIST_FAILURE_TEXT, ["apt-get", "-q", "--simulate", "--with-new-pkgs", "upgrade"]).output
        packages = [Package(name, version, old_version) for name, old_version, version in _INSTALL_LINE.findall(output)]
        kept_back = _KEPT_BACK.search(output)
        return _make_survey("apt", packages, kept_back[1].split() if kept_back else ())

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.run_checked(_DOWNLOAD_FAILURE_TEXT, self._install_argv(packages, "--download-only"))

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        output = ""
        if (
            self._programs.run(["dpkg", "--audit"]).output.strip()
            or self._programs.run(["apt-get", "-q", "check"]).code
        ):
            output = self._programs.run(
                ["dpkg", *_KEEP_CONFFILES, "--configure", "-a"], no_timeout=True
            ).output  # If this fails, apt reports what is left.
        if packages:
            output += self._programs.run_checked(
                _INSTALL_FAILURE_TEXT, self._install_argv(packages), no_timeout=True
            ).output
        changed_files = dict.fromkeys(_CHANGED_FILE.findall(output))
        return tuple(f"{path} is kept as it was; the package's is {path}.dpkg-dist" for path in changed_files)

    @staticmethod
    def _install_argv(packages: Sequence[Package], *extra_args: str) -> list[str]:
        """Return the command that installs packages. Only upgrades are named. New packages are pulled in as
        dependencies, so that they stay marked as automatically installed.
        """
        options = [
            f"DPkg::Lock::Timeout={LOCK_SECONDS}",
            "Dpkg::Use-Pty=0",
            *(f"Dpkg::Options::={flag}" for flag in _KEEP_CONFFILES),
        ]
        specs = [f"{package.name}={package.version}" for package in packages if package.installed_version]
        option_args = [argument for option in options for argument in ("-o", option)]
        return [
            "apt-get",
            "-q",
            "--yes",
            "--no-remove",
            "--only-upgrade",
            *option_args,
            *extra_args,
            "install",
            "--",
            *specs,
        ]

    def wants_reboot(self) -> bool:
        return False  # Debian packages request a reboot by writing a file.


_DNF_LINE = lazy_pattern(r"(?m)^new (\S+) (\S+)$")


class Dnf:
    def __init__(self, programs: UpdateProgramRunner) -> None:
        self._programs = programs

    def list_updates(self) -> PackageSurvey:
        run_checked = self._programs.run_checked
        run_checked(_DATABASE_FAILURE_TEXT, ["rpm", "--query", "--all", "--quiet"])
        run_checked(
            _SOURCE_FAILURE_TEXT, ["dnf", "-y", "--refresh", "--setopt=*.skip_if_unavailable=false", "makecache"]
        )
        query_format = "new %{name}.%{arch} %{epoch}:%{version}-%{release}\n"
        output = run_checked(
            _LIST_FAILURE_TEXT,
            ["dnf", "-q", "-y", "repoquery", "--upgrades", "--latest-limit=1", "--queryformat", query_format],
        ).output
        return _make_survey(
            "dnf", [Package(name, version) for name, version in _DNF_LINE.findall(output) if not name.endswith(".src")]
        )

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.run_checked(
                _DOWNLOAD_FAILURE_TEXT, ["dnf", "-y", "upgrade", "--downloadonly", *self._package_specs(packages)]
            )

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        """Install the packages. dnf exits with 0 even if a package's script fails after its files are in place."""
        if not packages:
            return ()
        output = self._programs.run_checked(
            _INSTALL_FAILURE_TEXT, ["dnf", "-y", "upgrade", *self._package_specs(packages)], no_timeout=True
        ).output
        if failure_line := next((line.strip() for line in output.splitlines() if "scriptlet failed" in line), ""):
            raise TaskFailed(f"{_INSTALL_FAILURE_TEXT} ({failure_line}); see {self._programs.log}")
        return _rpmnew_notes(output)

    @staticmethod
    def _package_specs(packages: Sequence[Package]) -> list[str]:
        return [
            f"{name}-{package.version}.{architecture}"
            for package in packages
            for name, _, architecture in (package.name.rpartition("."),)
        ]

    def wants_reboot(self) -> bool:
        """Return whether dnf asks for a reboot. The output is checked too, because dnf also exits with 1 if the plug-in
        is missing.
        """
        result = self._programs.run(["dnf", "needs-restarting", "-r"])
        return result.code == 1 and "Reboot is required" in result.output


_RPM_NEW = lazy_pattern(r"warning: (\S+) created as (\S+\.rpmnew)")


def _rpmnew_notes(output: str) -> tuple[str, ...]:
    """Return a note for each changed configuration file that rpm kept."""
    return tuple(
        f"{path} is kept as it was; the package's is {new}" for path, new in dict.fromkeys(_RPM_NEW.findall(output))
    )


_ZYPPER = ("zypper", "--non-interactive")
_ZYPPER_UPDATE = lazy_pattern(r"<update ([^<>]*)>")
_ZYPPER_VALUE = lazy_pattern(r'(?<![\w-])([\w-]++)="([^"]*)"')
_ZYPPER_REBOOT, _ZYPPER_RESTART = (
    102,  # zypper's exit code for a successful installation that needs a reboot
    103,  # its exit code after it has updated itself and must run again
    # Other codes are failures. 106: a source was skipped. 107: a script failed, although the package counts as installed.
)


class Zypper:
    def __init__(self, programs: UpdateProgramRunner) -> None:
        self._programs = programs

    def list_updates(self) -> PackageSurvey:
        run_checked = self._programs.run_checked
        run_checked(_DATABASE_FAILURE_TEXT, ["rpm", "--query", "--all", "--quiet"])
        run_checked(f"{_SOURCE_FAILURE_TEXT}, or zypper is locked", [*_ZYPPER, "refresh"])
        output = run_checked(_LIST_FAILURE_TEXT, [*_ZYPPER, "--xmlout", "--no-refresh", "list-updates"]).output
        updates = [dict(_ZYPPER_VALUE.findall(attributes)) for attributes in _ZYPPER_UPDATE.findall(output)]
        packages = [
            Package(f"{update['name']}.{update['arch']}", update["edition"], update.get("edition-old", ""))
            for update in updates
        ]
        return _make_survey("zypper", packages)

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.run_checked(_DOWNLOAD_FAILURE_TEXT, self._install_argv(packages, "--download-only"))

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        if not packages:
            return ()
        argv = self._install_argv(packages)
        result = self._programs.run_checked(
            _INSTALL_FAILURE_TEXT, argv, success_codes=(0, _ZYPPER_REBOOT, _ZYPPER_RESTART), no_timeout=True
        )
        output = result.output
        if result.code == _ZYPPER_RESTART:  # zypper has updated itself and must run again.
            output += self._programs.run_checked(
                _INSTALL_FAILURE_TEXT, argv, success_codes=(0, _ZYPPER_REBOOT), no_timeout=True
            ).output
        return _rpmnew_notes(output)

    @staticmethod
    def _install_argv(packages: Sequence[Package], *extra_args: str) -> list[str]:
        specs = [f"{package.name}={package.version}" for package in packages]
        return [*_ZYPPER, "--no-refresh", "install", "--no-force-resolution", *extra_args, "--", *specs]

    def wants_reboot(self) -> bool:
        return self._programs.run([*_ZYPPER, "needs-rebooting"]).code == _ZYPPER_REBOOT


class CustomProgram:
    """The user's own program in place of a package manager. It is run only to install, because a script may not support
    a dry run.
    """

    def __init__(self, programs: UpdateProgramRunner, argv: Sequence[str]) -> None:
        self._programs, self._argv = programs, argv

    def list_updates(self) -> PackageSurvey:
        require_program(self._argv)
        return _make_survey(self._argv[0], ())

    def fetch(self, packages: Sequence[Package]) -> None:
        require_program(self._argv)

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        self._programs.run_checked("the program has failed", self._argv, no_timeout=True)
        return ()

    def wants_reboot(self) -> bool:
        return False


def require_program(argv: Sequence[str]) -> None:
    """Check that root can run the user's command, before the node leaves the cluster. Raises TaskFailed."""
    if shutil.which(argv[0]) is None:
        raise TaskFailed(f"{argv[0]} is missing, or is not executable; copy it to every node")
    _require_trusted(argv)


def _require_trusted(argv: Sequence[str]) -> None:
    """Check that no user other than root can change the program. Raises TaskFailed."""
    try:
        require_trusted(argv[0], command_paths(argv))
    except NotChecked as refusal:
        raise TaskFailed(f"{refusal}; copy it to a place that only root can write") from None
