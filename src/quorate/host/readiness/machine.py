"""Readiness facts about the machine itself: kernel settings and modules, file systems, disks, free space, locales, and
what systemd starts outside the cluster.

A `ReadinessFact` is one observation: its kind, the name of the thing, its value ("" if it is missing), and what refers
to it. The readiness check compares these facts between nodes to find out whether a node could start a service.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path

from quorate.base.checks.programs import output, run
from quorate.base.checks.stuck import find_stuck_program
from quorate.base.optional_files import read_text_or_empty
from quorate.base.unit_guards import GENERATED_UNITS, GuardFiles
from quorate.host.fstab import FSTAB, MOUNTS, list_disk_entries, list_entries
from quorate.model.agents.mounts import find_device_path, is_shareable
from quorate.model.agents.packaged_units import list_mount_units
from quorate.model.agents.programs import unit_name
from quorate.model.readiness import ReadinessFact
from quorate.model.sentences import say
from quorate.model.values import is_true
from quorate.model.words import in_words

# The few sysctl settings that can stop a service or change its behaviour.
SYSCTL_NAMES = (
    "fs.aio-max-nr",
    "kernel.sem",
    "kernel.shmall",
    "kernel.shmmax",
    "net.core.somaxconn",
    "net.ipv4.conf.all.arp_ignore",
    "net.ipv4.conf.all.rp_filter",
    "net.ipv4.ip_forward",
    "net.ipv4.ip_nonlocal_bind",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv6.bindv6only",
    "net.ipv6.conf.all.disable_ipv6",
    "vm.max_map_count",
    "vm.nr_hugepages",
    "vm.overcommit_memory",
)
_LOCALE = re.compile(r"\b[a-z]{2,3}_[A-Z]{2}(?:\.[\w-]+)?(?:@\w+)?\b")
_LOW_SPACE_BYTES, _LOW_SPACE_FRACTION = 64 * 1024**2, 0.01
_LISTEN_PROPERTY = re.compile(r"^Listen=[^/@]\S*:(\d+)(?:%\S+)? \((Stream|Datagram)\)$", re.MULTILINE)


def sysctl_facts() -> Iterator[ReadinessFact]:
    for name in SYSCTL_NAMES:
        if text := read_text_or_empty(Path("/proc/sys", *name.split("."))):
            yield ReadinessFact("setting", name, " ".join(text.split()))


def file_system_facts(parameters: Mapping[str, str]) -> Iterator[ReadinessFact | str]:
    """Yield the facts for a Filesystem resource: its device, and what the kernel needs to mount it.

    A message says that the device was not read.
    """
    fstype, device = parameters.get("fstype", ""), parameters.get("device", "")
    if fstype and fstype not in ("auto", "none", "bind"):
        yield ReadinessFact("module", fstype, "present" if _is_file_system_supported(fstype) else "", "fstype")
        has_helper = os.path.exists(f"/sbin/mount.{fstype}") or os.path.exists(f"/usr/sbin/mount.{fstype}")
        yield ReadinessFact("program", f"mount.{fstype}", "present" if has_helper else "", "fstype")
    if device := find_device_path(device):
        exists = os.path.exists(device)
        yield ReadinessFact("disk", device, "present" if exists else "", "device")
        if exists and (program := find_stuck_program("blkid", "dd")):
            yield in_words(say("readiness.stuck-program", program=program, name=device))
        elif exists:
            result = run(["blkid", "-p", "-o", "value", "-s", "TYPE", device])
            if result.code == 0 and result.out.strip():
                yield from (ReadinessFact("disk-kind", device, result.out.strip(), "device"),) if fstype else ()
            elif result.code is not None and _has_io_error(device):
                yield ReadinessFact("unreadable-disk", device, "error", "device")


def _has_io_error(device: str) -> bool:
    """Return whether a disk fails to read. A secondary of DRBD and a disk that another node has reserved give other errors."""
    return (
        "Input/output error" in run(["dd", f"if={device}", "of=/dev/null", "iflag=direct", "bs=4k", "count=1"]).errors
    )


def volume_group_facts(parameters: Mapping[str, str], is_active: bool) -> Iterator[ReadinessFact | str]:
    """Yield whether LVM finds all disks of a resource's volume group, or a message if it does not say."""
    if not (name := parameters.get("vgname") or parameters.get("volgrpname")):
        return
    if not is_active and find_stuck_program("vgs"):
        yield in_words(say("readiness.stuck-program", program="vgs", name=name))
        return
    is_usable = is_active
    if not is_active:  # `--readonly` takes no lock, and repairs nothing in a group that another node is using.
        result = run(["vgs", "--readonly", "--foreign", "--shared", "--noheadings", "-o", "vg_attr", "--", name])
        if result.code == 0:
            is_usable = result.out.strip()[3:4] != "p" or is_true(parameters.get("partial_activation"))
        elif f'Volume group "{name}" not found' not in result.errors:
            yield in_words(say("readiness.unread-volume-group", name=name))
            return
    yield ReadinessFact("volume-group", name, "present" if is_usable else "")


def unmanaged_mount_facts(
    parameters: Mapping[str, str], is_active: bool, cluster_directories: Collection[str], root: Path = Path("/")
) -> Iterator[ReadinessFact]:
    """Yield a fact if the machine mounts a cluster-managed disk outside the cluster, either at boot or now."""
    directory, options = os.path.normpath(parameters.get("directory", "")), parameters.get("options", "")
    device = "" if is_shareable(parameters.get("fstype", ""), options) else parameters.get("device", "")
    guarded_units = GuardFiles(root).list_guarded()
    for table, kind in ((FSTAB, "in-fstab"), *(() if is_active else ((MOUNTS, "mounted"),))):
        disk_entries = [
            entry
            for entry in list_disk_entries(device, table, root)
            if not ("ro" in options.split(",") and "ro" in entry.options.split(","))
        ]
        for entry in list_entries(table, root):
            is_own = entry.directory == directory
            if not entry.is_automatic or not (is_own or entry in disk_entries):
                continue
            if kind == "mounted":
                is_harmless = not is_own and entry.directory in cluster_directories
            else:  # If a mount point is a link, systemd makes a unit of another name, which has no guard.
                is_harmless = any(
                    unit in guarded_units and (is_own or os.path.exists(root / GENERATED_UNITS.relative_to("/") / unit))
                    for unit in list_mount_units(entry.directory)
                )
            if not is_harmless:
                yield ReadinessFact(kind, entry.directory, entry.source)


def _is_file_system_supported(fstype: str) -> bool:
    """Return whether the running kernel supports a file system or has a module for it."""
    if fstype in read_text_or_empty("/proc/filesystems").split():
        return True
    return (
        run(["modprobe", "--dry-run", "--quiet", f"fs-{fstype}"]).code == 0
        or run(["modprobe", "--dry-run", "--quiet", fstype]).code == 0
    )


def kernel_module_facts(parameters: Mapping[str, str]) -> Iterator[ReadinessFact]:
    """Yield a fact for each kernel module that a parameter names."""
    for name, value in parameters.items():
        if "module" in name.lower() and re.fullmatch(r"[\w-]+", value):
            exists = (
                os.path.exists(f"/sys/module/{value.replace('-', '_')}")
                or run(["modprobe", "--dry-run", "--quiet", value]).code == 0
            )
            yield ReadinessFact("module", value, "present" if exists else "", name)


def directories_written_by_service(facts: Iterable[ReadinessFact]) -> list[str]:
    """Return the directories below /var and /run that the "path" facts name. The service may write there.

    Only existing paths count. On a node where the service has never run, that may be just its log directory.
    """
    existing_paths = [
        fact for fact in facts if fact.kind == "path" and fact.value and fact.name.startswith(("/var/", "/run/"))
    ]
    return sorted({fact.name if fact.value == "folder" else os.path.dirname(fact.name) for fact in existing_paths})


def space_facts(directories: Iterable[str]) -> Iterator[ReadinessFact]:
    """Yield a fact for each file system of these directories that is full, read-only or out of inodes."""
    checked_devices = set()
    for directory in directories:
        try:
            device, filesystem = os.stat(directory).st_dev, os.statvfs(directory)
        except OSError:
            continue
        if device in checked_devices:
            continue
        checked_devices.add(device)
        if filesystem.f_flag & os.ST_RDONLY:
            yield ReadinessFact("room", directory, "read-only")  # a "room" fact is about free space
        elif filesystem.f_blocks and filesystem.f_bavail * filesystem.f_frsize < min(
            _LOW_SPACE_BYTES, filesystem.f_blocks * filesystem.f_frsize * _LOW_SPACE_FRACTION
        ):
            yield ReadinessFact("room", directory, "full")
        elif filesystem.f_files and not filesystem.f_favail:
            yield ReadinessFact("room", directory, "no-inodes")


def locale_facts(texts: Iterable[str]) -> Iterator[ReadinessFact]:
    """Yield, for each locale that the texts name, whether it is installed."""
    names = dict.fromkeys(word for text in texts for word in _LOCALE.findall(text))
    if not names:
        return
    installed_locales = {_normalize_locale_name(line) for line in output(["locale", "-a"]).splitlines()}
    for name in names:
        yield ReadinessFact(
            "locale",
            name,
            "present"
            if _normalize_locale_name(name) in installed_locales
            or _normalize_locale_name(name.partition(".")[0]) in installed_locales
            else "",
        )


def _normalize_locale_name(name: str) -> str:
    return name.strip().lower().replace("-", "")


def activating_socket_facts(name: str) -> Iterator[ReadinessFact]:
    """Yield each port on which systemd listens in order to start a unit, with the socket unit that holds it.

    A socket is harmless if the unit has a start guard.
    """
    for trigger in output(["systemctl", "show", "--property=TriggeredBy", "--value", "--", unit_name(name)]).split():
        properties = output(["systemctl", "show", "--property=ActiveState,Listen", "--", trigger])
        if "ActiveState=active" in properties.splitlines():
            if unit_name(name) in GuardFiles().list_guarded():
                yield ReadinessFact("guarded-socket", trigger, "present")
            for port, kind in _LISTEN_PROPERTY.findall(properties):
                yield ReadinessFact("activates", f"{'tcp' if kind == 'Stream' else 'udp'} {port}", trigger)


_INTERPRETER = re.compile(r"(?:ba|da|k|z)?sh|env|true|java|node|perl[\d.]*|php[\d.]*|python[\d.]*|ruby[\d.]*")


def started_at_boot_facts(programs: Iterable[str]) -> Iterator[ReadinessFact]:
    """Yield the units that start one of these programs at boot, outside the cluster.

    This counts only for OCF agents, which name no unit. Interpreters are ignored, because their name does not show
    what they run.
    """
    binaries = {program for program in programs if not _INTERPRETER.fullmatch(os.path.basename(program))}
    for link in sorted(Path("/etc/systemd/system").glob("*.wants/*.service")):
        text = read_text_or_empty(link)
        started_programs = {
            os.path.realpath(match) for match in re.findall(r"^ExecStart=[-@:+!]*(/\S+)", text, re.MULTILINE)
        }
        if started_programs & binaries and link.name not in GuardFiles().list_guarded():
            yield ReadinessFact("at-boot", link.name, "enabled")
