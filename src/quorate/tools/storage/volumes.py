"""Extends, adds and removes volumes of a running storage set.

The functions return the LVM and file system commands to run, or stage the configuration change. The commands in
`changing` call them.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Collection, Mapping, Sequence

from quorate.model.cib.document import Element
from quorate.model.cib.nvpairs import written_parameters
from quorate.model.patterns import lazy_pattern
from quorate.model.storage_sets import Share
from quorate.tools.monitor.storage_sets import SetState

from ..failure import Exit
from ..shell.configuration import StagedCib
from ..shell.structure import group_add
from . import layout
from .create import free_fsid
from .layout import give
from .wanted import SERIAL_BYTES, Volume, refused
from .works import Devices, Work

_SIZE = lazy_pattern(r"\+?[1-9]\d{0,11}[MGTP]")
# The parameters that a new iSCSI export copies from an existing export of the same set.
_KEPT = ("portals", "inner", "target", "group", "hold_limit", "client_silence", "clients", "user", "password")


def extended(state: SetState, volume: str, size: str, devices: Devices) -> tuple[list[Work], list[str]]:
    """Return the steps that extend a volume, and the notes to print afterwards. Raises CommandFailed."""
    if _SIZE.fullmatch(size) is None:
        raise refused(f"{size!r} is no size: give the new one like 600G, or what is to be added like +100G")
    group = layout.group_of(state.each.name)
    if volume in ("", ".", "..") or "/" in volume or not devices.kernel_name(f"/dev/{group}/{volume}"):
        raise refused(f"{state.each.name} has no volume {volume}".rstrip(), Exit.NOSUCH)
    place = devices.mounted_at(f"/dev/{group}/{volume}")
    grow = ("lvextend", *(["--resizefs"] if place else []), "--size", size, f"{group}/{volume}")
    after = (
        [f"The file system at {place} has the new size."]
        if place
        else [
            "Clients are given the new size within 30 s. Then type this on each client: iscsiadm -m node "
            "--rescan; multipathd resize map NAME"
        ]
    )
    return [Work(("pvresize", f"/dev/{state.each.name}"), may_stay=True), Work(grow)], after


def added(state: SetState, volume: Volume, devices: Devices) -> list[Work]:
    """Return the steps that create a logical volume.

    There are none if it already exists: it was removed from the configuration earlier, and comes back with its data.
    """
    if volume.name in state.each.exported:
        raise refused(f"{state.each.name} exports a volume {volume.name} already", Exit.EXISTS)
    if not state.each.exported:
        raise refused(
            f"{state.each.name} exports nothing by iSCSI or NFS, and volumes can be added to such sets only",
            Exit.CONFIG,
        )
    group = layout.group_of(state.each.name)
    if devices.kernel_name(f"/dev/{group}/{volume.name}"):
        return []
    size = ("--size", volume.size) if volume.size else ("--extents", "100%FREE")
    create = ("lvcreate", "--yes", "--name", volume.name, *size, group)
    return [Work(create, ("lvremove", "--yes", f"{group}/{volume.name}"))]


def front(state: SetState, volume: Volume, beside: Element, nodes: Sequence[str]) -> list[layout.Line]:
    """Return the crm shell commands that export a new volume by iSCSI. `sibling_export` is the export resource of
    another volume of the set.
    """
    given: Mapping[str, str] = written_parameters(beside)
    more = [f"{name}={given[name]}" for name in _KEPT if given.get(name)] + layout.naming(volume.name, *nodes)
    return list(
        layout.front(
            state.each.name, volume.name, secrets.token_hex(SERIAL_BYTES), f"{state.each.name}-{volume.name}", more
        )
    )


# Adding and removing volumes of a running NFS set. The group members after a new resource are restarted, so clients
# pause.


# a single step, so nothing stays mounted
_OPEN = 'mount "$0" "$1" && chmod 777 "$1"; code=$?; umount "$1"; exit $code'


def prepared(state: SetState, volume: Volume, kind: str) -> list[Work]:
    """Return the steps that create the file system of a new volume. All users of the clients may create files in it."""
    device, place = layout.device(state.each.name, volume.name), layout.directory(state.each.name, volume.name)
    steps = [("mkfs", "-t", kind, device), ("mkdir", "-p", place), ("sh", "-c", _OPEN, device, place)]
    return [Work(step, may_stay=True) for step in steps]


def kind_of(staged: StagedCib, share: Share) -> str:
    return _given(staged, share.mount).get("fstype") or "ext4"


def stage(staged: StagedCib, state: SetState, volume: Volume) -> None:
    """Stage the file system and the NFS export of a new volume, with the same settings as the set's last volume."""
    name, beside = state.each.name, state.each.shares[-1]
    exported, number = _given(staged, beside.export), free_fsid(staged.configuration)
    mount = layout.mount(name, volume.name, kind_of(staged, beside))
    export = layout.export(name, volume.name, exported.get("clientspec", ""), exported.get("options", ""), number)
    for line, after in ((mount, beside.mount), (export, beside.export)):
        staged.create(line)
        group_add(staged.configuration, beside.group, line[1], before=None, after=after)
    staged.cib.touch()
    _tell_keeper(staged, beside, lambda places: [*places, layout.directory(name, volume.name)])


def removal(state: SetState, share: Share) -> tuple[list[str], Callable[[StagedCib], None]]:
    """Return the resources to stop and remove for an NFS volume, and a function that stages the rest of the change."""
    if len(state.each.shares) == 1:
        name = state.each.name
        raise refused(f"{share.name} is the last volume of {name}: remove the set, quorate storage delete {name}")
    check_can_stop(state)

    def change(staged: StagedCib) -> None:
        _tell_keeper(staged, share, lambda places: [place for place in places if place != share.directory])

    return [share.export, share.mount], change


def check_can_stop(state: SetState) -> None:
    """Refuse to go on if the set's NFS file systems cannot be stopped safely. Raises CommandFailed.

    Without an `NfsClients` resource, a file system that a client is using could not be unmounted, and the controller
    would be fenced.
    """
    if any(not share.keeper for share in state.each.shares):
        why = f"while a client has a file open, the files of {state.each.name} cannot be stopped, and the controller would be fenced"
        raise refused(f"{why}. `quorate doctor` shows the two commands that change this; type them first", Exit.UNSAFE)


def _tell_keeper(staged: StagedCib, share: Share, change: Callable[[Sequence[str]], Collection[str]]) -> None:
    """Apply `change` to the directory list of the `NfsClients` resource, which holds the NFS client state and must know
    all directories.
    """
    if share.keeper:
        places = change(_given(staged, share.keeper).get("directories", "").split())
        give(staged, share.keeper, "directories", " ".join(places))


def _given(staged: StagedCib, resource: str) -> dict[str, str]:
    found: Element | None = staged.cib.find_id(resource)
    if found is None:
        raise refused(f"{resource} is not in the configuration any more", Exit.NOSUCH)
    return written_parameters(found)
