"""Filters the cluster status for a user whom ACLs restrict, so that it names no node or resource that the user may not
see.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Final

import msgspec

from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.model.state.usage import NodeUsage
from quorate.model.words import in_words

RESOURCES: Final = ("primitive", "group", "clone", "master", "bundle")


def reduced(
    whole: protocol.StatusReply, seen: Cib, resources: frozenset[str], *, with_document: bool
) -> protocol.StatusReply:
    """Return the status as a restricted user may see it.

    `visible_cib` is the part of the CIB that the user may read, and `resources` has the ids of all resources. A message
    that names a hidden node or resource is left out.
    """
    names = _nodes_of(seen)
    hidden = hidden_names(whole, seen, resources)
    banners = [pair for pair in zip(whole.banners, whole.sentences, strict=True) if not names_any(pair[0], hidden)]
    return msgspec.structs.replace(
        whole,
        cib=seen.serialize() if with_document else None,
        nodes=tuple(node for node in whole.nodes if node.name in names),
        links=tuple(link for link in whole.links if link.peer in names),
        fences=tuple(_told(fence, hidden) for fence in whole.fences if fence.target in names),
        keys_behind=tuple(name for name in whole.keys_behind if name in names),
        banners=tuple(text for text, _ in banners),
        sentences=tuple(said for _, said in banners),
        waiting=tuple(each for each in whole.waiting if not names_any(f"{each.text} {each.command}", hidden)),
        arbiters=(),  # The user may not query these directly either.
        questions=(),
        slow=tuple((name, said) for name, said in whole.slow if not names_any(in_words(said), hidden)),
        losses=tuple(loss for loss in whole.losses if loss.node in names),
        promises=tuple(entry for entry in whole.promises if entry.node in names),
        polled=tuple(name for name in whole.polled if name not in hidden),
        usage=tuple(_without(told, hidden) for told in whole.usage if told.node in names),
    )


def hidden_names(whole: protocol.StatusReply, seen: Cib, resources: frozenset[str]) -> frozenset[str]:
    """Return the names of the nodes and resources that are not in `visible_cib`."""
    return frozenset(node.name for node in whole.nodes) - _nodes_of(seen) | resources - resources_of(seen)


def _nodes_of(cib: Cib) -> frozenset[str]:
    places = ("configuration/nodes/node", "status/node_state")
    return frozenset(each.get("uname", "") for place in places for each in cib.root.iterfind(place))


def _told(fence: protocol.FenceRecord, hidden: Collection[str]) -> protocol.FenceRecord:
    """Blank the id of a fencing record, and each field that names something hidden.

    The cause may name a failed resource, the device is a resource, and other nodes took part, one of which generated
    the id.
    """
    texts = {name: getattr(fence, name) for name in ("origin", "executor", "device", "reason", "cause")}
    return msgspec.structs.replace(
        fence, id="", **{name: "" for name, text in texts.items() if names_any(text, hidden)}
    )


def _without(usage: NodeUsage, hidden: Collection[str]) -> NodeUsage:
    """Return the usage with the memory of hidden services counted under `others_mib`."""
    own = sum(each.memory_mib for each in usage.services if each.name in hidden)
    services = tuple(each for each in usage.services if each.name not in hidden)
    return msgspec.structs.replace(usage, others_mib=usage.others_mib + own, services=services)


def resources_of(cib: Cib) -> frozenset[str]:
    section = cib.section("resources")
    return frozenset() if section is None else frozenset(each.get("id", "") for each in section.iter(*RESOURCES))


def names_any(text: str, names: Iterable[str]) -> bool:
    """Return whether the text contains one of the names as a whole word."""
    return any(name in text and re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text) for name in names)
