"""Messages about what the cluster does not know or cannot do: unknown names, lost nodes and unusable fence devices."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-node": "{node} is not a node of this cluster. The nodes are: {nodes}",
    "already-stopped": "{node} is already stopped",
    "stop-lost": (
        "{node} is lost, so it cannot be asked to stop, and services may still run there. `crm status` shows what the "
        "cluster waits for"
    ),
    "stop-left-with-services": (
        "{node} has left the cluster while services still run there. To stop them, start quorate on {node} first"
    ),
    "not-online": "{node} is not online",
    # The following are inserted as {look} into the messages about a node that is not fenced.
    "device-disabled": (
        "Its fence {devices:device|devices} {devices:several} {devices:is|are} disabled. Run `{command}`, and the "
        "cluster tries again to fence the node. {look}"
    ),
    "device-banned": (
        "Constraints ban its fence device {device} from every node that could use it. Remove such a constraint, and "
        "the cluster tries again to fence the node: `crm resource constraints {device}` lists them. "
    ),
    "device-unfit": "No fence device can be used ({reason}). ",
    "device-for-others": (
        "No fence device is set up for this node: check the host list of {devices:several}, and the fencing topology, "
        "with `crm configure show`. "
    ),
}
