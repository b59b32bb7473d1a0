"""What an incident and the status say about a lost contact between nodes, and about the downtime that followed.

{during} names the actions that were in flight. A line break in a template marks the start of the remedy.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    # The status of a node whose own heartbeat ports are down.
    "cut-off-banner": (
        "THIS NODE IS CUT OFF: it cannot send on {ports:listed} (no carrier, no address, or a firewall of its own), so "
        "it cannot tell what {nodes:listed} {nodes:is|are} doing. Ask there"
    ),
    "cut-off-wait": (
        "{problem}. \n{look}The other nodes may be running, because this node is cut off: check the cable, the switch "
        "port, the address and the firewall of {ports:listed} here. If that is a direct cable, the node at its other end may be off "
        "instead: docs/troubleshoot/incidents.md says how to go on without it"
    ),
    "cut-off-refusal": (
        "{problem}. This node is cut off: repair {ports:listed} here, or use another node. If that is a direct cable to a "
        "node that is off, docs/troubleshoot/incidents.md says how to go on without it"
    ),
    # Causes.
    "begun": "{text:begun}",
    "two": "{first}. {second}",
    "rebooted": "{node} rebooted without a shutdown{during}, and was back before the other nodes missed it",
    "silent": "{node} stopped answering on all heartbeat links{during}",
    "all-silent": "contact with {nodes:row} was lost at the same moment, on all heartbeat links{during}",
    "of-node": "{node}: {detail}",
    "fenced-late": "a fencing that had been requested earlier switched {node} off",
    "found-off": "The fence device {device} found it already off",
    "came-back": "It came back without a reboot. Cause unknown: a hang and a network fault look the same from here",
    "unknown": "Cause unknown: a power loss, a crash, a hang and a network fault at either end look the same from here",
    "missing": "{node} is missing",
    "unheard-there": "heartbeats from {other} no longer reached {node}, although {other} still heard it{during}",
    "left-out": "{node} was left out of the membership, although {other} still heard it{during}",
    "path-broke": "the heartbeat path between {nodes:row} and {node} broke",
    "cut-off": "{node} was cut off",
    "lost": "{node} was lost",
    "ports-dead": "{node} was cut off: it could not send on {ports:listed} (no carrier, no address, or a firewall of its own)",
    "paused": "{node} stood still for {seconds} s, as a paused or overloaded machine does",
    "may-run": "It lost contact with {nodes:listed}, which may be running",
    "cannot-send": "{node} lost contact with {other}, and could not send on {ports:listed}",
    "either": (
        "{what} (no carrier, no address, or a firewall of its own). Either its own network has failed, and {other} may be "
        "running, or that is a direct cable, and {other} is off"
    ),
    "kept-running": "{nodes:listed} kept running",
    "split": "the cluster split into {sides:and}",
    "side": "({nodes:row})",
    "both-sides": (
        "{split}: each side kept running, and lost contact with the {others:other|others} on all heartbeat links. No "
        "node found a fault in its own ports"
    ),
    "reset": "{node} was reset by its watchdog, because it had lost the majority",
    "also-started": "Meanwhile {nodes:listed} started {names:several} too",
    "left-running": (
        "{node} was rebooted while the cluster left its services alone, as it does in maintenance, and the reboot "
        "ended them"
    ),
    "all-left-running": (
        "{nodes:listed} {nodes:was|were} rebooted while the cluster left the services alone, as it does in maintenance, "
        "and the reboot ended them"
    ),
    # Titles for a fencing that has no result.
    "fencing-overtaken": "{node} was to be fenced, and has rebooted",
    "fencing-dropped": "{node} was to be fenced, and the fencing ended without a result",
    # Next steps.
    "step-ports": "check the cable, the switch port, the address and the firewall of {ports:listed} on {node}",
    "step-paused": "find out why {node} stood still (the log of its hypervisor, its load and its kernel log)",
    "step-network": "check the network and the firewalls between the nodes (`quorate links`)",
    "step-earlier": "see the incident before this one (`quorate explain --incident list`)",
    "step-either": "{own_end}, or if that is a direct cable, the power of {other}",
    "step-path": "check the network and the firewalls between {node} and {nodes:row} (`quorate links`)",
    "step-node": "check the power, the network and the kernel log on {node} (after a reboot: `journalctl -b -1 -e`)",
    # Notes on the downtime.
    "counted-from-silence": "counted from when {node} fell silent; as little as {seconds} s if clients could still reach it",
    "served-on": "the shorter time applies if clients could reach {node}, which kept running",
    "never-stopped": "{names:several} kept running on {node}; if clients could not reach it, that was for {seconds} s",
    "no-sight": "it is not known whether clients could reach {nodes:listed}",
}
