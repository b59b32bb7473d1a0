"""Orders about tickets that a side without quorum is given, as booth gives them.

Tickets stand in the status section, which every side of a split cluster may change. When the sides meet, one state is kept, so an order
that was confirmed could be lost: a granted ticket's service runs nowhere, a revoked one's runs on beside the other site.

Decided here: such a side grants nothing. It carries out what takes a ticket away, because services may run on there, but does not confirm
it. That is said again as soon as there is a quorum, unless the ticket was granted anew in the meantime. Booth counts its orders (`term`),
and its count decides. Orders by hand have none: then the clocks of two nodes decide.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.replication.output import Output
from quorate.model import entries
from quorate.model.cib import CibError, parse_fragment
from quorate.model.cib.document import Element
from quorate.model.sentences import Sentence, say
from quorate.model.values import is_true, whole

from ..cluster import KnownCluster


def _orders(xml: bytes | None) -> dict[str, Element]:
    """Ticket -> what is ordered. Those whose attributes alone are changed are left out."""
    if xml is None or b"ticket_state" not in xml:
        return {}
    try:
        found = parse_fragment(xml).iter("ticket_state")
    except CibError:
        return {}  # it is refused with its reason when it is carried out
    return {each.get("id", ""): each for each in found if "granted" in each.attrib or "standby" in each.attrib}


def _is_taken(state: Element) -> bool:
    return not is_true(state.get("granted"), True) or is_true(state.get("standby"))


class _Taken(NamedTuple):
    """An order that no quorum has heard. `granted`: when the ticket was granted last, as this side knew it then. `term`: booth's number of
    the order; "" for one that was given by hand."""

    entry: entries.Change
    granted: str
    term: str


class TicketOrders:
    """`settle` whenever something has changed."""

    def __init__(self, cluster: KnownCluster) -> None:
        self._cluster = cluster
        self._taken: dict[str, _Taken] = {}  # by ticket
        self._said_in = 0  # the epoch

    def without_quorum(self, entry: entries.Change) -> tuple[list[Output], Sentence] | None:
        """What is done about the order on a side without quorum, and what its client is told; None: it is like any other change."""
        orders = _orders(entry.xml)
        if not orders:
            return None
        if grants := [ticket for ticket, order in orders.items() if not _is_taken(order)]:
            return [], say("refusals.ticket-without-quorum", ticket=grants[0])
        states = self._states()
        self._taken |= {ticket: _Taken(entry, _granted(states.get(ticket)), order.get("term", "")) for ticket, order in orders.items()}
        return [fx.Log(entry=entry)], say("refusals.ticket-taken-here", ticket=next(iter(orders)))

    def settle(self, situation: ev.Situation, epoch: int) -> list[Output]:
        if not self._taken or not (situation.synced and situation.rights.quorate) or epoch == self._said_in:
            return []
        self._said_in = epoch
        states = self._states()
        owed = [taken.entry for ticket, taken in self._taken.items() if _is_owed(states.get(ticket), taken)]
        if not owed:
            self._taken.clear()
        again = {entry.request: entry for entry in owed}.values()
        return [fx.Log(entry=msgspec.structs.replace(entry, request=f"{entry.request}-{epoch}")) for entry in again]

    def _states(self) -> dict[str, Element]:
        return {each.get("id", ""): each for each in self._cluster.state.cib.status.iterfind("tickets/ticket_state")}


def _granted(state: Element | None) -> str:
    return "" if state is None else state.get("last-granted", "")


def _is_owed(state: Element | None, taken: _Taken) -> bool:
    """Whether the ticket is still there as it was before the order. Two clocks are compared only if the others have granted it since the
    nodes parted, and nobody has counted the orders."""
    if state is None or _is_taken(state):
        return False
    term = state.get("term", "")
    if term.isdecimal() and taken.term.isdecimal() and whole(term) != whole(taken.term):
        return whole(term) < whole(taken.term)
    granted = _granted(state)
    return granted == taken.granted or not granted.isdecimal() or whole(granted) <= taken.entry.at
