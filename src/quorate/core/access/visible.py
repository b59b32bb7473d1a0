"""Filters the cluster status for a user whom ACLs restrict, so that it names no node or resource that the user may not
see.

The manager (the node's main daemon) applies this to its status replies. The web console uses the same helpers to hide
names in its previews.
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

RESOURCE_TAGS: Final = ("primitive", "group", "clone", "master", "bundle")


def filter_status(
    status: protocol.StatusReply, visible_cib: Cib, resources: frozenset[str], *, with_document: bool
) -> protocol.StatusReply:
    """Return the status as a restricted user may see it.

    `visible_cib` is the part of the CIB that the user may read, and `resources` has the ids of all resources. A message
    that names a hidden node or resource is left out.
    """
    visible_nodes = _nodes_of(visible_cib)
    hidden = hidden_names(status, visible_cib, resources)
    banners = [
        pair for pair in zip(status.banners, status.banner_messages, strict=True) if not mentions_any(pair[0], hidden)
    ]
    return msgspec.structs.replace(
        status,
        cib=visible_cib.serialize() if with_document else None,
        nodes=tuple(node for node in status.nodes if node.name in visible_nodes),
        links=tuple(link for link in status.links if link.peer in visible_nodes),
        fences=tuple(_redact_fence(fence, hidden) for fence in status.fences if fence.target in visible_nodes),
        # The nodes that are not known to use the new cluster key yet.
        keys_behind=tuple(name for name in status.keys_behind if name in visible_nodes),
        banners=tuple(text for text, _ in banners),
        banner_messages=tuple(message for _, message in banners),
        waiting=tuple(item for item in status.waiting if not mentions_any(f"{item.text} {item.command}", hidden)),
        arbiters=(),  # The user may not query these directly either.
        questions=(),
        slow_actions=tuple(
            (name, message) for name, message in status.slow_actions if not mentions_any(in_words(message), hidden)
        ),
        losses=tuple(loss for loss in status.losses if loss.node in visible_nodes),
        promises=tuple(entry for entry in status.promises if entry.node in visible_nodes),
        polled_services=tuple(name for name in status.polled_services if name not in hidden),
        usage=tuple(_redact_usage(usage, hidden) for usage in status.usage if usage.node in visible_nodes),
    )


def hidden_names(status: protocol.StatusReply, visible_cib: Cib, resources: frozenset[str]) -> frozenset[str]:
    """Return the names of the nodes and resources that are not in `visible_cib`."""
    return frozenset(node.name for node in status.nodes) - _nodes_of(visible_cib) | resources - resources_of(
        visible_cib
    )


def _nodes_of(cib: Cib) -> frozenset[str]:
    paths = ("configuration/nodes/node", "status/node_state")
    return frozenset(element.get("uname", "") for path in paths for element in cib.root.iterfind(path))


def _redact_fence(fence: protocol.FenceRecord, hidden: Collection[str]) -> protocol.FenceRecord:
    """Blank the id of a fencing record, and each field that names something hidden.

    The cause may name a failed resource, the device is a resource, and other nodes took part, one of which generated
    the id.
    """
    texts = {name: getattr(fence, name) for name in ("origin", "executor", "device", "reason", "cause")}
    return msgspec.structs.replace(
        fence, id="", **{name: "" for name, text in texts.items() if mentions_any(text, hidden)}
    )


def _redact_usage(usage: NodeUsage, hidden: Collection[str]) -> NodeUsage:
    """Return the usage with the memory of hidden services counted under `others_mib`."""
    hidden_mib = sum(service.memory_mib for service in usage.services if service.name in hidden)
    services = tuple(service for service in usage.services if service.name not in hidden)
    return msgspec.structs.replace(usage, others_mib=usage.others_mib + hidden_mib, services=services)


def resources_of(cib: Cib) -> frozenset[str]:
    section = cib.section("resources")
    return (
        frozenset() if section is None else frozenset(element.get("id", "") for element in section.iter(*RESOURCE_TAGS))
    )


def mentions_any(text: str, names: Iterable[str]) -> bool:
    """Return whether the text contains one of the names as a whole word."""
    return any(name in text and re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text) for name in names)
