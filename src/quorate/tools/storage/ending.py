"""A set or a volume leaves the configuration: stopped first, in its order, then taken out. What is on the disks stays."""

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
    """What runs only where this resource does, and what is bound to that, the last one first: files, addresses, exports."""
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
    """The primitives in these resources. Groups and clones are nothing without them."""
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
    """Stop resources and take them out of the configuration. `names`: resources, of which the last ones are stopped last. `after`: what
    people should know then. `also`: what else changes."""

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
    """Stop resources while their constraints are there: without them all would stop at once, and an array in use cannot. What does not get
    to its end lets them go on as before. Gives what was changed for that. Raises CommandFailed."""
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
    found, parent = [], rsc.parent
    while parent is not None:
        found.append(parent.id.partition(":")[0])
        parent = parent.parent
    return found
