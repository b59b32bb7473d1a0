"""Removes a storage set or a volume from the configuration.

The resources are first stopped in the right order, and then deleted. The data on the disks is left alone.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext

import click

from quorate.core.scheduler import WorkingSet
from quorate.core.scheduler.working_set import Resource
from quorate.model.cib.document import Element
from quorate.model.values import INFINITY, score

from ..commands import parameters, resources
from ..failure import CommandFailed, Exit
from ..history.difference import difference
from ..history.restore import foreseen
from ..invocation import Invocation
from ..shell.configuration import StagedCib
from ..shell.session import Session
from ..shell.structure import delete
from ..staging import echo, is_agreed, show_change

WAIT_MS = 600_000


def bound_to(root: Element, resource: str) -> list[str]:
    """Return a resource and everything that is colocated with it at score INFINITY, directly or indirectly.

    The dependents (file systems, addresses, exports) come first, and the resource itself comes last.
    """
    found = [resource]
    together = [
        each
        for each in root.iterfind("configuration/constraints/rsc_colocation")
        if score(each.get("score") or "") == INFINITY
    ]
    pairs = [(each.get("with-rsc") or "", each.get("rsc") or "") for each in together]
    for name in found:
        found += [bound for to, bound in pairs if to == name and bound and bound not in found]
    return found[::-1]


def _primitives(root: Element, names: Sequence[str]) -> list[str]:
    """Return the ids of the primitives in these resources. Deleting them is enough, because a group or clone cannot
    exist without members.
    """
    tops = [each for each in root.iterfind("configuration/resources//*[@id]") if each.get("id") in names]
    return [each.get("id") or "" for top in tops for each in top.iter("primitive")]


def end(
    call: Invocation,
    names: Sequence[str],
    after: Sequence[str],
    *,
    dry_run: bool,
    yes: bool,
    also: Callable[[StagedCib], None] | None = None,
) -> int:
    """Stop resources and remove them from the configuration, after showing the change and asking for confirmation.

    `names` are the resource ids, in stop order. `final_notes` are printed on success. `extra_change` makes further
    edits in the same commit.
    """

    def change(staged: StagedCib) -> None:
        delete(staged.configuration, _primitives(staged.cib.root, names))
        if also is not None:
            also(staged)
        staged.cib.touch()

    session = Session(call)
    try:
        staged = session.staged
        change(staged)
        show_change(difference(staged.original, staged.cib), foreseen(staged.cib, call.now()))
        if dry_run:
            return Exit.OK
        if not yes and not is_agreed():
            return Exit.ERROR
        with stopped(session, names, call.now) if session.live else nullcontext():
            staged.refresh()
            change(staged)
            staged.commit()
    finally:
        session.close()
    echo(["Done", *after])
    return Exit.OK


@contextmanager
def stopped(
    session: Session, names: Sequence[str], wall: Callable[[], int]
) -> Iterator[list[parameters.ParameterChange]]:
    """Stop resources before the `with` block runs, and yield the target-role changes that stopped them. Raises
    CommandFailed.

    They must be stopped while their constraints still exist. Otherwise all of them would stop at once, and an array
    cannot stop while it is in use. If the stop or the block fails or is interrupted, the previous target roles are
    restored.
    """
    backend = session.backend
    before: list[parameters.ParameterChange] = []
    try:
        for name in names:
            before += parameters.set_parameter(backend, name, "target-role", "Stopped", kind=resources.META, force=True)
        click.echo("Waiting until it is stopped")
        if not resources.wait_for(backend, lambda ws, _: _are_stopped(ws, names), WAIT_MS, wall):
            raise CommandFailed(
                Exit.ERROR,
                f"{names[-1]} does not stop, and stays in the configuration; see why: quorate explain {names[-1]}",
            )
        yield before
    except (CommandFailed, KeyboardInterrupt) as failure:
        try:
            parameters.put_back(session.backend, before, resources.META)
        except CommandFailed as again:
            why = f"{failure.message}\n" if isinstance(failure, CommandFailed) else ""
            left = "; ".join(f"crm resource start {name}" for name in reversed(names))
            text = f"{why}what was stopped could not be started again: {again.message}\nto start it: {left}"
            raise CommandFailed(again.code, text) from None
        raise


def _are_stopped(ws: WorkingSet, names: Sequence[str]) -> bool:
    plain = set(names)
    return not any(rsc.running_on for rsc in ws.all_resources if plain & {rsc.id.partition(":")[0], *_above(rsc)})


def _above(rsc: Resource) -> list[str]:
    """Return the ids of a resource's ancestors, without clone instance numbers."""
    found, parent = [], rsc.parent
    while parent is not None:
        found.append(parent.id.partition(":")[0])
        parent = parent.parent
    return found
