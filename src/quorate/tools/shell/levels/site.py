"""The `site` level of the crm shell: manage the tickets of a multi-site cluster by hand, with `crm_ticket`."""

from __future__ import annotations

from collections.abc import Iterable

from ..language.lexer import LanguageError
from ..session import Session
from ..structure import did_you_mean
from . import Command, Level

_OPTIONS_BY_ACTION = {
    "grant": ("--grant",),
    "revoke": ("--revoke",),
    "standby": ("--standby",),
    "activate": ("--activate",),
    "show": ("--details",),
    "time": ("--get-attr", "last-granted"),
    "delete": ("--cleanup",),
}
_CONFIRMATIONS = {  # The question that the user must answer with yes before each risky action.
    "grant": "another site must not hold this ticket; go on",
    "revoke": "the resources that depend on this ticket will be stopped; go on",
    "delete": "the state of this ticket will be forgotten; go on",
}


def _ticket(session: Session, args: list[str]) -> int:
    if len(args) != 2:
        raise session.usage_error(f"site ticket {'|'.join(_OPTIONS_BY_ACTION)} TICKET")
    action, ticket = args
    if action not in _OPTIONS_BY_ACTION:
        raise LanguageError(
            f"there is no ticket action {action}{did_you_mean(action, _OPTIONS_BY_ACTION)}",
            remedy="one of " + ", ".join(_OPTIONS_BY_ACTION),
        )
    question = _CONFIRMATIONS.get(action)
    # Released scripts rely on going ahead without -F, but at a terminal an empty answer must not.
    if question is not None and not session.confirm(f"{ticket}: {question}", default=session.ask is None):
        return session.error("nothing was done")
    force_option = ["--force"] if question is not None else []  # The shell has already handled the confirmation.
    code = session.run("crm_ticket", "-t", ticket, *_OPTIONS_BY_ACTION[action], *force_option)
    session.has_pending_change = action not in ("show", "time")
    return code


def _configured_tickets(session: Session) -> list[str]:
    tickets = [
        constraint.get("ticket") for constraint in session.cib().configuration.iterfind("constraints/rsc_ticket")
    ]
    return list(dict.fromkeys(name for name in tickets if name))


def _complete_ticket(session: Session, args: list[str]) -> Iterable[str]:
    return _OPTIONS_BY_ACTION if len(args) <= 1 else _configured_tickets(session)


LEVEL = Level(
    name="site",
    summary="Tickets between sites",
    commands=(
        Command(
            name="ticket",
            usage=f"{'|'.join(_OPTIONS_BY_ACTION)} TICKET",
            summary="Grant, revoke or show a ticket manually",
            example="site ticket grant ticketA",
            run=_ticket,
            complete=_complete_ticket,
            details="If two sites hold a ticket, both run the resources that depend on it. This command does not check the "
            "other site.",
        ),
    ),
)
