"""Nodes, links and arbiters."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Literal

from quorate.core.doctor import NodeState, being_fenced, state_beside, state_of_node
from quorate.core.scheduler.working_set import Node as Known
from quorate.model.messages import protocol
from quorate.model.state.usage import NodeUsage
from quorate.model.store.won import Won
from quorate.tools.masks import HIDDEN, Masks
from quorate.tools.monitor.status import attributes_of, sorted_nodes

from ..values import Arbiter, Link, Node
from .look import ClusterSnapshot
from .texts import masked

Health = Literal["green", "yellow", "red"]
_HEALTH: tuple[Health, ...] = ("red", "yellow")
_REFUSED = ("held", "stale", "objects")
POSTPONING = ("manual", "delay")  # arbiters that only make a takeover wait


def nodes(look: ClusterSnapshot, consoles: Mapping[str, str]) -> Iterator[Node]:
    """Members in the order of their ids, then remote and guest nodes. `consoles`: the addresses of their own ones, by name."""
    reply = look.reply
    fencing = being_fenced(reply)
    usage = {each.node: each for each in reply.usage}
    won = dict(reply.won)
    for facts in sorted(reply.nodes, key=lambda node: node.id):
        state = state_of_node(facts, fencing)
        known = look.ws.node_by_name.get(facts.name)
        yield Node(
            name=facts.name,
            id=facts.id,
            state=state,
            since=_since(reply, facts, state),
            is_dc=facts.name == reply.dc,
            is_here=facts.name == reply.node,
            is_standby=known is not None and known.standby,
            is_maintenance=known is not None and known.maintenance,
            votes=facts.votes,
            health=_health(known.attributes if known is not None else {}),
            attributes=shown_attributes(known),
            console=consoles.get(facts.name, ""),
            store_keys=won.get(facts.name, Won()).keys,
            has_claims=won.get(facts.name, Won()).claims > 0,
            **_memory(usage.get(facts.name)),
        )
    for each in sorted_nodes(look.ws):
        if each.is_remote_or_guest:
            yield _beside(each, state_beside(each, fencing))


def _memory(told: NodeUsage | None) -> dict[str, Any]:
    if told is None:
        return {}
    services = {each.name: each.memory_mib for each in told.services if each.memory_mib}
    return {"memory_mib": told.total_mib, "memory_needed_mib": told.others_mib + sum(services.values()), "services_memory_mib": services}


def _beside(node: Known, state: NodeState) -> Node:
    """One that is no member."""
    return Node(
        name=node.name,
        id=0,
        state=state,
        is_standby=node.standby,
        is_maintenance=node.maintenance,
        votes=0,
        health=_health(node.attributes),
        attributes=shown_attributes(node),
        kind="guest" if node.is_guest else "remote",
    )


def shown_attributes(node: Known | None) -> dict[str, str]:
    """A node's attributes, without secrets."""
    masks = Masks()
    found = attributes_of(node) if node is not None else []
    return {name: HIDDEN if masks.hides(name) else masks.text(value) for name, value in found}


def _since(reply: protocol.StatusReply, facts: protocol.NodeFacts, state: NodeState) -> int | None:
    if state == "off":
        fences = [fence for fence in reply.fences if fence.target == facts.name and fence.action != "on"]
        ended = [fence.ended_at for fence in fences if fence.state == "success"]
        return ended[-1] if ended and facts.presence == "down" else None
    return facts.lost_at or None


def _health(attributes: Mapping[str, str]) -> Health:
    said = {value.lower() for name, value in attributes.items() if name.startswith("#health")}
    return next((colour for colour in _HEALTH if colour in said), "green")


def links(reply: protocol.StatusReply) -> Iterator[Link]:
    for each in reply.links:
        yield Link(node=reply.node, peer=each.peer, name=each.link, kind=each.kind, address=each.address, is_up=each.up)


def arbiters(reply: protocol.StatusReply) -> Iterator[Arbiter]:
    for each in reply.arbiters:
        yield Arbiter(name=each.name, kind=each.kind, state=_word(each), text=masked(each.detail), said=each.said)


def _word(arbiter: protocol.ArbiterState) -> Literal["granted", "free", "refused", "silent", "unknown"]:
    """The state of an arbiter in one word. Silence comes first: a grant that is not renewed will end."""
    if arbiter.kind in POSTPONING:
        return "free" if arbiter.granted else "refused"
    if arbiter.last == "silent":
        return "silent"
    if arbiter.granted:
        return "granted"
    return "refused" if arbiter.last in _REFUSED else "free" if arbiter.last else "unknown"
