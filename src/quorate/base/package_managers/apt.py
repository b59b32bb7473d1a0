"""Updates packages with apt and dpkg."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from quorate.base import directories
from quorate.model.text.patterns import lazy_pattern
from quorate.model.update import Package, PackageSurvey

from .interface import (
    DATABASE_FAILURE_TEXT,
    DOWNLOAD_FAILURE_TEXT,
    INSTALL_FAILURE_TEXT,
    LIST_FAILURE_TEXT,
    LOCK_SECONDS,
    SOURCE_FAILURE_TEXT,
    SURVEY_LOCK_SECONDS,
    make_survey,
)
from .runner import TaskFailed, UpdateProgramRunner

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
            DATABASE_FAILURE_TEXT, ["apt-get", "-q", "-o", f"DPkg::Lock::Timeout={SURVEY_LOCK_SECONDS}", "check"]
        )
        run_checked(SOURCE_FAILURE_TEXT, ["apt-get", "-q", "--error-on=any", "update"])
        output = run_checked(LIST_FAILURE_TEXT, ["apt-get", "-q", "--simulate", "--with-new-pkgs", "upgrade"]).output
        packages = [Package(name, version, old_version) for name, old_version, version in _INSTALL_LINE.findall(output)]
        kept_back = _KEPT_BACK.search(output)
        shutil.rmtree(self._saved_lists, ignore_errors=True)
        if packages:
            self._save_lists()
        return make_survey("apt", packages, kept_back[1].split() if kept_back else ())

    def _save_lists(self) -> None:
        """Take the snapshot of the package lists. Hard links suffice, because apt replaces a list by renaming."""
        output = self._programs.run_checked(
            LIST_FAILURE_TEXT, ["apt-get", "indextargets", "--format", "$(FILENAME)"]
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
            self._programs.run_checked(DOWNLOAD_FAILURE_TEXT, self._install_argv(packages, "--download-only"))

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
                INSTALL_FAILURE_TEXT, self._install_argv(packages), no_timeout=True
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
