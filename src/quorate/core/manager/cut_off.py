"""Words what a node says while it is *cut off*: it is alone, and all its heartbeat ports are down.

The other nodes are most likely running then, and a confirmation that one of them is off would give its services two
owners. So every remedy gives way to the repair of this node's own network.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from quorate.core import effects as fx
from quorate.core.arbitration.own_carrier import CarrierView
from quorate.core.quorum.conditions import Presence
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words, problem_and_remedy

from .cluster import ClusterView
from .cluster_wait import ClusterWait
from .fencing_waits import CONFIRM_COMMAND


def find_dead_ports(cluster: ClusterView, carrier: CarrierView, now: int) -> tuple[str, ...]:
    """Return this node's heartbeat ports if it is cut off.

    A direct cable also has no carrier while its other end is shut down or fenced, which a node with quorum can rely on.
    """
    view = cluster.situation.view
    ports = carrier.list_dead_ports(now) if view is not None and len(view.nodes) == 1 else ()
    return ports if ports and (_list_unknown_nodes(cluster) or not cluster.situation.rights.quorate) else ()


def _list_unknown_nodes(cluster: ClusterView) -> tuple[str, ...]:
    """Return the other nodes, except for those that are known to be off or have shut down."""
    others = (name for name, _, _ in cluster.configuration.nodes if name != cluster.node)
    return tuple(name for name in others if cluster.state.presence(name) not in (Presence.DOWN, Presence.LEFT))


def format_cut_off_banners(cluster: ClusterView) -> Iterator[Sentence]:
    if cluster.dead_ports and (nodes := _list_unknown_nodes(cluster)):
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


def withdraw_confirmation(effect: fx.Effect, ports: tuple[str, ...]) -> fx.Effect:
    """Return the effect. If it is a refusal that offers a confirmation, it advises the repair of these ports instead."""
    if not (isinstance(effect, fx.AnswerClient) and isinstance(reply := effect.answer, protocol.Reply)):
        return effect
    if not reply.rc or CONFIRM_COMMAND not in reply.message:
        return effect
    problem, remedy = problem_and_remedy(reply.localized_message or reply.message)
    if not remedy:  # The wording of a refusal that the log stores is fixed. Its remedy follows a semicolon.
        problem = reply.message.partition("; ")[0]
    message = say("losses.cut-off-refusal", problem=problem, ports=ports)
    return replace(effect, answer=replace(reply, message=in_words(message), localized_message=message))
