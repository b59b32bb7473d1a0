"""Plans the mdadm commands that replace a disk, add a spare, or grow the array of a running storage set.

The set's resource agent reserves each disk that joins the array, and writes it into the configuration once the array is
complete.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from quorate.tools.monitor.storage_sets import SetState

from ..failure import Exit
from .create import ask_agent
from .wanted import device_of, refused
from .works import Devices, Work

_GROWING = ("raid4", "raid5", "raid6")


def replaced(
    state: SetState, old: str, new: str, devices: Devices, environ: Mapping[str, str]
) -> tuple[list[Work], list[str]]:
    """Return the steps that replace a disk, and the notes to print afterwards. Raises CommandFailed."""
    array, path = state.each.name, f"/dev/{state.each.name}"
    if old not in state.each.disks:
        raise refused(f"{old} is no disk of {array}; it has {' '.join(state.each.disks)}", Exit.NOSUCH)
    words = devices.member(array, old)
    is_spare = "in_sync" in words and devices.member(array, new) == ["spare"] and not devices.missing(array)
    if not is_spare:
        _check_new(state, [new], devices, environ)
    add = [] if is_spare else list(_adding(array, new, devices))
    if "in_sync" in words:
        then = [f"The data is copied to {new}. Until that is done, {old} stays in use: leave it in its place.", _SEE]
        return [*add, Work(("mdadm", path, "--replace", old, "--with", new))], then
    if not devices.missing(array):
        raise refused(
            f"{array} is whole without {old}, so there is nothing to replace; add a spare: quorate storage spare {array} {new}"
        )
    gone = [Work(("mdadm", path, "--remove", old), may_stay=True)] if words and old != new else []
    return [*gone, *add], [f"{new} is being rebuilt. You can take {old} out.", _SEE]


_SEE = "`quorate storage status` shows when it has ended."


def spare(state: SetState, new: str, devices: Devices, environ: Mapping[str, str]) -> tuple[list[Work], list[str]]:
    """Return the steps that add a spare disk, and the notes to print afterwards. Raises CommandFailed."""
    _check_new(state, [new], devices, environ)
    after = f"If a disk of {state.each.name} fails, {new} takes its place."
    return list(_adding(state.each.name, new, devices)), [after]


def _adding(array: str, disk: str, devices: Devices) -> Iterator[Work]:
    """Yield the steps that add a disk. A disk that was replaced earlier is still in the array as faulty, so it is
    removed first.
    """
    if "faulty" in devices.member(array, disk):
        yield Work(("mdadm", f"/dev/{array}", "--remove", disk), may_stay=True)
    yield Work(("mdadm", f"/dev/{array}", "--add", disk), ("mdadm", f"/dev/{array}", "--remove", disk))


def grown(
    state: SetState, new: Sequence[str], devices: Devices, environ: Mapping[str, str]
) -> tuple[list[Work], list[str]]:
    """Return the steps that grow an array, and the notes to print afterwards.

    md cannot reshape an array that has a partial parity log (PPL), so the log is disabled during the reshape. If `new`
    is empty, return the remaining steps of an interrupted command.
    """
    array, path = state.each.name, f"/dev/{state.each.name}"
    if devices.array(array, "level") not in _GROWING:
        raise refused(f"{array} is no RAID 5 or 6, so more disks would not make it larger", Exit.CONFIG)
    if state.each.journal:
        raise refused(f"{array} has a write cache, and Linux cannot add disks to such an array", Exit.CONFIG)
    policy = devices.array(array, "consistency_policy")
    wants_log = (
        policy in ("ppl", "resync") and devices.array(array, "level") == "raid5"
    )  # the other policy, a bitmap, would take the place of the log
    after = [f"{array} is larger. Give the new space to a volume: quorate storage extend {array} VOLUME +SIZE"]
    is_growing = devices.array(array, "reshape_position").isdecimal()
    if is_growing and new:
        raise refused(f"{array} is still growing; let that end first: quorate storage grow {array}", Exit.UNSAFE)
    if not is_growing and (devices.missing(array) or devices.array(array, "sync_action") not in ("idle", "check")):
        raise refused(
            f"{array} lacks a disk, or md repairs it: wait until `cat /proc/mdstat` shows it whole and idle",
            Exit.UNSAFE,
        )
    if not new:
        return list(_ending(path, adds_log=wants_log and policy != "ppl")), [f"{array} has the space of all its disks."]
    _check_new(state, new, devices, environ)
    count = int(devices.array(array, "raid_disks").split()[0]) + len(new)
    works = [work for disk in new for work in _adding(array, disk, devices)]
    if policy == "ppl":
        works.append(Work(_policy(path, "resync"), _policy(path, "ppl")))
    works.append(Work(("mdadm", "--grow", path, f"--raid-devices={count}")))
    return [*works, *_ending(path, adds_log=wants_log)], after


def _policy(path: str, name: str) -> tuple[str, ...]:
    return ("mdadm", "--grow", path, f"--consistency-policy={name}")


def _ending(path: str, *, adds_log: bool) -> Iterator[Work]:
    """Yield the steps that follow the start of a reshape. They can be repeated, on whichever controller runs the set by
    then.
    """
    # exit code 1: the reshape has already finished
    yield Work(("sh", "-c", 'mdadm --wait "$0" || [ $? = 1 ]', path))
    if adds_log:
        yield Work(_policy(path, "ppl"))
    yield Work(("pvresize", path))


def _is_in(array: str, disk: str, devices: Devices) -> bool:
    words = devices.member(array, disk)
    return bool(words) and "faulty" not in words


def _check_new(state: SetState, new: Sequence[str], devices: Devices, environ: Mapping[str, str]) -> None:
    """Check disks that are about to join an array. The resource agent checks that each is suitable and not in use."""
    for disk in new:
        name = devices.kernel_name(device_of(disk))
        if not name:
            raise refused(
                f"there is no disk {disk} on this controller; both controllers must see every disk of a set",
                Exit.NOSUCH,
            )
        if new.count(disk) > 1 or _is_in(state.each.name, disk, devices):
            raise refused(
                f"{disk} is in {state.each.name} already" if new.count(disk) == 1 else f"{disk} is given twice",
                Exit.EXISTS,
            )
    present = [disk for disk in state.each.disks if _is_in(state.each.name, disk, devices)]
    ask_agent(state.each.name, [*present, *new], state.each.journal, environ)
