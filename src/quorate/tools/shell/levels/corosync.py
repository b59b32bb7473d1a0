"""The `corosync` level of the crm shell: membership, quorum and link status in Corosync's terms.

An "engine" provides membership and messaging. It is either Corosync or quorate's embedded implementation, and this
level works with both. `corosync.conf` exists only with Corosync. This level shows the file and reloads it with
`corosync-cfgtool -R`; use an editor to change it.
"""

from __future__ import annotations

from ...cluster import group_facts
from .. import completions
from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

COROSYNC_CONF_PATH = "/etc/corosync/corosync.conf"
_COMMAND_BY_VIEW = {
    "ring": ("corosync-cfgtool", "-s"),
    "quorum": ("corosync-quorumtool", "-s"),
    "nodes": ("corosync-quorumtool", "-l"),
}


def _is_engine_embedded(session: Session) -> bool:
    """Return True if this node's settings are readable and select the embedded engine."""
    return group_facts.embedded_engine_settings(session.call.environ) is not None


def _status(session: Session, args: list[str]) -> int:
    view = args[0] if args else "ring"
    if len(args) > 1 or view not in _COMMAND_BY_VIEW:
        raise LanguageError(
            f"there is no view {view}{did_you_mean(view, _COMMAND_BY_VIEW)}",
            remedy="one of " + ", ".join(_COMMAND_BY_VIEW),
        )
    return session.run(*_COMMAND_BY_VIEW[view])


def _get(session: Session, args: list[str]) -> int:
    if len(args) != 1:
        raise session.usage_error("corosync get KEY")
    return session.run("corosync-cmapctl", "-g", args[0])


def _show(session: Session, args: list[str]) -> int:
    if _is_engine_embedded(session):
        return session.error("this node uses the embedded engine, which has no corosync.conf; see quorate.toml")
    session.print_text(session.call.read_file(COROSYNC_CONF_PATH).decode(errors="replace").rstrip())
    return 0


def _reload(session: Session, args: list[str]) -> int:
    if _is_engine_embedded(session):
        return session.error("this node uses the embedded engine, which reads its settings at startup")
    return session.run("corosync-cfgtool", "-R")


LEVEL = Level(
    name="corosync",
    summary="Membership, quorum and links in Corosync's terms",
    commands=(
        Command(
            name="status",
            usage="[ring|quorum|nodes]",
            summary="Links, quorum or members",
            example="corosync status quorum",
            run=_status,
            complete=completions.first_argument_only(completions.fixed_choices(*_COMMAND_BY_VIEW)),
        ),
        Command(
            name="get",
            usage="KEY",
            summary="Show a value of the runtime map (cmap)",
            example="corosync get totem.token",
            run=_get,
        ),
        Command(name="show", summary="Corosync's configuration file", example="corosync show", run=_show),
        Command(
            name="reload", summary="Make Corosync reload its configuration file", example="corosync reload", run=_reload
        ),
    ),
)
