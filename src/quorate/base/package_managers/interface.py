"""The operations and results that all package managers have in common."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import msgspec

from quorate.model.update import Package, PackageSurvey

LOCK_SECONDS = 600  # How long to wait for another package manager's lock once the node has been drained.
SURVEY_LOCK_SECONDS = 30  # The same wait while the update is being planned.
SOURCE_FAILURE_TEXT = "a package source does not answer"
DOWNLOAD_FAILURE_TEXT = "the packages cannot be downloaded"
INSTALL_FAILURE_TEXT = "a package cannot be installed"
LIST_FAILURE_TEXT = "the new packages cannot be listed"
SWAP_FAILURE_TEXT = "the packages cannot be swapped"
DATABASE_FAILURE_TEXT = "the package database is locked or broken"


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


def make_survey(manager: str, packages: Sequence[Package], kept_back: Sequence[str] = ()) -> PackageSurvey:
    return PackageSurvey(
        package_manager=manager, count=len(packages), packages=tuple(packages), kept_back=tuple(kept_back[:50])
    )
