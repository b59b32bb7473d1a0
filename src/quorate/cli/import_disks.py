"""Hands SBD's disks over to quorate in `quorate import manage`, and back in `manage --undo`.

A node whose quorum disk is unusable is reset when it loses the other nodes, and so is a node whose sbd finds a foreign
disk. A disk is therefore an arbiter only between these two commands, while all nodes run quorate.

Each step can be repeated after an interruption, because the first sector always tells whose the disk is: it holds SBD's
header, the mark of an unfinished handover, or the header of this cluster's quorum disk. No other disk is written.
"""

from __future__ import annotations

import enum
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from quorate.core.arbitration import disk_format
from quorate.host.disk import setup as disk_setup
from quorate.host.disk.access import BUFFER_BYTES, DiskError, DiskFile, open_disk
from quorate.host.disk.service import disk_keys
from quorate.migration.core.sbd import SbdSettings, arbiter_names, arbiter_options, parse_sbd_header
from quorate.migration.sbd import SbdDisk, load_saved_disks
from quorate.model.files.authkey import AuthKeyError
from quorate.model.settings import Settings, SettingsError, changes
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.raw import SettingsChangeError
from quorate.tools.changes.cluster import SettingsClient
from quorate.tools.changes.proposal import check_proposal
from quorate.tools.failure import CommandFailed, Exit

_SECTOR_BYTES = 4096  # the largest sector size
_SBD_HEADER_BYTES = 512  # includes the disk's UUID
_HANDOVER_MARK = b"quorate is taking over this SBD disk\n"
_WRITERS_WAIT_SECONDS = 60


class _Owner(enum.Enum):
    SBD = enum.auto()
    UNFINISHED_HANDOVER = enum.auto()
    QUORATE = enum.auto()
    OTHER_SBD = enum.auto()  # an SBD disk, but not the one that was imported
    UNKNOWN = enum.auto()


_TAKEN_OWNERS = (_Owner.UNFINISHED_HANDOVER, _Owner.QUORATE)
_WAY_BACK = "`quorate import manage --undo` or, if quorate runs nowhere, `quorate import switch --undo`"


def inspect_sbd_disks(devices: Sequence[str], node_count: int, force: bool) -> tuple[SbdDisk, ...]:
    """Return the start of each of SBD's disks. Raises CommandFailed if one is not this cluster's SBD disk."""
    disks = []
    for arbiter, device in zip(arbiter_names(len(devices)), devices, strict=True):
        with _reporting_errors(device), closing(DiskFile(Path(device), writable=False)) as file:
            content = file.read(0, BUFFER_BYTES)
        if (header := parse_sbd_header(content)) is None:
            raise CommandFailed(
                Exit.DATAERR,
                f"{device} is not an SBD disk; correct SBD_DEVICE in sbd's settings. If an earlier migration has "
                f"taken it, run {_WAY_BACK}",
            )
        if header.node_count > node_count and not force:
            raise CommandFailed(
                Exit.UNSAFE,
                f"{device} has slots for {header.node_count} nodes, and this cluster has {node_count}; a remote node "
                f"or another cluster that uses it would be reset. If `sbd -d {device} list` shows no such node, use --force",
            )
        disks.append(SbdDisk(arbiter=arbiter, device=device, watchdog_seconds=header.watchdog_seconds, content=content))
    return tuple(disks)


def uninspected_disks(sbd: SbdSettings) -> tuple[SbdDisk, ...]:
    """Return SBD's disks as its settings describe them, for a dry run that cannot use the disks themselves."""
    return tuple(
        SbdDisk(arbiter=arbiter, device=device, watchdog_seconds=sbd.watchdog_seconds, content=b"")
        for arbiter, device in zip(arbiter_names(len(sbd.devices)), sbd.devices, strict=True)
    )


def with_disk_arbiters(agreed: AgreedSettings, disks: Sequence[SbdDisk]) -> AgreedSettings:
    """Return the settings with an arbiter for each disk that has none. Raises CommandFailed."""
    for disk in disks:
        if not _arbiters_on(agreed, disk):
            with _reporting_errors(disk.device):
                agreed = changes.add_arbiter(
                    agreed, disk.arbiter, "disk", arbiter_options(disk.device, disk.watchdog_seconds)
                )
    return agreed


class SbdDiskHandover:
    """The handover of the disks that the import has saved on this node. All methods raise CommandFailed."""

    def __init__(self, config: Path, settings: Settings) -> None:
        self._config = config
        self._settings = settings
        self._disks = load_saved_disks(settings)

    def take(self) -> list[str]:
        """Make each disk a quorum disk and an arbiter, and wait until all nodes write to it. No sbd may be running."""
        if not self._disks:
            return []
        owners = [self._owner_of(disk, refused=(_Owner.OTHER_SBD, _Owner.UNKNOWN)) for disk in self._disks]
        for disk, owner in zip(self._disks, owners, strict=True):
            if owner is not _Owner.QUORATE:
                self._initialize(disk)
        with _reporting_errors(str(self._config)):
            cluster = SettingsClient(str(self._config))
            _change_settings(cluster, with_disk_arbiters(cluster.shared_settings, self._disks))
        for disk in self._disks:
            self._wait_for_writers(disk, {node.name for node in self._settings.nodes})
        return [f"Done: {disk.device} is a quorum disk, and all nodes write to it" for disk in self._disks]

    def give_back(self) -> list[str]:
        """Remove the arbiters from the running cluster, and restore SBD's disks."""
        if not self._disks:
            return []
        with _reporting_errors(str(self._config)):
            cluster = SettingsClient(str(self._config))
            agreed = cluster.shared_settings
            for name in [name for disk in self._disks for name in _arbiters_on(agreed, disk)]:
                agreed = changes.remove_arbiter(agreed, name)
            _change_settings(cluster, agreed)
        for disk in self._disks:
            if self._owner_of(disk) is _Owner.QUORATE:
                self._wait_for_writers(disk, set())
        return self.restore()

    def restore(self) -> list[str]:
        """Write SBD's content back to each disk that lacks it. A disk to which a node still writes is refused."""
        owners = {disk: owner for disk in self._disks if (owner := self._owner_of(disk)) in _TAKEN_OWNERS}
        for disk, owner in owners.items():
            if owner is _Owner.QUORATE and (writers := self._writers(disk)):
                raise CommandFailed(
                    Exit.UNSAFE,
                    f"{disk.device} is still the quorum disk of {' and '.join(sorted(writers))}, so sbd could not "
                    "start; run `quorate import manage --undo` first, on one node",
                )
        for disk in owners:
            with _reporting_errors(disk.device), closing(DiskFile(Path(disk.device))) as file:
                _mark_handover(file)
                file.write(_SECTOR_BYTES, disk.content[_SECTOR_BYTES:])
                file.write(0, disk.content[:_SECTOR_BYTES])
        return [f"Done: {disk.device} is an SBD disk again" for disk in owners]

    def check_given_back(self) -> None:
        """Check that no disk is known to need its saved copy, before that is deleted."""
        for disk in self._disks:
            if Path(disk.device).exists() and self._find_owner(disk) in _TAKEN_OWNERS:
                raise CommandFailed(
                    Exit.UNSAFE,
                    f"{disk.device} is not an SBD disk again, so sbd could not start; first run {_WAY_BACK}",
                )

    def _owner_of(self, disk: SbdDisk, refused: Sequence[_Owner] = (_Owner.UNKNOWN,)) -> _Owner:
        if (owner := self._find_owner(disk)) in refused:
            raise CommandFailed(
                Exit.UNSAFE,
                f"{disk.device} is neither the SBD disk that was imported nor this cluster's quorum disk, so it was "
                "not written; check that this path still leads to that disk. To go back to Pacemaker with another "
                "disk, prepare that one with `sbd create`",
            )
        return owner

    def _find_owner(self, disk: SbdDisk) -> _Owner:
        with _reporting_errors(disk.device), closing(DiskFile(Path(disk.device), writable=False)) as file:
            start = file.read(0, 2 * _SECTOR_BYTES)
            if start[:_SBD_HEADER_BYTES] == disk.content[:_SBD_HEADER_BYTES]:
                return _Owner.SBD
            if start.startswith(_HANDOVER_MARK):
                return _Owner.UNFINISHED_HANDOVER
            if parse_sbd_header(start) is not None:
                return _Owner.OTHER_SBD
            header = disk_format.read_header(start, self._settings.cluster, self._keys(), file.size)
        return _Owner.QUORATE if isinstance(header, disk_format.Header) else _Owner.UNKNOWN

    def _initialize(self, disk: SbdDisk) -> None:
        node_ids = tuple(node.id for node in self._settings.nodes)
        with _reporting_errors(disk.device):
            keys = self._keys()
            with closing(DiskFile(Path(disk.device))) as file:
                _mark_handover(file)
            disk_setup.create_disk(Path(disk.device), self._settings.cluster, node_ids, keys, force=True)

    def _wait_for_writers(self, disk: SbdDisk, expected_writers: set[str]) -> None:
        deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + _WRITERS_WAIT_SECONDS
        while wrong_nodes := self._writers(disk) ^ expected_writers:
            if time.clock_gettime(time.CLOCK_BOOTTIME) > deadline:
                raise CommandFailed(
                    Exit.TIMEOUT,
                    f"{' and '.join(sorted(wrong_nodes))} has not {'begun' if expected_writers else 'ceased'} to write "
                    f"to {disk.device}; see `quorate arbiters` there, then run this again",
                )

    def _writers(self, disk: SbdDisk) -> set[str]:
        """Watch a quorum disk for a few heartbeats, and return the nodes that have written to it."""
        with _reporting_errors(disk.device):
            quorum_disk = open_disk(Path(disk.device), self._settings.cluster, self._keys(), writable=False)
            with closing(quorum_disk.file):
                node_ids = [quorum_disk.header.nodes[slot] for slot in disk_setup.active_slots(quorum_disk)]
        return {self._settings.name_of(node_id) or f"node {node_id}" for node_id in node_ids}

    def _keys(self) -> tuple[bytes, ...]:
        return disk_keys(Path(self._settings.key_file))


def _mark_handover(file: DiskFile) -> None:
    file.write(0, _HANDOVER_MARK.ljust(_SECTOR_BYTES, b"\0"))


def _arbiters_on(agreed: AgreedSettings, disk: SbdDisk) -> list[str]:
    return [arbiter.name for arbiter in agreed.arbiters if disk.is_used_by(arbiter)]


def _change_settings(cluster: SettingsClient, agreed: AgreedSettings) -> None:
    if not agreed.is_equivalent(cluster.shared_settings):
        check_proposal(cluster, agreed, force=False)
        cluster.change(agreed, force=False)


@contextmanager
def _reporting_errors(place: str) -> Iterator[None]:
    try:
        yield
    except (DiskError, AuthKeyError, SettingsError, SettingsChangeError) as error:
        raise CommandFailed(Exit.CONFIG, str(error)) from None
    except OSError as error:
        raise CommandFailed(Exit.IOERR, f"{place}: {error.strerror}; check the disk, then run this again") from None
