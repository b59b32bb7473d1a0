"""Words what a node says while it is *cut off*: it is alone, and all its heartbeat ports are down.

The other nodes are most likely running then, and a confirmation that one of them is off would give its services two
owners. So every remedy gives way to the repair of this node's own network.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from quorate.core.quorum.conditions import Presence
from quorate.model.sentences import Sentence, say
from quorate.model.words import problem_and_remedy

from .cluster import ClusterView
from .cluster_wait import ClusterWait


def format_cut_off_banners(cluster: ClusterView) -> Iterator[Sentence]:
    """Yield the warning, unless all other nodes are known to be off."""
    others = (name for name, _, _ in cluster.configuration.nodes if name != cluster.node)
    nodes = tuple(name for name in others if cluster.state.presence(name) is not Presence.DOWN)
    if cluster.dead_ports and nodes:
        yield say("losses.cut-off-banner", ports=cluster.dead_ports, nodes=nodes)


def with_own_repair(wait: ClusterWait, ports: tuple[str, ...]) -> ClusterWait:
    """Return a wait with the repair of these ports, if there are any, as its remedy. The message keeps its fields."""
    message = wait.localized_message
    problem, remedy = problem_and_remedy(message) if ports else (message, "")
    if not ports or not (remedy or wait.command) or wait.code == "scheduler":
        return wait
    wrapper = say("losses.cut-off-wait", problem=problem, look=message.fields.get("look", ""), ports=ports)
    fields = {**message.fields, **wrapper.fields}
    fields.pop("command", None)
    return replace(wait, localized_message=Sentence(wrapper.code, fields), command="quorate links")
