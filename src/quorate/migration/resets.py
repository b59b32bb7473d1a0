"""Finds out whether a switch would make the old cluster stack reset a node.

Stopping Corosync on one node takes its vote from the others. With diskless SBD or `no-quorum-policy=suicide`, a node
that still runs Pacemaker resets itself when it loses quorum. The switch also ends sbd, and a watchdog that cannot be
disarmed then resets this node.
"""

from __future__ import annotations

import os
from pathlib import Path

from quorate.base import watchdog_sysfs
from quorate.migration.core.sbd import SbdSettings, parse_sbd_settings
from quorate.model.cib import Cib
from quorate.model.cib.options import literal_option_values
from quorate.model.settings import Settings
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.installation.layout import path_in_root

from . import old_cluster
from .sbd import load_saved_disks, load_sbd_settings

_SELF_FENCING_POLICIES = frozenset({"suicide", "fence"})  # Pacemaker 3 calls the policy "fence"
_PACEMAKER_GROUPS = ("pacemakerd", "crmd", "cib")  # the process groups that its daemons join in Corosync


def running_sbd(root: Path) -> SbdSettings | None:
    """Return the settings of sbd if it runs on this node."""
    if not old_cluster.is_process_running("sbd"):
        return None
    return load_sbd_settings(root) or parse_sbd_settings("")


def find_reset_cause(pacemaker_cib: Cib, sbd: SbdSettings | None) -> str:
    """Return what resets a node of Pacemaker that loses quorum, or "" if nothing does."""
    if sbd is not None and not sbd.devices:
        return "diskless SBD"
    if sbd is not None and sbd.prefers_cluster:
        return "sbd's option -z"
    policies = _SELF_FENCING_POLICIES.intersection(literal_option_values(pacemaker_cib, "no-quorum-policy"))
    return f"no-quorum-policy={min(policies)}" if policies else ""


def check_watchdog_can_be_disarmed(device: str, root: Path) -> None:
    """Check that this node is not reset when sbd ends. Raises CommandFailed."""
    name = os.path.basename(os.path.realpath(path_in_root(root, Path("/", device))))
    directory = watchdog_sysfs.find_legacy_directory(root) if name == "watchdog" else root / "sys/class/watchdog" / name
    if watchdog_sysfs.read_limits(directory).is_nowayout:
        raise CommandFailed(
            Exit.UNSAFE,
            f"sbd feeds {device}, which cannot be disarmed (nowayout), so this node would be reset when sbd stops; "
            "give its driver the option nowayout=0, and reboot the nodes one by one under Pacemaker first",
        )


def check_no_arbiter_on_sbd_disk(settings: Settings) -> None:
    """Check that quorate.toml has no arbiter left from an earlier migration. Raises CommandFailed."""
    for disk in load_saved_disks(settings):
        if any(disk.is_used_by(arbiter) for arbiter in settings.arbiters):
            raise CommandFailed(
                Exit.UNSAFE,
                f"{settings.source} names SBD's disk {disk.device} as an arbiter, so quorate could reset this node; "
                "run `quorate import --force` on every node first",
            )


def is_pacemaker_running_anywhere() -> bool:
    """Return whether Pacemaker runs on this node, or on another member of its Corosync. Raises CommandFailed."""
    if old_cluster.is_process_running("pacemakerd"):
        return True
    if not old_cluster.is_process_running("corosync"):
        return False  # this node's vote is gone already
    groups = old_cluster.run_pacemaker_command("corosync-cpgtool", "-n").split()
    return any(group.removesuffix("\\x00") in _PACEMAKER_GROUPS for group in groups)
