"""The replication protocol on each link between a node and its DRBD peers.

Only protocol C acknowledges a write after the peer's disk has it. `on-congestion pull-ahead` needs no check of its own,
because the kernel accepts it only with protocol A. Disabled flushes are correct with a battery-backed cache, which
cannot be seen from here.

Source: the output of `drbdadm dump-xml` and `drbdsetup show` of drbd-utils 9.22, for DRBD 8.4 and 9.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations

import msgspec

from quorate.model.cib import CibError, parse_fragment
from quorate.model.cib.document import Element

SYNCHRONOUS = "C"  # This is also DRBD's default.


class DrbdLink(msgspec.Struct, frozen=True, kw_only=True):
    """The connection of a resource from this node to one peer."""

    peer: str = ""  # The peer's host name, or "" if DRBD knows the peer only by its address.
    protocol: str = SYNCHRONOUS


class DrbdReplication(msgspec.Struct, frozen=True, kw_only=True):
    """How a node replicates a resource."""

    host_name: str = ""  # The name by which DRBD knows this node. It can differ from the name in the cluster.
    configured: tuple[DrbdLink, ...] = ()  # The links in the files, which apply at the next start.
    running: tuple[DrbdLink, ...] = ()  # The links in the kernel.
    errors: tuple[str, ...] = ()  # Why some of the links could not be read.


def parse_configured_links(dump: bytes, host_name: str = "") -> dict[str, tuple[DrbdLink, ...]] | None:
    """Parse the output of `drbdadm dump-xml` into a host's links by resource. Return None if it is not that XML."""
    if (root := config_element(dump)) is None:
        return None
    common = _protocol(root.find("common"), SYNCHRONOUS)
    return {
        resource.get("name", ""): tuple(_links_of_host(resource, host_name, _protocol(resource, common)))
        for resource in root.iterfind("resource")
    }


def config_element(dump: bytes) -> Element | None:
    """Return the root of the output of `drbdadm dump-xml`, or None if it is not that XML."""
    try:
        root = parse_fragment(dump)
    except CibError:
        return None
    return root if root.tag == "config" else None


def _protocol(parent: Element | None, inherited: str) -> str:
    option = parent.find("section/option[@name='protocol']") if parent is not None else None
    return inherited if option is None else option.get("value", "").upper()


def _links_of_host(resource: Element, host_name: str, protocol: str) -> Iterator[DrbdLink]:
    """Yield a host's links. A host that the resource does not name may be any of its floating hosts."""
    hosts = [host.get("name", "") for host in resource.iterfind("host")]
    own = next((host for host in hosts if host_name in host.split()), "")
    # A stacked host has several names, which a connection joins with underscores. A floating host has none.
    names = {host.replace(" ", "_"): host for host in hosts}
    pairs = [
        ([names.get(end.get("name", ""), "") for end in connection.iter("host")][:2], _protocol(connection, protocol))
        for connection in resource.iterfind("connection")
    ] or [(list(ends), protocol) for ends in combinations(hosts, 2)]  # DRBD 8.4 lists no connections.
    for ends, pair_protocol in pairs:
        if len(ends) == 2 and own in ends:
            yield DrbdLink(peer=ends[1 - ends.index(own)], protocol=pair_protocol)


def parse_running_links(output: bytes) -> dict[str, tuple[DrbdLink, ...]]:
    """Parse the output of `drbdsetup show` into links by resource. DRBD 8.4 does not name the peer."""
    by_resource: dict[str, list[dict[str, str]]] = {}
    links: list[dict[str, str]] = []
    for line in output.decode(errors="replace").splitlines():
        match line.replace('"', " ").replace(";", " ").split():
            case ["resource", name, "{"]:
                links = by_resource.setdefault(name, [])
            case ["net", "{"]:
                links.append({})
            case ["protocol", protocol, *_] if links:
                links[-1]["protocol"] = protocol
            case ["_name", peer, *_] if links:
                links[-1]["peer"] = peer
            case _:
                pass
    return {name: tuple(DrbdLink(**link) for link in links) for name, links in by_resource.items()}


def identify_peers(running: Sequence[DrbdLink], configured: Sequence[DrbdLink]) -> tuple[DrbdLink, ...]:
    """Return the running links with the host names from the files. The kernel has at most a connection's label."""
    hosts = {link.peer for link in configured}
    only_peer = configured[0].peer if len(configured) == len(running) == 1 else ""
    return tuple(msgspec.structs.replace(link, peer=link.peer if link.peer in hosts else only_peer) for link in running)
