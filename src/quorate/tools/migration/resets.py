"""Refuses a switch that would make the old cluster stack reset a node.

Stopping Corosync on one node takes its vote from the others. With diskless SBD or `no-quorum-policy=suicide`, a node
that still runs Pacemaker resets itself when it loses quorum. Stopping Corosync also stops sbd, and a watchdog that
cannot be disarmed then resets this node.
"""

from __future__ import annotations

import os
from pathlib import Path

from quorate.base import kernel
from quorate.model.cib import Cib
from quorate.model.cib.options import literal_option_values
from quorate.model.patterns import lazy_pattern

from ..failure import CommandFailed, Exit
from ..installation.layout import path_in_root
from . import old_cluster

_SBD_FILES = (Path("/etc/default/sbd"), Path("/etc/sysconfig/sbd"))
_SBD_VARIABLE = lazy_pattern(r"""(?m)^[ \t]*(SBD_\w+)=["']?([^"'\r\n]*)""")
_SELF_FENCING_POLICIES = frozenset({"suicide", "fence"})  # Pacemaker 3 calls the policy "fence"
_PACEMAKER_GROUPS = ("pacemakerd", "crmd", "cib")  # the process groups that its daemons join in Corosync


def check_no_reset(pacemaker_cib: Cib, root: Path) -> None:
    """Check that Corosync can be stopped on this node without any node being reset. Raises CommandFailed."""
    sbd_settings = _read_sbd_settings(root) if old_cluster.is_process_running("sbd") else None
    if sbd_settings is not None:
        _check_watchdog_can_be_disarmed(sbd_settings.get("SBD_WATCHDOG_DEV") or "/dev/watchdog", root)
    if sbd_settings is not None and not sbd_settings.get("SBD_DEVICE", "").strip().startswith("/"):
        cause = "diskless SBD"
    elif _SELF_FENCING_POLICIES.intersection(literal_option_values(pacemaker_cib, "no-quorum-policy")):
        cause = "its no-quorum-policy"
    else:
        return
    if _is_pacemaker_running_anywhere():
        raise CommandFailed(
            Exit.UNSAFE,
            f"with {cause}, a node that still runs Pacemaker is reset when it loses quorum. In this order: "
            "`quorate import hold` where Pacemaker runs, so that the services keep running; `quorate import` again on every "
            "node; `systemctl stop pacemaker` on every node; then switch",
        )


def _read_sbd_settings(root: Path) -> dict[str, str]:
    files = (path_in_root(root, path) for path in _SBD_FILES)
    texts = (file.read_text("utf-8-sig", errors="replace") for file in files if file.exists())
    return {name: value for text in texts for name, value in _SBD_VARIABLE.findall(text)}


def _check_watchdog_can_be_disarmed(device: str, root: Path) -> None:
    name = os.path.basename(os.path.realpath(path_in_root(root, Path("/", device))))
    # /dev/watchdog is the older name of /dev/watchdog0
    attribute = path_in_root(root, Path("/sys/class/watchdog", "watchdog0" if name == "watchdog" else name, "nowayout"))
    if attribute.exists() and kernel.read_text(attribute).strip() == "1":
        raise CommandFailed(
            Exit.UNSAFE,
            f"sbd feeds {device}, which cannot be disarmed (nowayout), so this node would be reset when sbd stops; "
            "give its driver the option nowayout=0, and reboot the nodes one by one under Pacemaker first",
        )


def _is_pacemaker_running_anywhere() -> bool:
    """Return whether Pacemaker runs on this node, or on another member of its Corosync. Raises CommandFailed."""
    if old_cluster.is_process_running("pacemakerd"):
        return True
    if not old_cluster.is_process_running("corosync"):
        return False  # this node's vote is gone already
    groups = old_cluster.run_pacemaker_command("corosync-cpgtool", "-n").split()
    return any(group.removesuffix("\\x00") in _PACEMAKER_GROUPS for group in groups)
