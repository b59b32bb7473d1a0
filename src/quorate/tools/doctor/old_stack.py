"""Finds what would reach or start an installed Pacemaker on a node where quorate runs.

DRBD's fence handler and monitoring checks call /usr/sbin/cibadmin and the like by path. If those are still Pacemaker's,
they fail or answer from an old configuration, and a DRBD pair cannot fail over.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from quorate.model.messages.peer_requests import MachineProblem
from quorate.model.sentences import LocalizedText, say, with_remedy
from quorate.model.settings import Settings

from ..cluster.group_facts import real_command_path
from ..installation.diversions import can_divert
from ..installation.layout import SBIN, has_packaged_unit, is_installed_by_rpm, is_masked, path_in_root
from ..invocation import COMPAT_COMMANDS

CODE = "old-stack"
IMPORTED_CIB_FILE = "imported.xml"  # Pacemaker's CIB as `quorate import` read it, in the state directory
_REPAIR_COMMAND = "quorate import switch"


def replaces_corosync(settings: Settings) -> bool:
    """Return whether Corosync belongs to the old stack. A node that was never imported may have it for a change of the
    engine.
    """
    return _is_imported(settings) and settings.engine != "corosync"


def _is_imported(settings: Settings) -> bool:
    return os.path.exists(Path(settings.state_dir) / IMPORTED_CIB_FILE)


def old_stack_problems(settings: Settings, root: Path = Path("/")) -> Iterator[MachineProblem]:
    """Yield a problem for commands that do not reach quorate, and one for units that could start the old stack."""
    is_imported = _is_imported(settings)
    if not is_imported and not (root / "run/systemd/system").is_dir():
        return  # a test cluster in namespaces sees the commands of its host
    with_corosync = replaces_corosync(settings)
    directory = path_in_root(root, SBIN)
    commands = tuple(
        name
        for name in COMPAT_COMMANDS
        if (with_corosync or not name.startswith("corosync-")) and real_command_path(name, (str(directory),))
    )
    if commands:
        problem = say("machine.old-commands", names=commands)
        is_only_corosync = all(name.startswith("corosync-") for name in commands)
        if can_divert(root) or (is_installed_by_rpm(root) and not is_only_corosync):
            yield _problem(str(SBIN), problem, say("machine.complete-switch"), _REPAIR_COMMAND)
        elif is_only_corosync:
            yield _problem(str(SBIN), problem, say("machine.remove-corosync"), "quorate setup")
        else:
            yield _problem(str(SBIN), problem, say("machine.remove-old-packages"), "quorate setup")
    elif is_imported and not os.path.lexists(directory / "cibadmin"):
        yield _problem(str(SBIN), say("machine.no-commands"), say("machine.link-commands"), "quorate setup")
    units = tuple(
        unit
        for unit in (("pacemaker", "corosync") if with_corosync else ("pacemaker",))
        if has_packaged_unit(root, unit) and not is_masked(root, unit)
    )
    if units and (root / "run/systemd/system").is_dir():
        yield _problem(
            "systemd", say("machine.old-units", names=units), say("machine.complete-switch"), _REPAIR_COMMAND
        )


def _problem(place: str, problem: LocalizedText, remedy: LocalizedText, command: str) -> MachineProblem:
    message = with_remedy(problem, remedy)
    return MachineProblem(code=CODE, is_fatal=False, place=place, localized_message=message, lines=(command,))
