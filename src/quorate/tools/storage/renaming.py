"""`quorate storage rename`: rename a storage set's array, its volume group and its configuration objects. Clients pause
meanwhile.

Everything that clients know stays the same: the iSCSI target names, the directories and the addresses. The set's
resource agent renames the on-disk metadata when it starts the set, on whichever controller that happens. So one
configuration change performs the rename, and another one undoes it. A volume's "front" is the resource that exports it
by iSCSI.
"""

from __future__ import annotations

from collections.abc import Sequence

import click

from quorate.core.scheduler import WorkingSet
from quorate.model.storage_sets import MOVE, StorageSet, storage_of
from quorate.tools.monitor.storage_sets import SetState, Whereabouts, states

from ..commands import resources
from ..commands.parameters import ParameterChange
from ..failure import CommandFailed, Exit
from ..history.difference import difference
from ..history.restore import foreseen
from ..invocation import Invocation
from ..shell import structure
from ..shell.configuration import StagedCib
from ..shell.language.lexer import LanguageError
from ..shell.session import Session
from ..staging import echo, is_agreed, show_change
from . import admission, layout, volumes
from .ending import WAIT_MS, bound_to, stopped
from .layout import give
from .wanted import refused, set_of
from .works import Devices

_SETTLED = ("", "idle", "check")  # values of md's `sync_action` that mean no repair is in progress


def rename(call: Invocation, state: SetState, new: str, devices: Devices, *, dry_run: bool, yes: bool) -> int:
    """Rename a set, and restore the old name if it does not start. The set must run on this controller. Raises
    CommandFailed.
    """
    old = state.each.name
    _check(state, set_of(new), devices)
    session = Session(call)
    try:
        staged = session.staged
        if storage_of(staged.cib.root).named(new) is not None:
            raise refused(f"there is a set {new} already; `quorate storage status` shows it", Exit.EXISTS)
        _stage(staged, old, new)
        show_change(difference(staged.original, staged.cib), foreseen(staged.cib, call.now()))
        if dry_run:
            return Exit.OK
        if not yes and not is_agreed():
            return Exit.ERROR
        if not _carried_out(call, session, old, new):
            why = _reason(resources.look(session.backend, call.now()), new)
            goes_on = _carried_out(call, session, new, old)
            told = "and runs" if goes_on else f"and does not run either; see why: quorate explain {old}"
            raise CommandFailed(Exit.ERROR, f"{new} did not start{why}\nthe set is called {old} again, {told}")
    finally:
        session.close()
    kept = "They mount the same directories" if state.each.shares else "The names of its iSCSI targets are the same"
    echo(["Done", f"Clients go on as before. {kept}.", f"To take it back: quorate storage rename {new} {old}"])
    return Exit.OK


def _check(state: SetState, new: str, devices: Devices) -> None:
    name = state.each.name
    if new == name:
        raise refused(f"{name} is its name already")
    if not state.each.exported:
        raise refused(f"{name} exports nothing by iSCSI or NFS, and only such sets can be renamed", Exit.CONFIG)
    if state.whereabouts is Whereabouts.AWAY:
        raise refused(
            f"{name} {state.sentence}: it would go home now. Do that first: quorate storage give-back {name}",
            Exit.UNSAFE,
        )
    if devices.missing(name) or devices.array(name, "sync_action") not in _SETTLED:
        raise refused(
            f"{name} lacks a disk, or md repairs it: wait until `cat /proc/mdstat` shows it whole and idle", Exit.UNSAFE
        )
    if devices.array(new, "array_state") not in ("", "clear"):
        raise refused(f"this controller has another array that is called {new}", Exit.EXISTS)
    volumes.check_can_stop(state)


def _stage(staged: StagedCib, old: str, new: str) -> None:
    each = storage_of(staged.cib.root).named(old)
    if each is None:
        raise refused(f"{old} is not in the configuration any more", Exit.NOSUCH)
    give(staged, each.resource, "set", new)
    give(staged, each.resource, "former", old)
    for volume in each.volumes:
        give(staged, volume.front, "set", new)
        give(staged, volume.front, "known_as", "" if volume.known_as == f"{new}-{volume.name}" else volume.known_as)
    _follow_group(staged, layout.group_of(old), layout.group_of(new))
    try:
        for id, other in _new_ids(staged, each, new).items():
            structure.rename(staged.configuration, id, other)
    except LanguageError as error:
        raise refused(str(error), Exit.EXISTS) from None
    staged.cib.touch()


def _follow_group(staged: StagedCib, old: str, new: str) -> None:
    """Replace the volume group's name in every parameter that contains it, including those of user-defined resources."""
    for pair in staged.configuration.iterfind("resources//instance_attributes/nvpair"):
        value = pair.get("value") or ""
        if value == old:
            pair.set("value", new)
        for begin in ("/dev/mapper/{}-", "/dev/{}/"):
            if value.startswith(begin.format(old)):
                pair.set("value", begin.format(new) + value.removeprefix(begin.format(old)))


def _new_ids(staged: StagedCib, each: StorageSet, new: str) -> dict[str, str]:
    """Return a map from old to new id for those of the set's resources and constraints whose id contains the set's
    name.
    """
    own = [each.resource, *(id for volume in each.volumes for id in (volume.front, volume.clone))]
    own += [
        id for share in each.shares for id in (share.mount, share.export, share.group, share.keeper, *share.addresses)
    ]
    bound = [
        constraint.get("id") or ""
        for constraint in structure.constraints(staged.configuration)
        if any(id and structure.refers_to(constraint, id) for id in own)
    ]
    ids = dict.fromkeys(id for id in (*own, *bound) if id and not id.startswith(MOVE))
    return {id: other for id in ids if (other := _new_id(id, each.name, new)) != id}


def _new_id(id: str, old: str, new: str) -> str:
    if id == f"VIP-{old.removeprefix('md')}":
        return f"VIP-{new.removeprefix('md')}"
    parts = id.split("-")
    if old in parts:
        parts[parts.index(old)] = new
    return "-".join(parts)


def _take_back(staged: StagedCib, changes: Sequence[ParameterChange]) -> None:
    """Revert, in the staged configuration, the changes that stopped the set, so that it starts with the commit."""
    for change in changes:
        pair = staged.cib.find_id(change.id)
        holder = pair.getparent() if pair is not None else None
        if pair is None or holder is None:
            continue
        if change.former is not None:
            pair.set("value", change.former)
            continue
        holder.remove(pair)
        if not len(holder) and (parent := holder.getparent()) is not None:
            parent.remove(holder)
    staged.cib.touch()


def _carried_out(call: Invocation, session: Session, old: str, new: str) -> bool:
    """Stop a set and commit its new name. Return whether it serves clients again. Raises CommandFailed if nothing was
    changed.
    """
    staged = session.staged
    staged.refresh()
    each = storage_of(staged.original.root).named(old)
    names = bound_to(staged.original.root, each.resource) if each is not None else []
    with stopped(session, names, call.now) as changes:
        staged.refresh()
        for volume in each.volumes if each is not None else ():
            if (front := _new_id(volume.front, old, new)) != volume.front:
                admission.copy_password(call, staged, volume.front, front)
        _take_back(staged, changes)
        _stage(staged, old, new)
        staged.commit()
    click.echo(f"Waiting until {new} runs")
    return resources.wait_for(session.backend, lambda ws, _: _is_served(ws, new), WAIT_MS, call.now)


def _is_served(ws: WorkingSet, name: str) -> bool:
    """Return whether the set is running and clients can reach all its volumes."""
    state = next((each for each in states(ws) if each.each.name == name), None)
    if (
        state is None
        or state.whereabouts not in (Whereabouts.HOME, Whereabouts.AWAY, Whereabouts.HOMELESS)
        or state.task
    ):
        return False
    return not any(state.unserved.values()) and all(
        any(path.is_best for path in paths) for paths in state.paths.values()
    )


def _reason(ws: WorkingSet, name: str) -> str:
    """Return ": " and the last exit reason of the set's failed resources, or "" if there is none."""
    state = next((each for each in states(ws) if each.each.name == name), None)
    if state is None:
        return ""
    own = {
        state.each.resource,
        *(volume.front for volume in state.each.volumes),
        *(share.mount for share in state.each.shares),
    }
    reasons = [each.exit_reason for each in ws.failures if each.history_id in own and each.exit_reason]
    return f": {reasons[-1]}" if reasons else ""
