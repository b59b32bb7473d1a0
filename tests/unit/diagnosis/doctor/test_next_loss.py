"""Tests that the impact of the next node failure is computed quickly, however many constraints there are."""

from __future__ import annotations

from itertools import pairwise, product

import pytest

from quorate.core.scheduler.cluster import Node
from quorate.core.scheduler.prospects import assess
from quorate.diagnosis.doctor import next_loss

from .states import NOW, cluster, resource, up


def test_each_service_is_visited_once_although_many_paths_lead_to_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each service of a pair is colocated with both of the next pair, so there are 4096 paths from the first to the
    last.
    """
    levels = [(f"a{level}", f"b{level}") for level in range(13)]
    names = [name for level in levels for name in level]
    pairs = [pair for level_names, other in pairwise(levels) for pair in product(level_names, other)]
    constraints = [f'<rsc_colocation id="{a}-{b}" rsc="{a}" with-rsc="{b}" score="INFINITY"/>' for a, b in pairs]
    constraints.append(f'<rsc_location id="l" rsc="{names[-1]}" node="n2" score="-INFINITY"/>')
    state = cluster(up(*names), resources="".join(map(resource, names)), constraints="".join(constraints), size=2)
    prospects = assess(state.cib.root, NOW)
    by_id = prospects.cluster.resource_by_id
    visits: list[str] = []
    see = next_loss.is_node_available

    def counted(node: Node, score: int = 0) -> bool:
        visits.append(node.name)
        return see(node, score)

    monkeypatch.setattr(next_loss, "is_node_available", counted)
    assert not next_loss.find_pinned_services(prospects, [by_id["a0"]]), "it could follow the last one"
    assert len(visits) < 10 * len(names)
    (last,) = next_loss.find_pinned_services(prospects, [by_id[names[-1]]])
    assert (last.node, last.reason) == ("n1", "configured")
