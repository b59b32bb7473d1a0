"""Test that a ticket survives a full cluster stop with running services, unless it was revoked or has expired."""

from __future__ import annotations

import pytest

from quorate.core.replication.stored import apply_stored_change
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.held_tickets import HELD_TICKETS_ATTRIBUTE
from quorate.model.ids import SECOND
from tests.build import cib
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.daily.mutants import BUGS
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.runner import bug_applied
from tests.campaigns.shell import run_crm

from .regressions import assert_catches

WALL = 1_700_000_000  # the simulator's wall clock at the start


def in_maintenance(size: int, owner: str, expires_s: int = 600) -> SimulatedDay:
    needs = '<rsc_ticket id="needs" rsc="branch" ticket="site" loss-policy="stop"/>'
    home = f'<rsc_location id="home" rsc="branch" node="{owner}" score="100"/>'
    piece = ConfigurationPiece(id="branch", xml=format_primitive("branch", "Service"), constraints=needs + home)
    day = SimulatedDay(1, run_crm, fixed_cib=format_cib([f"n{number + 1}" for number in range(size)], [piece], {}, 100))
    day._start_cluster()
    assert day.crm(f"-t site -g --force -S expires -v{WALL + expires_s}", "crm_ticket") == 0 and day.wait_idle()
    assert day.cluster.owners("branch") == [owner]
    assert day.crm("-F configure property maintenance-mode=true") == 0 and day.wait_idle()
    return day


def pass_time(day: SimulatedDay, seconds: int) -> None:
    day.world.run_until(day.world.now + seconds * SECOND)


def stop(day: SimulatedDay, *names: str, pause_s: int = 5) -> None:
    for name in names:
        day.cluster.nodes[name].ask_to_stop()
        pass_time(day, pause_s)
    pass_time(day, 5)
    assert all(day.cluster.nodes[name].has_departed for name in names)


def start_and_manage(day: SimulatedDay, *names: str) -> None:
    for name in names:
        day.cluster.nodes[name].start_software()
        pass_time(day, 3)
    assert day.wait_idle() and day.crm("-F configure property maintenance-mode=false") == 0 and day.wait_idle()


@pytest.mark.parametrize("pause_s", [0, 5], ids=["together", "in turn"])
@pytest.mark.parametrize("returning", [1, -1], ids=["first back first", "last back first"])
@pytest.mark.parametrize(("size", "owner"), [(2, "n1"), (2, "n2"), (3, "n1"), (3, "n3")])
def test_a_service_keeps_its_ticket(size: int, owner: str, returning: int, pause_s: int) -> None:
    day = in_maintenance(size, owner)
    service = day.cluster.nodes[owner].machine.services["branch"]
    stop(day, *day.node_names, pause_s=pause_s)
    start_and_manage(day, *day.node_names[::returning])
    assert day.cluster.nodes[owner].machine.services.get("branch") is service
    manager = day.cluster.nodes["n1"].manager
    assert manager is not None and not any(
        status.get_attribute(manager.state.cib, name, HELD_TICKETS_ATTRIBUTE) for name in day.node_names
    )


@pytest.mark.parametrize("returning", [1, -1], ids=["first back first", "last back first"])
def test_a_ticket_that_was_revoked_after_the_first_node_left_stays_revoked(returning: int) -> None:
    day = in_maintenance(2, "n1")
    stop(day, "n1")
    assert day.crm("-t site -r --force", "crm_ticket") == 0
    stop(day, "n2")
    start_and_manage(day, *day.node_names[::returning])
    assert day.cluster.owners("branch") == []


def test_a_ticket_that_is_revoked_before_the_last_node_is_back_stays_revoked() -> None:
    day = in_maintenance(3, "n1")
    stop(day, "n1", "n2", "n3")
    for name in ("n1", "n2"):
        day.cluster.nodes[name].start_software()
    pass_time(day, 3)
    assert day.crm("-t site -r --force", "crm_ticket") == 0
    start_and_manage(day, "n3")
    assert day.cluster.owners("branch") == []


def test_a_revocation_that_overtakes_the_restoring_entry_wins() -> None:
    state = cib("")
    for granted, is_refused in (("false", False), ("true", True)):
        xml = f'<tickets><ticket_state id="site" granted="{granted}"/></tickets>'.encode()
        change = entries.Change(
            request_id=granted, origin="n1", client="", user="", kind="create", section="status", xml=xml
        )
        assert bool(apply_stored_change(state, change)) is is_refused
    assert [ticket.get("granted") for ticket in state.status.iter("ticket_state")] == ["false"]


def test_a_ticket_that_has_expired_meanwhile_is_lost() -> None:
    day = in_maintenance(2, "n1", expires_s=60)
    stop(day, "n1", "n2")
    pass_time(day, 60)
    start_and_manage(day, "n1", "n2")
    assert day.cluster.owners("branch") == []


def test_the_ticket_is_lost_unless_the_last_node_stores_it() -> None:
    def scenario() -> None:
        day = in_maintenance(2, "n2")
        stop(day, "n1", "n2")
        start_and_manage(day, "n1", "n2")
        assert day.cluster.owners("branch") == ["n2"], "ticket lost"

    assert_catches(bug_applied(BUGS["tickets-not-held"]), scenario, "ticket lost")
