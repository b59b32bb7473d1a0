"""The results of the actions of `ocf:quorate:address`."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "obstacle-node": "{node} still answers for {ip} on {nic}; the start waits until it is silent",
    "obstacle-foreign": (
        "a machine that is not a node ({mac}) already answers for {ip} on {nic}; remove the address there or choose "
        "another one, or set probe=false if the network answers for every address"
    ),
    "obstacle-no-carrier": "{nic} has no carrier, so it is unknown whether an absent node still has {ip}",
    "nic-gone": "no interface is on the network of {ip}; the start waits until one is back",
    "no-answer": "the interface {nic} of {node} has a carrier, but gets no answer from a neighbour that another node has reached",
    "check-fails": "the check {check} fails on {node} ({result})",
    "flapping": "the interface {nic} of {node} keeps losing its carrier",
    "degraded": "{reasons}",
    "settling": "{node} has just started or recovered, and takes a served address only after some seconds",
    "repair-check": "Repair the check, or what it tests, on {node}",
    "refused-by-kernel": "{error}",
    "expired": "{ip} has expired, because the cluster software on this node stood still for {seconds} s",
    "removed": "{ip} was removed from its interface by something other than the cluster",
    "yielded": "{ip} was given up, because {node} has announced it",
}
