"""Node operations that the command-line tools share.

They look up cluster, remote and guest nodes by name or id, list them, and remove them.
"""

from __future__ import annotations

import msgspec

from quorate.model.cib import parse_fragment
from quorate.model.cib.bundles import nodes_of
from quorate.model.cib.resolved import Resolver, guest_node_name
from quorate.model.values import parse_digits

from ..backends import Backend
from ..failure import CommandFailed, Exit, NoSuchNode


class NodeEntry(msgspec.Struct, frozen=True, kw_only=True):
    """A node in the list of nodes."""

    id: str
    name: str
    kind: str = "cluster"  # "cluster", "remote" or "guest"
    is_configured: bool = True  # It has an element in the nodes section of the CIB.


class MemberEntry(msgspec.Struct, frozen=True, kw_only=True):
    """A cluster node and its membership state."""

    id: int
    name: str
    state: str  # "member" or "lost"


def list_nodes(backend: Backend, *, include_remote: bool = True) -> list[NodeEntry]:
    """Return the configured nodes in document order, then the remote and guest nodes that only resources define.

    The guest nodes of bundles are left out.
    """
    data = backend.query(section="nodes", pretty=False)
    by_name: dict[str, NodeEntry] = {}
    for element in parse_fragment(data or b"<nodes/>").iterchildren("node"):
        name = element.get("uname") or element.get("id") or ""
        kind = "remote" if element.get("type") in ("remote", "ping") else "cluster"
        by_name[name] = NodeEntry(id=element.get("id", name), name=name, kind=kind)
    if include_remote:
        for name, kind in remote_node_kinds(backend, include_bundles=False).items():
            existing = by_name.get(name)
            by_name[name] = NodeEntry(
                id=existing.id if existing else name, name=name, kind=kind, is_configured=existing is not None
            )
    return list(by_name.values())


def remote_node_kinds(backend: Backend, *, include_bundles: bool = True) -> dict[str, str]:
    """Return the kind ("remote" or "guest") of each node that a resource defines, by node name."""
    data = backend.query(section="resources", pretty=False)
    names: dict[str, str] = {}
    if data is None:
        return names
    resolver = Resolver(parse_fragment(data))
    for element in resolver.root.iter("primitive", "bundle"):
        if element.tag == "bundle":
            names |= dict.fromkeys(nodes_of(element) if include_bundles else (), "guest")
        elif resolver.resource(element).is_remote_connection:
            names[element.get("id", "")] = "remote"
        elif guest := guest_node_name(element):
            names[guest] = "guest"
    return names


def require_node(backend: Backend, name: str | None) -> NodeEntry:
    """Return the node called `name`, or the local node for None. Raises CommandFailed(105) if the node is unknown."""
    node_name = name or backend.local_node()
    configured_nodes = list_nodes(backend, include_remote=False)
    for entry in configured_nodes:
        if entry.name == node_name:
            return entry
    caseless_matches = [entry for entry in configured_nodes if entry.name.lower() == node_name.lower()]
    if len(caseless_matches) == 1:
        return caseless_matches[0]
    kind = remote_node_kinds(backend).get(node_name)
    if kind is not None:
        return NodeEntry(id=node_name, name=node_name, kind=kind, is_configured=False)
    raise NoSuchNode(node_name)


def list_members(backend: Backend) -> list[MemberEntry]:
    """Return all nodes that the cluster knows as cluster nodes, sorted by id."""
    status = backend.status(cib=False)
    return [
        MemberEntry(id=n.id, name=n.name, state="member" if n.in_view and n.has_manager else "lost")
        for n in sorted(status.nodes, key=lambda n: n.id)
    ]


def node_name_for_id(backend: Backend, node_id: str) -> str:
    """Return the name of the node with this id. Raises CommandFailed(68) for an unknown id, (64) for a malformed one."""
    if not node_id.isdecimal() or parse_digits(node_id) == 0:
        raise CommandFailed(Exit.USAGE, f"Invalid node ID '{node_id}'")
    for member in list_members(backend):
        if member.id == parse_digits(node_id):
            return member.name
    raise CommandFailed(Exit.NOHOST, "Node is not known to cluster")


def remove_node(backend: Backend, name: str, *, forced: bool = False) -> None:
    backend.request("node-remove", node=name, forced=forced)
