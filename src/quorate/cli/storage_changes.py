"""The commands that change an existing storage set (a RAID array on disks that two controllers share, with its
volumes).

They are `quorate storage replace`, `spare`, `grow`, `extend`, `add-volume`, `remove-volume`, `clients`, `password`,
`rename` and `delete`.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import ParamSpec

import click

from quorate.model.storage_sets import storage_of, strict_name
from quorate.tools.backends import Backend, open_backend
from quorate.tools.failure import CommandFailed
from quorate.tools.history.difference import difference
from quorate.tools.history.restore import foreseen
from quorate.tools.invocation import Invocation, from_process
from quorate.tools.monitor.storage_sets import SetState
from quorate.tools.shell.session import Session
from quorate.tools.staging import echo, show_change
from quorate.tools.storage import admission, disks, layout, renaming, volumes
from quorate.tools.storage.create import check_names
from quorate.tools.storage.ending import bound_to, end
from quorate.tools.storage.wanted import refused, volumes_of
from quorate.tools.storage.works import Devices, carry_out, served_here, state_of

# Shared by all `quorate storage` commands: how they are invoked, and how they report failures.


HELP = {"help_option_names": ["-h", "--help"]}
_P = ParamSpec("_P")


def told(command: Callable[_P, int]) -> Callable[_P, int]:
    """Decorate a command so that it prints a CommandFailed to stderr, one `error:` line per reason, and returns the
    exit code.
    """

    @functools.wraps(command)
    def run(*given: _P.args, **named: _P.kwargs) -> int:
        try:
            return int(command(*given, **named))
        except CommandFailed as failure:
            for reason in failure.message.splitlines():
                click.echo(f"error: {reason}", err=True)
            return failure.code

    return run


def from_here() -> Invocation:
    return from_process("quorate", sys.argv[1:])


_DRY_RUN = click.option("--dry-run", is_flag=True, help="Only show what would be done.")
_YES = click.option("-y", "--yes", is_flag=True, help="Do not ask.")


@contextmanager
def _backend(call: Invocation) -> Iterator[Backend]:
    backend = open_backend(call)
    try:
        yield backend
    finally:
        backend.close()


def _served(call: Invocation, name: str) -> SetState:
    """Return the state of a set, which must be running on this controller. Raises CommandFailed."""
    with _backend(call) as backend:
        return served_here(backend, name, call.now())


@click.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("old", metavar="OLD-DISK")
@click.argument("new", metavar="NEW-DISK")
@_DRY_RUN
@_YES
@told
def replace(name: str, old: str, new: str, dry_run: bool, yes: bool) -> int:
    """Replace OLD-DISK with NEW-DISK.

    If OLD-DISK still works, it stays in use until its data is copied. Run this on the controller that serves SET.
    """
    call = from_here()
    works, after = disks.replaced(_served(call, name), old, new, Devices(), call.environ)
    return carry_out(works, after, dry_run=dry_run, yes=yes)


@click.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("new", metavar="DISK")
@_DRY_RUN
@_YES
@told
def spare(name: str, new: str, dry_run: bool, yes: bool) -> int:
    """Add DISK to SET as a spare, which takes the place of a disk that fails."""
    call = from_here()
    works, after = disks.spare(_served(call, name), new, Devices(), call.environ)
    return carry_out(works, after, dry_run=dry_run, yes=yes)


@click.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("new", metavar="[DISK...]", nargs=-1)
@_DRY_RUN
@_YES
@told
def grow(name: str, new: tuple[str, ...], dry_run: bool, yes: bool) -> int:
    """Make SET larger by one or more disks.

    The command returns when the data is spread over all disks. This can take days. Clients can work meanwhile.

    If the command was interrupted, or SET has moved, run it again without DISK on the controller that serves SET. It
    finishes the remaining steps.
    """
    call = from_here()
    works, after = disks.grown(_served(call, name), new, Devices(), call.environ)
    return carry_out(
        works,
        after,
        dry_run=dry_run,
        yes=yes,
        again=f"on the controller that serves {name}: quorate storage grow {name}",
    )


@click.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("volume", metavar="VOLUME")
@click.argument("size", metavar="[+]SIZE")
@_DRY_RUN
@_YES
@told
def extend(name: str, volume: str, size: str, dry_run: bool, yes: bool) -> int:
    """Extend VOLUME to SIZE, or by +SIZE. Clients can work meanwhile."""
    call = from_here()
    works, after = volumes.extended(_served(call, name), volume, size, Devices())
    return carry_out(works, after, dry_run=dry_run, yes=yes)


@click.command("add-volume", context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("volume", metavar="NAME[:SIZE]")
@_DRY_RUN
@_YES
@told
def add_volume(name: str, volume: str, dry_run: bool, yes: bool) -> int:
    """Add a volume to SET, and export it by iSCSI or NFS like the existing ones.

    With NFS, clients pause for a few seconds. A volume that was removed with `remove-volume` comes back with its data.
    """
    call = from_here()
    state, (new,) = _served(call, name), volumes_of([volume])
    works = volumes.added(state, new, Devices())
    session = Session(call)

    def commit() -> None:
        if not state.each.shares:
            admission.copy_password(call, staged, state.each.volumes[0].front, f"front-{state.each.name}-{new.name}")
        staged.commit()

    try:
        staged = session.staged
        check_names(storage_of(staged.original.root), state.each.name, [new.name], is_iscsi=not state.each.shares)
        if state.each.shares:
            works += volumes.prepared(state, new, volumes.kind_of(staged, state.each.shares[-1])) if works else []
            volumes.stage(staged, state, new)
            after = f"Clients mount it as {layout.directory(state.each.name, new.name)}."
        else:
            beside = staged.cib.find_id(state.each.volumes[0].front)
            assert beside is not None
            nodes = [each.get("uname", "") for each in staged.configuration.iterfind("nodes/node")]
            for line in volumes.front(state, new, beside, nodes):
                staged.create(line)
            after = f"Clients find the volume at both controllers as {state.each.name}-{strict_name(new.name)}."
        show_change(difference(staged.original, staged.cib), foreseen(staged.cib, call.now()))
        return carry_out(works, [after], dry_run=dry_run, yes=yes, last=commit)
    finally:
        session.close()


@click.command("remove-volume", context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("volume", metavar="VOLUME")
@_DRY_RUN
@_YES
@told
def remove_volume(name: str, volume: str, dry_run: bool, yes: bool) -> int:
    """Stop exporting VOLUME to clients. Its data stays on SET."""
    call = from_here()
    with _backend(call) as backend:
        state = state_of(backend, name, call.now())
    after = [
        f"The data is still there. To bring it back: quorate storage add-volume {state.each.name} {volume}",
        f"To delete it for ever, on the controller that serves {state.each.name}: lvremove {layout.group_of(state.each.name)}/{volume}",
    ]
    if share := next((each for each in state.each.shares if each.name == volume), None):
        names, also = volumes.removal(state, share)
        return end(call, names, after, dry_run=dry_run, yes=yes, also=also)
    found = next((each for each in state.each.volumes if each.name == volume), None)
    if found is None:
        raise refused(
            f"{state.each.name} exports no volume {volume}; it has {', '.join(state.each.exported) or 'none'}"
        )
    if len(state.each.volumes) == 1:
        raise refused(
            f"{volume} is the last volume of {state.each.name}: remove the set, quorate storage delete {state.each.name}"
        )
    return end(call, [found.clone or found.front], after, dry_run=dry_run, yes=yes)


@click.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("chosen", metavar="[CLIENT...]", nargs=-1)
@click.option(
    "--all",
    "everybody",
    is_flag=True,
    help="For iscsi: every machine that reaches the controllers may use the volumes.",
)
@_DRY_RUN
@_YES
@told
def clients(name: str, chosen: tuple[str, ...], everybody: bool, dry_run: bool, yes: bool) -> int:
    """Allow only these clients to use the volumes of SET, or show which clients are allowed.

    CLIENT is the iSCSI name of a machine (see /etc/iscsi/initiatorname.iscsi on that machine). For an NFS set, it is
    one network, such as 10.0.1.0/24. Clients that stay on the list keep working. With iSCSI, the others lose their
    connections at once. With NFS, all clients pause for a few seconds.
    """
    call = from_here()
    with _backend(call) as backend:
        state = state_of(backend, name, call.now())
    if not chosen and not everybody:
        echo(admission.shown(state))
        return 0
    return admission.let_in(call, state, () if everybody else chosen, dry_run=dry_run, yes=yes)


@click.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("user", metavar="[USER]", required=False)
@click.option("--none", "nobody", is_flag=True, help="Clients need no password any more.")
@_DRY_RUN
@_YES
@told
def password(name: str, user: str | None, nobody: bool, dry_run: bool, yes: bool) -> int:
    """Let clients log in to the iSCSI volumes of SET as USER, with a password (CHAP).

    The command asks for the password. If it cannot ask, it reads the password from standard input. Clients that are
    connected stay connected. Log each of them in again soon: without the password, a client cannot reconnect.
    """
    if (not user) == (not nobody):
        raise refused("give the user's name, or --none for no password")
    call = from_here()
    with _backend(call) as backend:
        state = state_of(backend, name, call.now())
    return admission.ask_for_password(call, state, user or "", dry_run=dry_run, yes=yes)


@click.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@click.argument("new", metavar="NEW-NAME")
@_DRY_RUN
@_YES
@told
def rename(name: str, new: str, dry_run: bool, yes: bool) -> int:
    """Give SET another name, such as md12. Its RAID, its volume group and its resources are renamed too.

    The set stops and starts again, so clients pause for a few seconds. They continue with the names and addresses that
    they know. Run this on the controller that serves SET.
    """
    call = from_here()
    return renaming.rename(call, _served(call, name), new, Devices(), dry_run=dry_run, yes=yes)


@click.command(context_settings=HELP)
@click.argument("name", metavar="SET")
@_DRY_RUN
@_YES
@told
def delete(name: str, dry_run: bool, yes: bool) -> int:
    """Stop SET and remove it from the configuration. Its data stays on the disks.

    The set comes back if you create it with the same disks and volumes.
    """
    call = from_here()
    with _backend(call) as backend:
        state, root = state_of(backend, name, call.now()), backend.cib().root
    volumes.check_can_stop(state)
    after = [
        "The data is still on the disks. The set comes back if you create it with the same disks and volumes.",
        f"To erase it for ever: mdadm --zero-superblock {' '.join(state.each.disks)}",
    ]
    return end(call, bound_to(root, state.each.resource), after, dry_run=dry_run, yes=yes)


COMMANDS: tuple[click.Command, ...] = (
    replace,
    spare,
    grow,
    extend,
    add_volume,
    remove_volume,
    clients,
    password,
    rename,
    delete,
)
