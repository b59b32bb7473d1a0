"""Find the member disks of an array: those in `disks=`, and replacements, which are recognised by the array's UUID.

A hot spare that took over, or a disk that was added with mdadm, is not in the configuration at first. The superblocks
record the real membership, so a start consults them whenever a configured disk is missing, stale or used for something
else.
"""

from __future__ import annotations

import os

from block_devices import Array, Superblock, all_disks, device, kernel_name, kind, list_directory, superblock, user_of
from controllers import ReservationKeys
from mirror_halves import find_dropped, find_halves, have_run_together, may_hide_half
from ocf_contract import CONFIGURED, GENERIC, Failure, Marker, clock, log, resource_name, run
from scsi_reservations import Disk, DiskError, Silent, Unfit

RETRY_SECONDS = 60


def examine(
    array: str, disks: dict[str, str], absent: list[str], reservation_keys: ReservationKeys, former: str = ""
) -> tuple[dict[str, Superblock], bool, set[int]]:
    """Work out which disks the array can be assembled from, without writing to any disk. Raises Failure.

    Return the superblocks of its members, whether every disk that it last had is present, and the reservation keys of
    offline controllers. `former` is the array's previous name.

    `disks` maps kernel names to the paths that the user knows, and is updated in place: unresponsive disks move to
    `absent`, disks that now serve another purpose are removed, and disks that have joined the array are added.
    """
    blocks: dict[str, Superblock] = {}
    offline_keys: set[int] = set()
    refused: dict[str, Failure] = {}
    configured = list(disks.values())
    for name, path in list(disks.items()):
        _check_kind(name, path)
        try:
            block, keys = examine_disk(array, name, path, reservation_keys, former)
        except Silent as error:
            log(f"{error}; {array} is started without it")
            absent.append(disks.pop(name))
            continue
        except Failure as failure:
            refused[disks.pop(name)] = failure
            continue
        offline_keys |= keys
        if block is not None:
            blocks[name] = block
    if not blocks and refused:
        raise next(iter(refused.values()))
    if not disks:
        raise Failure(GENERIC, f"no disk of {array} is here and answers: are the shelf and its cables in order?")
    if not blocks:
        raise Failure(
            GENERIC,
            f"there is no array on the disks of {array}: create it with mdadm --create"
            f"{_format_disks_hint(_disks_of_array(array), configured)}",
        )
    latest = max(blocks, key=lambda name: blocks[name].events)
    for name, block in blocks.items():
        if block.uuid != blocks[latest].uuid:
            raise Failure(
                GENERIC, f"{disks[latest]} and {disks[name]} belong to two arrays that are both called {array}"
            )
    newest = blocks[latest]
    missing_slots = newest.slots - {block.slot for block in blocks.values() if not block.is_older_than(newest)}
    for path, block in _superblocks_of_same_array(newest).items() if missing_slots else ():
        name = kernel_name(path)
        if name not in disks and block.slot in missing_slots and not block.is_older_than(newest):
            path = common_name(name, configured) or path
            if path not in refused:
                offline_keys |= examine_disk(array, name, path, reservation_keys, former)[1]
                disks[name], blocks[name] = path, block
                missing_slots.discard(block.slot)
                log(f"{path} belongs to {array} too, and is not in disks=")
    check_not_split(array, {disks[name]: block for name, block in blocks.items()})
    if missing_slots and refused:
        raise next(iter(refused.values()))
    for path, failure in refused.items():
        log(f"{failure}; {array} is whole without {path}")
    for name in find_dropped(blocks):
        log(f"{disks[name]} has dropped out of {array}, which is started without it")
        del blocks[name]
    members = {
        name: block
        for name, block in blocks.items()
        if missing_slots or block.slot is None or not block.is_older_than(newest)
    }
    return members, not missing_slots, offline_keys


def check_not_split(array: str, blocks: dict[str, Superblock]) -> None:
    """Raise Failure if the disks, which are given by path, hold a split mirror.

    The kernel would run both halves as if they were equal when their event counters are close, and otherwise drop the
    half with the lower counter, which need not have the older data. Only the administrator can choose.
    """
    for uuid in {block.uuid for block in blocks.values()}:
        if halves := find_split({path: block for path, block in blocks.items() if block.uuid == uuid}):
            # The disks come last, because the cluster shortens a long reason.
            choice = " or ".join(" + ".join(half) for half in halves)
            raise Failure(
                GENERIC, f"{array} is a split mirror (see quorate doctor): zero all disks of one half, {choice}"
            )


def find_split(blocks: dict[str, Superblock]) -> list[list[str]]:
    """Return the paths of both halves if the array on these disks is split, and otherwise an empty list.

    A half may include a spare that is not among the disks, so the shelf is searched if there is a doubt. Images of
    disks have no shelf.
    """
    companions = {}
    if may_hide_half(blocks) and any(map(kernel_name, blocks)):
        for path, block in _superblocks_of_same_array(next(iter(blocks.values()))).items():
            if any(have_run_together(block, known) for known in blocks.values()):
                companions[common_name(kernel_name(path), list(blocks)) or path] = block
    return find_halves(blocks | companions)


def examine_disk(
    array: str, name: str, path: str, reservation_keys: ReservationKeys, former: str = ""
) -> tuple[Superblock | None, set[int]]:
    """Return the disk's superblock, if any, and the reservation keys that may be preempted.

    Raises Failure if the disk must not be used for this array, and Silent if it has failed.
    """
    _check_kind(name, path)
    if (user := user_of(path, name)) not in ("", array):
        raise Failure(GENERIC, f"{path} is in use by {user}, not by {array}")
    try:
        with Disk(path) as disk:
            holder, other_keys = disk.holder(), set(disk.keys()) - {reservation_keys.own}
    except Unfit as error:
        raise Failure(GENERIC, str(error)) from None
    if holder not in (None, reservation_keys.own):
        other_keys.add(holder)
    for key in other_keys:
        if not reservation_keys.is_known(key):
            raise Failure(GENERIC, f"{path} is reserved by another cluster or program (key {key:#x})")
    if holder in other_keys and (member := reservation_keys.member(holder)):
        raise Failure(GENERIC, f"{path} is reserved by {member}, which is up: {array} must be stopped there first")
    try:
        block = superblock(path, name)
    except OSError as error:
        raise Silent(path, f"cannot be read: {error.strerror}") from None
    if block is not None and not block.is_of(array, former):
        raise Failure(GENERIC, f"{path} belongs to the array {block.name}, not to {array}")
    return block, other_keys


def _check_kind(name: str, path: str) -> None:
    if kind(name) == "partition":
        raise Failure(CONFIGURED, f"{path} is a partition; a reservation is for a whole disk, so name that")
    if kind(name) == "dm":  # Not CONFIGURED, because multipathd may have taken the disk on this controller only.
        raise Failure(
            GENERIC, f"{path} is a device-mapper device, which has no reservation of its own; name the disk below it"
        )


def update_configured_disks(
    array: Array, disks: dict[str, str], absent: list[str], reserved: list[str], last_attempt: Marker
) -> None:
    """Update `disks=` in the CIB if the array is complete but its members differ from the configured disks.

    This way the other controller also knows about a spare or a replacement disk at takeover. `reserved` are the disks
    that the start reserved. `last_attempt` holds the time of the last update, so that a failed one is not retried by
    every monitor.
    """
    current = [name for name, flags in array.members.items() if not {"journal", "faulty"} & set(flags)]
    resource = resource_name()
    departed = [
        name for name, path in disks.items() if name not in current and (name in array.members or path in reserved)
    ]
    if array.missing or not resource:
        return
    if set(current) <= disks.keys() and not departed:
        last_attempt.remove()
        return
    if clock() - float(next(iter(last_attempt.names), "-inf")) < RETRY_SECONDS:
        return
    last_attempt.write([str(clock())])
    configured_paths = [*disks.values(), *absent]
    names = {
        name: disks.get(name) or common_name(name, configured_paths)
        for name in [*(disk for disk in disks if disk in current), *current]
    }
    if nameless := [name for name, path in names.items() if not path]:
        log(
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
        log(f"{array.name} has other disks than disks= says, and they could not be written there: {failure}")


def record_copying(array: Array) -> None:
    """Make md record in the superblock of a replacement disk that a copy to it is in progress.

    While clients are writing, md does this only after a sixteenth of the disk. Until then, the other controller would
    treat the disk as a spare after a takeover, and the copy would be dropped silently.
    """
    replacements = [name for name, flags in array.members.items() if "replacement" in flags]
    try:
        if any((block := superblock(device(name), name)) is not None and block.slot is None for name in replacements):
            array.count_up()
    except (OSError, StopIteration) as error:  # the next monitor tries again
        log(f"the disks of {array.name} do not say yet that one of them is being copied: {error}")


def _superblocks() -> dict[str, Superblock]:
    """Return the superblocks of all shareable disks, by path.

    The reservation is queried first, because a failed disk reports an error for that, while a read could hang for long.
    """
    blocks = {}
    for path in all_disks():
        try:
            with Disk(path) as disk:
                disk.holder()
            block = superblock(path, os.path.basename(path))
        except (DiskError, OSError):
            continue
        if block is not None:
            blocks[path] = block
    return blocks


def _superblocks_of_same_array(reference: Superblock) -> dict[str, Superblock]:
    return {path: block for path, block in _superblocks().items() if block.uuid == reference.uuid}


def _disks_of_array(array: str) -> list[str]:
    return [path for path, block in _superblocks().items() if block.is_of(array)]


def _format_disks_hint(paths: list[str], configured_paths: list[str]) -> str:
    if not paths:
        return ""
    known = [common_name(kernel_name(path), configured_paths) or path for path in paths]
    return f". An array of this name is on {', '.join(known)}: if it is the right one, write these disks into disks="


def common_name(name: str, others: list[str]) -> str:
    """Return the symlink to a disk that looks most like the paths in `others` and is in one of their directories.

    Return "" if there is none.
    """
    links = [
        f"{directory}/{link}"
        for directory in sorted({os.path.dirname(path) for path in others})
        for link in list_directory(directory)
        if link != name and kernel_name(f"{directory}/{link}") == name
    ]
    return max(links, key=lambda path: max(_count_shared_characters(path, other) for other in others), default="")


def _count_shared_characters(first: str, second: str) -> int:
    """Return the length of the beginning that both texts have."""
    differences = (index for index, pair in enumerate(zip(first, second, strict=False)) if pair[0] != pair[1])
    return next(differences, min(len(first), len(second)))
