"""Updates a node with a program that the user supplies."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.model.update import Package, PackageSurvey

from .interface import (
    make_survey,
)
from .runner import UpdateProgramRunner, require_program


class CustomProgram:
    """The user's own program in place of a package manager. It is run only to install, because a script may not support
    a dry run.
    """

    def __init__(self, programs: UpdateProgramRunner, argv: Sequence[str]) -> None:
        self._programs, self._argv = programs, argv

    def list_updates(self) -> PackageSurvey:
        require_program(self._argv)
        return make_survey(self._argv[0], ())

    def fetch(self, packages: Sequence[Package]) -> None:
        require_program(self._argv)

    def install(self, packages: Sequence[Package]) -> tuple[str, ...]:
        self._programs.run_checked("the program has failed", self._argv, no_timeout=True)
        return ()

    def wants_reboot(self) -> bool:
        return False
