"""Which disks an array consists of: those that are named for it, and those that took the place of one, known by the array's identity.

A spare that jumps in, or a disk that a person adds with mdadm, is in no configuration at first. The array's own superblocks say who belongs
to it, so a start looks there whenever one of the named disks is missing, old or somebody else's by now.
"""

from __future__ import annotations

import os

from block_devices import Array, Superblock, all_disks, device, kernel_name, kind, listing, superblock, user_of
from controllers import Rights
from ocf_contract import CONFIGURED, GENERIC, Failure, Marker, clock, resource_name, run, tell
from scsi_reservations import Disk, DiskError, Silent, Unfit

AGAIN_SECONDS = 60


def examine(
    array: str, disks: dict[str, str], absent: list[str], rights: Rights, former: str = ""
) -> tuple[dict[str, Superblock], bool, set[int]]:
    """The array's disks, whether all are here that it had last, and the keys of controllers that are gone. Nothing is changed on a disk.
    `former`: what the array was called before. `disks`: kernel name -> the name that people know. Those that do not answer go from there
    to `absent`, those that have another task by now are left out, and those that the array has taken since come in. Raises Failure."""
    found: dict[str, Superblock] = {}
    others: set[int] = set()
    refused: dict[str, Failure] = {}
    named = list(disks.values())
    for name, path in list(disks.items()):
        _check_kind(name, path)
        try:
            block, keys = examine_disk(array, name, path, rights, former)
        except Silent as error:
            tell(f"{error}; {array} is started without it")
            absent.append(disks.pop(name))
            continue
        except Failure as failure:
            refused[disks.pop(name)] = failure
            continue
        others |= keys
        if block is not None:
            found[name] = block
    if not found and refused:
        raise next(iter(refused.values()))
    if not disks:
        raise Failure(GENERIC, f"no disk of {array} is here and answers: are the shelf and its cables in order?")
    if not found:
        raise Failure(
            GENERIC,
            f"there is no array on the disks of {array}: create it with mdadm --create{_told(_called(array), named)}",
        )
    latest = max(found, key=lambda name: found[name].events)
    for name, block in found.items():
        if block.uuid != found[latest].uuid:
            raise Failure(
                GENERIC, f"{disks[latest]} and {disks[name]} belong to two arrays that are both called {array}"
            )
    newest = found[latest]
    places = newest.places - {block.place for block in found.values() if not block.is_older_than(newest)}
    for path, block in _same_array(newest).items() if places else ():
        name = kernel_name(path)
        if name not in disks and block.place in places and not block.is_older_than(newest):
            path = common_name(name, named) or path
            if path not in refused:
                others |= examine_disk(array, name, path, rights, former)[1]
                disks[name], found[name] = path, block
                places.discard(block.place)
                tell(f"{path} belongs to {array} too, and is not in disks=")
    if places and refused:
        raise next(iter(refused.values()))
    for path, failure in refused.items():
        tell(f"{failure}; {array} is whole without {path}")
    members = {
        name: block for name, block in found.items() if places or block.place is None or not block.is_older_than(newest)
    }
    return members, not places, others


def examine_disk(
    array: str, name: str, path: str, rights: Rights, former: str = ""
) -> tuple[Superblock | None, set[int]]:
    """What array it is of, and the keys that may be taken. Raises Failure, and Silent for a broken disk."""
    _check_kind(name, path)
    if (user := user_of(path, name)) not in ("", array):
        raise Failure(GENERIC, f"{path} is in use by {user}, not by {array}")
    try:
        with Disk(path) as disk:
            holder, others = disk.holder(), set(disk.keys()) - {rights.own}
    except Unfit as error:
        raise Failure(GENERIC, str(error)) from None
    if holder not in (None, rights.own):
        others.add(holder)
    for key in others:
        if not rights.is_known(key):
            raise Failure(GENERIC, f"{path} is reserved by another cluster or program (key {key:#x})")
    if holder in others and (member := rights.member(holder)):
        raise Failure(GENERIC, f"{path} is reserved by {member}, which is up: {array} must be stopped there first")
    try:
        block = superblock(path, name)
    except OSError as error:
        raise Silent(path, f"cannot be read: {error.strerror}") from None
    if block is not None and not block.is_of(array, former):
        raise Failure(GENERIC, f"{path} belongs to the array {block.name}, not to {array}")
    return block, others


def _check_kind(name: str, path: str) -> None:
    if kind(name) == "partition":
        raise Failure(CONFIGURED, f"{path} is a partition; a reservation is for a whole disk, so name that")
    if kind(name) == "dm":
        raise Failure(
            CONFIGURED, f"{path} is a device-mapper device, which has no reservation of its own; name the disk below it"
        )


def follow(array: Array, disks: dict[str, str], absent: list[str], taken: list[str], tried: Marker) -> None:
    """A whole array has other disks than disks= names: they are written there, in place of those that have left. So a takeover also knows
    a spare, and a disk to which another one is being copied. `taken`: the disks of the start. `tried`: when that did not work, so that it
    is not tried at each monitor."""
    own = [name for name, words in array.members.items() if not {"journal", "faulty"} & set(words)]
    resource = resource_name()
    left = [name for name, path in disks.items() if name not in own and (name in array.members or path in taken)]
    if array.missing or not resource:
        return
    if set(own) <= disks.keys() and not left:
        tried.remove()
        return
    if clock() - float(next(iter(tried.names), "-inf")) < AGAIN_SECONDS:
        return
    tried.write([str(clock())])
    named = [*disks.values(), *absent]
    names = {
        name: disks.get(name) or common_name(name, named) for name in [*(each for each in disks if each in own), *own]
    }
    if nameless := [name for name, path in names.items() if not path]:
        tell(
            f"{array.name} has the disk {nameless[0]}, which has no name beside those in disks=; it is found by the array's identity"
        )
        return
    command = [
        "crm_resource",
        "--resource",
        resource,
        "--set-parameter",
        "disks",
        "--parameter-value",
        " ".join(names.values()),
    ]
    try:
        run(*command)
    except Failure as failure:
        tell(f"{array.name} has other disks than disks= says, and they could not be written there: {failure}")


def record_copying(array: Array) -> None:
    """Let md write on a disk that another one is being copied to it. While clients write, md does so only after a sixteenth of the disk.
    Until then, the next controller would take it for a spare, and the copying would end without a word."""
    new = [name for name, words in array.members.items() if "replacement" in words]
    try:
        if any((block := superblock(device(name), name)) is not None and block.place is None for name in new):
            array.count_up()
    except (OSError, StopIteration) as error:  # the next monitor tries again
        tell(f"the disks of {array.name} do not say yet that one of them is being copied: {error}")


def _superblocks() -> dict[str, Superblock]:
    """Of all disks here that two controllers can share. A broken one says so to a question about its reservation, and might not answer
    to a read for long."""
    found = {}
    for path in all_disks():
        try:
            with Disk(path) as disk:
                disk.holder()
            block = superblock(path, os.path.basename(path))
        except (DiskError, OSError):
            continue
        if block is not None:
            found[path] = block
    return found


def _same_array(one: Superblock) -> dict[str, Superblock]:
    return {path: block for path, block in _superblocks().items() if block.uuid == one.uuid}


def _called(array: str) -> list[str]:
    return [path for path, block in _superblocks().items() if block.is_of(array)]


def _told(paths: list[str], named: list[str]) -> str:
    if not paths:
        return ""
    known = [common_name(kernel_name(path), named) or path for path in paths]
    return f". An array of this name is on {', '.join(known)}: if it is the right one, write these disks into disks="


def common_name(name: str, others: list[str]) -> str:
    """What people call a disk, in the way in which they call `others`: from the same folder, and as like as can be. "": there is none."""
    found = [
        f"{folder}/{link}"
        for folder in sorted({os.path.dirname(path) for path in others})
        for link in listing(folder)
        if link != name and kernel_name(f"{folder}/{link}") == name
    ]
    return max(found, key=lambda path: max(len(os.path.commonprefix([path, other])) for other in others), default="")
