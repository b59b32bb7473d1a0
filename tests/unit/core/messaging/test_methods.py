"""Tests that a peer that uses another transport method is reported occasionally, and one that names no method
is not.
"""

from __future__ import annotations

import msgspec

from quorate.core.membership.configuration import LinkKind
from quorate.model.engine import group, wire
from quorate.simulation.network import Network
from quorate.simulation.world import World
from tests.campaigns.group.cluster import EngineNode, engine_configuration

SECOND = 10**9


def told(kinds: tuple[LinkKind, LinkKind]) -> list[tuple[int, group.Diagnosis]]:
    """Return the `method-differs` diagnoses of two nodes within three seconds, each node with its own kind of link."""
    world = World("methods")
    network = Network(world, ("lan",))
    diagnoses: list[tuple[int, group.Diagnosis]] = []
    for number, kind in enumerate(kinds, start=1):
        chosen = engine_configuration(number, 2, ("lan",), 1000)
        chosen = msgspec.structs.replace(
            chosen, links=tuple(msgspec.structs.replace(link, kind=kind) for link in chosen.links)
        )
        node = EngineNode(world, network, chosen)
        node.listener = lambda event, n=number: (  # type: ignore[misc]
            diagnoses.append((n, event)) if isinstance(event, group.Diagnosis) else None
        )
        node.start()
        node.send_request(group.JoinRequest(incarnation=number))
    while world.step(3 * SECOND):
        pass
    return [(node, event) for node, event in diagnoses if event.code == "method-differs"]


def test_different_methods_are_reported_once_on_both_nodes() -> None:
    diagnoses = told((LinkKind.UDP, LinkKind.MULTICAST))
    assert [(node, event.peer, event.link) for node, event in diagnoses] == [(1, 2, "lan"), (2, 1, "lan")]
    assert [event.fields for _, event in diagnoses] == [
        {"theirs": "multicast", "ours": "udp"},
        {"theirs": "udp", "ours": "multicast"},
    ]


def test_equal_methods_are_not_reported() -> None:
    assert told((LinkKind.MULTICAST, LinkKind.MULTICAST)) == []


def test_the_method_costs_no_byte() -> None:
    """The flags of node and link still fit into one byte on the wire."""
    assert (len(wire.LINK_METHODS) << wire.METHOD_SHIFT) | wire.NODE_FLAGS_MASK < 128
    assert {kind.value for kind in LinkKind} == set(wire.LINK_METHODS)
