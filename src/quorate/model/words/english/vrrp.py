"""Problems that `quorate detect` finds in the nodes' keepalived.conf files, and their remedies."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "file-of": "{file} of {node}",  # where a problem was found
    "correct-it": "correct it",
    "no-utf8": "this is UTF-16, which keepalived cannot read: save the file as UTF-8",
    # {characters} are invisible ones, such as a no-break space
    "unseen": "this line contains {characters:row}, which keepalived treats as a letter: type the line again",
    # an invalid ~SEQ or ~LST loop
    "no-sequence": "{text!r} cannot be parsed: ~SEQ needs (NAME, START, STEP, END), ~LST (NAME, VALUE, ...)",
    "marked": (  # a byte order mark
        "it begins with a byte order mark, so keepalived does not recognize the line: save the file as UTF-8 without it"
    ),
    "too-long": "with its definitions and includes expanded, the file is longer than {most} bytes: the rest is not read",
    "includes-itself": "{file} is nested too deeply: does a file include itself?",
    # a missing include file
    "not-here": "{file} is missing: copy it, or replace the include with its content",
    "lone-quote": 'an unmatched "',  # this and the next two: unbalanced quotes or braces
    "lone-end": "a }} without its {{",
    "lone-begin": "a {{ without its }}",
    "nameless-block": "a block without a name",
    "too-deep": "blocks are nested too deeply: the rest is not read",
    "many-instances": "more than {most} instances: the rest is not checked",
    "instance-twice": "a second vrrp_instance {instance}",
    "nameless-instance": "vrrp_instance without a name or a block",
    "no-router-id": "vrrp_instance {instance} has no virtual_router_id",
    "two-states": "state BACKUP is ignored after state MASTER: remove one of them",
    "no-state": "state {value}: it must be MASTER or BACKUP, in capitals; keepalived assumes BACKUP",
    "out-of-range": "{name} {value}: it must be a number from {least} to {most}",
    "no-seconds": "{name} {value}: it must be a number of seconds",
    "no-address": "{value} is not an address",
    "no-instance": "there is no vrrp_instance in the keepalived.conf of {node}: it would never hold an address",
    "add-instance": "name the right file, or add the instance",  # the remedy for "no-instance"
    # From here on, each problem is followed by its remedy. {one} and {other} are two instances or two nodes.
    "router-id-twice": "on {node} the instances {one} and {other} share virtual_router_id {id} on {interface}",
    "own-router-id": "give each instance on a network its own virtual_router_id",
    "router-id-clash": (
        "{one} on {one_node} and {other} on {other_node} have the same virtual_router_id {id} on {interface}, but different addresses"
    ),
    "other-router-id": "give one of them another id",
    "router-id-mismatch": (
        "{instance}: virtual_router_id is {id} on {one} and {other_id} on {other}: each ignores the other, so both "
        "become master and hold the address"
    ),
    "not-given": "not given",  # stands for a value that is not configured
    "same-router-id": "give both the same virtual_router_id",
    "version-mismatch": "{instance}: VRRP version {version} on {one} and {other_version} on {other}: neither understands the other",
    "same-version": "give both the same version",
    "authentication-mismatch": "{instance}: the authentication differs between {one} and {other}: each drops what the other sends",
    "same-authentication": "give both the same auth_type and auth_pass (the first eight characters count)",
    "interval-mismatch": "{instance}: advert_int is {seconds:g} s on {one} and {other_seconds:g} s on {other}",
    "same-interval": "give both the same advert_int",
    "addresses-mismatch": "{instance}: {addresses:row} is configured on only one of {one} and {other}",
    "same-addresses": "list the same virtual_ipaddress on both",
    "both-master": "{instance}: {one} and {other} are both MASTER with priority {priority}",
    "make-one-backup": "make one of them BACKUP with a lower priority",
    "method-mismatch": (
        "{instance}: one of {one} and {other} sends by multicast, the other to its unicast_peer: they do not "
        "receive each other's advertisements"
    ),
    "same-method": "use unicast_peer on both, or on none",
}
