"""Test the embedded engine on links where one datagram reaches all nodes, with the usual faults and invariants."""

from __future__ import annotations

import pytest

from quorate.core.membership.configuration import LinkConfiguration
from quorate.model.engine import wire
from quorate.model.ids import NodeId
from tests.campaigns.group.cluster import GroupCluster
from tests.campaigns.group.run import run_group_seed


def shared_cluster(name: str, nodes: int, *, token_ms: int, links: tuple[str, ...]) -> GroupCluster:
    """Return a cluster in which all links except the serial ones use multicast."""
    link_names = tuple(link if link.startswith("serial") else f"multicast-{link}" for link in links)
    return GroupCluster(name, nodes, token_ms=token_ms, links=link_names)


@pytest.mark.parametrize("nodes", [2, 3, 4, 5])
@pytest.mark.parametrize("seed", range(3))
def test_invariants_hold_on_multicast_links(seed: int, nodes: int) -> None:
    run = run_group_seed(seed, nodes, make_cluster=shared_cluster)
    assert run.violation is None, run.violation


def test_a_packet_for_one_node_is_unicast_and_a_proposal_goes_to_its_members() -> None:
    link = GroupCluster("x", 4, token_ms=500, links=("multicast",)).nodes[1].configuration.links[0]
    assert isinstance(link, LinkConfiguration)
    some, everybody = (NodeId(2), NodeId(3)), (NodeId(2), NodeId(3), NodeId(4))
    ordered = wire.OrderedBlocks((5, 1), 1, 1, 0, ())
    assert link.recipients(some, ordered) == everybody
    assert link.recipients(some[:1], ordered) == some[:1]
    assert link.recipients(some, wire.ViewProposal((5, 1), ())) == some
    plain = GroupCluster("x", 4, token_ms=500, links=("lan",)).nodes[1].configuration.links[0]
    assert plain.recipients(some, ordered) == some
