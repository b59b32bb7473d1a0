"""The shell level `cib`, which manages shadow configurations: copies of the CIB for trying changes before the cluster
gets them.
"""

from __future__ import annotations

import os
from collections.abc import Iterable

from quorate.model.cib import Cib, CibError

from ...backends import shadow_names, shadow_path
from ...failure import CommandFailed, Exit
from ...invocation import write_private_file
from .. import completions
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

LIVE_NAMES = ("live", "")


def _complete_shadow_names(session: Session, args: list[str]) -> Iterable[str]:
    return shadow_names(session.call)


def _require_shadow(session: Session, name: str) -> str:
    """Return the path of a shadow configuration. Raises CommandFailed if it does not exist."""
    path = shadow_path(session.call, name)
    if not os.path.exists(path):
        hint = did_you_mean(name, shadow_names(session.call))
        raise CommandFailed(Exit.NOSUCH, f"{name}: there is no such shadow configuration{hint}")
    return path


def _current_shadow(session: Session) -> str | None:
    return session.call.environ.get("CIB_shadow")


def _new(session: Session, args: list[str]) -> int:
    """Run `new NAME [withstatus] [force] [empty]`: create a shadow configuration and switch to it."""
    options = {word for word in args[1:] if word.lstrip("-") in ("withstatus", "force", "empty")}
    if not args or len(options) != len(args) - 1:
        raise session.usage_error("cib new NAME [withstatus] [force] [empty]")
    flags = {word.lstrip("-") for word in options}
    force_option = ["--force"] if "force" in flags or session.options.force else []
    create_option = "--create-empty" if "empty" in flags else "--create"
    # `on_base_cib` runs the command on the cluster's CIB, not on the shadow configuration in use
    code, _, errors = session.run_captured(
        "crm_shadow", create_option, args[0], "--batch", *force_option, on_base_cib=True
    )
    if code != 0:
        raise CommandFailed(code, errors.strip().removeprefix("crm_shadow: "))
    session.info(f"{args[0]} shadow configuration made")
    session.use_shadow(args[0])
    return 0


def switch_shadow(session: Session, name: str | None) -> None:
    """Switch to the shadow configuration `name`, or to the live cluster for None, "" or "live"."""
    if name is None or name in LIVE_NAMES:
        session.use_shadow(None)
        return
    _require_shadow(session, name)
    session.use_shadow(name)


def _use(session: Session, args: list[str]) -> int:
    if len(args) > 2 or (len(args) == 2 and args[1] != "withstatus"):
        raise session.usage_error("cib use [NAME]")
    if session.has_staged_changes and not session.confirm("staged changes are lost; go on", default=True):
        return 1
    switch_shadow(session, args[0] if args else None)
    return 0


def _reset(session: Session, args: list[str]) -> int:
    name = args[0] if args else _current_shadow(session)
    if name is None or len(args) > 1:
        raise session.usage_error("cib reset NAME")
    _require_shadow(session, name)
    code, _, errors = session.run_captured("crm_shadow", "--reset", name, "--batch", "--force", on_base_cib=True)
    if code != 0:
        raise CommandFailed(code, errors.strip().removeprefix("crm_shadow: "))
    session.info(f"copied the cluster's configuration to {name}")
    session.drop_staged()
    return 0


def _delete(session: Session, args: list[str]) -> int:
    if not args:
        raise session.usage_error("cib delete NAME [NAME ...]")
    for name in args:
        path = _require_shadow(session, name)
        if name == _current_shadow(session):
            raise CommandFailed(Exit.USAGE, f"{name} is in use; leave it first: cib use")
        os.unlink(path)
        session.info(f"{name} shadow configuration deleted")
    return 0


def _commit(session: Session, args: list[str]) -> int:
    """Verify a shadow configuration and commit it to the cluster."""
    name = args[0] if args else _current_shadow(session)
    if name is None or len(args) > 1:
        raise session.usage_error("cib commit [NAME]")
    path = _require_shadow(session, name)
    code, _, errors = session.run_captured("crm_verify", "--xml-file", path, "-V")
    if code != 0 and not session.options.force:
        session.call.err.write(errors)
        return session.error(f"{name} was not committed; correct it, or commit it anyway: crm -F cib commit {name}")
    code, _, errors = session.run_captured("crm_shadow", "--commit", name, "--force", "--batch", on_base_cib=True)
    if code != 0:
        raise CommandFailed(code, errors.strip().removeprefix("crm_shadow: "))
    session.info(f"committed {name} to the cluster")
    session.has_pending_change = True  # so that --wait waits for the cluster to apply it
    return 0


def _diff(session: Session, args: list[str]) -> int:
    if _current_shadow(session) is None:
        raise CommandFailed(Exit.NOSUCH, "no shadow configuration is in use; cib use NAME")
    code, output, errors = session.run_captured("crm_shadow", "--diff", on_base_cib=True)
    session.call.out.write(output)
    session.call.err.write(errors)
    return 0 if code in (0, 1) else 1


def _list(session: Session, args: list[str]) -> int:
    for name in shadow_names(session.call):
        session.print_text(f"{name}{' (in use)' if name == _current_shadow(session) else ''}")
    return 0


def _import(session: Session, args: list[str]) -> int:
    """Create a shadow configuration from a CIB file and switch to it."""
    if len(args) not in (1, 2):
        raise session.usage_error("cib import FILE [NAME]")
    name = args[1] if len(args) == 2 else os.path.basename(args[0])
    data = session.call.read_file(args[0])
    try:
        cib = Cib.parse(data)
    except CibError as error:
        raise CommandFailed(Exit.CONFIG, f"{args[0]}: {error}") from None
    path = shadow_path(session.call, name)
    os.makedirs(os.path.dirname(path), mode=0o750, exist_ok=True)
    write_private_file(path, cib.serialize(pretty=True))
    session.info(f"{name} shadow configuration made")
    session.use_shadow(name)
    return 0


LEVEL = Level(
    name="cib",
    summary="Shadow configurations: try changes before the cluster gets them",
    commands=(
        Command(
            name="new",
            usage="NAME [force] [empty]",
            summary="Copy the cluster's configuration and use the copy",
            example="cib new trial",
            run=_new,
        ),
        Command(
            name="use",
            usage="[NAME]",
            summary="Work on a shadow configuration; without a name, on the cluster",
            example="cib use trial",
            run=_use,
            complete=_complete_shadow_names,
        ),
        Command(
            name="reset",
            usage="[NAME]",
            summary="Copy the cluster's configuration again",
            example="cib reset trial",
            run=_reset,
            complete=_complete_shadow_names,
        ),
        Command(
            name="commit",
            usage="[NAME]",
            summary="Commit the shadow configuration to the cluster",
            example="cib commit trial",
            run=_commit,
            complete=_complete_shadow_names,
        ),
        Command(
            name="delete",
            usage="NAME [NAME ...]",
            summary="Delete shadow configurations",
            example="cib delete trial",
            run=_delete,
            complete=_complete_shadow_names,
        ),
        Command(name="diff", summary="Difference between shadow and cluster", example="cib diff", run=_diff),
        Command(name="list", summary="Shadow configurations", example="cib list", run=_list),
        Command(
            name="import",
            usage="FILE [NAME]",
            summary="Create a shadow configuration from a file",
            example="cib import /tmp/cib.xml trial",
            run=_import,
            complete=completions.fixed_choices(),
        ),
    ),
)
