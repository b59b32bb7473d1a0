"""`quorate storage create`: validate a new storage set, stage it as the crm shell stages a change, show it, and commit
it atomically.

A storage set is a RAID array on disks that two controllers share, with its volumes and exports. Its optional write
cache is an md journal device.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping, Sequence

import click
from lxml import etree

from quorate.model.cib.nvpairs import written_parameters
from quorate.model.storage_sets import Storage, storage_of, strict_name

from ..commands import agent_actions
from ..failure import CommandFailed, Exit
from ..history.difference import difference
from ..history.restore import foreseen
from ..invocation import Invocation
from ..shell.language.lexer import LanguageError
from ..shell.session import Session
from ..staging import echo, is_agreed, show_change
from . import layout
from .wanted import SERIAL_BYTES, Export, Wanted, refused
from .works import Devices

# Validation of a new storage set. The first problem is reported, in one sentence. Whether the disks are usable (type,
# size, reservations, contents) is decided by the resource agent: see `validate_with_agent`.


# md writes back once a quarter is full, and its cache of 256 stripes must fit in that quarter
JOURNAL_BYTES_MIN = 64 << 20
JOURNALED_DISKS_MIN = 3  # md supports journals only for RAID 4, 5 and 6
SECTOR_BYTES = 512  # the sector size that the controllers' iSCSI target reports to clients
# on a busy controller: the agent runs several programs, each with a third of this timeout
AGENT_SECONDS = 120.0
_REASON = "ocf-exit-reason:"


def check(wanted: Wanted, storage: Storage, nodes: Sequence[str], devices: Devices | None) -> None:
    """Check a new set against the cluster and this controller. Raises CommandFailed.

    `nodes` are the cluster's nodes. `devices` are this controller's devices, or None if the configuration belongs to
    other machines.
    """
    if len(nodes) != 2:
        raise refused(
            f"storage sets need a cluster of two controllers, and this one has {len(nodes)} nodes", Exit.CONFIG
        )
    if wanted.home not in nodes:
        raise refused(f"there is no controller {wanted.home}; there are {' and '.join(nodes)}", Exit.NOSUCH)
    if wanted.portals and set(wanted.portals) != set(nodes):
        raise refused(
            f"clients need a path to both controllers: give --portal once for {nodes[0]} and once for {nodes[1]}"
        )
    if storage.named(wanted.name) is not None:
        raise refused(f"there is a set {wanted.name} already; `quorate storage status` shows it", Exit.EXISTS)
    if wanted.journal in wanted.disks:
        raise refused(f"{wanted.journal} cannot be a disk of the set and its write cache")
    if wanted.journal and len(wanted.disks) < JOURNALED_DISKS_MIN:
        raise refused(f"a write cache needs a RAID 5, which has {JOURNALED_DISKS_MIN} disks at least")
    check_names(
        storage, wanted.name, [volume.name for volume in wanted.volumes], is_iscsi=wanted.export is Export.ISCSI
    )
    _check_others(wanted, storage, devices)
    if devices is not None:
        _check_disks(wanted, devices)
        _check_journal(wanted, devices)
        _check_ports(wanted, devices)


def check_names(storage: Storage, name: str, volumes: Sequence[str], *, is_iscsi: bool) -> None:
    """Check that the names of new volumes do not clash with names that clients already use. Raises CommandFailed.

    After a set is renamed, clients still know its volumes by their old names.
    """
    for volume in volumes:
        target, place = f"{name}-{volume}", layout.directory(name, volume)
        beside = [*volumes, *(each.name for other in storage.sets if other.name == name for each in other.volumes)]
        if is_iscsi and (
            twin := next((each for each in beside if each != volume and strict_name(each) == strict_name(volume)), None)
        ):
            raise refused(
                f"{volume} and {twin} would have the same iSCSI name; choose another name than {volume}", Exit.EXISTS
            )
        for other in storage.sets:
            known = next((each.name for each in other.volumes if each.known_as == target), None)
            known = known or next((each.name for each in other.shares if each.directory == place), None)
            if known is not None:
                told = f"{target}, because {other.name} was once called {name}"
                raise refused(
                    f"clients know the volume {known} of {other.name} as {told}; choose another name than {volume}",
                    Exit.EXISTS,
                )


def _check_others(wanted: Wanted, storage: Storage, devices: Devices | None) -> None:
    """Check that no disk belongs to another set. Disks are compared by the given path and by their kernel name on this
    controller.
    """
    for device in wanted.devices:
        known = devices.kernel_name(device) if devices is not None else ""
        for other in storage.sets:
            for used in other.devices:
                if used == device or (devices is not None and known and devices.kernel_name(used) == known):
                    raise refused(f"{device} belongs to the set {other.name}", Exit.EXISTS)


def _check_disks(wanted: Wanted, devices: Devices) -> None:
    """Check that the disks exist, are distinct, and (for iSCSI) have a supported sector size."""
    seen: dict[str, str] = {}
    for disk in wanted.devices:
        name = devices.kernel_name(disk)
        if not name:
            raise refused(
                f"there is no disk {disk} on this controller; both controllers must see every disk of a set",
                Exit.NOSUCH,
            )
        if name in seen:
            raise refused(f"{seen[name]} and {disk} are the same disk, {name}")
        seen[name] = disk
        size = devices.sector(disk)
        if wanted.export is Export.ISCSI and size not in (None, SECTOR_BYTES):
            raise refused(f"{disk} has sectors of {size} bytes, and clients by iSCSI can be given {SECTOR_BYTES} only")


def _check_journal(wanted: Wanted, devices: Devices) -> None:
    size = devices.size(wanted.journal) if wanted.journal else None
    if size is not None and size < JOURNAL_BYTES_MIN:
        raise refused(
            f"the write cache {wanted.journal} is too small: it has {_told(size)}, and needs {_told(JOURNAL_BYTES_MIN)} at least"
        )


def _check_ports(wanted: Wanted, devices: Devices) -> None:
    known = devices.interfaces()
    if known and (wrong := next((port for port in wanted.ports if port not in known), None)):
        raise refused(f"this controller has no port {wrong}; it has {', '.join(known)}", Exit.NOSUCH)


def _told(size: int) -> str:
    for unit in ("bytes", "KiB", "MiB", "GiB"):
        if size < 10_000:
            return f"{size} {unit}"
        size //= 1024
    return f"{size} TiB"


def ask_agent(name: str, disks: Sequence[str], journal: str, environ: Mapping[str, str]) -> None:
    """Let the makeRAID agent on this controller validate the disks of a set. Raises CommandFailed with the agent's
    reason.
    """
    given = {"set": name, "disks": " ".join(disks), **({"journal": journal} if journal else {})}
    call = agent_actions.AgentCall(
        action="validate", standard="ocf", provider="heartbeat", agent="makeRAID", resource=name, parameters=given
    )
    done = agent_actions.run(call, environ, timeout_s=AGENT_SECONDS)
    if done.timed_out:
        raise refused(f"the disks do not answer within {AGENT_SECONDS:g} s", Exit.TIMEOUT)
    if done.code:
        reasons = [line.partition(_REASON)[2].strip() for line in done.errors.splitlines() if _REASON in line]
        raise refused(reasons[-1] if reasons else f"makeRAID refuses the disks (exit code {done.code})", Exit.CONFIG)


def create(call: Invocation, wanted: Wanted, *, dry_run: bool, yes: bool, devices: Devices | None = None) -> int:
    """Add a set to the configuration, and return the exit code. Raises CommandFailed, in which case nothing is changed.

    `devices` are this controller's devices. They are used only when the running cluster is changed.
    """
    session = Session(call)
    try:
        staged = session.staged
        root = staged.original.root
        nodes = [
            each.get("uname", "")
            for each in root.iterfind("configuration/nodes/node")
            if each.get("type", "member") == "member"
        ]
        storage = storage_of(root)
        check(wanted, storage, nodes, (devices or Devices()) if session.live else None)
        _stage(session, wanted, storage, nodes)
        _check_findings(session)
        if session.live:
            ask_agent(wanted.name, wanted.disks, wanted.journal, call.environ)
        echo(preparation(wanted))
        show_change(difference(staged.original, staged.cib), foreseen(staged.cib, call.now()))
        if dry_run:
            return Exit.OK
        if not yes and not is_agreed():
            return Exit.ERROR
        staged.commit()
    finally:
        session.close()
    click.echo("Done")
    return Exit.OK


def _stage(session: Session, wanted: Wanted, storage: Storage, nodes: list[str]) -> None:
    serials = {volume.name: secrets.token_hex(SERIAL_BYTES) for volume in wanted.volumes}
    try:
        for line in layout.lines(wanted, storage, nodes, serials, free_fsid(session.staged.configuration)):
            session.staged.create(line)
    except LanguageError as error:
        raise CommandFailed(Exit.EXISTS, f"{error}; nothing was changed") from None


def free_fsid(configuration: etree._Element) -> int:
    """Return the next free `fsid` for an NFS export. It is never 0, which denotes the root of all exports."""
    given = [
        written_parameters(each).get("fsid", "")
        for each in configuration.iter("primitive")
        if each.get("type") == "exportfs"
    ]
    return max((int(each) for each in given if each.isdecimal()), default=0) + 1


def _check_findings(session: Session) -> None:
    """Verify the staged configuration as the shell's `commit` does. Print warnings, and raise CommandFailed on errors."""
    findings = session.staged.new_findings()
    for finding in findings:
        if not finding.error:
            click.echo(f"warning: {finding.text}", err=True)
    if errors := [finding.text for finding in findings if finding.error]:
        raise CommandFailed(Exit.CONFIG, "\n".join([*dict.fromkeys(errors), "nothing was changed"]))


def preparation(wanted: Wanted) -> list[str]:
    """Return instructions for preparing the disks before the set can start. `create` itself never writes to a disk."""
    name, group = wanted.name, layout.group_of(wanted.name)
    level = 1 if len(wanted.disks) == 2 else 5
    guard = guard_of(level, wanted.journal)
    mirror = mirror_of(wanted.journal)
    lines = [f"drbdadm primary {mirror}"] if mirror else []
    lines += [
        f"mdadm --create /dev/{name} --level={level} --raid-devices={len(wanted.disks)} --homehost=any --name={name} {guard} "
        + " ".join(wanted.disks),
        # otherwise udev would activate it late, possibly while the set is stopping
        f"vgcreate --setautoactivation n {group} /dev/{name}",
        *(
            f"lvcreate --name {each.name} {f'--size {each.size}' if each.size else '--extents 100%FREE'} {group}"
            for each in wanted.volumes
        ),
    ]
    if wanted.export is Export.NFS:
        lines += [line for each in wanted.volumes for line in file_system(name, each.name, wanted.file_system)]
    lines += [
        f"vgchange --activate n {group}",
        f"mdadm --stop /dev/{name}",
        *([f"drbdadm secondary {mirror}"] if mirror else []),
    ]
    head = f"If the disks do not hold {name} yet, type this on {wanted.home} before you go on. It erases the disks:"
    return [head, *(f"  {line}" for line in lines), ""]


def file_system(name: str, volume: str, kind: str) -> list[str]:
    """Return the commands that create a volume's file system, in which all users of the clients may create files.

    The permissions are set here because a client's root is mapped to `nobody` on the server, and so could not grant
    them.
    """
    device, place = layout.device(name, volume), layout.directory(name, volume)
    return [
        f"mkfs -t {kind} {device}",
        f"mkdir -p {place}",
        f"mount {device} {place}",
        f"chmod 777 {place}",
        f"umount {place}",
    ]


def guard_of(level: int, journal: str) -> str:
    """Return the mdadm option that lets md find stale parity after a crash.

    With a journal or a partial parity log (PPL), a RAID 5 can start even if a disk is missing and clients were writing.
    A bitmap alone is not enough for that. A mirror has no parity, so it gets a bitmap.
    """
    if journal:
        return f"--write-journal={journal}"
    return "--consistency-policy=ppl" if level == 5 else "--bitmap=internal"


def mirror_of(journal: str) -> str:
    """Return drbdadm's name for a write cache device such as /dev/drbd11 or /dev/drbd/by-res/NAME/0, or "" if it is not
    a DRBD device.
    """
    parts = journal.split("/")
    if "by-res" in parts[:-1]:
        return parts[parts.index("by-res") + 1]
    return f"minor-{parts[-1].removeprefix('drbd')}" if parts[-1].startswith("drbd") else ""
