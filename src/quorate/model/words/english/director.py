"""What `quorate import --from keepalived` says about virtual servers, routes and routing rules."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "stays": (
        "keepalived goes on running the virtual servers, without VRRP, so keep it installed; edit them in this file on "
        "each node, then run `systemctl reload keepalived-ipvs`"
    ),
    "restarts": (
        "the checkers restart at the switch, so a failed real server or a sorry_server may get new connections until "
        "the first check; if keepalived exits later, it is restarted, and the addresses may stay"
    ),
    "not-everywhere": (
        "there is no virtual_server on {nodes:listed}, so the addresses do not depend on the director; to change that, "
        "give all nodes the same virtual servers first"
    ),
    "flush": (
        "the IPVS table is emptied and filled again at the switch and at its undo, which can break connections; remove "
        "this line first"
    ),
    "no-servers": "without a virtual_server, keepalived no longer runs to apply this; set it with ipvsadm at boot",
    "sync-option": (
        "{option} cannot be imported for a sync daemon that follows an instance; remove the instance from this line "
        "and give an id, so that keepalived runs it on all nodes"
    ),
    "routes-restored": "a route or rule that is deleted comes back within 2 s, without a new election",
    "static-routes": (
        "static routes and rules are added once the node runs services, and stay when it stops; if the heartbeats need "
        "one, move it to the system's network configuration"
    ),
    "route-word": "`{word}` cannot be imported in this route or rule; correct it, or move the line to a notify script",
    "no-destination": "this route has no destination; add one, such as default",
    "many-routes": "at most {most} routes and rules can move together; combine some, or move them to a notify script",
}
