"""Finds the file systems outside the cluster that are mounted at, above or below the paths of a service.

Nodes may be partitioned differently, so the facts also say whether a node has files there without the mount. Neither the
cluster's disks nor a server's file systems are entered.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from pathlib import Path

from quorate.base.checks.programs import output
from quorate.host.fstab import FSTAB, MOUNTS, MountEntry, list_entries
from quorate.model.agents.packaged_units import list_mount_units
from quorate.model.readiness import Look, ReadinessFact

from .paths import is_below
from .units import Unit

ROOT = Path("/")
_LOCAL_TYPES = re.compile(r"ext[234]|xfs|btrfs|zfs|f2fs|jfs|reiserfs|bcachefs|vfat|exfat|ntfs3?|iso9660")
_REMOTE_TYPES = re.compile(r"nfs4?|cifs|smb3|ceph|gfs2|ocfs2|lustre|virtiofs|9p|autofs|fuse\.(?!lxcfs|gvfs|portal).+")
_SYSTEM_DIRECTORIES = ("/proc", "/sys", "/dev", "/run", "/tmp", "/var/tmp", "/boot")
# To name one of these is not to use all that is below it.
_GENERAL_DIRECTORY = re.compile(
    r"/(?:etc|home|media|mnt|opt|root|srv|usr|var)?|/var/(?:lib|log|cache|spool|run|local)|/usr/(?:lib|share|local)"
)


def mount_facts(
    request: Look, paths: Iterable[str], units: Sequence[Unit], texts: Collection[str]
) -> Iterator[ReadinessFact]:
    """Yield the mounts that a service uses, and that neither the cluster nor the service's own start makes.

    Raises LocalizedError or NotChecked.
    """
    local_paths = [path for path in paths if not is_below(path, request.disks)]
    own_paths = [path for path in local_paths if not _GENERAL_DIRECTORY.fullmatch(path)]
    entries = [
        entry
        for entry in _list_outside_mounts(request)
        if is_below(entry.directory, own_paths) or any(is_below(path, (entry.directory,)) for path in local_paths)
    ]
    if not entries:
        return
    query = ["systemctl", "show", "--property=Requires,Wants,BindsTo", "--value", "--", *(unit.name for unit in units)]
    started_units = output(query).replace("\\\\", "\\").replace('"', "").split() if units else []
    lines = [line for text in texts for line in text.splitlines()]
    lines += (" ".join(command) for unit in units for command in unit.list_commands())
    mounted_words = {word.strip("\"'") for line in lines if re.search(r"\bmount\s", line) for word in line.split()}
    for entry in entries:
        if entry.directory not in mounted_words and list_mount_units(entry.directory)[0] not in started_units:
            state = "remote" if _REMOTE_TYPES.fullmatch(entry.fstype) else _content_state(entry.directory)
            yield ReadinessFact("mount", entry.directory, state)


def list_remote_directories() -> list[str]:
    """Return the mount points below which a mere look at a path can mount something, or wait for a dead server."""
    entries = list_entries(MOUNTS, ROOT)
    return [entry.directory for entry in entries if _REMOTE_TYPES.fullmatch(entry.fstype) and entry.directory != "/"]


def mount_point_fact(directory: str) -> ReadinessFact:
    """Answer another node's "mount" fact."""
    if any(
        entry.directory == directory
        or (_REMOTE_TYPES.fullmatch(entry.fstype) and is_below(directory, (entry.directory,)))
        for entry in list_entries(MOUNTS, ROOT)
    ):
        return ReadinessFact("mount", directory, "mounted")
    is_configured = any(entry.directory == directory and entry.is_automatic for entry in list_entries(FSTAB, ROOT))
    is_configured |= any((ROOT / "etc/systemd/system" / unit).is_file() for unit in list_mount_units(directory))
    return ReadinessFact("mount", directory, "unmounted" if is_configured else f"bare-{_content_state(directory)}")


def _list_outside_mounts(request: Look) -> Iterator[MountEntry]:
    entries = {entry.directory: entry for entry in list_entries(MOUNTS, ROOT)}
    # An agent may mount a part of the cluster's disk elsewhere, as `nfsserver` does.
    cluster_sources = {entry.source for entry in entries.values() if entry.directory in request.disks}
    cluster_sources -= {entry.source for entry in entries.values() if entry.directory == "/"}
    real_disks = [*request.disks, *(os.path.realpath(disk) for disk in request.disks if disk not in entries)]
    for directory, entry in entries.items():
        is_storage = bool(_LOCAL_TYPES.fullmatch(entry.fstype) or _REMOTE_TYPES.fullmatch(entry.fstype))
        is_storage = is_storage or ("/" in entries and _file_system_of(entry) == _file_system_of(entries["/"]))
        is_managed = entry.source in cluster_sources or (entry.fstype == "zfs" and "ZFS" in request.cluster_agents)
        if is_storage and not is_managed and directory != "/":
            if not is_below(directory, (*_SYSTEM_DIRECTORIES, *real_disks)):
                yield entry


def _file_system_of(entry: MountEntry) -> tuple[str, ...]:
    """Return what all mounts of one file system have in common, also of one without a device, such as an overlay."""
    return entry.source, entry.fstype, *(option for option in entry.options.split(",") if "=" in option)


def _content_state(directory: str) -> str:
    try:
        with os.scandir(directory) as entries:
            return "filled" if any(entry.name != "lost+found" for entry in entries) else "empty"
    except NotADirectoryError:  # A file can be mounted too.
        return "filled"
    except FileNotFoundError:
        return "empty"


def is_read_only(path: str, remote_directories: Collection[str]) -> bool:
    """Return whether the kernel refuses all writes to the local file system of a path. A server is not asked."""
    try:
        return not is_below(os.path.realpath(path), remote_directories) and bool(os.statvfs(path).f_flag & os.ST_RDONLY)
    except (FileNotFoundError, NotADirectoryError):  # The service deletes its data at any time.
        return False
