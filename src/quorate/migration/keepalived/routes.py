"""Hands this machine's virtual routes and rules from keepalived to `ocf:quorate:routes`, and back.

A new master takes over a route that exists. It does not take over a rule, and would never remove it. So during
keepalived's election the rules are replaced by *parked* copies, which have another protocol number. The routes to the
parked addresses' own networks are parked with them, because a gateway may be reachable only through those.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from ipaddress import ip_network

import msgspec

from quorate.migration.core.keepalived.routes import ROUTES_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved

from . import addresses
from .groups import imported_groups
from .local_agents import run_local_agent

_PARKED_PROTOCOL = "218"  # No routing daemon is known to use it.
_PARKED_METRIC = 65535  # The kernel's own route wins as soon as the address is back.


class _GroupRoutes(msgspec.Struct, frozen=True, kw_only=True):
    """The routes and rules of an imported group on this node."""

    resource: str
    parameters: dict[str, str]
    nics: dict[str, str]  # By virtual IP.

    def run(self, action: str, **changes: str) -> None:
        run_local_agent(ROUTES_AGENT, action, self.resource, self.parameters | changes)

    def run_parked(self, action: str, routes: str = "") -> None:
        parameters = self.parameters | {"routes": routes, "protocol": _PARKED_PROTOCOL}
        run_local_agent(ROUTES_AGENT, action, f"{self.resource}+parked", parameters)


def adopt_routes(cib: Cib, node: str) -> None:
    """Make the routes count as running where the killed keepalived was master. Raises CommandFailed."""
    for group in _released_routes(cib, node):
        group.run("start" if addresses.held_addresses(group.nics) else "stop")


@contextmanager
def return_routes(cib: Cib | None, node: str) -> Iterator[Callable[[], None]]:
    """Keep the routes while the body parks the addresses, starts keepalived and waits for its election.

    The body calls the yielded function between parking and starting. Raises CommandFailed.
    """
    groups = [] if cib is None else list(_released_routes(cib, node))
    networks = {group.resource: _format_networks(addresses.held_addresses(group.nics)) for group in groups}
    held_groups = [group for group in groups if addresses.held_addresses(group.nics)]

    def restore() -> None:
        for group in held_groups:
            group.run_parked("start", networks[group.resource])  # A NIC loses all routes with its last address.
            routes = group.parameters.get("routes", "").split(";")
            intact_routes = [route for route in routes if not {"inet6", "src"} <= set(route.split())]
            if intact_routes != routes:  # An IPv6 route outlives its source address, but forgets it.
                group.run("start", routes=";".join(intact_routes), rules="")
            group.run("start", rules="")

    try:
        for group in held_groups:
            group.run_parked("start", networks[group.resource])
        yield restore
    except BaseException:
        for group in held_groups:
            if addresses.held_addresses(group.nics):
                group.run("start")
        raise
    else:
        for group in groups:
            group.run("stop", keep=str(bool(addresses.held_addresses(group.nics))))
    finally:
        for group in groups:
            group.run_parked("stop")


def _format_networks(held: Sequence[addresses.MachineAddress]) -> str:
    networks = {(ip_network((address.ip, address.prefix_length), strict=False), address.nic): None for address in held}
    return ";".join(
        f"{'inet6' if network.version == 6 else 'inet'} {network} dev {nic} metric {_PARKED_METRIC}"
        for network, nic in networks
        if network.num_addresses > 1
    )


def _released_routes(cib: Cib, node: str) -> Iterator[_GroupRoutes]:
    groups = {group.id: group for group in imported_groups(cib) if group.is_in_maintenance}
    for resource in resolved(cib).primitives():
        for owner in resource.lineage if resource.agent == ROUTES_AGENT else ():
            if owner.id in groups:
                nics = addresses.configured_nics(cib, node, groups[owner.id].ips.values())
                yield _GroupRoutes(resource=resource.id, parameters=resource.parameters(node), nics=nics)
