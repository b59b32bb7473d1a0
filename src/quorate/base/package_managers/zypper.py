"""Updates and swaps packages with zypper."""

from __future__ import annotations

import os
import shlex
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.update import Package, PackageSurvey
from quorate.model.words import in_words

from .interface import (
    DOWNLOAD_FAILURE_TEXT,
    INSTALL_FAILURE_TEXT,
    LIST_FAILURE_TEXT,
    LOCK_SECONDS,
    SOURCE_FAILURE_TEXT,
    SURVEY_LOCK_SECONDS,
    SWAP_FAILURE_TEXT,
    SwapPlan,
    make_survey,
)
from .rpm import RpmDatabase, rpm_configuration_notes, rpm_specs
from .runner import TaskFailed, UpdateProgramRunner

_NAMED_DUPLICATES_MAX = 5  # A message has a limited length. The next attempt names the next ones.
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
        run_checked(f"{SOURCE_FAILURE_TEXT}, or zypper is locked", [*_ZYPPER, "refresh"])
        self._require_no_duplicates()  # This follows the wait for the lock, because a running upgrade has duplicates.
        output = run_checked(LIST_FAILURE_TEXT, [*_ZYPPER, "--xmlout", "--no-refresh", "list-updates"]).output
        updates = [dict(_ZYPPER_VALUE.findall(attributes)) for attributes in _ZYPPER_UPDATE.findall(output)]
        packages = [
            Package(f"{update['name']}.{update['arch']}", update["edition"], update.get("edition-old", ""))
            for update in updates
        ]
        return make_survey("zypper", packages)

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.run_checked(DOWNLOAD_FAILURE_TEXT, self._install_argv(packages, "--download-only"))

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        self._require_no_interruption()
        if not packages:
            return ()
        argv = self._install_argv(packages)
        with self._database.transaction():
            result = self._programs.run_checked(
                INSTALL_FAILURE_TEXT, argv, success_codes=(0, _ZYPPER_REBOOT, _ZYPPER_RESTART), no_timeout=True
            )
            output = result.output
            if result.code == _ZYPPER_RESTART:  # zypper has updated itself and must run again.
                output += self._programs.run_checked(
                    INSTALL_FAILURE_TEXT, argv, success_codes=(0, _ZYPPER_REBOOT), no_timeout=True
                ).output
        self._require_no_duplicates()
        return rpm_configuration_notes(output)

    def plan_swap(self, specs: Sequence[str]) -> SwapPlan:
        arguments = [*_ZYPPER_SWAP, "--dry-run", "--", *specs]
        result = self._survey_programs.run([*_ZYPPER, "--xmlout", *arguments])
        if result.code not in (0, _ZYPPER_SOURCE_SKIPPED):  # Without XML, zypper gives the reason in plain text.
            self._survey_programs.run_checked(SWAP_FAILURE_TEXT, [*_ZYPPER, *arguments])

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
            SWAP_FAILURE_TEXT,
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
            specs = rpm_specs(duplicates[:_NAMED_DUPLICATES_MAX])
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
