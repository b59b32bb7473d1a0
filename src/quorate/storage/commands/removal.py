"""Removes a storage set (a RAID array with its volumes and exports) or one volume from the configuration.

The resources are first stopped in the right order, and then deleted. The data on the disks is left alone.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext

import click

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster import Resource
from quorate.model.cib.document import Element
from quorate.model.values import INFINITY, score_or_zero
from quorate.tools.command_line.staging import exit_code_unless_confirmed, print_lines
from quorate.tools.commands import parameters, resources
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import Invocation
from quorate.tools.shell.configuration import StagedCib
from quorate.tools.shell.session import Session
from quorate.tools.shell.structure import delete

from .preview import show_staged_change

STOP_TIMEOUT_MS = 600_000


def with_dependents(root: Element, resource: str) -> list[str]:
    """Return a resource and everything that is colocated with it at score INFINITY, directly or indirectly.

    The dependents (file systems, addresses, exports) come first, and the resource itself comes last.
    """
    resource_ids = [resource]
    colocations = [
        constraint
        for constraint in root.iterfind("configuration/constraints/rsc_colocation")
        if score_or_zero(constraint.get("score") or "") == INFINITY
    ]
    pairs = [(constraint.get("with-rsc") or "", constraint.get("rsc") or "") for constraint in colocations]
    for name in resource_ids:
        resource_ids += [
            dependent for primary, dependent in pairs if primary == name and dependent and dependent not in resource_ids
        ]
    return resource_ids[::-1]


def _primitive_ids(root: Element, names: Sequence[str]) -> list[str]:
    """Return the ids of the primitives in these resources. Deleting them is enough, because a group or clone cannot
    exist without members.
    """
    elements = [element for element in root.iterfind("configuration/resources//*[@id]") if element.get("id") in names]
    return [primitive.get("id") or "" for element in elements for primitive in element.iter("primitive")]


def remove_resources(
    call: Invocation,
    names: Sequence[str],
    final_notes: Sequence[str],
    *,
    dry_run: bool,
    yes: bool,
    extra_change: Callable[[StagedCib], None] | None = None,
) -> int:
    """Stop resources and remove them from the configuration, after showing the change and asking for confirmation.

    `names` are the resource ids, in stop order. `final_notes` are printed on success. `extra_change` makes further
    edits in the same commit.
    """

    def stage_removal(staged: StagedCib) -> None:
        delete(staged.configuration, _primitive_ids(staged.cib.root, names))
        if extra_change is not None:
            extra_change(staged)
        staged.cib.invalidate_caches()

    session = Session(call)
    try:
        staged = session.staged
        stage_removal(staged)
        show_staged_change(call, staged)
        if (exit_code := exit_code_unless_confirmed(dry_run=dry_run, yes=yes)) is not None:
            return exit_code
        with stopped_resources(session, names, call.now) if session.is_live else nullcontext():
            staged.refresh()
            stage_removal(staged)
            staged.commit()
    finally:
        session.close()
    print_lines(["Done", *final_notes])
    return Exit.OK


@contextmanager
def stopped_resources(
    session: Session, names: Sequence[str], wall_clock: Callable[[], int]
) -> Iterator[list[parameters.ParameterChange]]:
    """Stop resources before the `with` block runs, and yield the target-role changes that stopped them. Raises
    CommandFailed.

    The resources must be stopped before their constraints are deleted. Otherwise all of them would stop at once, and an
    array cannot stop while it is in use. If the stop or the block fails or is interrupted, the previous target roles
    are restored.
    """
    backend = session.backend
    role_changes: list[parameters.ParameterChange] = []
    try:
        for name in names:
            role_changes += parameters.set_parameter(
                backend, name, "target-role", "Stopped", kind=resources.META, force=True
            )
        click.echo("Waiting until it is stopped")
        if not resources.wait_for_condition(
            backend, lambda cluster, _: _are_stopped(cluster, names), STOP_TIMEOUT_MS, wall_clock
        ):
            raise CommandFailed(
                Exit.ERROR,
                f"{names[-1]} does not stop, and stays in the configuration; see why: quorate explain {names[-1]}",
            )
        yield role_changes
    except (CommandFailed, KeyboardInterrupt) as failure:
        try:
            parameters.revert_changes(session.backend, role_changes, resources.META)
        except CommandFailed as restore_error:
            cause = f"{failure.message}\n" if isinstance(failure, CommandFailed) else ""
            start_commands = "; ".join(f"crm resource start {name}" for name in reversed(names))
            text = f"{cause}what was stopped could not be started again: {restore_error.message}\nto start it: {start_commands}"
            raise CommandFailed(restore_error.code, text) from None
        raise


def _are_stopped(cluster: Cluster, names: Sequence[str]) -> bool:
    ids = set(names)
    return not any(
        rsc.running_on for rsc in cluster.all_resources if ids & {rsc.id.partition(":")[0], *_ancestor_ids(rsc)}
    )


def _ancestor_ids(rsc: Resource) -> list[str]:
    """Return the ids of a resource's ancestors, without clone instance numbers."""
    ids, parent = [], rsc.parent
    while parent is not None:
        ids.append(parent.id.partition(":")[0])
        parent = parent.parent
    return ids
