"""Warnings about settings in quorate.toml or the CIB that are valid but risky, each followed by its remedy."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "one-node": "there is only one node, so nothing can fail over",
    "add-nodes": "add the others under [[nodes]]",
    # In the keys, "path" means a heartbeat link.
    "one-path": "there is only one heartbeat link, so one cable fault can split the cluster",
    "add-path": "add a second [[links]] over another NIC and switch, or a serial cable, on all nodes",
    "addresses-crossed": "the addresses of {node} on {first} and {second} are each in the network of the other link",
    "swap-addresses": "check whether they are swapped; `quorate link change {link} {node}=ADDRESS` sets another one",
    "no-majority-of-two": "two nodes without two_node: when one is lost the other has no majority and stops everything",
    "set-two-node": "set two_node = true under [quorum] on both nodes and configure fencing",
    "no-wait-for-all": "two_node without wait_for_all: a node that boots alone may fence a healthy peer",
    "leave-wait-for-all": "leave wait_for_all out or set it to true, on both nodes",
    "even-votes": "an even number of votes ({votes}): a split into equal halves leaves no partition with quorum",
    "odd-votes": "an odd number of nodes, an arbiter that votes, or auto_tie_breaker = true under [quorum] avoids that",
    "last-man-without-wait": (
        "last_man_standing without wait_for_all: nodes that boot while the others are offline may not know that "
        "their votes no longer count"
    ),
    "set-wait-for-all": "set wait_for_all = true under [quorum]",
    "token-short": (
        "the token timeout is short: a pause or a network outage of about {token_ms} ms can get a healthy node fenced, "
        "or its services restarted"
    ),
    "longer-token": "a timeout of {token_ms} ms survives 5 s of either, but takes longer to notice a node that hangs",
    "grace-short": (  # The manager is quorate's main daemon.
        "manager_grace_ms ({grace_ms}) is shorter than token_ms ({token_ms}): a restart of the manager may get the "
        "node fenced"
    ),
    "longer-grace": "use {grace_ms} or more",
    "bound-to-device": (  # A constraint ties a service to a fence device.
        "{service} runs only where or after the fence device {device} runs: when the device does not answer, "
        "{service} is stopped"
    ),
    "unbind": "Fencing needs no constraint: a device works wherever it runs. Delete the constraint",
    "starts-before-disk": (
        "{service} has {path} on the file system of {disk}, and nothing makes it wait until that is mounted: "
        "it may start on the empty directory"
    ),
    "start-disk-first": "Mount it first",
    "data-stays": (  # A database keeps its data on each node's local disk.
        "{service} is a database, and its data does not move with it: each node has its own files, so after a "
        "failover it serves different data"
    ),
    "take-data-along": (
        "Put its files on a disk that the cluster mounts before it, or let the database replicate its data to the "
        "other nodes: docs/start/tutorial.md shows how. If all nodes see the same files already, "
        "accept this finding"
    ),
}
