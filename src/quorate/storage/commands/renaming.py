"""`quorate storage rename`: rename a storage set's array, its volume group and its configuration objects.

A storage set is a RAID array with its volumes, served by one of two controllers (cluster nodes). A volume's "front" is
the resource that exports it by iSCSI, and a "share" is a volume that is exported by NFS.

Clients pause during the rename. Everything that they know stays the same: the iSCSI target names, the directories and
the addresses.

The set's resource agent renames the on-disk metadata when it starts the set, on whichever controller that happens. So
one configuration change performs the rename, and another one undoes it.
"""

from __future__ import annotations

from collections.abc import Sequence

import click

from quorate.core.scheduler import Cluster
from quorate.model.storage.storage_sets import MOVE_CONSTRAINT_PREFIX, StorageSet, storage_of
from quorate.tools.command_line.staging import exit_code_unless_confirmed, print_lines
from quorate.tools.commands import resources
from quorate.tools.commands.parameters import ParameterChange
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import Invocation
from quorate.tools.monitor.storage_sets import StorageSetLocation, StorageSetState, storage_set_states
from quorate.tools.shell import structure
from quorate.tools.shell.configuration import StagedCib
from quorate.tools.shell.language.lexer import LanguageError
from quorate.tools.shell.session import Session

from . import access, layout, volumes
from .arguments import parse_set_name, refusal_error
from .devices import LocalDevices
from .layout import stage_parameter
from .preview import show_staged_change
from .removal import STOP_TIMEOUT_MS, stopped_resources, with_dependents

_IDLE_SYNC_ACTIONS = ("", "idle", "check")  # values of md's `sync_action` that mean no repair is in progress


def rename_set(
    call: Invocation, state: StorageSetState, new_name: str, devices: LocalDevices, *, dry_run: bool, yes: bool
) -> int:
    """Rename a set, and restore the old name if it does not start. The set must run on this controller. Raises
    CommandFailed.
    """
    old_name = state.storage_set.name
    _check_can_rename(state, parse_set_name(new_name), devices)
    session = Session(call)
    try:
        staged = session.staged
        if storage_of(staged.cib.root).find_set(new_name) is not None:
            raise refusal_error(f"there is a set {new_name} already; `quorate storage status` shows it", Exit.EXISTS)
        _stage_rename(staged, old_name, new_name)
        show_staged_change(call, staged)
        if (exit_code := exit_code_unless_confirmed(dry_run=dry_run, yes=yes)) is not None:
            return exit_code
        if not _apply_rename(call, session, old_name, new_name):
            reason = _format_failure_reason(resources.load_cluster(session.backend, call.now()), new_name)
            is_running = _apply_rename(call, session, new_name, old_name)
            outcome = "and runs" if is_running else f"and does not run either; see why: quorate explain {old_name}"
            raise CommandFailed(
                Exit.ERROR, f"{new_name} did not start{reason}\nthe set is called {old_name} again, {outcome}"
            )
    finally:
        session.close()
    unchanged_note = (
        "They mount the same directories" if state.storage_set.shares else "The names of its iSCSI targets are the same"
    )
    print_lines(
        [
            "Done",
            f"Clients continue as before. {unchanged_note}.",
            f"To undo this: quorate storage rename {new_name} {old_name}",
        ]
    )
    return Exit.OK


def _check_can_rename(state: StorageSetState, new_name: str, devices: LocalDevices) -> None:
    name = state.storage_set.name
    if new_name == name:
        raise refusal_error(f"{name} is its name already")
    if not state.storage_set.exported_names:
        raise refusal_error(f"{name} exports nothing by iSCSI or NFS, and only such sets can be renamed", Exit.CONFIG)
    if state.location is StorageSetLocation.FAILED_OVER:
        raise refusal_error(
            f"{name} {state.location_text}: it would move to its home controller now. Do that first: quorate storage give-back {name}",
            Exit.UNSAFE,
        )
    if devices.missing_disk_count(name) or devices.md_attribute(name, "sync_action") not in _IDLE_SYNC_ACTIONS:
        raise refusal_error(
            f"{name} lacks a disk, or md repairs it: wait until `cat /proc/mdstat` shows it complete and idle",
            Exit.UNSAFE,
        )
    if devices.md_attribute(new_name, "array_state") not in ("", "clear"):
        raise refusal_error(f"this controller has another array that is called {new_name}", Exit.EXISTS)
    volumes.check_can_stop(state)


def _stage_rename(staged: StagedCib, old_name: str, new_name: str) -> None:
    storage_set = storage_of(staged.cib.root).find_set(old_name)
    if storage_set is None:
        raise refusal_error(f"{old_name} is not in the configuration any more", Exit.NOSUCH)
    stage_parameter(staged, storage_set.resource, "set", new_name)
    # `former` tells the agent the old name, which is still in the on-disk metadata
    stage_parameter(staged, storage_set.resource, "former", old_name)
    for volume in storage_set.volumes:
        # `known_as` preserves the iSCSI target name that clients know. The parameter is removed if that name equals the
        # default one.
        stage_parameter(staged, volume.export_resource, "set", new_name)
        stage_parameter(
            staged,
            volume.export_resource,
            "known_as",
            "" if volume.target_name == f"{new_name}-{volume.name}" else volume.target_name,
        )
    _rename_volume_group(staged, layout.volume_group_name(old_name), layout.volume_group_name(new_name))
    try:
        for id, new_id in _new_id_by_old_id(staged, storage_set, new_name).items():
            structure.rename(staged.configuration, id, new_id)
    except LanguageError as error:
        raise refusal_error(str(error), Exit.EXISTS) from None
    staged.cib.invalidate_caches()


def _rename_volume_group(staged: StagedCib, old_name: str, new_name: str) -> None:
    """Replace the volume group's name in every parameter that contains it, including those of user-defined resources."""
    for pair in staged.configuration.iterfind("resources//instance_attributes/nvpair"):
        value = pair.get("value") or ""
        if value == old_name:
            pair.set("value", new_name)
        for prefix in ("/dev/mapper/{}-", "/dev/{}/"):
            if value.startswith(prefix.format(old_name)):
                pair.set("value", prefix.format(new_name) + value.removeprefix(prefix.format(old_name)))


def _new_id_by_old_id(staged: StagedCib, storage_set: StorageSet, new_name: str) -> dict[str, str]:
    """Return a map from old to new id for those of the set's resources and constraints whose id contains the set's
    name.
    """
    resource_ids = [
        storage_set.resource,
        *(id for volume in storage_set.volumes for id in (volume.export_resource, volume.clone)),
    ]
    resource_ids += [
        id
        for share in storage_set.shares
        for id in (share.mount, share.export, share.group, share.nfs_state_resource, *share.addresses)
    ]
    constraint_ids = [
        constraint.get("id") or ""
        for constraint in structure.constraints(staged.configuration)
        if any(id and structure.refers_to(constraint, id) for id in resource_ids)
    ]
    # constraints from `crm resource move` and `ban` are left out, because `structure.rename` renames them itself
    ids = dict.fromkeys(
        id for id in (*resource_ids, *constraint_ids) if id and not id.startswith(MOVE_CONSTRAINT_PREFIX)
    )
    return {id: new_id for id in ids if (new_id := _new_id(id, storage_set.name, new_name)) != id}


def _new_id(id: str, old_name: str, new_name: str) -> str:
    if id == f"VIP-{old_name.removeprefix('md')}":
        return f"VIP-{new_name.removeprefix('md')}"
    parts = id.split("-")
    if old_name in parts:
        parts[parts.index(old_name)] = new_name
    return "-".join(parts)


def _revert_target_roles(staged: StagedCib, changes: Sequence[ParameterChange]) -> None:
    """Revert, in the staged configuration, the changes that stopped the set, so that it starts with the commit."""
    for change in changes:
        pair = staged.cib.find_id(change.pair_id)
        attribute_set = pair.getparent() if pair is not None else None
        if pair is None or attribute_set is None:
            continue
        if change.old_value is not None:
            pair.set("value", change.old_value)
            continue
        attribute_set.remove(pair)
        if not len(attribute_set) and (parent := attribute_set.getparent()) is not None:
            parent.remove(attribute_set)
    staged.cib.invalidate_caches()


def _apply_rename(call: Invocation, session: Session, old_name: str, new_name: str) -> bool:
    """Stop a set and commit its new name. Return whether it serves clients again. Raises CommandFailed if nothing was
    changed.
    """
    staged = session.staged
    staged.refresh()
    storage_set = storage_of(staged.original.root).find_set(old_name)
    resource_ids = with_dependents(staged.original.root, storage_set.resource) if storage_set is not None else []
    with stopped_resources(session, resource_ids, call.now) as role_changes:
        staged.refresh()
        for volume in storage_set.volumes if storage_set is not None else ():
            if (new_export := _new_id(volume.export_resource, old_name, new_name)) != volume.export_resource:
                access.copy_password(call, staged, volume.export_resource, new_export)
        _revert_target_roles(staged, role_changes)
        _stage_rename(staged, old_name, new_name)
        staged.commit()
    click.echo(f"Waiting until {new_name} runs")
    return resources.wait_for_condition(
        session.backend, lambda cluster, _: _is_serving_clients(cluster, new_name), STOP_TIMEOUT_MS, call.now
    )


def _is_serving_clients(cluster: Cluster, name: str) -> bool:
    """Return whether the set is running and clients can reach all its volumes."""
    state = next((candidate for candidate in storage_set_states(cluster) if candidate.storage_set.name == name), None)
    if (
        state is None
        or state.location not in (StorageSetLocation.HOME, StorageSetLocation.FAILED_OVER, StorageSetLocation.NO_HOME)
        or state.pending_task
    ):
        return False
    return not any(state.missing_resources.values()) and all(
        any(path.is_direct for path in paths) for paths in state.paths.values()
    )


def _format_failure_reason(cluster: Cluster, name: str) -> str:
    """Return ": " and the last exit reason of the set's failed resources, or "" if there is none."""
    state = next((candidate for candidate in storage_set_states(cluster) if candidate.storage_set.name == name), None)
    if state is None:
        return ""
    resource_ids = {
        state.storage_set.resource,
        *(volume.export_resource for volume in state.storage_set.volumes),
        *(share.mount for share in state.storage_set.shares),
    }
    reasons = [
        failure.exit_reason
        for failure in cluster.failures
        if failure.history_id in resource_ids and failure.exit_reason
    ]
    return f": {reasons[-1]}" if reasons else ""
