"""Findings of `quorate detect` and errors in its configuration file, each followed by its remedy.

They are parts of a line, so they begin in lower case.
"""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "make-it-possible": "fix what prevents the check",  # remedy when a check cannot be run
    "virtual-mac": "{address} is answered by a VRRP virtual MAC, which two holders would share",
    "ask-nodes": "ask each node itself: add a command for `addresses`",
    # an unknown machine holds the address
    "stranger-holds": "{address} is answered by {macs:row}, which is not the MAC of any node",
    "find-stranger": "find that machine: it uses the cluster's address, or the node's `macs` are incomplete",
    "nobody-holds": "no node holds {address}",
    "see-why-nowhere": "find out why the service is not running on any node",
    "duplicate-address": "{address} is held twice: {macs:row} answer for it",
    "cut-one-off": "cut one of the two off from its clients now, then find out why both serve",
    "two-holders": "{nodes:and} both hold {address}",
    "split-brain": "{node} holds {address} while {primary} and its services are alive",
    "stop-one-side": (
        "stop one of them now: {node} took over from a healthy primary; then check the network between them"
    ),
    "standby-holds": "{node}, a passive node, holds {address}: it has taken over from {primaries:row}",
    "see-primaries": "check what is wrong with {primaries:row}",
    "two-dcs": "{nodes:and} each claim to be the DC: the cluster is partitioned",
    "stop-part-without-quorum": "check which partition has quorum, and stop the other",
    "names-dc": "{node} names {dc}",
    "dc-unclear": "the nodes name different DCs: {said:row}",  # {said} is a list of "names-dc" entries
    "wait-for-dc": "wait a moment; if it persists, check the network between the nodes",
    "two-lock-holders": "{nodes:and} both claim to hold the lock {lock}",
    "ask-lock": "stop one of them now; ask the lock service which one holds it",
    "node-silent": "{node} does not answer",
    "see-node": "check whether it is down, or only unreachable from here",
    "service-silent": "{node} is up, but its service {service} does not answer",
    "see-service": "check the service on that node",
    # Errors in the detector's configuration file.
    "print-example": "`quorate detect --example` prints an example file",
    "many-nodes": "{count} nodes",
    "list-nodes": "list 1 to {most} under [[nodes]]",
    "many-addresses": "{count} addresses",
    "list-at-most": "list at most {most}",
    "no-path": "{value!r} is not an absolute path",
    "begin-without-shell": "begin it with /; no shell runs it",
    "no-name": "{value!r} is not a valid name",
    "use-letters": "use letters, digits, and . _ -",
    "twice": "{name} is listed twice",
    "list-node-once": "list each node once",
    "list-once": "list it once",
    "no-address": "{value!r} is not an IP address",
    "without-prefix": "write it without a prefix length",  # this and the next are remedies for "no-address"
    "write-address": "write an address, not a name",
    "no-node": "there is no node {node}",
    "name-node": "name one of [[nodes]]",
    "nothing": "there is nothing to check",
    "add-something": "add [[addresses]], or services, commands or keepalived files of nodes",
    "no-mac": "{value!r} is not a MAC address",
    "write-mac": "write it as 52:54:00:12:34:56, in lower case",
    "own-service-name": "give each service of a node its own name",
    "no-port": "service {service} has no port",
    "add-port": "add `port = ...`",
    "no-url-path": "{value!r} is not a URL path",
    "encode-blanks": "begin it with / and encode spaces",
    "no-host": "{value!r} is not a host name",
    "write-host": "write it without spaces, as in a URL",
    "no-program": "there is no program",
    "list-program": "list the program and its arguments",
    "no-lock-name": "the lock has no name",
    "add-lock-name": "add `name = ...`: locks with the same name are the same lock",
}
