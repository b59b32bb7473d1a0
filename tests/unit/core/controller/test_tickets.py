"""The DC restores held tickets after a restart of the cluster, unless they were revoked or have expired."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from quorate.core.controller.tickets import ticket_restore_entries
from quorate.model import entries
from quorate.model.cib import Operation, apply, status
from quorate.model.cib.held_tickets import HELD_TICKETS_ATTRIBUTE
from tests import build

HELD = '<tickets><ticket_state id="site" granted="true" expires="100"/></tickets>'
REVOKED = b'<tickets><ticket_state id="site" granted="false"/></tickets>'


@pytest.fixture
def cib():
    document = build.cib("")
    status.set_attribute(document, "n1", HELD_TICKETS_ATTRIBUTE, HELD)
    return document


def plan_restore(cib, wall=0, may_fence=True):
    situation = SimpleNamespace(node="n1", online=("n1",), rights=SimpleNamespace(may_fence=may_fence))
    return [
        Operation(kind=entry.kind, section=entry.section, xml=entry.xml)
        for entry in ticket_restore_entries(cib, situation, wall, "run")
        if isinstance(entry, entries.Change)
    ]


@pytest.mark.parametrize(("wall", "may_fence", "grants"), [(99, True, ["true"]), (100, True, []), (99, False, [])])
def test_a_restore_needs_quorum_and_an_unexpired_ticket(cib, wall, may_fence, grants):
    for operation in plan_restore(cib, wall, may_fence):
        assert apply(cib, operation).rc == 0
    assert cib.status.xpath("tickets/ticket_state/@granted") == grants


def test_a_revocation_wins_against_a_restore_in_flight(cib):
    (restore,) = plan_restore(cib)
    assert apply(cib, Operation(kind="create", section="status", xml=REVOKED)).rc == 0
    apply(cib, restore)
    assert cib.status.xpath("tickets/ticket_state/@granted") == ["false"]
    assert plan_restore(cib) == []
