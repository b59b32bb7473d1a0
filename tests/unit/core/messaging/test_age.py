"""Tests for `since`, which says how long a node has been with its fellow members and is used to choose members."""

from __future__ import annotations

from quorate.core.membership.conclusion import conclude_round
from quorate.core.membership.links import FailureDetector
from quorate.core.membership.neighbourhood import Neighbourhood
from quorate.core.messaging.ordered_delivery import OrderedDelivery
from quorate.core.messaging.outbox import Outbox
from quorate.model.engine import wire
from tests.campaigns.group.cluster import engine_configuration


def newcomer() -> OrderedDelivery:
    configuration = engine_configuration(2, 3, ("lan",), 1000)
    detector = FailureDetector(configuration)
    neighbourhood = Neighbourhood(configuration.node, detector, configuration.token_ns)
    subject = OrderedDelivery(configuration, detector, neighbourhood, Outbox(configuration, detector))
    subject.start(22)
    return subject


def others(round_key: wire.ViewKey, view: wire.ViewKey) -> dict[int, wire.StatePacket]:
    return {node: wire.StatePacket(round_key, 10 * node + node, view, 0, (), (), 0, 0, 1) for node in (1, 3)}


def test_a_node_gets_an_age_with_its_first_view() -> None:
    """This also holds if it agreed to the others' view but did not see it begin."""
    subject = newcomer()
    subject.freeze()
    subject.state_packet((5, 1))  # the Install is lost; the others begin without waiting for it
    subject.freeze()
    states = {**others((6, 1), (5, 1)), 2: subject.state_packet((6, 1))}
    assert subject.prepare_install(conclude_round((6, 1), states), 0)
    subject.complete_install(0)
    assert subject.member_since == 6
