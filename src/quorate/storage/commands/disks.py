"""Plans the mdadm commands that replace a disk, add a spare, or grow the array of a running storage set.

A storage set is a RAID array on disks that two controllers (cluster nodes) share. Nothing here changes the CIB: the
set's resource agent reserves each new disk, and adds it to the configuration once the array is no longer degraded.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from quorate.tools.failure import Exit
from quorate.tools.monitor.storage_sets import StorageSetState

from .arguments import parse_device_path, refusal_error
from .create import validate_with_agent
from .devices import LocalDevices
from .steps import CommandStep

_GROWABLE_LEVELS = ("raid4", "raid5", "raid6")


def plan_replacement(
    state: StorageSetState, old_disk: str, new_disk: str, devices: LocalDevices, environ: Mapping[str, str]
) -> tuple[list[CommandStep], list[str]]:
    """Return the steps that replace a disk, and the notes to print afterwards. Raises CommandFailed."""
    array, path = state.storage_set.name, f"/dev/{state.storage_set.name}"
    if old_disk not in state.storage_set.disks:
        raise refusal_error(
            f"{old_disk} is not a disk of {array}; it has {' '.join(state.storage_set.disks)}", Exit.NOSUCH
        )
    old_flags = devices.member_flags(array, old_disk)
    is_new_disk_spare = (
        "in_sync" in old_flags
        and devices.member_flags(array, new_disk) == ["spare"]
        and not devices.missing_disk_count(array)
    )
    if not is_new_disk_spare:
        _check_new_disks(state, [new_disk], devices, environ)
    add_steps = [] if is_new_disk_spare else list(_add_disk_steps(array, new_disk, devices))
    if "in_sync" in old_flags:
        final_notes = [
            f"The data is copied to {new_disk}. Until that is done, {old_disk} stays in use: leave it in its place.",
            _STATUS_HINT,
        ]
        return [*add_steps, CommandStep(("mdadm", path, "--replace", old_disk, "--with", new_disk))], final_notes
    if not devices.missing_disk_count(array):
        raise refusal_error(
            f"{array} is complete without {old_disk}, so there is nothing to replace; add a spare: quorate storage spare {array} {new_disk}"
        )
    remove_steps = (
        [CommandStep(("mdadm", path, "--remove", old_disk), skip_undo=True)]
        if old_flags and old_disk != new_disk
        else []
    )
    return [*remove_steps, *add_steps], [f"{new_disk} is being rebuilt. You can take {old_disk} out.", _STATUS_HINT]


_STATUS_HINT = "`quorate storage status` shows when it has finished."


def plan_spare(
    state: StorageSetState, new_disk: str, devices: LocalDevices, environ: Mapping[str, str]
) -> tuple[list[CommandStep], list[str]]:
    """Return the steps that add a spare disk, and the notes to print afterwards. Raises CommandFailed."""
    _check_new_disks(state, [new_disk], devices, environ)
    note = f"If a disk of {state.storage_set.name} fails, {new_disk} takes its place."
    return list(_add_disk_steps(state.storage_set.name, new_disk, devices)), [note]


def _add_disk_steps(array: str, disk: str, devices: LocalDevices) -> Iterator[CommandStep]:
    """Yield the steps that add a disk. A disk that was replaced earlier is still in the array as faulty, so it is
    removed first.
    """
    if "faulty" in devices.member_flags(array, disk):
        yield CommandStep(("mdadm", f"/dev/{array}", "--remove", disk), skip_undo=True)
    yield CommandStep(("mdadm", f"/dev/{array}", "--add", disk), ("mdadm", f"/dev/{array}", "--remove", disk))


def plan_growth(
    state: StorageSetState, new_disks: Sequence[str], devices: LocalDevices, environ: Mapping[str, str]
) -> tuple[list[CommandStep], list[str]]:
    """Return the steps that grow an array, and the notes to print afterwards.

    md cannot reshape an array that has a partial parity log (PPL), so the log is disabled during the reshape. If
    `new_disks` is empty, return the remaining steps of an interrupted command.
    """
    array, path = state.storage_set.name, f"/dev/{state.storage_set.name}"
    if devices.md_attribute(array, "level") not in _GROWABLE_LEVELS:
        raise refusal_error(f"{array} is not a RAID 5 or 6, so more disks would not make it larger", Exit.CONFIG)
    if state.storage_set.journal:
        raise refusal_error(f"{array} has a write cache, and Linux cannot add disks to such an array", Exit.CONFIG)
    policy = devices.md_attribute(array, "consistency_policy")
    needs_ppl = (
        policy in ("ppl", "resync") and devices.md_attribute(array, "level") == "raid5"
    )  # An array with a bitmap has no PPL, so there is none to enable after the reshape.
    final_notes = [f"{array} is larger. Give the new space to a volume: quorate storage extend {array} VOLUME +SIZE"]
    is_growing = devices.md_attribute(array, "reshape_position").isdecimal()
    if is_growing and new_disks:
        raise refusal_error(
            f"{array} is still growing; let that finish first: quorate storage grow {array}", Exit.UNSAFE
        )
    if not is_growing and (
        devices.missing_disk_count(array) or devices.md_attribute(array, "sync_action") not in ("idle", "check")
    ):
        raise refusal_error(
            f"{array} lacks a disk, or md repairs it: wait until `cat /proc/mdstat` shows it complete and idle",
            Exit.UNSAFE,
        )
    if not new_disks:
        return list(_finish_reshape_steps(path, enable_ppl=needs_ppl and policy != "ppl")), [
            f"{array} has the space of all its disks."
        ]
    _check_new_disks(state, new_disks, devices, environ)
    new_disk_count = int(devices.md_attribute(array, "raid_disks").split()[0]) + len(new_disks)
    steps = [step for disk in new_disks for step in _add_disk_steps(array, disk, devices)]
    if policy == "ppl":
        steps.append(CommandStep(_set_policy_command(path, "resync"), _set_policy_command(path, "ppl")))
    steps.append(CommandStep(("mdadm", "--grow", path, f"--raid-devices={new_disk_count}")))
    return [*steps, *_finish_reshape_steps(path, enable_ppl=needs_ppl)], final_notes


def _set_policy_command(path: str, policy: str) -> tuple[str, ...]:
    return ("mdadm", "--grow", path, f"--consistency-policy={policy}")


def _finish_reshape_steps(path: str, *, enable_ppl: bool) -> Iterator[CommandStep]:
    """Yield the steps that follow the start of a reshape. They can be repeated, on whichever controller runs the set by
    then.
    """
    # exit code 1: the reshape has already finished
    yield CommandStep(("sh", "-c", 'mdadm --wait "$0" || [ $? = 1 ]', path))
    if enable_ppl:
        yield CommandStep(_set_policy_command(path, "ppl"))
    yield CommandStep(("pvresize", path))


def _is_working_member(array: str, disk: str, devices: LocalDevices) -> bool:
    flags = devices.member_flags(array, disk)
    return bool(flags) and "faulty" not in flags


def _check_new_disks(
    state: StorageSetState, new_disks: Sequence[str], devices: LocalDevices, environ: Mapping[str, str]
) -> None:
    """Check disks that are about to join an array. The resource agent checks that each is suitable and not in use."""
    for disk in new_disks:
        devices.require_disk(parse_device_path(disk))
        if new_disks.count(disk) > 1 or _is_working_member(state.storage_set.name, disk, devices):
            raise refusal_error(
                f"{disk} is in {state.storage_set.name} already"
                if new_disks.count(disk) == 1
                else f"{disk} is given twice",
                Exit.EXISTS,
            )
    working_disks = [
        disk for disk in state.storage_set.disks if _is_working_member(state.storage_set.name, disk, devices)
    ]
    validate_with_agent(state.storage_set.name, [*working_disks, *new_disks], state.storage_set.journal, environ)
