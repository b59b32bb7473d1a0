"""What test_group.py shares with other test files."""

from __future__ import annotations

from quorate.model.engine import group
from quorate.model.ids import MILLISECOND
from quorate.simulation.campaigns.group.cluster import GroupCluster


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
    """What the engine of a node tells its manager from now on."""
    told: list[group.EngineEvent] = []
    inner = cluster.nodes[node].listener

    def listen(event: group.EngineEvent) -> None:
        told.append(event)
        inner(event)

    cluster.nodes[node].listener = listen
    return told


def diagnoses(told: list[group.EngineEvent]) -> list[tuple[str, int | None, str | None]]:
    return [(each.code, each.peer, each.link) for each in told if isinstance(each, group.Diagnosis)]
