"""Checks the preconditions of an upgrade against the running cluster, before `quorate reload` changes anything.

The checks run in the command, which is the installed version. They need only the status from the running one. `table`
lists them, and only `gathering` does I/O. See docs/decisions/0940-a-reload-checks-preconditions.md.
"""

from __future__ import annotations

from collections.abc import Callable

from quorate._version import FULL_VERSION
from quorate.model.settings import Settings

from .gathering import gather_facts
from .table import select_checks


class PreconditionError(Exception):
    """The reload would harm this cluster. The reasons have been reported."""


class PreconditionCheck:
    """The check for one reload. It can be repeated, and passes each line to `report` only once."""

    def __init__(self, settings: Settings, running_version: str, report: Callable[[str], None]) -> None:
        self._settings, self._running_version, self._report = settings, running_version, report
        self._reported_lines: set[str] = set()

    def run(self, *, is_forced: bool = False, is_final: bool = True) -> None:
        """Report the violations. Raises PreconditionError for a harmful one, unless the reload is forced.

        If the manager does not answer, only the final run says so.
        """
        if self._running_version == FULL_VERSION or not select_checks(self._running_version):
            return
        try:
            self._check(is_forced, is_final)
        except Exception as error:  # A forced reload is a remedy, which a fault in a check must not prevent.
            if not is_forced:
                raise
            self._report(f"warning: Not all preconditions of the upgrade were checked: {error!r}")

    def _check(self, is_forced: bool, is_final: bool) -> None:
        if (facts := gather_facts(self._settings)) is None:
            if is_final:
                self._report(
                    "warning: The manager of this node does not answer with its configuration, so no precondition of "
                    "the upgrade was checked (docs/operate/upgrade.md)"
                )
            return
        is_refused = False
        for name, check in select_checks(self._running_version, facts.status).items():
            for violation in check(facts):
                is_error = violation.is_harmful and not is_forced
                is_refused = is_refused or is_error
                severity = "error" if is_error else "warning"
                line = f"{severity}: {violation.location}: {violation.problem} [{name}]\n  {violation.remedy}"
                if line not in self._reported_lines:
                    self._reported_lines.add(line)
                    self._report(line)
        if is_refused:
            raise PreconditionError(
                f"{self._settings.node} still runs version {self._running_version}. Correct the errors now, and then "
                "run `quorate reload`: a restart or a reboot starts the new version without this check "
                "(docs/operate/upgrade.md)."
            )
