"""The ways to cable a pair, what each node's kernel shows after a fault, and the story that tries them."""

from __future__ import annotations

from dataclasses import dataclass

from quorate.core import events as ev
from tests.simulation.pair_race import NODES

from .release import convert_for
from .site import peer_of, require
from .stories import SLACK_S, draw_outage


@dataclass(frozen=True)
class Cabling:
    """The NICs of each node. `lan` leads to the clients, `direct` to the peer and `admin` to the BMCs."""

    nics: str
    heartbeats: str
    default_route: str = ""
    gateway: str = ""  # the NIC of another route with a gateway
    virtual_ip: str = ""
    is_pull_noticed: bool = True  # A node whose `lan` and `direct` are pulled counts as unplugged.
    is_dead_peer_late: bool = False  # The survivor of a dead peer counts as unplugged.

    def events(self, dead_nics):
        """Return what a node's drivers report."""
        nics = tuple(
            ev.Nic(
                name=name,
                has_carrier=None if name in ("lo", "tunnel") else name not in dead_nics,
                has_heartbeats=name in self.heartbeats.split(),
                has_gateway=name in self.heartbeats.split() and name in (self.default_route, self.gateway),
                has_default_route=name == self.default_route,
            )
            for name in ("lo", *self.nics.split())
        )
        address = ev.ClientCarrierChanged(has_carrier=self.virtual_ip not in dead_nics, nics=(self.virtual_ip,))
        return [ev.NicsChanged(nics=nics), *[address] * bool(self.virtual_ip)]


CABLINGS = {
    "one NIC": Cabling("lan", "lan"),
    "one NIC, default route": Cabling("lan", "lan", default_route="lan"),
    "one NIC, virtual IP": Cabling("lan", "lan", virtual_ip="lan"),
    "one NIC, virtual IP on lo": Cabling("lan", "lan", virtual_ip="lo"),
    "one NIC, default route in a tunnel": Cabling("lan tunnel", "lan", default_route="tunnel"),
    "heartbeats in a tunnel": Cabling("lan tunnel", "tunnel", default_route="lan"),
    "two links": Cabling("lan direct", "lan direct"),
    "two links, default route": Cabling("lan direct", "lan direct", default_route="lan"),
    "direct cable, default route": Cabling("lan direct", "direct", default_route="lan"),
    "direct cable, virtual IP": Cabling("lan direct", "direct", virtual_ip="lan"),
    "admin NIC": Cabling("lan admin", "lan"),
    "admin NIC, direct cable": Cabling("lan direct admin", "direct", default_route="lan"),
    "admin default route, gateway": Cabling("lan admin", "lan", default_route="admin", gateway="lan"),
    "admin default route, virtual IP": Cabling("lan direct admin", "direct", default_route="admin", virtual_ip="lan"),
    "serial link, default route": Cabling("lan", "", default_route="lan"),
    "serial link, virtual IP": Cabling("lan", "", virtual_ip="lan"),
    # The limits of docs/setup/fence-race.md. The kernel shows the same as for another row, or nothing.
    "direct cable alone": Cabling("direct", "direct", is_dead_peer_late=True),
    "direct cable, no route": Cabling("lan direct", "direct", is_dead_peer_late=True),
    "admin default route": Cabling("lan admin", "lan", default_route="admin", is_pull_noticed=False),
    "serial link, no route": Cabling("lan", "", is_pull_noticed=False),
}


def show_nics(site, name, cabling, *dead_nics):
    """Report a node's NICs to its manager."""
    for event in cabling.events(dead_nics):
        site.nodes[name].deliver(convert_for(site.nodes[name], event))


def pull_cables(site, name, cabling):
    """Pull all cables of a node but that to the BMCs. Its peer loses the carrier of a direct cable."""
    show_nics(site, name, cabling, "lan", "direct")
    show_nics(site, peer_of(name), cabling, "direct")
    site.split()


def pulled_cables(site, rng):
    """A node that no client can reach loses. If their switch dies, the active node wins."""
    cabling = CABLINGS[rng.choice(sorted(CABLINGS))]
    names = rng.choice(((site.active,), (site.active,), (site.standby,), NODES))
    has_outage = draw_outage(site, rng, 0.3)
    pull_cables(site, names[0], cabling)
    for name in names[1:]:
        site.wait(rng.uniform(0, 0.3))
        show_nics(site, name, cabling, "lan", "direct")
    if is_replugged := rng.random() < 0.25:  # The carrier returns at any moment of the race, but no packet passes.
        site.wait(rng.uniform(0, rng.choice((site.token_s + SLACK_S, 60))))
        show_nics(site, rng.choice(names), cabling)
    site.settle()
    if not (has_outage or is_replugged):
        is_told_apart = cabling.is_pull_noticed and not cabling.is_dead_peer_late
        loser = site.active if is_told_apart and names == (site.active,) else site.standby
        require(site.agents.victims == [loser], "wrong-winner", cabling)
