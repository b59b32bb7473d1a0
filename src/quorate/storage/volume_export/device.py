"""The device-mapper device of a volume export, which sits between a volume and its iSCSI targets and decides where the
clients' I/O goes.

Its table (`DeviceMapperTable`) is one of four: LOCAL sends I/O to the local volume, REMOTE to the disk that the other
storage controller provides, QUEUE queues it, and FAIL fails it. The devices are named "front-...".

It uses the `multipath` target in `bio` mode, which works on top of any block device. Without a path, it queues I/O
(`queue_if_no_path`) or fails it. Tables are changed with --noflush, so that unfinished I/O is sent to the next table.

The device must keep announcing its write cache meanwhile. Otherwise the kernel acknowledges flushes without sending
them, and LIO rejects FUA writes, such as a file system's journal commits. Linux 6.1 drops the cache with the last path.
So QUEUE and FAIL get a placeholder path: an empty md array, which announces a cache and fails every request. In Linux
6.12 an empty array announces none, but there a device without a path keeps its own.

udev must not read such a device. While the device queues I/O, the udev worker would block for ever, and so would
everything that waits for udev. So nothing here waits for udev, and a udev rule keeps it away from the device.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable

from quorate.storage.core.interface import DeviceMapperTable

from .system import ExportStepFailed, SystemAccess

INITIAL_SECTORS = 2_048  # The placeholder size of a new device. Clients are admitted only once it has its real size.
SECTOR_BYTES = 512
PLACEHOLDER_ARRAY = "md_quorate_hold"  # All exports share it, and it lasts until the next boot.
_NO_SCAN_RULE = (
    'SUBSYSTEM=="block", KERNEL=="dm-*", ENV{DM_NAME}=="front-*", ENV{DM_UDEV_DISABLE_DISK_RULES_FLAG}="1", '
    'ENV{DM_UDEV_DISABLE_OTHER_RULES_FLAG}="1", OPTIONS+="nowatch"\n'
)
# A udev cookie lets a program wait until udev has handled its event. For each event with a cookie, the device mapper's
# own udev rules start dmsetup twice, and clients wait meanwhile. The following rule removes the cookie from two kinds
# of event that nothing waits for: those of an export, and those that the resource agent makeRAID causes (cookie
# 4390912). It also marks the disk as read-only for udev, because the standard rules skip read-only disks.
_NO_COOKIE_RULE = 'SUBSYSTEM=="block", KERNEL=="dm-*", {}, ENV{{DM_COOKIE}}="", ENV{{DISK_RO}}="1"\n'
# udev applies rule files in the order of their numbers. The first file sorts before the device mapper's own rules (10
# in LVM's numbering, 55 in Debian's). The others sort after those, and before the rules that read devices (13 and 60).
UDEV_RULES = {
    "/run/udev/rules.d/09-quorate-front.rules": _NO_COOKIE_RULE.format('ATTR{dm/name}=="front-*"')
    + _NO_COOKIE_RULE.format('ENV{DM_COOKIE}=="4390912"'),
    "/run/udev/rules.d/12-quorate-front.rules": _NO_SCAN_RULE,
    "/run/udev/rules.d/56-quorate-front.rules": _NO_SCAN_RULE,
}
_PATH_STATUS = re.compile(r" (\d+:\d+) ([AF]) ")
_NO_UDEV = ("--noudevrules", "--noudevsync")


def kernel_name(system: SystemAccess, name: str) -> str:
    """Return the kernel name (dm-N) of a device-mapper device, or "" if it does not exist."""
    for block in system.list("/sys/block"):
        if block.startswith("dm-") and system.read(f"/sys/block/{block}/dm/name") == name:
            return block
    return ""


def _placeholder_number(system: SystemAccess) -> str:
    """Return the device number (MAJOR:MINOR) of the placeholder array, or "" if it does not exist."""
    return system.read(f"/sys/block/{PLACEHOLDER_ARRAY}/dev")


def _prepare_placeholder(system: SystemAccess) -> str | None:
    """Create the placeholder array if necessary. Return its device number, or None unless it announces a cache."""
    if not _placeholder_number(system):
        with contextlib.suppress(ExportStepFailed):  # Another export may have been faster.
            system.write("/sys/module/md_mod/parameters/new_array", PLACEHOLDER_ARRAY)
    has_cache = system.read(f"/sys/block/{PLACEHOLDER_ARRAY}/queue/write_cache") == "write back"
    return _placeholder_number(system) if has_cache else None


def format_table(target: str | None, sectors: int, *, queues_io: bool) -> str:
    """Return the table of an export in dmsetup's syntax.

    `target` is the backing device, or None for none. With `queues_io`, I/O is queued while there is no path.
    """
    features = "3 queue_if_no_path queue_mode bio" if queues_io else "2 queue_mode bio"
    paths = f"1 1 round-robin 0 1 1 {target} 1" if target else "0 0"
    return f"0 {sectors} multipath {features} 0 {paths}\n"


class ExportDevice:
    """The device-mapper device of one volume export.

    `name` is the device's name (front-...), and `volume_device_name` is the logical volume's device-mapper name.
    """

    def __init__(self, system: SystemAccess, name: str, volume_device_name: str) -> None:
        self._system, self._name, self._volume = system, name, volume_device_name

    @property
    def path(self) -> str:
        return f"/dev/mapper/{self._name}"

    def exists(self) -> bool:
        return bool(kernel_name(self._system, self._name))

    def create(self) -> None:
        if self.exists():
            return
        if any(self._system.read(file) != rules.strip() for file, rules in UDEV_RULES.items()):
            for file, rules in UDEV_RULES.items():
                self._system.make_directory(file.rpartition("/")[0])
                self._system.write(file, rules)
            self._system.run("udevadm", "control", "--reload")
        self._system.run(
            "dmsetup", "create", *_NO_UDEV, self._name, data=format_table(None, INITIAL_SECTORS, queues_io=False)
        )
        self._system.run("dmsetup", "mknodes", self._name)

    def recover(self) -> None:
        """Resume the device with its previous table.

        If the holder process (which owns all exports of this node) died within `switch_table`, the device is still
        suspended. It may also have a loaded table that `may_proceed` never approved.
        """
        if self.exists():
            self._system.call_device_mapper("clear", self._name)
            self._system.call_device_mapper("resume", self._name)

    def remove(self) -> None:
        if self.exists():
            self._system.run("dmsetup", "remove", *_NO_UDEV, self._name)

    def switch_table(self, table: DeviceMapperTable, remote_disk: str, may_proceed: Callable[[], bool]) -> bool:
        """Switch to another table, and return whether it was done.

        `remote_disk` is the disk that the peer lends (sdX). `may_proceed` is called last, just before the queued I/O is
        released.
        """
        name, mapper = self._name, self._system.call_device_mapper
        text = self._table_text(table, remote_disk)
        mapper("suspend", name)
        is_loaded = is_approved = False
        try:
            mapper("load", name, text)
            is_loaded = True
            is_approved = may_proceed()
        finally:
            if is_loaded and not is_approved:
                mapper("clear", name)
            mapper("resume", name)
        return is_approved

    def _table_text(self, table: DeviceMapperTable, remote_disk: str) -> str:
        if table is DeviceMapperTable.LOCAL:
            local_disk = kernel_name(self._system, self._volume)
            if not local_disk:
                raise ExportStepFailed(f"the volume {self._volume} is not active on this node")
            self._check_sector_size(local_disk)
            return format_table(f"/dev/mapper/{self._volume}", self._sector_count(local_disk), queues_io=True)
        if table is DeviceMapperTable.REMOTE:
            if not remote_disk:
                raise ExportStepFailed("the other controller lends no disk")
            # The kernel queried the size and cache mode when it found the disk, perhaps before the peer's export had
            # its volume. So query again: with a wrong cache mode, data that clients flush would stay in the disks'
            # cache.
            self.rescan(remote_disk)
            return format_table(f"/dev/{remote_disk}", self._sector_count(remote_disk), queues_io=True)
        return format_table(
            _prepare_placeholder(self._system),
            self._sector_count(kernel_name(self._system, self._name)),
            queues_io=table is DeviceMapperTable.QUEUE,
        )

    def _check_sector_size(self, block: str) -> None:
        """Refuse a volume whose sector size is not `SECTOR_BYTES`.

        LIO (the kernel's iSCSI target) reads the sector size while the export has no volume yet, and reports that size
        to clients. With larger sectors on the disks, clients would send requests that are too small, and md would mark
        the disks as failed.
        """
        size = self._system.read(f"/sys/class/block/{block}/queue/logical_block_size")
        if size not in ("", str(SECTOR_BYTES)):
            raise ExportStepFailed(
                f"the disks of {self._volume} have sectors of {size} bytes, and clients can be given {SECTOR_BYTES} only"
            )

    def _sector_count(self, block: str) -> int:
        text = self._system.read(f"/sys/class/block/{block}/size")
        if not text.isdigit() or text == "0":
            raise ExportStepFailed(f"the size of {block} is not known")
        return int(text)

    def rescan(self, remote_disk: str) -> None:
        self._system.write(f"/sys/class/block/{remote_disk}/device/rescan", "1")

    def has_correct_size(self, table: DeviceMapperTable, remote_disk: str) -> bool:
        """Return whether the export has the size of its backing volume. If it has no backing volume now, return whether
        it has ever been given a volume's size.
        """
        export_sectors = self._sector_count(kernel_name(self._system, self._name))
        backing_disk = {
            DeviceMapperTable.LOCAL: kernel_name(self._system, self._volume),
            DeviceMapperTable.REMOTE: remote_disk,
        }.get(table)
        return export_sectors == self._sector_count(backing_disk) if backing_disk else export_sectors != INITIAL_SECTORS

    def table_and_path_state(self) -> tuple[DeviceMapperTable, bool]:
        """Return the current table, and whether its path works."""
        text = self._system.call_device_mapper("table", self._name)
        match = re.search(r" 1 (\d+:\d+) 1\s*$", text)
        if match is None or match[1] == _placeholder_number(self._system):
            return (DeviceMapperTable.QUEUE if "queue_if_no_path" in text else DeviceMapperTable.FAIL), True
        is_real = self._system.read(f"/sys/dev/block/{match[1]}/dm/name") == self._volume
        return (DeviceMapperTable.LOCAL if is_real else DeviceMapperTable.REMOTE), _is_path_active(
            self._system, self._name
        ) is not False


def path_states(system: SystemAccess) -> dict[str, bool]:
    """Return, by device name, whether the path of each export works. Exports without a path are omitted."""
    blocks = [entry for entry in system.list("/sys/block") if entry.startswith("dm-")]
    names = [name for block in blocks if (name := system.read(f"/sys/block/{block}/dm/name")).startswith("front-")]
    states = {name: _is_path_active(system, name) for name in names}
    return {name: is_active for name, is_active in states.items() if is_active is not None}


def _is_path_active(system: SystemAccess, name: str) -> bool | None:
    """Return whether the device's path is active, or None if it has none but the placeholder."""
    paths = _PATH_STATUS.findall(f"{system.call_device_mapper('status', name)} ")
    states = [state for number, state in paths if number != _placeholder_number(system)]
    return "A" in states if states else None
