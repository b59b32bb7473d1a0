"""What dnf and zypper share: rpm's database, its interrupted transactions, and the configuration files that it renames."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path

from quorate.base import atomic_file
from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.update import Package
from quorate.model.words import in_words

from .interface import (
    DATABASE_FAILURE_TEXT,
)
from .runner import ProgramKilled, TaskFailed, UpdateProgramRunner

_RPM_FORMAT = "installed %{installtid} %{dbinstance} %{name}.%{arch} %{epochnum}:%{version}-%{release}\n"
_RPM_LINE = lazy_pattern(r"(?m)^installed (\d+) (\d+) (?!gpg-pubkey\.)(\S+) (\S+)$")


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
            DATABASE_FAILURE_TEXT, ["rpm", "--query", "--all", "--queryformat", _RPM_FORMAT]
        ).output
        rows = sorted(_RPM_LINE.findall(output), key=lambda row: (int(row[0]), int(row[1])))
        return [Package(name, version) for _, _, name, version in rows]

    def forget(self, names: Sequence[str]) -> None:
        """Delete packages from the database only, so that they can be installed again. Their files stay."""
        options = ("--justdb", "--nodeps", "--noscripts", "--notriggers", "--allmatches")
        self._programs.run_checked(DATABASE_FAILURE_TEXT, ["rpm", "--erase", *options, *names], no_timeout=True)

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        """Record on disk that a transaction is running, until the package manager has exited by itself."""
        self._write(self._before_file, rpm_specs(self.installed()))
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
        installed = set(rpm_specs(self.installed()))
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


def rpm_specs(packages: Sequence[Package]) -> list[str]:
    """Return NAME-EPOCH:VERSION-RELEASE.ARCH for each package. Both dnf and zypper accept this form."""
    return [
        f"{name}-{package.version}.{architecture}"
        for package in packages
        for name, _, architecture in (package.name.rpartition("."),)
    ]


_RPM_FILE_MESSAGE = lazy_pattern(r"(?:warning:|\[RPM\]) (/.*)")


def renamed_files(output: str, separator: str) -> list[tuple[str, str]]:
    """Return the two paths of each of rpm's messages in which `separator` stands between them."""
    parts = (message.rstrip().partition(separator) for message in _RPM_FILE_MESSAGE.findall(output))
    return [(path, other) for path, _, other in parts if other.endswith((".rpmnew", ".rpmsave", ".rpmorig"))]


def rpm_configuration_notes(output: str) -> tuple[str, ...]:
    """Return a note for each changed configuration file that rpm has replaced or kept. It keeps only those that the
    package marks `%config(noreplace)`.
    """
    replaced = [
        in_words(say("update.file-replaced", path=path, saved=saved))
        for path, saved in renamed_files(output, " saved as ")
    ]
    kept = [f"{path} is kept as it was; the package's is {new}" for path, new in renamed_files(output, " created as ")]
    return tuple(dict.fromkeys([*replaced, *kept]))
