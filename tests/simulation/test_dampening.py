"""Attributes with a delay take effect on all nodes together, and do not outlive their node."""

from unittest import mock

import pytest

from quorate.core import attributes
from quorate.core.attributes import AttributeDampener
from quorate.model.cib import status
from quorate.model.messages import protocol
from tests.campaigns.shell import SimulatedConnection

from .outages import Outage
from .regressions import assert_catches


def set_pingd(outage, through, value, seconds=0, **fields):
    serial, key = outage.cluster.new_request("ping")
    request = protocol.AttributeSet(
        serial=serial, request=key, name="pingd", value=value, delay_ms=seconds * 1000, **fields
    )
    assert SimulatedConnection(outage.cluster, through).ask(request, protocol.Reply).rc == 0


def read_pingd(outage, node):
    return status.get_attribute(outage.nodes["n1"].manager.state.cib, node, "pingd")


def test_a_gateway_that_fails_and_returns_for_all_nodes_moves_nothing():
    def scenario():
        outage = Outage(2, "configure location connected web rule pingd: defined pingd")
        (owner,) = outage.owners
        (peer,) = set(outage.nodes) - {owner}
        service = outage.nodes[owner].machine.services["web"]
        for value, names in (("1000", (owner, peer)), ("0", (owner, peer)), ("1000", (peer, owner))):
            for name in names:
                set_pingd(outage, name, value, 5)
                outage.wait(3)
            outage.wait(3)
            assert read_pingd(outage, owner) == read_pingd(outage, peer) == value
        assert outage.nodes[owner].machine.services.get("web") is service, "moved"

    assert_catches(mock.patch.object(AttributeDampener, "_end_delays", lambda *_: []), scenario, "moved")


def test_a_repeated_value_does_not_shorten_the_delay_of_the_next_change():
    def scenario():
        outage = Outage(2)
        set_pingd(outage, "n1", "1")
        for value in "110101":
            set_pingd(outage, "n1", value, 5)
            outage.wait(2)
            assert read_pingd(outage, "n1") == "1", "not dampened"

    assert_catches(mock.patch.object(attributes, "get_any_attribute", lambda *_: None), scenario, "not dampened")


ERASURES = {
    "fencing": lambda outage: outage.power_off("n2"),
    "shutdown": lambda outage: outage.nodes["n2"].ask_to_stop(),
    "deletion": lambda outage: set_pingd(outage, "n2", None),
    "pattern": lambda outage: set_pingd(outage, "n2", None, pattern=True),
}


@pytest.mark.parametrize("erasure", ERASURES)
def test_a_waiting_value_does_not_come_back(erasure):
    def scenario():
        outage = Outage(2)
        set_pingd(outage, "n1", "1", 40, node="n2")
        set_pingd(outage, "n1", "1", 40)
        ERASURES[erasure](outage)
        outage.wait(41)
        assert (read_pingd(outage, "n1"), read_pingd(outage, "n2")) == ("1", None), "is back"

    assert_catches(mock.patch.object(AttributeDampener, "_drop", lambda *_: []), scenario, "is back")
