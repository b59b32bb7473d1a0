"""Updates and swaps packages with dnf."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.sentences import say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.update import Package, PackageSurvey
from quorate.model.words import in_words

from .interface import (
    DOWNLOAD_FAILURE_TEXT,
    INSTALL_FAILURE_TEXT,
    LIST_FAILURE_TEXT,
    SOURCE_FAILURE_TEXT,
    SWAP_FAILURE_TEXT,
    SwapPlan,
    make_survey,
)
from .rpm import RpmDatabase, rpm_configuration_notes, rpm_specs
from .runner import TaskFailed, UpdateProgramRunner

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
            SOURCE_FAILURE_TEXT, ["dnf", "-y", "--refresh", "--setopt=*.skip_if_unavailable=false", "makecache"]
        )
        result = self._programs.run([*_DNF_UPGRADE, "--assumeno"])
        packages, skipped = _parse_dnf_transaction(result.output, installed_versions)
        if result.code and not (packages and "Operation aborted" in result.output):
            raise TaskFailed(f"{LIST_FAILURE_TEXT} ({result.error_summary}); see {self._programs.log}")
        return make_survey("dnf", packages, skipped)

    def fetch(self, packages: Sequence[Package]) -> None:
        if packages:
            self._programs.run_checked(DOWNLOAD_FAILURE_TEXT, self._upgrade_argv(packages, "--downloadonly"))

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        """Install the packages. dnf exits with 0 even if a package's script fails after its files are in place."""
        self._require_no_interruption()
        if not packages:
            return ()
        with self._database.transaction():
            output = self._programs.run_checked(
                INSTALL_FAILURE_TEXT, self._upgrade_argv(packages), no_timeout=True
            ).output
        if failure_line := next((line.strip() for line in output.splitlines() if "scriptlet failed" in line), ""):
            raise TaskFailed(f"{INSTALL_FAILURE_TEXT} ({failure_line}); see {self._programs.log}")
        self._require_no_duplicates()
        return rpm_configuration_notes(output)

    @staticmethod
    def _upgrade_argv(packages: Sequence[Package], *extra_args: str) -> list[str]:
        """Return the command that installs packages. New dependencies are not named, because `upgrade` refuses them.
        A plan that an earlier release has saved has no installed versions, and lists only upgrades.
        """
        upgrades = [package for package in packages if package.installed_version] or packages
        return [*_DNF_UPGRADE, "-y", *extra_args, *rpm_specs(upgrades)]

    def plan_swap(self, specs: Sequence[str]) -> SwapPlan:
        result = self._programs.run([*_DNF_SWAP, "--assumeno", "install", "--allowerasing", *specs])
        if result.code and "Operation aborted" not in result.output:
            raise TaskFailed(f"{SWAP_FAILURE_TEXT} ({result.error_summary}); see {self._programs.log}")
        packages, _ = _parse_dnf_transaction(result.output, {})
        removed_rows = _DNF_ROW.findall("".join(_DNF_REMOVALS.findall(result.output)))
        return SwapPlan(
            installed=frozenset(package.name.rpartition(".")[0] for package in packages),
            removed=frozenset(row[0] for row in removed_rows),
        )

    def rehearse_swap(self, specs: Sequence[str]) -> None:
        """Download the packages, and check their signatures, file conflicts and the disk space."""
        argv = self._swap_argv(specs, "--setopt=tsflags=test", "--setopt=keepcache=true")
        self._programs.run_checked(SWAP_FAILURE_TEXT, argv)

    def swap(self, specs: Sequence[str]) -> None:
        self._programs.run_checked(SWAP_FAILURE_TEXT, self._swap_argv(specs), no_timeout=True)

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
