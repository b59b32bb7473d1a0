"""Volumes with files of an NFS set that runs: one comes, one goes. The group's resources behind the new one start anew, so clients wait."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from quorate.model.cib.document import Element
from quorate.model.cib.nvpairs import written_parameters
from quorate.model.storage_sets import Share
from quorate.tools.monitor.storage_sets import SetState

from ..failure import Exit
from ..shell.configuration import StagedCib
from ..shell.structure import group_add
from . import layout
from .create import free_fsid
from .given import give
from .wanted import Volume, refused
from .works import Work

_OPEN = 'mount "$0" "$1" && chmod 777 "$1"; code=$?; umount "$1"; exit $code'  # in one step: nothing stays mounted


def prepared(state: SetState, volume: Volume, kind: str) -> list[Work]:
    """What has to be on a new volume; all users of the clients may create files in it."""
    device, place = layout.device(state.each.name, volume.name), layout.directory(state.each.name, volume.name)
    steps = [("mkfs", "-t", kind, device), ("mkdir", "-p", place), ("sh", "-c", _OPEN, device, place)]
    return [Work(step, may_stay=True) for step in steps]


def kind_of(staged: StagedCib, share: Share) -> str:
    return _given(staged, share.mount).get("fstype") or "ext4"


def stage(staged: StagedCib, state: SetState, volume: Volume) -> None:
    """As the file systems beside it."""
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
    """What is stopped, and what changes beside it."""
    if len(state.each.shares) == 1:
        name = state.each.name
        raise refused(f"{share.name} is the last volume of {name}: remove the set, quorate storage delete {name}")
    check_can_stop(state)

    def change(staged: StagedCib) -> None:
        _tell_keeper(staged, share, lambda places: [place for place in places if place != share.directory])

    return [share.export, share.mount], change


def check_can_stop(state: SetState) -> None:
    """A file system that a client has in use could not be unmounted, and the controller would be fenced. Raises CommandFailed."""
    if any(not share.keeper for share in state.each.shares):
        why = f"while a client has a file open, the files of {state.each.name} cannot be stopped, and the controller would be fenced"
        raise refused(f"{why}. `quorate doctor` shows the two commands that change this; type them first", Exit.UNSAFE)


def _tell_keeper(staged: StagedCib, share: Share, change: Callable[[Sequence[str]], Collection[str]]) -> None:
    """It must know all directories."""
    if share.keeper:
        places = change(_given(staged, share.keeper).get("directories", "").split())
        give(staged, share.keeper, "directories", " ".join(places))


def _given(staged: StagedCib, resource: str) -> dict[str, str]:
    found: Element | None = staged.cib.find_id(resource)
    if found is None:
        raise refused(f"{resource} is not in the configuration any more", Exit.NOSUCH)
    return written_parameters(found)
