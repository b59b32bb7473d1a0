"""Access control for the volumes of a storage set: the list of allowed clients, and the iSCSI (CHAP) password.

This implements `quorate storage clients` and `password`. Both settings can be changed while clients are connected. A
volume's "front" is the `VolumeFront` resource that exports it by iSCSI.
"""

from __future__ import annotations

import ipaddress
import sys
from collections.abc import Callable, Sequence

import click

from quorate.model.cib.nvpairs import written_parameters
from quorate.model.files.saved_text import NotText, secret_in
from quorate.model.messages import courier
from quorate.model.patterns import lazy_pattern
from quorate.model.secrets import MARK, SUPERSEDED, Secret
from quorate.model.untrusted import decode_msgpack
from quorate.tools.monitor.storage_sets import SetState

from ..failure import CommandFailed, Exit
from ..history.difference import difference
from ..history.restore import foreseen
from ..invocation import Invocation
from ..peer_requests import ask_peers, keep_secret
from ..shell.configuration import StagedCib
from ..shell.session import Session
from ..staging import echo, is_agreed, show_change
from .layout import give
from .wanted import refused

_INITIATOR = lazy_pattern(r"(iqn|eui|naa)\.[a-z0-9.:-]{1,219}")
_USER = lazy_pattern(r"[!-~]{1,255}")
_PASSWORD = lazy_pattern(r"[!-~]{12,255}")  # what the VolumeFront agent accepts
_HOST = lazy_pattern(r"[@*?A-Za-z0-9][*?A-Za-z0-9_.-]{0,252}")


def shown(state: SetState) -> list[str]:
    """Return one line per volume that says which clients may use it."""
    lines = []
    for volume in state.each.volumes:
        who = ", ".join(volume.clients) or "every machine that reaches the controllers"
        lines.append(f"{volume.name}: {who}{f', with the password of {volume.user}' if volume.user else ''}")
    return lines + [f"{share.name}: {share.clients or 'every machine'}" for share in state.each.shares]


def let_in(call: Invocation, state: SetState, chosen: Sequence[str], *, dry_run: bool, yes: bool) -> int:
    """Restrict a set to `clients`, and return the exit code.

    For iSCSI, an empty list allows all clients. For NFS, the list must hold exactly one network or host.
    """
    name, shares = state.each.name, state.each.shares
    if shares:
        if len(chosen) != 1:
            raise refused(
                f"the files of {name} are exported to one network or machine: quorate storage clients {name} 10.0.1.0/24"
            )
        network, before = _network(chosen[0]), {share.clients for share in shares}
        former = before.pop() if len(before) == 1 else ""
        return _change(
            call,
            _all([share.export for share in shares], "clientspec", network),
            _back(name, former),
            dry_run=dry_run,
            yes=yes,
        )
    _check_fronts(state)
    wrong = next((each for each in chosen if _INITIATOR.fullmatch(each.lower()) is None), None)
    if wrong is not None:
        raise refused(f"{wrong!r} is no iSCSI name; a client has its name in /etc/iscsi/initiatorname.iscsi")
    names = " ".join(sorted({each.lower() for each in chosen}))
    lists = {volume.clients for volume in state.each.volumes}
    former = " ".join(lists.pop()) or "--all" if len(lists) == 1 else ""
    fronts = [volume.front for volume in state.each.volumes]
    return _change(call, _all(fronts, "clients", names), _back(name, former), dry_run=dry_run, yes=yes)


def _all(resources: Sequence[str], name: str, value: str) -> Callable[[StagedCib], None]:
    """Return a function that sets one parameter on all `resources` in a staged CIB."""

    def change(staged: StagedCib) -> None:
        for resource in resources:
            give(staged, resource, name, value)

    return change


def _network(text: str) -> str:
    """Validate and normalize a client for exportfs: a network, an address, or a host name, which may contain * and ?."""
    try:
        return str(ipaddress.ip_network(text))
    except ValueError:
        if _HOST.fullmatch(text) is None or text.replace(".", "").isdecimal():
            raise refused(f"{text!r} is no network: give it like 10.0.1.0/24") from None
        return text


def _back(name: str, former: str) -> list[str]:
    return [f"To take it back: quorate storage clients {name} {former}"] if former else []


def _check_fronts(state: SetState) -> None:
    if not state.each.volumes:
        raise refused(f"{state.each.name} exports nothing by iSCSI or NFS", Exit.CONFIG)


def ask_for_password(call: Invocation, state: SetState, user: str, *, dry_run: bool, yes: bool) -> int:
    """Set the CHAP user and password of a set's iSCSI volumes. An empty `user` removes them.

    The password is stored as a secret on the nodes, not in the CIB. It is stored before the CIB refers to it.
    """
    if state.each.shares:
        raise refused(f"passwords are for iSCSI; {state.each.name} exports files by NFS")
    _check_fronts(state)
    fronts = [volume.front for volume in state.each.volumes]
    if user and (_USER.fullmatch(user) is None or user == "NULL"):
        raise refused(f"{user!r} cannot be the name for CHAP: letters, digits and signs without blanks")
    value = _typed(call) if user and not dry_run else ""

    def change(staged: StagedCib) -> None:
        for front in fronts:
            give(staged, front, "user", user)
            give(staged, front, "password", MARK if user else "")

    def keep() -> None:
        for front in fronts:
            _keep(call, Secret(resource=front, parameter="password", value=value, changed_at=0))

    after = [
        f"Now {'give each client the password' if user else 'take the password from each client'}, and let it log in anew by one "
        "controller after the other. Until then, it cannot connect again if it loses a connection."
    ]
    return _change(call, change, after, dry_run=dry_run, yes=yes, first=keep if user else None)


def _typed(call: Invocation) -> str:
    """Prompt for the password, or read it from stdin if there is no terminal, and validate it."""
    if sys.stdin.isatty():
        value = str(click.prompt("Password", hide_input=True, confirmation_prompt=True))
    else:
        try:
            value = secret_in(call.read_input())
        except NotText as error:
            raise refused(f"standard input: {error}", Exit.DATAERR) from None
    if _PASSWORD.fullmatch(value) is None:
        raise refused("the password must have 12 to 255 letters, digits and signs without blanks", Exit.DATAERR)
    return value


def _keep(call: Invocation, secret: Secret) -> None:
    """Store a secret on the nodes, and warn about each node that did not get it.

    Raises CommandFailed if no node stored it, or if a node reports it as superseded.
    """
    outcome = keep_secret(call.environ, secret)
    failed = {node: answer.problem for node, answer in outcome.answers.items() if answer.problem}
    if dropped := [
        f"{node}: {answer.problem}" for node, answer in outcome.answers.items() if answer.reason == SUPERSEDED
    ]:
        raise CommandFailed(Exit.ERROR, f"the password could not be stored: {'; '.join(dropped)}")
    if outcome.problem or len(failed) == len(outcome.answers):
        raise CommandFailed(
            Exit.ERROR, f"the password could not be stored: {outcome.problem or next(iter(failed.values()))}"
        )
    for node in sorted(failed):
        click.echo(f"warning: {node} has no password yet, and gets it when it comes back: {failed[node]}", err=True)


def copy_password(call: Invocation, staged: StagedCib, front: str, new: str) -> None:
    """Copy the password of one iSCSI export resource to another, such as that of a newly added volume. Do nothing if it
    has no password.
    """
    beside = staged.cib.find_id(front)
    if beside is None or written_parameters(beside).get("password") != MARK:
        return
    node = ask_peers(call.environ, courier.AllSecrets(), ()).node
    answer = ask_peers(call.environ, courier.ReadSecret(resource=front, parameter="password"), (node,)).answers[node]
    if answer.problem:
        raise CommandFailed(Exit.NOSUCH, f"{answer.problem}; set it anew: quorate storage password NAME")
    value = decode_msgpack(answer.data, str)
    _keep(call, Secret(resource=new, parameter="password", value=value, changed_at=0))


def _change(
    call: Invocation,
    change: Callable[[StagedCib], None],
    after: Sequence[str],
    *,
    dry_run: bool,
    yes: bool,
    first: Callable[[], None] | None = None,
) -> int:
    """Stage a change, show it, ask for confirmation, and commit it.

    `final_notes` are printed on success. `before_commit` stores whatever must exist before the configuration refers to
    it.
    """
    session = Session(call)
    try:
        staged = session.staged
        change(staged)
        if not staged.changed and first is None:
            click.echo("Nothing to do: it is so already")
            return Exit.OK
        show_change(difference(staged.original, staged.cib), foreseen(staged.cib, call.now()))
        if dry_run:
            return Exit.OK
        if not yes and not is_agreed():
            return Exit.ERROR
        if first is not None:
            if not session.live:
                raise refused(
                    "a password is stored in a running cluster only; CIB_file or CIB_shadow is set", Exit.DISCONNECT
                )
            first()
        staged.commit()
    finally:
        session.close()
    echo(["Done", *after])
    return Exit.OK
