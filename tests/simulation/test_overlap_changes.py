"""A service loses `overlap=harmless` only when no absent node can still run it."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.manager.clients import logged_requests, overlap_changes

from .outages import WATCHDOG, Outage
from .regressions import assert_catches

HARMLESS, HARMFUL = "resource meta web set overlap harmless", "resource meta web delete overlap"
ON_N3 = "configure location home web 1000: n3"
UNFENCED = "configure property stonith-enabled=false"


@pytest.mark.parametrize(
    ("setup", "change"),
    [
        ((UNFENCED, HARMLESS), HARMFUL),
        # The device reboots n3, which starts a copy behind the cut.
        pytest.param((HARMLESS,), HARMFUL, marks=pytest.mark.soak),
        pytest.param((UNFENCED, HARMLESS), "-F resource meta web set requires quorum", marks=pytest.mark.soak),
        ((UNFENCED, "resource meta web set requires nothing"), "resource meta web delete requires"),
    ],
)
def test_the_change_is_refused_during_a_cut(setup: tuple[str, ...], change: str) -> None:
    def scenario() -> None:
        outage = Outage(3, ON_N3, *setup, tables=WATCHDOG)
        outage.cut("n3")
        outage.wait(90)
        assert len(outage.owners) == 2
        code, message = outage.crm(change)
        assert code and "--confirm n3" in message, "accepted with two owners"
        assert outage.crm("resource meta web set priority 1")[0] == 0
        outage.power_off("n3")
        outage.confirm("n3")
        assert outage.crm(change)[0] == 0

    assert_catches(mock.patch.object(overlap_changes, "find_unconfirmed_nodes", lambda *_: []), scenario, "two owners")


def test_a_cut_that_is_not_yet_noticed_fails_the_command() -> None:
    def scenario() -> None:
        outage = Outage(3, ON_N3, UNFENCED, HARMLESS, tables=WATCHDOG)
        outage.cut("n3")
        code, message = outage.crm(HARMFUL)
        assert code and "n3 was lost meanwhile" in message, "reported as done"

    assert_catches(mock.patch.object(logged_requests, "find_unconfirmed_nodes", lambda *_: []), scenario, "as done")


def test_the_change_is_accepted_while_all_nodes_are_online() -> None:
    assert Outage(3, HARMLESS).crm(HARMFUL)[0] == 0


@pytest.mark.parametrize("has_left", [False, True])
def test_a_deletion_waits_only_for_a_node_that_has_not_stopped(has_left: bool) -> None:
    outage = Outage(3, UNFENCED, HARMLESS)
    outage.nodes["n3"].ask_to_stop() if has_left else outage.cut("n3")
    outage.wait(15)
    assert outage.crm("resource stop web")[0] == 0
    outage.wait(5)
    assert (outage.crm("configure delete web")[0] == 0) is has_left
