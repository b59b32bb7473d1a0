"""Generates the tables in docs/dev/access.md from the authorization table: who may send which request on which socket, and
the limits.

`make generate` writes each table between its two marker comments. A test checks that the tables are up to date.

A listener is a socket on which quorate listens; `MANAGER` is that of the node's cluster daemon. Each request has a
`Rule` with the roles that may send it. The role `RESTRICTED` is a member of the Unix group haclient while ACLs are on.
That role may have only partial access, which `Rule.share` describes.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from quorate.model.access.rules import Listener, Role, Rule, Share
from quorate.model.access.table import LISTENERS, MANAGER
from quorate.model.messages.permissions import REQUEST_RIGHTS, format_grants

_COLUMN_TITLES = (
    "Request",
    "root, hacluster",
    "member of haclient, ACLs disabled",
    "reader",
    "limited operator",
    "other user",
)


def format_manager_table() -> str:
    return _format_table(_COLUMN_TITLES, ((row.description, *format_grants(row)) for row in REQUEST_RIGHTS))


def format_other_sockets() -> str:
    return "\n".join(_format_socket(listener) for listener in LISTENERS if listener is not MANAGER)


def format_limits() -> str:
    rows = (
        # each limit has three values: for root, for each other user, and for all other users together
        (listener.title, limit_name, *(f"{count:,}" for count in (limit.root, limit.each, limit.others)))
        for listener in LISTENERS
        for limit_name, limit in listener.limits.items()
    )
    return _format_table(("Socket", "What", "root", "Each other user", "Other users together"), rows)


def update_page(text: str) -> str:
    """Return the page `text` with its generated tables brought up to date."""
    for name, table in (
        ("requests", format_manager_table()),
        ("sockets", format_other_sockets()),
        ("limits", format_limits()),
    ):
        begin, end = f"<!-- {name}: written by `make generate` -->\n", f"<!-- end of {name} -->\n"
        text_before, _, rest = text.partition(begin)
        text = f"{text_before}{begin}{table}{end}{rest.partition(end)[2]}"
    return text


def _format_socket(listener: Listener) -> str:
    credential = f" Credential: {listener.credential}." if listener.credential else ""
    rows = ((f"`{name}`", rule.what, _format_roles(rule)) for name, rule in listener.requests.items())
    return f"### {listener.title}\nAddress: {listener.address}.{credential}\n\n{_format_table(('Request', 'Purpose', 'Who'), rows)}"


def _format_roles(rule: Rule) -> str:
    if Role.OTHER in rule.roles:
        return "everybody"
    share = "" if rule.share is Share.ALL else f" ({rule.share.value})"
    return ", ".join(role.value + (share if role is Role.RESTRICTED else "") for role in Role if role in rule.roles)


def _format_table(column_titles: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "".join(f"| {' | '.join(row)} |\n" for row in (column_titles, ("---",) * len(column_titles), *rows))
