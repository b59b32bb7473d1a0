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
from ..installation.layout import (
    PACEMAKER_UNIT_ALIAS,
    PACKAGE_UNIT_DIRS,
    SBIN,
    has_packaged_unit,
    is_debian,
    is_imported,
    is_installed_by_rpm,
    is_masked,
    path_in_root,
)
from ..installation.stand_ins import can_start_old_unit, has_stand_in
from ..invocation import COMPAT_COMMANDS

CODE = "old-stack"
UNIT_NAMES_CODE = "old-unit-names"
_REPAIR_COMMAND = "quorate import switch"


def replaces_corosync(settings: Settings) -> bool:
    """Return whether Corosync belongs to the old stack. A node that was never imported may have it for a change of the
    engine.
    """
    return is_imported(settings) and settings.engine != "corosync"


def old_unit_names(settings: Settings) -> list[str]:
    """Return the units that quorate replaces, in the order in which they stop."""
    return ["pacemaker", "corosync"] if replaces_corosync(settings) else ["pacemaker"]


def stand_in_names(settings: Settings, root: Path) -> list[str]:
    """Return the old units that have a stand-in, or can get one now."""
    if has_packaged_unit(root, "pacemaker") and not is_debian(root):
        return []  # rpm disables the unit when it removes the package, which would disable quorate.
    is_retired = is_masked(root, "pacemaker") or has_stand_in(root, "pacemaker")
    has_alias = path_in_root(root, PACKAGE_UNIT_DIRS[-1] / PACEMAKER_UNIT_ALIAS).is_symlink()
    return old_unit_names(settings) if is_retired or (is_imported(settings) and not has_alias) else []


def old_stack_problems(settings: Settings, root: Path = Path("/")) -> Iterator[MachineProblem]:
    """Yield a problem for commands that do not reach quorate, and one for units that do not."""
    was_imported = is_imported(settings)
    if not was_imported and not (root / "run/systemd/system").is_dir():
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
    elif was_imported and not os.path.lexists(directory / "cibadmin"):
        yield _problem(str(SBIN), say("machine.no-commands"), say("machine.link-commands"), "quorate setup")
    if (root / "run/systemd/system").is_dir():
        yield from _unit_problems(settings, root)


def _unit_problems(settings: Settings, root: Path) -> Iterator[MachineProblem]:
    if units := tuple(unit for unit in old_unit_names(settings) if can_start_old_unit(root, unit)):
        yield _problem(
            "systemd", say("machine.old-units", names=units), say("machine.take-unit-names"), _REPAIR_COMMAND
        )
    elif units := tuple(unit for unit in stand_in_names(settings, root) if not has_stand_in(root, unit)):
        problem = say("machine.old-unit-names", names=units)
        yield _problem("systemd", problem, say("machine.take-unit-names"), _REPAIR_COMMAND, UNIT_NAMES_CODE)


def _problem(
    place: str, problem: LocalizedText, remedy: LocalizedText, command: str, code: str = CODE
) -> MachineProblem:
    message = with_remedy(problem, remedy)
    return MachineProblem(code=code, is_fatal=False, place=place, localized_message=message, lines=(command,))
