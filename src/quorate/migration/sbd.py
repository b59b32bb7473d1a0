"""The sbd daemon on this node: its settings, the saved copies of its disks, and how it is ended.

`quorate import` saves the start of each SBD disk on every node, so that any node can give the disks back.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from quorate.migration.core.sbd import SbdSettings, parse_sbd_settings
from quorate.model.arbiters import Arbiter
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.settings import Settings
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.installation.layout import path_in_root
from quorate.tools.node.node_files import write_atomically

from . import old_cluster
from .small_files import load_small_text, require_decoded

_SETTINGS_FILES = (Path("/etc/default/sbd"), Path("/etc/sysconfig/sbd"))
_SAVED_DISKS_FILE = "imported-sbd-disks"  # in the state directory
_EXIT_SECONDS_MAX = 30
_POLL_SECONDS = 0.2


class SbdDisk(msgspec.Struct, frozen=True, kw_only=True):
    """One of SBD's disks."""

    arbiter: str  # the name that it gets in quorate
    device: str
    watchdog_seconds: int
    content: bytes  # its first MiB, which covers everything that quorate overwrites

    def is_used_by(self, arbiter: Arbiter) -> bool:
        """Return whether an arbiter is on this disk. The node that has added it may know the disk by another path."""
        return arbiter.kind == "disk" and (arbiter.name == self.arbiter or arbiter.option("device") == self.device)


class DiskHandover(Protocol):
    """Hands the saved disks from SBD to quorate, and back. Each method returns the lines to print."""

    def take(self) -> list[str]:
        """Make the disks arbiters of the running cluster."""

    def give_back(self) -> list[str]:
        """Remove these arbiters from the running cluster, and restore the disks."""

    def restore(self) -> list[str]:
        """Restore the disks. This needs no running cluster, and is refused while a node writes to one."""


class _SavedDisks(msgspec.Struct, frozen=True, kw_only=True):
    version: int = 1
    disks: tuple[SbdDisk, ...]


def load_sbd_settings(root: Path) -> SbdSettings | None:
    """Return sbd's settings on the machine at `root`, or None if it has no such file.

    Raises OSError, CommandFailed.
    """
    files = [file for file in (path_in_root(root, path) for path in _SETTINGS_FILES) if file.exists()]
    if not files:
        return None
    settings = parse_sbd_settings("\n".join(map(load_small_text, files)))
    for device in (settings.watchdog_device, *settings.devices):
        require_decoded(device, f"{' or '.join(map(str, files))}: {device}")
    return settings


def save_disks(settings: Settings, disks: Sequence[SbdDisk]) -> None:
    """Replace the saved copies of SBD's disks. Raises OSError."""
    path = Path(settings.state_dir) / _SAVED_DISKS_FILE
    if disks:
        write_atomically(path, msgspec.msgpack.encode(_SavedDisks(disks=tuple(disks))), 0o600)
    else:
        path.unlink(missing_ok=True)


def load_saved_disks(settings: Settings) -> tuple[SbdDisk, ...]:
    """Return SBD's disks as the import found them. Raises CommandFailed."""
    path = Path(settings.state_dir) / _SAVED_DISKS_FILE
    try:
        return decode_msgpack(path.read_bytes(), _SavedDisks).disks
    except FileNotFoundError:
        return ()
    except PermissionError as error:
        raise CommandFailed(
            Exit.INSUFFICIENT_PRIV, f"{path} cannot be read ({error.strerror}); run this as root"
        ) from None
    except (OSError, msgspec.MsgspecError) as error:
        raise CommandFailed(Exit.DATAERR, f"{path} cannot be read ({error}); copy it from another node") from None


def end_daemon() -> None:
    """End sbd, which disarms and releases the watchdog. Raises CommandFailed.

    Its unit refuses a manual stop, and ends only with Corosync. This sends the signal that a stop would send.
    """
    old_cluster.run_command(["systemctl", "kill", "--kill-who=main", "sbd"], _EXIT_SECONDS_MAX)
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + _EXIT_SECONDS_MAX
    while old_cluster.is_process_running("sbd"):
        if time.clock_gettime(time.CLOCK_BOOTTIME) > deadline:
            raise CommandFailed(Exit.TIMEOUT, "sbd has not ended; see `journalctl -u sbd`, then run this again")
        time.sleep(_POLL_SECONDS)
