"""Run package managers unattended for the updater (the per-node service behind `quorate update`): apt, dnf, zypper, or
a program that the user supplies.

Each one lists the available updates as a `PackageSurvey`, downloads exactly those versions, and installs them. A
configuration file that was changed locally is kept where the package allows it, and is named in a note in either case.
dnf and zypper also swap conflicting packages for `quorate import switch`.
Every method raises `TaskFailed`. What must survive from one task to the next is kept in the directory of the log.
"""

from __future__ import annotations

import contextlib
import copy
import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from quorate.base import atomic_file, directories
from quorate.base.checks.programs import NotChecked, require_trusted
from quorate.base.checks.trusted_paths import command_paths
from quorate.base.timestamps import timestamp
from quorate.model import python
from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.update import Package, PackageSurvey
from quorate.model.words import in_words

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


class ProgramKilled(TaskFailed):
    """A program was killed by a signal, so it may have left its work half done."""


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

    def with_variable(self, name: str, value: str) -> UpdateProgramRunner:
        """Return a runner whose programs get one more environment variable."""
        runner = copy.copy(self)
        runner._environment = {**self._environment, name: value}
        return runner

    def run_checked(
        self, failure_text: str, argv: Sequence[str], *, success_codes: Collection[int] = (0,), no_timeout: bool = False
    ) -> ProgramResult:
        """Run a program that must succeed. Raises TaskFailed, with a message that begins with `failure_text`, for any
        other exit code.
        """
        result = self.run(argv, no_timeout=no_timeout)
        if result.code not in success_codes:
            detail = f": {result.error_summary}" if result.error_summary else ""
            failure = ProgramKilled if result.code < 0 else TaskFailed
            raise failure(f"{failure_text} ({Path(argv[0]).name} exited with {result.code}{detail}); see {self.log}")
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
_SWAP_FAILURE_TEXT = "the packages cannot be swapped"
_DATABASE_FAILURE_TEXT = "the package database is locked or broken"


class PackageManager(Protocol):
    """The operations that the updater needs of a package manager."""

    def list_updates(self) -> PackageSurvey: ...
    def fetch(self, packages: Sequence[Package]) -> None: ...

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        """Install packages and return notes for the user. This may be repeated. It completes an interrupted
        installation, or else fails with the command that does.
        """

    def wants_reboot(self) -> bool: ...


class SwapPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The names of the packages that a swap would install and remove.

    A swap installs packages, given by name or by file, and removes those that conflict with them in one transaction.
    """

    installed: frozenset[str]
    removed: frozenset[str]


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
    """Updates with apt. It downloads and installs from a snapshot of the package lists of the plan, because apt's daily
    timer may refresh the lists during a run, and apt then no longer knows the planned versions.
    """

    def __init__(self, programs: UpdateProgramRunner) -> None:
        self._programs = programs
        self._saved_lists = programs.log.parent / "apt-lists"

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
        shutil.rmtree(self._saved_lists, ignore_errors=True)
        if packages:
            self._save_lists()
        return _make_survey("apt", packages, kept_back[1].split() if kept_back else ())

    def _save_lists(self) -> None:
        """Take the snapshot of the package lists. Hard links suffice, because apt replaces a list by renaming."""
        output = self._programs.run_checked(
            _LIST_FAILURE_TEXT, ["apt-get", "indextargets", "--format", "$(FILENAME)"]
        ).output
        index = next((Path(line) for line in output.splitlines() if line.startswith("/")), None)
        if index is None:
            return
        directories.make(self._saved_lists / "partial", 0o700)
        for file in index.parent.iterdir():
            if file.name == "lock" or not file.is_file():
                continue
            if file.is_symlink():  # The list of a `file:` source is a link into that source.
                shutil.copy2(file, self._saved_lists)
                continue
            try:
                os.link(file, self._saved_lists / file.name)
            except OSError:
                shutil.copy2(file, self._saved_lists)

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
        shutil.rmtree(self._saved_lists, ignore_errors=True)
        changed_files = dict.fromkeys(_CHANGED_FILE.findall(output))
        return tuple(f"{path} is kept as it was; the package's is {path}.dpkg-dist" for path in changed_files)

    def _install_argv(self, packages: Sequence[Package], *extra_args: str) -> list[str]:
        """Return the command that installs packages. Only upgrades are named. New packages are pulled in as
        dependencies, so that they stay marked as automatically installed.
        """
        options = [
            f"DPkg::Lock::Timeout={LOCK_SECONDS}",
            "Dpkg::Use-Pty=0",
            *(f"Dpkg::Options::={flag}" for flag in _KEEP_CONFFILES),
        ]
        if self._saved_lists.is_dir():  # The binary caches belong to the system's lists, so they are not used.
            options += [f"Dir::State::Lists={self._saved_lists}", "Dir::Cache::pkgcache=", "Dir::Cache::srcpkgcache="]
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


_RPM_FORMAT = "installed %{installtid} %{dbinstance} %{name}.%{arch} %{epochnum}:%{version}-%{release}\n"
_RPM_LINE = lazy_pattern(r"(?m)^installed (\d+) (\d+) (?!gpg-pubkey\.)(\S+) (\S+)$")
_NAMED_DUPLICATES_MAX = 5  # A message has a limited length. The next attempt names the next ones.


class RpmDatabase:
    """Reads rpm's database, and detects an interrupted installation.

    rpm has no record of an unfinished transaction. A package counts as installed before its scripts have run, and an
    interruption in %posttrans, where a kernel gets its initramfs, leaves no trace at all. So the installed packages are
    written to a file before each transaction. If that file still exists later, all packages that have been added since
    must be installed again. They are listed in `unfinished_file`, which the administrator deletes after doing so.
    """

    def __init__(self, programs: UpdateProgramRunner) -> None:
        self._programs = programs
        self._before_file = programs.log.parent / "rpm-before"
        self.unfinished_file = programs.log.parent / "rpm-unfinished"

    def installed(self) -> list[Package]:
        """Return the installed packages in the order of their installation."""
        output = self._programs.run_checked(
            _DATABASE_FAILURE_TEXT, ["rpm", "--query", "--all", "--queryformat", _RPM_FORMAT]
        ).output
        rows = sorted(_RPM_LINE.findall(output), key=lambda row: (int(row[0]), int(row[1])))
        return [Package(name, version) for _, _, name, version in rows]

    def forget(self, names: Sequence[str]) -> None:
        """Delete packages from the database only, so that they can be installed again. Their files stay."""
        options = ("--justdb", "--nodeps", "--noscripts", "--notriggers", "--allmatches")
        self._programs.run_checked(_DATABASE_FAILURE_TEXT, ["rpm", "--erase", *options, *names], no_timeout=True)

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        """Record on disk that a transaction is running, until the package manager has exited by itself."""
        self._write(self._before_file, _rpm_specs(self.installed()))
        try:
            yield
        except ProgramKilled:
            raise
        except TaskFailed:
            self._before_file.unlink()
            raise
        self._before_file.unlink()

    def is_interrupted(self) -> bool:
        """Return whether an interrupted transaction has left packages, and list those in `unfinished_file`."""
        if not self._before_file.exists() and not self.unfinished_file.exists():
            return False
        installed = set(_rpm_specs(self.installed()))
        if self._before_file.exists():
            unfinished = installed - set(self._before_file.read_text().split())
        else:
            unfinished = installed & set(self.unfinished_file.read_text().split())
        if unfinished:
            self._write(self.unfinished_file, sorted(unfinished))
        else:
            self.unfinished_file.unlink(missing_ok=True)
        self._before_file.unlink(missing_ok=True)
        return bool(unfinished)

    def interruption_failure(self, reinstall_command: str) -> TaskFailed:
        """Return the failure that tells the administrator how to complete an interrupted transaction."""
        file = shlex.quote(str(self.unfinished_file))
        return TaskFailed(
            in_words(say("update.rpm-interrupted", command=f"{reinstall_command} $(cat {file}) && rm {file}"))
        )

    @staticmethod
    def _write(file: Path, specs: Sequence[str]) -> None:
        atomic_file.write(file, "".join(f"{spec}\n" for spec in specs).encode(), 0o600)


def _rpm_specs(packages: Sequence[Package]) -> list[str]:
    """Return NAME-EPOCH:VERSION-RELEASE.ARCH for each package. Both dnf and zypper accept this form."""
    return [
        f"{name}-{package.version}.{architecture}"
        for package in packages
        for name, _, architecture in (package.name.rpartition("."),)
    ]


_DNF_SECTION = lazy_pattern(r"(?m)^(Installing|Upgrading|Skipping)\b.*:\n(?:\(.*\n)?((?: .*\n)+)")
# A row has the name, architecture, version, source and size. dnf 4 wraps it after a long field.
_DNF_ROW = lazy_pattern(r"(?m)^ (\S+)\s+(\S+)\s+(\S+)\s+\S+\s+[\d.]+ .*\n(?: +replacing +(\S+))?")
# Without these, dnf may refresh its lists in the middle of a run, or fail because another dnf is running.
_DNF_UPGRADE = ("dnf", "--setopt=*.metadata_expire=-1", "--setopt=exit_on_lock=false", "upgrade")
_DNF_REMOVALS = lazy_pattern(r"(?m)^Removing\b.*:\n((?: .*\n)+)")
_DNF_SWAP = (
    *("dnf", "--setopt=exit_on_lock=false", "--setopt=*.skip_if_unavailable=true", "--setopt=install_weak_deps=false"),
    "--setopt=clean_requirements_on_remove=false",  # Otherwise dnf also removes what only the old packages required.
)


class Dnf:
    """Updates with dnf."""

    def __init__(self, programs: UpdateProgramRunner) -> None:
        self._programs = programs
        self._database = RpmDatabase(programs)

    def list_updates(self) -> PackageSurvey:
        """Return the transaction that `dnf upgrade` proposes. Only the solver obeys all of the priorities, version
        locks, exclusions and dependencies; `repoquery` and `check-update` do not.
        """
        installed_versions = {package.name: package.version for package in self._database.installed()}
        self._require_no_interruption()
        self._require_no_duplicates()
        self._programs.run_checked(
            _SOURCE_FAILURE_TEXT, ["dnf", "-y", "--refresh", "--setopt=*.skip_if_unavailable=false", "makecache"]
        )
        result = self._programs.run([*_DNF_UPGRADE, "--assumeno"])
        packages, skipped = _parse_dnf_transaction(result.output, installed_versions)
        if result.code and not (packages and "Operation aborted" in result.output):
            raise TaskFailed(f"{_LIST_FAILURE_TEXT} ({result.error_summary}); see {self._programs.log}")
        return _make_survey("dnf", packages, skipped)

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.run_checked(_DOWNLOAD_FAILURE_TEXT, self._upgrade_argv(packages, "--downloadonly"))

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        """Install the packages. dnf exits with 0 even if a package's script fails after its files are in place."""
        self._require_no_interruption()
        if not packages:
            return ()
        with self._database.transaction():
            output = self._programs.run_checked(
                _INSTALL_FAILURE_TEXT, self._upgrade_argv(packages), no_timeout=True
            ).output
        if failure_line := next((line.strip() for line in output.splitlines() if "scriptlet failed" in line), ""):
            raise TaskFailed(f"{_INSTALL_FAILURE_TEXT} ({failure_line}); see {self._programs.log}")
        self._require_no_duplicates()
        return _rpm_configuration_notes(output)

    @staticmethod
    def _upgrade_argv(packages: Sequence[Package], *extra_args: str) -> list[str]:
        """Return the command that installs packages. New dependencies are not named, because `upgrade` refuses them.
        A plan that an earlier release has saved has no installed versions, and lists only upgrades.
        """
        upgrades = [package for package in packages if package.installed_version] or packages
        return [*_DNF_UPGRADE, "-y", *extra_args, *_rpm_specs(upgrades)]

    def plan_swap(self, specs: Sequence[str]) -> SwapPlan:
        result = self._programs.run([*_DNF_SWAP, "--assumeno", "install", "--allowerasing", *specs])
        if result.code and "Operation aborted" not in result.output:
            raise TaskFailed(f"{_SWAP_FAILURE_TEXT} ({result.error_summary}); see {self._programs.log}")
        packages, _ = _parse_dnf_transaction(result.output, {})
        removed_rows = _DNF_ROW.findall("".join(_DNF_REMOVALS.findall(result.output)))
        return SwapPlan(
            installed=frozenset(package.name.rpartition(".")[0] for package in packages),
            removed=frozenset(row[0] for row in removed_rows),
        )

    def rehearse_swap(self, specs: Sequence[str]) -> None:
        """Download the packages, and check their signatures, file conflicts and the disk space."""
        argv = self._swap_argv(specs, "--setopt=tsflags=test", "--setopt=keepcache=true")
        self._programs.run_checked(_SWAP_FAILURE_TEXT, argv)

    def swap(self, specs: Sequence[str]) -> None:
        self._programs.run_checked(_SWAP_FAILURE_TEXT, self._swap_argv(specs), no_timeout=True)

    @staticmethod
    def _swap_argv(specs: Sequence[str], *options: str) -> list[str]:
        return [*_DNF_SWAP, "--setopt=*.metadata_expire=-1", *options, "-y", "install", "--allowerasing", *specs]

    def _has_duplicates(self) -> bool:
        """Return whether a package is installed in two versions, other than the kernel and its like."""
        names = [package.name for package in self._database.installed()]
        if len(set(names)) == len(names):
            return False
        result = self._programs.run(["dnf", "check", "--duplicates"])
        return result.code != 0 and "duplicate" in result.output

    def _require_no_duplicates(self) -> None:
        if self._has_duplicates():
            raise TaskFailed(in_words(say("update.rpm-duplicates", command="dnf remove --duplicates")))

    def _require_no_interruption(self) -> None:
        if self._database.is_interrupted():
            # The commands have no -y, because the administrator should see what dnf would remove.
            first = "dnf remove --duplicates && " if self._has_duplicates() else ""
            raise self._database.interruption_failure(f"{first}dnf reinstall")

    def wants_reboot(self) -> bool:
        """Return whether dnf asks for a reboot. The output is checked too, because dnf also exits with 1 if the plug-in
        is missing.
        """
        result = self._programs.run(["dnf", "needs-restarting", "-r"])
        return result.code == 1 and "Reboot is required" in result.output


def _parse_dnf_transaction(output: str, installed_versions: dict[str, str]) -> tuple[list[Package], list[str]]:
    """Return the packages that dnf's transaction table would install, and the names of those that it skips.

    A package that obsoletes another one counts as its upgrade.
    """
    packages: list[Package] = []
    skipped: list[str] = []
    for heading, rows in _DNF_SECTION.findall(output):
        for name, architecture, version, replaced in _DNF_ROW.findall(rows):
            full_name = f"{name}.{architecture}"
            if heading == "Skipping":
                skipped.append(full_name)
                continue
            candidates = (full_name, replaced, f"{replaced}.{architecture}", f"{replaced}.noarch")
            former = next((installed_versions[key] for key in candidates if key in installed_versions), "")
            packages.append(Package(full_name, version if ":" in version else f"0:{version}", former))
    return packages, list(dict.fromkeys(skipped))


# dnf 4 and zypper print rpm's messages after "warning: ", and dnf5 after "[RPM] ".
_RPM_FILE_MESSAGE = lazy_pattern(r"(?:warning:|\[RPM\]) (/.*)")


def _renamed_files(output: str, separator: str) -> list[tuple[str, str]]:
    """Return the two paths of each of rpm's messages in which `separator` stands between them."""
    parts = (message.rstrip().partition(separator) for message in _RPM_FILE_MESSAGE.findall(output))
    return [(path, other) for path, _, other in parts if other.endswith((".rpmnew", ".rpmsave", ".rpmorig"))]


def _rpm_configuration_notes(output: str) -> tuple[str, ...]:
    """Return a note for each changed configuration file that rpm has replaced or kept. It keeps only those that the
    package marks `%config(noreplace)`.
    """
    replaced = [
        in_words(say("update.file-replaced", path=path, saved=saved))
        for path, saved in _renamed_files(output, " saved as ")
    ]
    kept = [f"{path} is kept as it was; the package's is {new}" for path, new in _renamed_files(output, " created as ")]
    return tuple(dict.fromkeys([*replaced, *kept]))


_ZYPP_MULTIVERSION = lazy_pattern(r"(?m)^[ \t]*multiversion[ \t]*=(.*)$")
_ZYPPER = ("zypper", "--non-interactive")
_ZYPPER_UPDATE = lazy_pattern(r"<update ([^<>]*)>")
_ZYPPER_VALUE = lazy_pattern(r'(?<![\w-])([\w-]++)="([^"]*)"')
_ZYPPER_SWAP = ("install", "--force-resolution", "--no-recommends", "--allow-unsigned-rpm", "--name")
_ZYPPER_SOLVABLE = lazy_pattern(r"<solvable ([^<>]*)>")
_ZYPPER_SOURCE_SKIPPED = 106
_ZYPPER_REBOOT, _ZYPPER_RESTART = (
    102,  # zypper's exit code for a successful installation that needs a reboot
    103,  # its exit code after it has updated itself and must run again
    # Other codes are failures. 106: a source was skipped. 107: a script failed, although the package counts as installed.
)


class Zypper:
    """Updates with zypper, which waits for the lock of another package manager only if ZYPP_LOCK_TIMEOUT is set."""

    def __init__(self, programs: UpdateProgramRunner) -> None:
        self._programs = programs.with_variable("ZYPP_LOCK_TIMEOUT", str(LOCK_SECONDS))
        self._survey_programs = programs.with_variable("ZYPP_LOCK_TIMEOUT", str(SURVEY_LOCK_SECONDS))
        self._database = RpmDatabase(programs)

    def list_updates(self) -> PackageSurvey:
        run_checked = self._survey_programs.run_checked
        self._require_no_interruption()
        run_checked(f"{_SOURCE_FAILURE_TEXT}, or zypper is locked", [*_ZYPPER, "refresh"])
        self._require_no_duplicates()  # This follows the wait for the lock, because a running upgrade has duplicates.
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
        self._require_no_interruption()
        if not packages:
            return ()
        argv = self._install_argv(packages)
        with self._database.transaction():
            result = self._programs.run_checked(
                _INSTALL_FAILURE_TEXT, argv, success_codes=(0, _ZYPPER_REBOOT, _ZYPPER_RESTART), no_timeout=True
            )
            output = result.output
            if result.code == _ZYPPER_RESTART:  # zypper has updated itself and must run again.
                output += self._programs.run_checked(
                    _INSTALL_FAILURE_TEXT, argv, success_codes=(0, _ZYPPER_REBOOT), no_timeout=True
                ).output
        self._require_no_duplicates()
        return _rpm_configuration_notes(output)

    def plan_swap(self, specs: Sequence[str]) -> SwapPlan:
        arguments = [*_ZYPPER_SWAP, "--dry-run", "--", *specs]
        result = self._survey_programs.run([*_ZYPPER, "--xmlout", *arguments])
        if result.code not in (0, _ZYPPER_SOURCE_SKIPPED):  # Without XML, zypper gives the reason in plain text.
            self._survey_programs.run_checked(_SWAP_FAILURE_TEXT, [*_ZYPPER, *arguments])

        def names(section: str) -> frozenset[str]:
            text = result.output.partition(f"<{section}>")[2].partition(f"</{section}>")[0]
            return frozenset(dict(_ZYPPER_VALUE.findall(row))["name"] for row in _ZYPPER_SOLVABLE.findall(text))

        return SwapPlan(installed=names("to-install"), removed=names("to-remove"))

    def rehearse_swap(self, specs: Sequence[str]) -> None:
        """Download the packages, and check their signatures and file conflicts."""
        self._run_swap(specs, "--dry-run", "--download-only")

    def swap(self, specs: Sequence[str]) -> None:
        self._run_swap(specs)

    def _run_swap(self, specs: Sequence[str], *rehearsal_options: str) -> None:
        self._programs.run_checked(
            _SWAP_FAILURE_TEXT,
            [*_ZYPPER, "--no-refresh", *_ZYPPER_SWAP, *rehearsal_options, "--", *specs],
            success_codes=(0, _ZYPPER_REBOOT, _ZYPPER_SOURCE_SKIPPED),
            no_timeout=not rehearsal_options,
        )

    def _require_no_interruption(self) -> None:
        if self._database.is_interrupted():
            raise self._database.interruption_failure("zypper install --force")

    def _require_no_duplicates(self) -> None:
        """Raise TaskFailed if a package is installed in two versions, and libzypp's settings do not allow that."""
        installed = self._database.installed()
        counts = Counter(package.name for package in installed)
        latest = {package.name: package for package in installed if counts[package.name] > 1}
        allowed = self._multiversion_names() if latest else set()
        if duplicates := [package for name, package in latest.items() if name.rpartition(".")[0] not in allowed]:
            specs = _rpm_specs(duplicates[:_NAMED_DUPLICATES_MAX])
            raise TaskFailed(
                in_words(say("update.rpm-duplicates", command=shlex.join(["zypper", "install", "--force", *specs])))
            )

    def _multiversion_names(self) -> set[str]:
        """Return the packages that may be installed in several versions. Source: `multiversion` in zypp.conf."""
        main_file = Path(os.environ.get("ZYPP_CONF", "/etc/zypp/zypp.conf"))
        entries = ["provides:multiversion(kernel)"]  # This is SUSE's default.
        for file in (main_file, *main_file.parent.glob("zypp.conf.d/*.conf")):
            if file.is_file():
                for value in _ZYPP_MULTIVERSION.findall(file.read_text(errors="replace")):
                    entries += value.replace(",", " ").split()
        for file in main_file.parent.glob("multiversion.d/*"):
            if file.is_file():
                entries += (line.strip() for line in file.read_text(errors="replace").splitlines())
        capabilities = [entry.removeprefix("provides:") for entry in entries if entry.startswith("provides:")]
        argv = ["rpm", "--query", "--queryformat", "%{name}\n", "--whatprovides", *capabilities]
        return {*entries, *self._programs.run(argv).output.splitlines()}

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
