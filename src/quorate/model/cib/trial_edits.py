"""Edits of a trial copy of the CIB, on which a command runs the scheduler to see what would happen."""

from __future__ import annotations

from lxml import etree


def ensure_child(parent: etree._Element, tag: str) -> etree._Element:
    """Return the first child with this tag, appending one if there is none."""
    child = parent.find(tag)
    return etree.SubElement(parent, tag) if child is None else child


def ensure_ticket_state(status: etree._Element, ticket: str) -> etree._Element:
    """Return a ticket's element in the status section, creating it if it is missing."""
    tickets = ensure_child(status, "tickets")
    state = next((child for child in tickets if child.get("id") == ticket), None)
    return etree.SubElement(tickets, "ticket_state", id=ticket) if state is None else state
