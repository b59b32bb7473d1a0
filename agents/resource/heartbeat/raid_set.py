"""One RAID set on this controller: the right to write, the array, its volume group, and the way back.

`start` looks at everything first and changes nothing while something is wrong. Then it takes step by step, and gives back what it took
if one fails. `stop` passes over what is done already, so a stop that was cut off is simply repeated.
"""

from __future__ import annotations

import os
import shlex
import time
from collections.abc import Callable

import members
import short_ways
from block_devices import (
    Array,
    Group,
    Superblock,
    can_run,
    device,
    group_on,
    kernel_name,
    mirror,
    mirror_name,
    sectors,
    superblock,
    user_of,
    volume_name,
)
from controllers import Rights
from ocf_contract import (
    CONFIGURED,
    DEGRADED,
    GENERIC,
    INSTALLED,
    NOT_RUNNING,
    SUCCESS,
    Failure,
    Marker,
    clock,
    has_command,
    patience_seconds,
    resource_name,
    run,
    tell,
    tell_reason,
)
from scsi_reservations import Disk, DiskError, Refused, Silent, Unfit

SIZES_APART = 0.01  # disks of one size differ by less; mdadm warns from there on, too
PAUSE_SECONDS = 0.3
LATE_SECONDS = 5  # for a disk that the array had last
NOBODY = "-"
ROUND_SECONDS = 300  # the end of a rebuild is told as exactly as this
SETTLED_SECONDS = 5  # after a start: clients go on first
SCRIPT_LINE_CHARS_MAX = 253  # LVM refuses a script with a longer line


class RaidSet:
    """`old_name`: what it was called before, "" if it was never renamed. `disks`: kernel name -> the name that the user knows, of those
    that are here; `absent`: the others. `repeated`: two names of one."""

    def __init__(self, name: str, paths: list[str], journal: str, old_name: str = "") -> None:
        self.name, self.path, self.journal, self.old_name = name, device(name), journal, old_name
        self._marker = Marker(f"makeRAID-{name}")
        self._former = Marker(
            f"makeRAID-{name}-former"
        )  # whose system ID the volume group has until a monitor changes it
        self._alone = Marker(f"makeRAID-{name}-alone")  # the other controller's copy of the journal is known as old
        self._followed = Marker(f"makeRAID-{name}-disks")  # when disks= was to be written anew
        self._rebuilt = Marker(f"makeRAID-{name}-rebuilt")  # when a rebuild ends, as it was told
        self.disks: dict[str, str] = {}
        self.absent: list[str] = []
        self.repeated = ""
        for path in paths:
            found = kernel_name(path)
            if not found:
                self.absent.append(path)
            elif self.disks.setdefault(found, path) != path or paths.count(path) > 1:
                self.repeated = f"{self.disks[found]} and {path}"

    def _array(self) -> Array | None:
        """None: there is none, or another one that only has the same name."""
        array = Array(self.name)
        return array if array.exists and (self._marker.exists or self.disks.keys() & array.members.keys()) else None

    def _all_disks(self, array: Array | None) -> dict[str, str]:
        """With those that were added to the array and not to the configuration, and those that have left that since the start."""
        members = array.members if array else {}
        taken = {name: path for path in self._marker.names if (name := kernel_name(path))}
        return {name: device(name) for name, state in members.items() if "journal" not in state} | taken | self.disks

    def start(self) -> int:
        if self._array() is not None:
            try:
                if self.monitor(only_look=True) in (SUCCESS, DEGRADED):
                    return SUCCESS
            except Failure as failure:
                tell(f"{self.name} is assembled, but not as it should be, and is started anew: {failure}")
        rights = Rights()
        self._check_name()
        found, is_whole, others = members.examine(self.name, self.disks, self.absent, rights, self.old_name)
        if not is_whole and self._has_come():
            found, is_whole, others = members.examine(self.name, self.disks, self.absent, rights, self.old_name)
        self._check_journal(found)
        self._disassemble()
        self._alone.remove()
        self._marker.write(list(self.disks.values()))
        undo: list[Callable[[], None]] = [self._give_up]
        try:
            for path in self.disks.values():
                with Disk(path) as disk:
                    disk.claim(rights.own, others)
            undo.append(self._demote)
            self._promote()
            undo.append(self._disassemble)
            self._assemble(found, is_whole)
            self._activate()
        except (Failure, DiskError) as failure:
            raise Failure(getattr(failure, "code", GENERIC), f"{failure}{_undone(undo)}") from None
        return SUCCESS

    def _check_name(self) -> None:
        if self._array() is None and Array(self.name).exists:
            raise Failure(GENERIC, f"{self.path} is an array of other disks here")

    def _check_journal(self, found: dict[str, Superblock]) -> None:
        """An old copy is refused before DRBD is promoted: after that the two copies would no longer fit together. Raises Failure."""
        if not self.journal or (mirror(self.journal) or {}).get("ds") == "UpToDate/UpToDate":
            return
        lower = run("drbdadm", "sh-ll-dev", mirror_name(self.journal)).strip()
        try:
            block = superblock(lower, os.path.basename(os.path.realpath(lower)))
        except OSError:
            return  # DRBD will say what is wrong with it
        latest = max(found.values(), key=lambda each: each.events)
        if block is not None and block.uuid == latest.uuid and block.events + 1 < latest.events:
            told = f"this controller has a stale journal device: its copy is older than {self.name}"
            raise Failure(GENERIC, f"{told}. Start the other controller, which has the newest one")

    def _has_come(self) -> bool:
        """After a boot, disks come one after the other. An array that starts without one has to be rebuilt, so it is waited for."""
        end = clock() + LATE_SECONDS
        while clock() < end and not all(kernel_name(path) for path in self.absent):
            time.sleep(PAUSE_SECONDS)
        come = {name: path for path in self.absent if (name := kernel_name(path))}
        self.disks |= come
        self.absent = [path for path in self.absent if path not in come.values()]
        return bool(come)

    def _assemble(self, found: dict[str, Superblock], is_whole: bool) -> None:
        disks, versions = [device(name) for name in found], {block.version for block in found.values()}
        is_named = all(block.is_of(self.name) for block in found.values())
        is_plain = (
            is_named and not self.journal and len(versions) == 1 and all(block.is_plain for block in found.values())
        )
        if not is_plain or not short_ways.assemble(self.name, versions.pop(), disks):
            self._assemble_by_command(disks, [] if is_whole else ["--run"], [] if is_named else self._naming())
        try:
            Array(self.name).end_waiting()
        except OSError as error:
            tell(f"{self.name} waits for its first write: {error.strerror}")

    def _naming(self) -> list[str]:
        tell(f"the array {self.old_name} is called {self.name} from now on")
        return ["--update=name", f"--name={self.name}", "--homehost=any"]

    def _assemble_by_command(self, disks: list[str], run_anyway: list[str], naming: list[str]) -> None:
        journal = [self.journal] if self.journal else []
        try:
            run("mdadm", "--assemble", *run_anyway, *naming, self.path, *disks, *journal)
        except Failure as failure:
            if "while not clean" in str(failure):
                raise Failure(GENERIC, self._way_out(disks)) from None
            # its advice is for people who have no second controller that may have the data
            raise Failure(failure.code, str(failure).replace("consider --force", "--force would lose data")) from None

    def _way_out(self, disks: list[str]) -> str:
        """Of an array that the kernel does not start: it would take old parity for the data of the missing disk."""
        force = f"mdadm --assemble --run --force {self.path} {' '.join(disks)} && mdadm --stop {self.path}"
        return (
            f"{self.name} lacks a disk, and lost its controller while clients were writing. Some of the blocks that they wrote last, or of "
            f"their neighbours, may be damaged. If the missing disk cannot come back, accept that on this controller: {force}; "
            f"then crm resource cleanup {resource_name() or self.name}, and check the file systems"
        )

    def _promote(self) -> None:
        """The other side may count as connected for a moment after its controller has died."""
        if not self.journal or (mirror(self.journal) or {}).get("ro", "").startswith("Primary"):
            return
        end = clock() + patience_seconds()
        while True:
            try:
                run("drbdadm", "primary", mirror_name(self.journal))
                return
            except Failure as failure:
                if failure.code == INSTALLED or clock() > end:
                    raise
                time.sleep(PAUSE_SECONDS)

    def _activate(self) -> None:
        """Clients wait for the volumes, and not for the group's system ID."""
        group, own = self._group(), system_id()
        if self.old_name and group.name == f"v{self.old_name}":
            short_ways.free_name(f"v{self.name}")  # earlier releases left it behind
            run(*self._lvm("vgrename", group.name, f"v{self.name}", former="" if group.owner == own else group.owner))
            group = self._group()
        self._former.remove()
        volumes = short_ways.plain_volumes(group.text)
        if volumes is None or not short_ways.activate(volumes, self.path):
            self._activate_by_command(group, own)
        elif group.owner != own:
            self._former.write([group.owner or NOBODY, str(int(clock()))])

    def _activate_by_command(self, group: Group, own: str) -> None:
        """One process for both commands, of which the second needs the first."""
        activate = self._vgchange(group.name, "--activate", "y", "--noudevsync")
        if group.owner == own:
            run(*activate)
            return
        commands = [self._vgchange(group.name, "--yes", "--systemid", own, former=group.owner), activate]
        lines = [shlex.join(command) for command in commands]
        if max(map(len, lines)) <= SCRIPT_LINE_CHARS_MAX:
            run("lvm", "/dev/stdin", data="\n".join(["#!lvm", *lines, ""]))
        else:  # the controllers have long names
            for command in commands:
                run(*command)

    def _group(self) -> Group:
        try:
            group = group_on(self.path)
        except OSError as error:
            raise Failure(GENERIC, f"{self.path} cannot be read: {error.strerror}") from None
        if group is None:
            raise Failure(GENERIC, f"there is no volume group on {self.path}: create it with vgcreate")
        return group

    def _vgchange(self, group: str, *words: str, former: str = "") -> list[str]:
        return self._lvm("vgchange", *words, group, former=former)

    def _lvm(self, command: str, *words: str, former: str = "") -> list[str]:
        """`former`: whose group it was. LVM looks at this device only, and does not wait for udev, which may have much else to do in a
        takeover."""
        others = f' local {{ extra_system_ids=["{former}"] }}' if former else ""
        settings = f"activation {{ udev_rules=0 monitoring=0 }}{others}"
        return [command, "--quiet", "--devices", self.path, "--config", settings, *words]

    def stop(self) -> int:
        disks = self._all_disks(self._array())
        self._disassemble()
        for marker in (self._former, self._alone, self._followed):
            marker.remove()
        self._demote()
        self._give_up(disks)
        return SUCCESS

    def _disassemble(self) -> None:
        array = self._array()
        if array is None:
            return
        if array.volumes and not short_ways.deactivate([volume_name(each) for each in array.volumes]):
            try:
                group = self._group()
                former = group.owner if self._is_being_taken(group, only_look=True) else ""
                run(*self._vgchange(group.name, "--activate", "n", "--noudevsync", former=former))
            except Failure:
                if not array.is_broken:
                    raise
                # LVM cannot read it any more: this controller was frozen, and its disks are another's by now
                run("dmsetup", "remove", "--noudevsync", *[volume_name(each) for each in array.volumes])
        if not short_ways.stop(self.name):
            run("mdadm", "--stop", self.path)

    def _demote(self) -> None:
        if self.journal and os.path.exists(self.journal):
            told = mirror(self.journal)
            if told is None or told.get("ro", "").startswith("Primary"):
                run("drbdadm", "secondary", mirror_name(self.journal))

    def _give_up(self, disks: dict[str, str] | None = None) -> None:
        """A broken disk cannot be given up, and need not be. If none can be of those that this controller had, its own cable is cut:
        then the other one may take them only after this one has been fenced."""
        silent, given = "", False
        for name, path in (self.disks if disks is None else disks).items():
            if user_of(path, name):
                continue  # it was replaced, and is in another set by now
            try:
                with Disk(path) as disk:
                    disk.give_up(Rights().own)
                given = True
            except Silent as error:
                silent = silent or str(error)
                tell(str(error))
            except Unfit:
                continue  # it was never reserved
            except Refused as error:
                raise Failure(GENERIC, f"the reservation cannot be given up: {error}") from None
        if silent and not given and self._marker.exists:
            raise Failure(GENERIC, f"no reservation of {self.name} can be given up: {silent}")
        self._marker.remove()

    def monitor(self, only_look: bool = False) -> int:
        """`only_look`: a probe, which changes nothing."""
        array = self._array()
        if array is None:
            if only_look:
                self._prepare()
            return NOT_RUNNING
        try:
            self._check_rights(array, only_look)
        except Failure:
            if only_look and not array.volumes:
                return NOT_RUNNING  # udev has assembled it at boot: without a right to write, and nothing uses it
            raise
        if array.state == "inactive":
            raise Failure(GENERIC, f"{self.name} is assembled in part only")
        if array.is_broken:
            raise Failure(GENERIC, f"{self.name} has lost more disks than it can do without")
        group = self._group()
        if group.owner != system_id() and not self._is_being_taken(group, only_look):
            raise Failure(
                GENERIC, f"the volume group {group.name} belongs to {group.owner or 'nobody'}, not to {system_id()}"
            )
        if group.has_volumes and not array.volumes:
            raise Failure(GENERIC, f"the volumes of {group.name} are not active")
        if not only_look:
            members.record_copying(array)
            members.follow(array, self.disks, self.absent, self._marker.names, self._followed)
        worries = [*self._missing(array), *self._copying(array), *([] if only_look else self._choose_mode(array))]
        if worries:
            tell_reason(f"{self.name} runs, but {'; '.join(worries)}")
            return DEGRADED
        return SUCCESS

    def _prepare(self) -> None:
        """A takeover does not wait for the kernel to load what this RAID level needs."""
        for name, path in self.disks.items():
            try:
                block = superblock(path, name)
            except OSError:
                continue
            if block is not None and not can_run(block.level):
                try:
                    run("modprobe", f"md-level-{block.level}")
                except Failure as failure:
                    tell(str(failure))
            return

    def _is_being_taken(self, group: Group, only_look: bool) -> bool:
        """After a takeover the volume group still has the other controller's system ID for some seconds."""
        former, since = self._former.names or ("", "0")
        if (group.owner or NOBODY) != former:
            return False
        if not only_look and clock() - int(since) > SETTLED_SECONDS:
            try:
                run(*self._vgchange(group.name, "--yes", "--systemid", system_id(), former=group.owner))
                self._former.remove()
            except Failure as failure:  # LVM may be slow on a busy controller: no reason to move a set that works
                tell(f"{group.name} keeps the system ID of {group.owner or 'nobody'} until the next monitor: {failure}")
        return True

    def _check_rights(self, array: Array, only_look: bool) -> None:
        """Raises Failure once the right to write is another's. A disk that came back without a reservation is reserved again while others
        are still ours: who takes a set takes all of its disks. One that the array runs without may have the reservation of a controller
        that is gone, which did not answer when the set was taken, or be in a set of the other controller by now."""
        rights = Rights()
        own, free, is_ours, trouble = rights.own, dict[str, set[int]](), False, ""
        for name, path in self._all_disks(array).items():
            try:
                with Disk(path) as disk:
                    holder = disk.holder()
            except DiskError as error:
                trouble = f": {error}"
                continue
            if holder not in (None, own) and name in array.members:
                told = f"{path} is reserved by another (key {holder:#x})"
                raise Failure(GENERIC, f"this controller may not write to {self.name} any more: {told}")
            is_ours = is_ours or holder == own
            if holder != own:
                free[path] = {holder} - {None}
        if not is_ours:
            raise Failure(GENERIC, f"this controller has no reservation of {self.name} any more{trouble}")
        for path, holders in {} if only_look else free.items():
            if all(rights.is_known(key) and not rights.member(key) for key in holders):
                with Disk(path) as disk:
                    disk.claim(own, holders)

    def _missing(self, array: Array) -> list[str]:
        if not array.missing:
            return []
        risks = [] if array.bears_a_loss else ["bear the loss of another disk"]
        risks += [] if array.bears_a_crash else ["be taken over from a controller that dies while clients write"]
        risk = f"; until then it cannot {' or '.join(risks)}" if risks else ""
        if array.is_rebuilding:
            return [f"a disk is being rebuilt{self._end_of_rebuild(array)}{risk}"]
        lost = [path for name, path in self.disks.items() if "in_sync" not in array.members.get(name, [])]
        names = ", ".join([*self.absent, *lost]) or "see mdadm --detail"
        return [f"{array.missing} of {array.size} disks are missing: {names}{risk and f'; replace them soon{risk}'}"]

    def _copying(self, array: Array) -> list[str]:
        """What md does for long although no disk is missing."""
        if array.is_growing:
            risk = (
                "" if array.bears_a_crash else "; meanwhile it cannot bear the loss of both a disk and its controller"
            )
            return [
                f"it grows{self._end_of_rebuild(array)}{risk}; if no command waits for the end, type: quorate storage grow {self.name}"
            ]
        old = [self.disks.get(name) or device(name) for name in array.copied]
        return [f"{', '.join(old)} is being copied{self._end_of_rebuild(array)}: leave it in its place"] if old else []

    def _end_of_rebuild(self, array: Array) -> str:
        """A time that was told stays while it is about right: each other one is news for the whole cluster."""
        left, now = array.rebuild_seconds, time.time()
        if left is None or not self._marker.exists:
            return ""
        told = int(next(iter(self._rebuilt.names), "0"))
        if told < now or abs(now + left - told) > max(ROUND_SECONDS, left // 5):
            told = (int(now + left) // ROUND_SECONDS + 1) * ROUND_SECONDS
            self._rebuilt.write([str(told)])
        return time.strftime(" until about %Y-%m-%d %H:%M", time.localtime(told))

    def _choose_mode(self, array: Array) -> list[str]:
        """The journal may answer (write-back) only while two controllers have it. md begins each time with write-through, and does not
        answer from the journal of a degraded array."""
        if not self.journal:
            return []
        told = mirror(self.journal)
        state = run("drbdadm", "dstate", mirror_name(self.journal)).strip() if told is None else told.get("ds", "")
        is_mirrored = state == "UpToDate/UpToDate"
        try:
            array.set_write_back(is_mirrored and not array.missing)
        except OSError as error:
            if not is_mirrored:
                raise Failure(
                    GENERIC, f"the write cache has one good copy only, and cannot be switched off: {error.strerror}"
                ) from None
            return [f"its write cache cannot be switched on: {error.strerror}"]
        if is_mirrored:
            self._alone.remove()
        elif not self._alone.exists:
            try:
                array.count_up()
                self._alone.write([])
            except (OSError, StopIteration) as error:  # the next monitor tries again
                tell(f"the other controller's copy of the journal is not marked as old: {error}")
        return (
            []
            if is_mirrored
            else [f"its write cache is off, because the copies of the journal are {state or 'unknown'}"]
        )

    def validate(self) -> int:
        """What a start needs on this controller; the disks may be empty still."""
        for command in ("mdadm", "vgchange", *(["drbdadm"] if self.journal else [])):
            if not has_command(command):
                raise Failure(INSTALLED, f"{command} is not installed: install the package that holds it")
        if self.absent:
            raise Failure(
                INSTALLED,
                f"there is no disk {self.absent[0]} here: both controllers must see every disk of {self.name}",
            )
        rights = Rights()
        blocks = [
            members.examine_disk(self.name, name, path, rights, self.old_name)[0] for name, path in self.disks.items()
        ]
        sizes = {name: sectors(name) for name in self.disks}
        needed = max(
            (block.start + block.size for block in blocks if block),
            default=int(max(sizes.values()) * (1 - SIZES_APART)),
        )
        for name, size in sizes.items():
            if size < needed:
                raise Failure(
                    CONFIGURED,
                    f"{self.disks[name]} has {size >> 11} MiB, and {self.name} needs {needed >> 11} MiB on each disk",
                )
        found = run("lvm", "systemid").partition(":")[2].strip()
        if found != system_id():
            advice = 'write global { system_id_source = "uname" } into /etc/lvm/lvmlocal.conf'
            raise Failure(
                INSTALLED, f"LVM's system ID is {found or 'not set'} here, and must be {system_id()}: {advice}"
            )
        return SUCCESS


def _undone(steps: list[Callable[[], None]]) -> str:
    """The last one first. What cannot be undone is added to the reason, and left to the stop that follows."""
    for step in reversed(steps):
        try:
            step()
        except (Failure, DiskError) as failure:
            return f"; and it could not be undone: {failure}"
    return ""


def system_id() -> str:
    """As LVM makes it of the machine's name (system_id_source = "uname")."""
    name = "".join(each for each in os.uname().nodename if each.isascii() and (each.isalnum() or each in "._-+"))
    return name.lstrip("._-+")[:128]
