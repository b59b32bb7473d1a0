"""What all cases of `make soak ONLY=upgrade` share: the releases, and commands that are logged and checked."""

from __future__ import annotations

import shlex
import time
from abc import ABC, abstractmethod

from quorate.model.rule_versions import OLDEST_RELEASE
from tests.machines.storage.machines import CONTROLLERS, TOP, Trouble
from tests.releases import LAST_RELEASE, REFUSED_RELEASE, REFUSED_VERSION

from .pair import Pair

OLDER_RELEASES = {"f90bde2e": "0.1.0", "cea87e147": "0.2.0", "25be449b0": "0.3.0", REFUSED_RELEASE: REFUSED_VERSION}
RELEASES = {**OLDER_RELEASES, LAST_RELEASE: OLDEST_RELEASE}
LAST_PACKAGE = "last"  # the directory with the package of the last release, beside those of `packages`
FIRST, SECOND = CONTROLLERS
LOGS = TOP / "build/upgrade"
WAIT_SECONDS = 240
_COMMAND_SECONDS = 600  # An installation takes minutes on a busy host.
INSTALL = "apt-get install ./quorate_*.deb"
DOWNGRADE = "apt-get install --yes --allow-downgrades ./quorate_*.deb"
CUT_HEARTBEATS = "nft 'table ip cut { chain in { type filter hook input priority 0; udp dport 5405 drop; }; }'"
RESTORE_HEARTBEATS = "nft delete table ip cut"
# A released updater restarts while the package is half unpacked, and may crash once. Its errors count from the end of
# the installation, and it must then run the same copy of the build as the node.
_JOURNAL = (
    "{ journalctl -o with-unit | grep -vF ' quorate-updater.service['; "
    "journalctl -u quorate-updater --since @$(stat -c %Y /var/lib/dpkg/status); }"
)
_PYTHON_ERRORS = ("Traceback", "ImportError", "ModuleNotFoundError", "No module named")


class UpgradeCase(ABC):
    """The steps for one cluster. Each raises `Trouble` on failure."""

    machines: tuple[str, ...] = CONTROLLERS

    def __init__(self, name: str, commit: str, pair: Pair) -> None:
        self._name, self._commit, self._pair = name, commit, pair
        self._failed_checks = 0

    @abstractmethod
    def run(self) -> str:
        """Run all steps, and return the result as a line."""

    def _finish_checks(self) -> None:
        """Check the journals, and raise `Trouble` if any check has failed."""
        for node in self.machines:
            self._check(node, f"! {_JOURNAL} | grep -A20 -E '{'|'.join(_PYTHON_ERRORS)}'")
        if self._failed_checks:
            raise Trouble(f"{self._failed_checks} of the checks above")

    def _check(self, node: str, command: str, expected: str = "") -> None:
        """Run a command on which no later step depends, and count its failure."""
        try:
            self._run(node, command, expected)
        except Trouble as error:
            self._failed_checks += 1
            self._pair.say(f"FAILED: {error}")

    def _run(self, node: str, command: str, expected: str = "") -> str:
        """Run a command that must succeed and print `expected`, and return its output."""
        output = self._pair.type(node, f"timeout {_COMMAND_SECONDS} bash -c {shlex.quote(command)}")
        with open(LOGS / f"{self._name}.commands", "a") as log:
            log.write(f"{time.strftime('%T')} {node}# {command}\n{output}\n")
        if expected not in output or any(error in output for error in _PYTHON_ERRORS):
            raise Trouble(f"`{command}` on {node} should print {expected!r} and no error: {output[-2000:]}")
        return output
