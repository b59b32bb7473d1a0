"""Facts about the files that a slow process waits for: their locks, their file systems, and the block devices
underneath.

The sampler of slow operations uses this module. It never accesses such a file directly, because that access would hang
too.
"""

from __future__ import annotations

import os
from typing import Any, NamedTuple

from quorate.base import kernel

from . import tasks
from .tasks import DESCRIPTOR, PATH_FIRST, PATH_SECOND

LINKS_MAX = 40  # Most symbolic links in a path, as in the kernel.
FULL_MAX = 3  # Most full file systems that are reported.
MOUNTS_MAX = 2000
_AT_FDCWD = -100
_INT = 1 << 32


class Mount(NamedTuple):
    """One line of /proc/PID/mountinfo."""

    number: str  # The mount ID.
    device: str  # Major and minor number, such as "8:1". A mount with major number 0 has no disk of its own.
    point: str
    type: str
    source: str


def mounts(pid: int) -> list[Mount]:
    """Return the mounts as a process sees them."""
    found = []
    for line in kernel.split_lines(tasks.text(f"/proc/{pid}/mountinfo", 1024 * 1024))[:MOUNTS_MAX]:
        before, _, behind = line.partition(" - ")
        fields, more = before.split(" "), behind.split(" ")
        if len(fields) > 4 and len(more) > 1:
            found.append(Mount(fields[0], fields[2], _plain(fields[4]), more[0], _plain(more[1])))
    return found


def _plain(text: str) -> str:
    for code, letter in (("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")):
        text = text.replace(code, letter)
    return text


def mount_of(path: str, known: list[Mount]) -> Mount | None:
    """Return the mount that contains a file, judging by the path alone. Of several mounts at one point, the last hides
    the others.
    """
    best = None
    for each in known:
        inside = path == each.point or path.startswith(each.point.rstrip("/") + "/")
        if inside and (best is None or len(each.point) >= len(best.point)):
            best = each
    return best


class Walk:
    """Follows the symbolic links in a path. `reached` is the prefix that is being looked up, so it is useful even if
    the lookup hangs.
    """

    def __init__(self, path: str) -> None:
        self.reached = "/"
        self._left = [part for part in path.split("/") if part][::-1]

    def go(self) -> str:
        here, links = "/", 0
        while self._left:
            part = self._left.pop()
            if part in (".", ".."):
                here = here if part == "." else os.path.dirname(here)
                continue
            self.reached = os.path.join(here, part)
            try:
                to = kernel.decode_name(os.readlink(self.reached))
            except OSError:
                here = self.reached
                continue
            links += 1
            if links > LINKS_MAX:
                return self.reached
            here = "/" if to.startswith("/") else here
            self._left += [each for each in to.split("/") if each][::-1]
        self.reached = here
        return here


def waited_for(pid: int, moment: tasks.ThreadSample) -> tuple[str, str]:
    """Return the path and the mount ID of the file that a thread's system call works on.

    The mount ID is "" if only the path is known. Both are "" if the call has no file.
    """
    call, arguments = moment.call, moment.arguments
    if call in DESCRIPTOR:
        return of_descriptor(pid, arguments[0] % _INT)
    if call not in PATH_FIRST and call not in PATH_SECOND:
        return "", ""
    written = tasks.path_at(pid, arguments[call in PATH_SECOND])
    if not written:
        return "", ""
    if not written.startswith("/"):
        directory = arguments[0] % _INT if call in PATH_SECOND and call != "mount" else _AT_FDCWD % _INT
        base = tasks.link(f"/proc/{pid}/cwd" if directory == _AT_FDCWD % _INT else f"/proc/{pid}/fd/{directory}")
        written = os.path.join(base or "/", written)
    walk = Walk(written)
    tasks.patiently(walk.go, "")
    return walk.reached, ""


def of_descriptor(pid: int, number: int) -> tuple[str, str]:
    """Return the path and the mount ID of an open file."""
    path = tasks.link(f"/proc/{pid}/fd/{number}")
    lines = tasks.text(f"/proc/{pid}/fdinfo/{number}").splitlines() if path.startswith("/") else []
    mount = next((line.split()[1] for line in lines if line.startswith("mnt_id:")), "")
    return path.removesuffix(" (deleted)"), mount


def place(path: str, mount: str, known: list[Mount]) -> dict[str, Any] | None:
    """Return the facts about the file system of a path, or None if its mount is not found."""
    found = next((each for each in known if each.number == mount), None) if mount else mount_of(path, known)
    if found is None:
        return None
    own = (
        tasks.text(f"/sys/class/block/{os.path.basename(path)}/dev").strip() if found.type == "devtmpfs" else ""
    )  # The path is a block device that is used without a file system.
    return {"point": found.point, "type": found.type, "source": found.source, "device": own or _disk_of(found)}


def _disk_of(mount: Mount) -> str:
    """Return the device number of the disk behind a mount. Some file systems report a number that is not that of their
    disk.
    """
    if not mount.device.startswith("0:"):
        return mount.device
    if not mount.source.startswith("/dev/"):
        return ""
    name = os.path.basename(mount.source)
    if number := tasks.text(f"/sys/class/block/{name}/dev").strip():
        return number
    try:
        mapped = [each for each in os.listdir("/sys/class/block") if each.startswith("dm-")]
    except OSError:
        return ""
    return next(
        (
            tasks.text(f"/sys/class/block/{each}/dev").strip()
            for each in mapped
            if tasks.text(f"/sys/class/block/{each}/dm/name").strip() == name
        ),
        "",
    )


def completed() -> dict[str, tuple[str, int]]:
    """Return, by device number, the name of each block device and the number of requests that it has completed since
    boot.
    """
    found = {}
    for line in tasks.text("/proc/diskstats", 1024 * 1024).splitlines():
        fields = line.split()
        if len(fields) > 10:
            counts = [fields[3], fields[7], *fields[14:15], *fields[18:19]]  # reads, writes, discards, flushes
            found[f"{fields[0]}:{fields[1]}"] = fields[2], sum(map(int, counts))
    return found


def device(number: str, before: dict[str, tuple[str, int]], after: dict[str, tuple[str, int]]) -> dict[str, Any] | None:
    """Return the facts about a block device, given two results of `completed_requests`. Return None if the device is
    unknown.
    """
    if number not in after:
        return None
    name, count = after[number]
    mapped = tasks.text(f"/sys/dev/block/{number}/dm/name").strip()
    return {
        "name": f"/dev/mapper/{mapped}" if mapped else f"/dev/{name}",
        "completed": count - before.get(number, (name, count))[1],
        "is_suspended": tasks.text(f"/sys/dev/block/{number}/dm/suspended").strip() == "1",
    }


def full(pids: list[int]) -> list[str]:
    """Return the mount points of the full file systems on which one of these processes has an open file or its working
    directory.
    """
    found: list[str] = []
    asked: set[str] = set()
    for pid in pids:
        known = {each.number: each for each in mounts(pid)}
        try:
            numbers = os.listdir(f"/proc/{pid}/fd")[: tasks.THREADS_MAX]
        except OSError:
            continue
        of_files = [of_descriptor(pid, int(number))[1] for number in numbers]
        here = mount_of(tasks.link(f"/proc/{pid}/cwd"), list(known.values()))
        for mount in [*(known[number] for number in of_files if number in known), *([here] if here else [])]:
            if mount.point not in asked and mount.device.split(":")[0] != "" and mount.type not in _WITHOUT_ROOM:
                asked.add(mount.point)
                if tasks.patiently(lambda point=mount.point: _is_full(point), False):  # type: ignore[misc]
                    found.append(mount.point)
    return found[:FULL_MAX]


_WITHOUT_ROOM = frozenset(
    "proc sysfs cgroup cgroup2 devpts mqueue squashfs iso9660 erofs bpf tracefs debugfs securityfs pstore".split()
)


def _is_full(point: str) -> bool:
    try:
        found = os.statvfs(point)
    except OSError:
        return False
    return found.f_blocks > 0 and found.f_bavail == 0 or found.f_files > 0 and found.f_favail == 0


# The rest of this file finds the holders of a file lock that a process is waiting for. `/proc/locks` names the process
# that took a `flock`, but that process may have exited while a program that it started still holds the lock. So the
# open files of other processes are searched, as far as time allows.


LOCKS_LOOK_S = 0.6
HOLDERS_MAX = 3
_SET_AND_WAIT = {7, 38}  # F_SETLKW and F_OFD_SETLKW, on all architectures that `tasks` supports.


def is_lock(moment: tasks.ThreadSample) -> bool:
    return moment.call == "flock" or moment.call == "fcntl" and moment.arguments[1] in _SET_AND_WAIT


def lock_holders(pid: int, moment: tasks.ThreadSample) -> list[int]:
    """Return the processes that hold the lock that a thread is waiting for.

    The waiting process itself does not count, even if it has locked the file in another way.
    """
    number = moment.arguments[0] % (1 << 32)
    path, kind = tasks.link(f"/proc/{pid}/fd/{number}"), "FLOCK" if moment.call == "flock" else "POSIX"
    inode = next(
        (
            line.split()[1]
            for line in tasks.text(f"/proc/{pid}/fdinfo/{number}").splitlines()
            if line.startswith("ino:")
        ),
        "",
    )
    if not path or not inode:
        return []
    named = [each for each in _named(inode) if each != pid]
    found: list[int] = []
    end = tasks.now_s() + LOCKS_LOOK_S
    for other in dict.fromkeys((*named, *all_processes())):
        if tasks.now_s() > end or len(found) == HOLDERS_MAX:
            break
        if other not in (pid, os.getpid()) and _holds(other, path, inode, kind):
            found.append(other)
    return found


def _named(inode: str) -> list[int]:
    """Return the PIDs that `/proc/locks` lists as holders of a lock on this inode."""
    lines = [line.split() for line in tasks.text("/proc/locks", 1024 * 1024).splitlines()]
    return [
        int(each[4])
        for each in lines
        if len(each) > 5 and each[1] != "->" and each[5].endswith(f":{inode}") and int(each[4]) > 0
    ]


def all_processes(most: int = 200_000) -> list[int]:
    """Return all PIDs, the highest first: a process that holds a lock for a short job was probably started recently."""
    return sorted((int(each) for each in os.listdir("/proc") if each.isdigit()), reverse=True)[:most]


def _holds(pid: int, path: str, inode: str, kind: str) -> bool:
    try:
        numbers = os.listdir(f"/proc/{pid}/fd")
    except OSError:
        return False
    for number in numbers[:5000]:
        if tasks.link(f"/proc/{pid}/fd/{number}") == path:
            lines = tasks.text(f"/proc/{pid}/fdinfo/{number}").splitlines()
            locks = [line.split() for line in lines if line.startswith("lock:")]
            if any(each[2] in (kind, "OFDLCK") and each[-3].endswith(f":{inode}") for each in locks if len(each) > 6):
                return True
    return False
