"""What an embedded engine works by, made of what the cluster agreed on.

A node knows itself by its id: it may get another name while it runs, but no other id, and its cluster no other name, for every
packet carries both.
"""

from __future__ import annotations

import msgspec

from quorate.core.messaging.configuration import (
    LARGE_BYTES,
    EngineConfiguration,
    LinkConfiguration,
    LinkKind,
    NodeConfiguration,
)
from quorate.model import settings
from quorate.model.ids import NodeId
from quorate.model.settings.agreed import Agreed

_SERIAL_BYTES_PER_SECOND = 0.85  # of the line's bytes: room for framing and the last stop bits
_SERIAL_MTU = 320


class NotForThisNode(ValueError):
    """Settings that this node cannot work by while it runs; one sentence."""


def configuration_of(agreed: Agreed, node: NodeId) -> EngineConfiguration:
    """The engine's configuration for a node, by the agreed settings. Raises NotForThisNode, or ValueError if the settings are damaged."""
    own_name = agreed.name_of(node)
    if own_name is None:
        raise NotForThisNode(f"this node (id {node}) is not in these settings; it goes on with those that it had")
    return EngineConfiguration(
        agreed=agreed,
        node=node,
        nodes=tuple(NodeConfiguration(id=NodeId(each.id), name=each.name) for each in agreed.nodes),
        links=tuple(_link(agreed, link, own_name) for link in agreed.links if ends_at(link, own_name)),
        fragment_large_bytes=0 if any(isinstance(link, settings.SerialLink) for link in agreed.links) else LARGE_BYTES,
    )


def changed(present: EngineConfiguration, agreed: Agreed) -> EngineConfiguration:
    """The next after `present`, with its bounds; `present` itself if nothing differs for an engine. Raises as `configuration_of`."""
    if agreed.cluster != present.cluster:
        raise NotForThisNode(
            f"the cluster is {present.cluster} to this node's engine and {agreed.cluster} in these settings; a cluster gets another "
            "name only while all its nodes are stopped"
        )
    made = configuration_of(agreed, present.node)
    here = msgspec.structs.replace(
        present, nodes=made.nodes, links=made.links, fragment_large_bytes=made.fragment_large_bytes, pace_ms=0, leaving=()
    )
    is_same = here == present and (made.epoch, made.essentials) == (present.epoch, present.essentials)
    return present if is_same else msgspec.structs.replace(here, agreed=agreed)


def ends_at(link: settings.Link, name: str) -> bool:
    """Every link over a network ends at every node; a serial one at those with a device."""
    return not isinstance(link, settings.SerialLink) or name in link.devices


def _link(agreed: Agreed, link: settings.Link, own_name: str) -> LinkConfiguration:
    is_serial = isinstance(link, settings.SerialLink)
    ends = link.devices if isinstance(link, settings.SerialLink) else link.addresses
    here = msgspec.structs.astuple(link)[1:]  # all but the name: port, group, speed
    own = " ".join([ends[own_name], *(str(each) for each in here if isinstance(each, int | str))])
    return LinkConfiguration(
        name=link.name,
        number=link.number,
        kind=LinkKind(link.kind),
        peers=tuple(
            (NodeId(node.id), ends[node.name]) for node in agreed.nodes if node.name != own_name and node.name in ends
        ),
        own=own,
        mtu_bytes=_SERIAL_MTU if is_serial else 1400,
        bytes_per_second=int(link.baud / 10 * _SERIAL_BYTES_PER_SECOND) if isinstance(link, settings.SerialLink) else 0,
    )
