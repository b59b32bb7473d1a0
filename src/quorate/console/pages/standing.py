"""How a resource, a node or an arbiter stands, in a few words."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import reduce

from ..reading.nodes import POSTPONING
from ..values import Arbiter, Failure, Node, Resource, Text
from ..web.elements import Child
from .language import Words

_RESOURCES: Mapping[str, str] = {
    "partly": "pages.partly",
    "stopped": "pages.stopped",
    "disabled": "pages.disabled",
    "failed": "pages.failed",
    "blocked": "pages.blocked",
    "unknown": "pages.unknown",
}
_ROLES: Mapping[str, str] = {"Promoted": "pages.promoted", "Unpromoted": "pages.unpromoted"}
_NODES: Mapping[str, str] = {
    "online": "pages.node-online",
    "joining": "pages.node-joining",
    "absent": "pages.node-absent",
    "fencing": "pages.node-fencing",
    "off": "pages.node-off",
}
_ARBITERS: Mapping[str, str] = {
    "granted": "pages.arbiter-granted",
    "free": "pages.arbiter-free",
    "refused": "pages.arbiter-refused",
    "silent": "pages.arbiter-silent",
    "unknown": "pages.arbiter-unknown",
}


def of_resource(words: Words, resource: Resource) -> str:
    found = list(_places(words, resource))
    places = reduce(lambda one, other: words("pages.also", one=one, other=other), found) if found else ""
    if resource.state in ("starting", "stopping"):
        nodes = tuple(dict.fromkeys(place.node for place in resource.places))
        if not nodes:
            return words("pages.starting" if resource.state == "starting" else "pages.stopping")
        return words("pages.starts-on" if resource.state == "starting" else "pages.stops-on", nodes=nodes)
    if resource.state == "running" or (resource.state == "partly" and places):
        return places if resource.state == "running" else words("pages.partly-on", places=places)
    return words(_RESOURCES[resource.state])


def _places(words: Words, resource: Resource) -> Iterator[str]:
    """Where a resource runs, in a phrase for each role. The role that serves comes first."""
    by_role: dict[str, list[str]] = {}
    for place in sorted(resource.places, key=lambda place: place.role != "Promoted"):
        by_role.setdefault(_ROLES.get(place.role, "pages.runs"), []).append(place.node)
    for code, nodes in by_role.items():
        yield words(code, nodes=tuple(nodes))


def notes(words: Words, resource: Resource, *, with_text: bool = True) -> Iterator[Child]:
    """What is to be said besides. `with_text`: also why it is not as it should be."""
    if with_text and resource.text is not None and resource.state != "disabled":
        yield words.text(resource.text)
    if resource.is_maintenance:
        yield words("pages.unwatched")
    elif not resource.is_managed:
        yield words("pages.unmanaged")
    if resource.failures and resource.state == "running":
        yield words("pages.has-failed", count=len(resource.failures))


def of_node(words: Words, node: Node) -> str:
    if node.state == "online" and (node.is_standby or node.is_maintenance):
        return words("pages.node-standby" if node.is_standby else "pages.node-maintenance")
    return words(_NODES[node.state])


def node_since(words: Words, node: Node) -> str:
    state = of_node(words, node)
    return (
        words("pages.node-since", state=state, at=words.moment(node.since))
        if node.since and node.state != "online"
        else state
    )


def of_arbiter(words: Words, arbiter: Arbiter) -> str:
    if arbiter.kind in POSTPONING and arbiter.state == "refused":
        return words("pages.arbiter-postpones")
    return words(_ARBITERS[arbiter.state])


def of_failure(words: Words, failure: Failure) -> str:
    """What the operation answered, or what became of it."""
    return words.plain(Text(text=failure.reason, said=failure.said_reason))
