"""What there is of a RAID set on this machine, read without starting a process: disks, array, volume group, mirrored journal.

Sources: Linux, include/uapi/linux/raid/md_p.h (struct mdp_superblock_1) and Documentation/admin-guide/md.rst; LVM2,
lib/format_text/layout.h and lib/label/label.h.
"""

from __future__ import annotations

import errno
import os
import re
import struct

SYS, DEV, PROC = "/sys", "/dev", "/proc"
SECTOR = 512  # the unit of the kernel and of md, whatever the disk has

MD_MAGIC = 0xA92B4EFC
MD_ROLE_MAX = 0xFF00  # above are spares, broken disks and journals
MD_PLAIN = (
    0x01 | 0x02 | 0x08 | 0x40 | 0x400 | 0x800
)  # bitmap, rebuilt disk, bad blocks, partial parity log: the kernel alone looks at them
HEAD_BYTES = 4096

LVM_LABEL, LVM_TYPE, LVM_AREA = b"LABELONE", b"LVM2 001", b" LVM2 x[5A%r0N*>"
AREA_HEADER_BYTES = 512
AREA_MAX = 1 << 60  # beyond any disk
GROUP_BYTES_MAX = 4 << 20

COUNT_UP = 4

REDUNDANCY = {"linear": 0, "raid0": 0, "raid4": 1, "raid5": 1, "raid6": 2}  # disks that may be lost


def device(name: str) -> str:
    return f"{DEV}/{name}"


def word(path: str) -> str:
    """Empty for a file that is not there, or cannot be read."""
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read().strip()
    except OSError:
        return ""


def listing(path: str) -> list[str]:
    try:
        return sorted(os.listdir(path))
    except OSError:
        return []


def read(path: str, offset: int, length: int) -> bytes:
    """As it is on the disk: another controller may have written since this one read it last."""
    file = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        return os.pread(file, length, offset)
    finally:
        os.close(file)


def kernel_name(path: str) -> str:
    """One for each disk, by whatever link it is given; "" for one that is not here."""
    name = os.path.basename(os.path.realpath(path))
    return name if os.path.exists(path) and os.path.isdir(f"{SYS}/class/block/{name}") else ""


def all_disks() -> list[str]:
    """Every SCSI disk of this machine."""
    return [device(name) for name in listing(f"{SYS}/class/block") if re.fullmatch("sd[a-z]+", name)]


def kind(name: str) -> str:
    """`partition`, `dm` (device-mapper) or "", which is a whole disk."""
    return next((each for each in ("partition", "dm") if os.path.exists(f"{SYS}/class/block/{name}/{each}")), "")


def sectors(name: str) -> int:
    return int(word(f"{SYS}/class/block/{name}/size") or 0)


def user_of(path: str, name: str) -> str:
    """What has the disk in use, "" for nothing."""
    for each in (name, *(part for part in listing(f"{SYS}/class/block/{name}") if kind(part) == "partition")):
        if holders := listing(f"{SYS}/class/block/{each}/holders"):
            return ", ".join(holders)
    return "" if is_free(path) else "a file system, swap space or another program"


def is_free(path: str) -> bool:
    """Only one can have a disk, or a partition of it, for itself alone: whoever mounts it does."""
    try:
        os.close(os.open(path, os.O_RDONLY | os.O_EXCL | os.O_CLOEXEC))
    except OSError as error:
        return error.errno != errno.EBUSY
    return True


class Superblock:
    """Of one disk of an array. `name`: without the host's. `start`, `size`: of the data, in sectors. `place`: among the array's disks, None
    for a spare, a broken disk or a journal. `places`: all that had a disk when this was written, change number `events`. `version`: of the
    format, behind the 1."""

    def __init__(self, data: bytes, version: int = 2) -> None:
        self.version = version
        (features,) = struct.unpack_from("<I", data, 8)
        self.is_plain = not features & ~MD_PLAIN
        (self.level,) = struct.unpack_from("<i", data, 72)
        self.uuid = data[16:32].hex()
        self.name = data[32:64].rstrip(b"\0").decode(errors="replace").rpartition(":")[2]
        (self.size,) = struct.unpack_from("<Q", data, 80)
        (self.start,) = struct.unpack_from("<Q", data, 128)
        (number,) = struct.unpack_from("<I", data, 160)
        (self.events,) = struct.unpack_from("<Q", data, 200)
        count = min(struct.unpack_from("<I", data, 220)[0], (len(data) - 256) // 2)
        roles = struct.unpack_from(f"<{count}H", data, 256)
        self.places = {role for role in roles if role < MD_ROLE_MAX}
        self.place = roles[number] if number < count and roles[number] < MD_ROLE_MAX else None

    def is_older_than(self, other: Superblock) -> bool:
        """Too old for the kernel: a disk that has left the array. One change may be missing when the power goes."""
        return self.events + 1 < other.events

    def is_of(self, *arrays: str) -> bool:
        """One of them. mdadm calls the array /dev/md11 `11` if it is given no name."""
        return any(self.name in (each, each.removeprefix("md")) for each in arrays if each)


def superblock(path: str, name: str) -> Superblock | None:
    """Of formats 1.2, 1.1 and 1.0; None: the disk is of no array."""
    last = (sectors(name) - 16) // 8 * 8 * SECTOR
    for version, offset in ((2, 4096), (1, 0), (0, last)):
        data = read(path, offset, HEAD_BYTES) if offset >= 0 else b""
        if len(data) >= 256 and struct.unpack_from("<II", data) == (MD_MAGIC, 1):
            return Superblock(data, version)
    return None


def can_run(level: int) -> bool:
    """Whether the kernel has loaded what an array of this RAID level needs."""
    return f"[raid{level}]" in word(f"{PROC}/mdstat").partition("\n")[0]


def volume_name(device: str) -> str:
    """What device-mapper calls dm-3."""
    return word(f"{SYS}/class/block/{device}/dm/name")


class Array:
    """As the kernel has it now. `members`: kernel name -> words of its state. `volumes`: devices that lie on it."""

    def __init__(self, name: str) -> None:
        self.name = name
        self._home = f"{SYS}/class/block/{name}"
        self.state = word(f"{self._home}/md/array_state")
        self.exists = self.state not in ("", "clear")
        entries = listing(f"{self._home}/md") if self.exists else []
        self.members = {
            each.removeprefix("dev-"): word(f"{self._home}/md/{each}/state").split(",")
            for each in entries
            if each.startswith("dev-")
        }
        self.volumes = listing(f"{self._home}/holders") if self.exists else []
        self.missing = int(word(f"{self._home}/md/degraded") or 0) if self.exists else 0
        self.size = int(word(f"{self._home}/md/raid_disks").split(" ")[0] or 0) if self.exists else 0

    @property
    def is_broken(self) -> bool:
        """More disks are lost than it can do without."""
        level = word(f"{self._home}/md/level")
        least = (
            self.size - REDUNDANCY[level] if level in REDUNDANCY else 1 if level == "raid1" else (self.size + 1) // 2
        )
        return self.state == "broken" or sum("in_sync" in words for words in self.members.values()) < least

    @property
    def is_rebuilding(self) -> bool:
        return word(f"{self._home}/md/sync_action") == "recover"

    @property
    def copied(self) -> list[str]:
        """The members whose data goes to a disk that will take their place. After a start, md marks the new disk only."""
        places = {name: word(f"{self._home}/md/dev-{name}/slot") for name in self.members}
        taken = {places[name] for name, words in self.members.items() if "replacement" in words}
        return [name for name, words in self.members.items() if "in_sync" in words and places[name] in taken]

    @property
    def is_growing(self) -> bool:
        return word(f"{self._home}/md/reshape_position").isdecimal()

    @property
    def bears_a_loss(self) -> bool:
        """Whether it can do without one more disk."""
        level = word(f"{self._home}/md/level")
        return self.missing < (REDUNDANCY[level] if level in REDUNDANCY else self.size - 1 if level == "raid1" else 1)

    @property
    def rebuild_seconds(self) -> int | None:
        """Until the rebuild ends, at its present speed; None: nobody can tell."""
        done, _, total = word(f"{self._home}/md/sync_completed").partition(" / ")
        speed = word(f"{self._home}/md/sync_speed")  # KiB a second; the others are sectors
        if not (done.isdecimal() and total.isdecimal() and speed.isdecimal()) or int(speed) == 0:
            return None
        return max(0, int(total) - int(done)) // 2 // int(speed)

    @property
    def bears_a_crash(self) -> bool:
        """Whether it can be started without a disk after a crash in the midst of writes: it has no parity, or knows which is old."""
        has_parity = word(f"{self._home}/md/level") in ("raid4", "raid5", "raid6")
        return not has_parity or word(f"{self._home}/md/consistency_policy") in ("ppl", "journal")

    def end_waiting(self) -> None:
        """md rebuilds nothing before the first write, and a set that nobody writes to would stay without a disk. Raises OSError."""
        if self.state == "read-auto":
            with open(f"{self._home}/md/array_state", "w", encoding="ascii") as file:
                file.write("active")

    def count_up(self) -> None:
        """The number of changes on all disks grows. md takes a journal that is one change behind, but no older one. The kernel
        writes the numbers down whenever a disk is told what it is. Raises OSError."""
        member, words = next((name, words) for name, words in self.members.items() if "in_sync" in words)
        for _ in range(COUNT_UP):
            with open(f"{self._home}/md/dev-{member}/state", "w", encoding="ascii") as file:
                file.write("writemostly" if "write_mostly" in words else "-writemostly")

    def set_write_back(self, wanted: bool) -> None:
        """Raises OSError where the kernel refuses."""
        path, mode = f"{self._home}/md/journal_mode", "write-back" if wanted else "write-through"
        if f"[{mode}]" not in word(path):
            with open(path, "w", encoding="ascii") as file:
                file.write(mode)


class Group:
    """`owner`: LVM's system ID, "" for none. `has_volumes`: whether there is anything to activate. `text`: all that LVM has written."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.name = text.partition("{")[0].strip()
        found = re.search(r'^\s*system_id = "([^"]*)"', text, re.MULTILINE)
        self.owner = found.group(1) if found else ""
        self.has_volumes = re.search(r"^\s*logical_volumes \{", text, re.MULTILINE) is not None


def group_on(path: str) -> Group | None:
    """The volume group that has this device; None: there is none. Raises OSError."""
    head = read(path, 0, 4 * SECTOR)
    for start in range(0, len(head), SECTOR):
        if head[start : start + 8] == LVM_LABEL and head[start + 24 : start + 32] == LVM_TYPE:
            area = _metadata_area(head, start + struct.unpack_from("<I", head, start + 20)[0])
            return _group_in(path, area) if area else None
    return None


def _metadata_area(head: bytes, start: int) -> int:
    """Two lists of (offset, size) end with zeros: first the data, then the metadata."""
    places = [
        struct.unpack_from("<QQ", head, at)[0] for at in range(start + 40, min(start + 40 + 16 * 8, len(head) - 15), 16)
    ]
    return places[places.index(0) + 1] if 0 in places[:-1] else 0


def _group_in(path: str, area: int) -> Group | None:
    """The text lies in a ring behind the area's header."""
    header = read(path, area, AREA_HEADER_BYTES) if area < AREA_MAX else b""
    if header[4:20] != LVM_AREA or len(header) < AREA_HEADER_BYTES:
        return None
    size, offset, length = struct.unpack_from("<QQQ", header, 32)
    if not 0 < offset < size < AREA_MAX or not 0 < length <= GROUP_BYTES_MAX:
        return None
    text = read(path, area + offset, min(length, size - offset))
    if len(text) < length:
        text += read(path, area + AREA_HEADER_BYTES, length - len(text))
    return Group(text.decode(errors="replace"))


def mirror(device: str) -> dict[str, str] | None:
    """DRBD 8's own words: ro:Primary/Secondary ds:UpToDate/UpToDate ...; None: it does not say (DRBD 9 does not)."""
    number = os.path.basename(os.path.realpath(device)).removeprefix("drbd")
    for line in word(f"{PROC}/drbd").splitlines():
        name, _, words = line.strip().partition(":")
        if name == number and number.isdecimal():
            return {key: value for key, _, value in (each.partition(":") for each in words.split())}
    return None


def mirror_name(device: str) -> str:
    """What drbdadm calls it: the resource of /dev/drbd/by-res/NAME/0, else by its number."""
    parts = device.split("/")
    if "by-res" in parts[:-1]:
        return parts[parts.index("by-res") + 1]
    return "minor-" + os.path.basename(os.path.realpath(device)).removeprefix("drbd")
