"""Volumes of a set that runs: one gets more space, one comes, one goes."""

from __future__ import annotations

import secrets
from collections.abc import Mapping, Sequence

from quorate.model.cib.document import Element
from quorate.model.cib.nvpairs import written_parameters
from quorate.model.patterns import lazy_pattern
from quorate.tools.monitor.storage_sets import SetState

from ..failure import Exit
from . import layout
from .devices import Devices
from .wanted import SERIAL_BYTES, Volume, refused
from .works import Work

_SIZE = lazy_pattern(r"\+?[1-9]\d{0,11}[MGTP]")
# A front exports as those beside it do.
_KEPT = ("portals", "inner", "target", "group", "hold_limit", "client_silence", "clients", "user", "password")


def extended(state: SetState, volume: str, size: str, devices: Devices) -> tuple[list[Work], list[str]]:
    """The steps, and what comes then. Raises CommandFailed."""
    if _SIZE.fullmatch(size) is None:
        raise refused(f"{size!r} is no size: give the new one like 600G, or what is to be added like +100G")
    group = layout.group_of(state.each.name)
    if volume in ("", ".", "..") or "/" in volume or not devices.kernel_name(f"/dev/{group}/{volume}"):
        raise refused(f"{state.each.name} has no volume {volume}".rstrip(), Exit.NOSUCH)
    place = devices.mounted_at(f"/dev/{group}/{volume}")
    grow = ("lvextend", *(["--resizefs"] if place else []), "--size", size, f"{group}/{volume}")
    after = [f"The file system at {place} has the new size."] if place else [
        "Clients are given the new size within 30 s. Then type this on each client: iscsiadm -m node --rescan; multipathd resize map NAME"
    ]  # fmt: skip
    return [Work(("pvresize", f"/dev/{state.each.name}"), may_stay=True), Work(grow)], after


def added(state: SetState, volume: Volume, devices: Devices) -> list[Work]:
    """Nothing for a volume that is there already: it was removed from the configuration, and comes back with its data."""
    if volume.name in state.each.exported:
        raise refused(f"{state.each.name} exports a volume {volume.name} already", Exit.EXISTS)
    if not state.each.exported:
        raise refused(f"{state.each.name} exports nothing by iSCSI or NFS, and volumes can be added to such sets only", Exit.CONFIG)
    group = layout.group_of(state.each.name)
    if devices.kernel_name(f"/dev/{group}/{volume.name}"):
        return []
    size = ("--size", volume.size) if volume.size else ("--extents", "100%FREE")
    create = ("lvcreate", "--yes", "--name", volume.name, *size, group)
    return [Work(create, ("lvremove", "--yes", f"{group}/{volume.name}"))]


def front(state: SetState, volume: Volume, beside: Element, nodes: Sequence[str]) -> list[layout.Line]:
    """The lines of the configuration. `beside`: the front of another volume of the set."""
    given: Mapping[str, str] = written_parameters(beside)
    more = [f"{name}={given[name]}" for name in _KEPT if given.get(name)] + layout.naming(volume.name, *nodes)
    return list(layout.front(state.each.name, volume.name, secrets.token_hex(SERIAL_BYTES), f"{state.each.name}-{volume.name}", more))
