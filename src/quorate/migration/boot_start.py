"""Keeps, across the switch and its undo, whether the cluster starts at boot.

Administrators leave pacemaker.service disabled so that a fenced node stays out until somebody has looked at it.
"""

from __future__ import annotations

from pathlib import Path

from quorate.model.settings import Settings
from quorate.tools.installation.layout import LOCAL_UNIT_DIR, path_in_root
from quorate.tools.installation.stand_ins import can_start_old_unit
from quorate.tools.node.node_files import write_atomically

_STATE_FILE = "imported-disabled-units"  # In the state directory. A switch by an earlier release has left none.


def is_disabled(root: Path, unit: str) -> bool:
    """Return whether a service is installed, and neither it nor its timer is enabled. After a switch, that is unknown."""
    links = path_in_root(root, LOCAL_UNIT_DIR).glob(f"*/{unit}.*")
    is_enabled = any(link.suffix in (".service", ".timer") for link in links)
    return can_start_old_unit(root, unit) and not is_enabled


def save_disabled_units(settings: Settings, root: Path) -> None:
    """Record the disabled units, unless an interrupted switch did so before it disabled the others. Raises OSError."""
    path = Path(settings.state_dir, _STATE_FILE)
    if not path.exists():
        write_atomically(path, " ".join(unit for unit in ("pacemaker", "corosync") if is_disabled(root, unit)), 0o600)


def was_disabled(settings: Settings, unit: str) -> bool:
    """Return whether a unit was disabled before the switch. Raises OSError."""
    path = Path(settings.state_dir, _STATE_FILE)
    return path.exists() and unit.encode() in path.read_bytes().split()


def start_arguments(settings: Settings) -> tuple[str, ...]:
    """Return the arguments with which systemctl starts either stack. Raises OSError."""
    return ("start",) if was_disabled(settings, "pacemaker") else ("enable", "--now")


def forget_disabled_units(settings: Settings) -> None:
    Path(settings.state_dir, _STATE_FILE).unlink(missing_ok=True)
