"""The table [store] of quorate.toml: the two nodes that keep the cluster's small store of values, and where clients of etcd find it
(docs/store.md)."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping
from typing import Any

import msgspec

from quorate.model.sentences import Said, say

from .parts import host_and_port

ETCD_PORT = 2379
PATRONI = {"postgres": "/service/"}  # its user and its keys, as Patroni and its packages have them
Tell = Callable[[tuple[str | int, ...], Said, Said], None]


class StoreTable(msgspec.Struct, frozen=True, kw_only=True):
    """The values of [store]. `nodes`: two, or none for no store. `listen`: (address, port) for clients of etcd, such as Patroni; None for
    none. `allow`: for each user of the machine, how the keys begin that are his."""

    nodes: tuple[str, ...] = ()
    listen: tuple[str, int] | None = None
    allow: Mapping[str, str] = msgspec.field(default_factory=lambda: dict(PATRONI))


def built(table: Mapping[str, Any], mistake: Tell) -> StoreTable:
    """Build [store] from the table's values. A name that no node has is advice, not a mistake: a node that was renamed must start all the
    same."""
    nodes = tuple(table["nodes"] or ())
    if nodes and (len(nodes) != 2 or len({*nodes}) != 2):
        mistake(("store", "nodes"), say("store.two-nodes"), say("store.write-two-nodes"))
        return StoreTable()
    allow = PATRONI if table["allow"] is None else dict(table["allow"])
    for user, prefix in allow.items():
        if not isinstance(prefix, str) or not prefix.startswith("/") or not prefix.endswith("/") or not prefix.isprintable():
            mistake(("store", "allow"), say("store.no-prefix", user=user, value=repr(prefix)[:60]), say("store.write-prefix"))
            return StoreTable(nodes=nodes)
    return StoreTable(nodes=nodes, listen=_place(str(table["listen"]), mistake), allow=allow)


def _place(text: str, mistake: Tell) -> tuple[str, int] | None:
    """The address and port at which the store listens. It must be on loopback: there the kernel knows who asks."""
    if not text:
        return None
    found = host_and_port(text)
    if found is None:
        mistake(("store", "listen"), say("mistakes.no-socket", value=text), say("store.write-listen", port=ETCD_PORT))
    elif not ipaddress.ip_address(found[0]).is_loopback:
        mistake(("store", "listen"), say("store.not-loopback", value=text), say("store.write-listen", port=ETCD_PORT))
        return None
    return found
