"""Helpers for simulated group clusters, shared by test_group.py and other test files."""

from __future__ import annotations

from quorate.model.engine import group
from quorate.model.ids import MILLISECOND
from tests.campaigns.group.cluster import GroupCluster


def together(nodes: int = 3, links: tuple[str, ...] = ("lan",), token_ms: int = 1000) -> GroupCluster:
    cluster = GroupCluster("promises", nodes, links=links, token_ms=token_ms)
    cluster.start()
    assert cluster.run_while(lambda: not cluster.is_converged(), 5)
    return cluster


def settle_ms(cluster: GroupCluster, seconds: float = 20) -> float:
    began = cluster.world.now
    assert cluster.run_while(lambda: not cluster.is_converged(), seconds), cluster.checker.format_divergence()
    return (cluster.world.now - began) / MILLISECOND


def listened(cluster: GroupCluster, node: int) -> list[group.EngineEvent]:
    """Return a list that collects the events which a node's engine sends to its manager from now on."""
    events: list[group.EngineEvent] = []
    original_listener = cluster.nodes[node].listener

    def listen(event: group.EngineEvent) -> None:
        events.append(event)
        original_listener(event)

    cluster.nodes[node].listener = listen
    return events


def diagnoses(told: list[group.EngineEvent]) -> list[tuple[str, int | None, str | None]]:
    return [(event.code, event.peer, event.link) for event in told if isinstance(event, group.Diagnosis)]
