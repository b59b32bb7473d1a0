"""Test that the only member keeps its tickets and transient attributes when its manager restarts."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.manager import restart_facts
from quorate.simulation.faults.nodes import KillManager

from .outages import Outage
from .regressions import assert_catches

TICKET = ("-F site ticket grant site", "configure rsc_ticket needs site: web loss-policy=stop")
ATTRIBUTE = ("node status-attr n1 set pingd 1", "configure location reach web rule -inf: not_defined pingd")


def start_survivor(commands: tuple[str, ...]) -> Outage:
    outage = Outage(2, *commands)
    outage.nodes["n2"].ask_to_stop()
    outage.wait(10)
    return outage


def kill_manager(outage: Outage) -> None:
    KillManager(node="n1").inject(outage.cluster)
    outage.wait(20)


@pytest.mark.parametrize("commands", [TICKET, ATTRIBUTE])
def test_the_service_keeps_running(commands: tuple[str, ...]) -> None:
    def play() -> None:
        outage = start_survivor(commands)
        service = outage.nodes["n1"].machine.services["web"]
        for _ in range(2):
            kill_manager(outage)
            assert outage.nodes["n1"].machine.services.get("web") is service, "the service was stopped"

    assert_catches(mock.patch.object(restart_facts, "encode_own_status", lambda *_: b""), play, "was stopped")


@pytest.mark.parametrize(
    ("commands", "withdrawal"),
    [(TICKET, "-F site ticket revoke site"), (ATTRIBUTE, "node status-attr n1 delete pingd")],
)
def test_what_was_just_withdrawn_does_not_come_back(commands: tuple[str, ...], withdrawal: str) -> None:
    outage = start_survivor(commands)
    assert outage.crm(withdrawal)[0] == 0
    kill_manager(outage)
    assert not outage.owners


def test_a_stop_of_the_cluster_still_ends_a_ticket() -> None:
    outage = start_survivor(TICKET)
    outage.nodes["n1"].ask_to_stop()
    outage.wait(10)
    for node in outage.nodes.values():
        node.start_software()
    outage.wait(20)
    assert outage.nodes["n1"].manager.situation.rights.may_take_over and not outage.owners
