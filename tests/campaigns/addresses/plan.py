"""The plan of a cluster with a harmless address: its defence against split brain, its services and its LAN."""

from __future__ import annotations

import random
from typing import Literal

import msgspec

from quorate.core.manager import ManagerConfiguration
from quorate.model.arbiters import Arbiter
from quorate.model.settings import ConfiguredNode, Quorum, UdpLink
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation.addresses.lan import Proxy, network_of
from quorate.simulation.cluster import LINKS
from tests.campaigns.daily.configuration import (
    ConfigurationPiece,
    format_cib,
    format_fence_device,
    format_nvset,
    format_primitive,
)
from tests.campaigns.random_faults.plan import RECIPES, WATCHDOG_MS
from tests.campaigns.shipped import SHORT_TOKEN_MS

IP = "192.0.2.10"
NETWORK = network_of(IP)
ADDRESS, SERVER, DATABASE = "vip", "nginx", "db"

# - "none": the default `stonith-enabled=true`, without a device.
# - "disabled": `stonith-enabled=false`.
# - "device": a fence device that works.
# - "watchdog": watchdogs, and on two nodes a lock service.
Defence = Literal["none", "disabled", "device", "watchdog"]
DEFENCES: tuple[Defence, ...] = ("none", "disabled", "device", "watchdog")
# The address is alone, in a harmless group before a server, or beside a harmless clone of the server.
Layout = Literal["alone", "group", "clone"]
LAYOUTS: tuple[Layout, ...] = ("alone", "group", "clone")
# How a database relates to the address. "before" and "after" say when the database starts.
Relation = Literal["", "independent", "colocated", "before", "after", "grouped"]
RELATIONS: tuple[Relation, ...] = ("independent", "colocated", "before", "after", "grouped")


class AddressClusterPlan(msgspec.Struct, frozen=True, kw_only=True):
    """What a cluster consists of."""

    node_count: int = 2
    defence: Defence = "none"
    layout: Layout = "alone"
    database: Relation = ""
    link_count: int = 2
    shares_nic: bool = False  # the first heartbeat link uses the address's NIC
    is_blind: bool = False
    proxy: Proxy = Proxy.NONE
    engine: Literal["views", "heartbeat"] = "views"
    token_ms: int = SHORT_TOKEN_MS
    stock_meta: dict[str, str] | None = None  # if it is set, the address is an IPaddr2 with these meta attributes

    @property
    def node_names(self) -> list[str]:
        return [f"n{number}" for number in range(1, self.node_count + 1)]

    @property
    def links(self) -> tuple[str, ...]:
        return LINKS[: self.link_count]

    @property
    def nic_links(self) -> tuple[str, ...]:
        return LINKS[:1] if self.shares_nic else ()

    @property
    def do_probes_work(self) -> bool:
        return not self.is_blind and self.proxy is Proxy.NONE

    def manager_configurations(self) -> list[ManagerConfiguration]:
        ids = {name: number for number, name in enumerate(self.node_names, start=1)}
        has_watchdog = self.defence == "watchdog"
        arbiters: tuple[Arbiter, ...] = RECIPES["lock-lapse"].arbiters if has_watchdog and len(ids) == 2 else ()
        two_node = len(ids) == 2 and not arbiters
        settings = AgreedSettings(
            cluster="daily",
            nodes=tuple(ConfiguredNode(name=name, id=number) for name, number in ids.items()),
            links=tuple(
                UdpLink(name=link, number=i, port=5405 + i, addresses={name: f"10.{i}.0.{ids[name]}" for name in ids})
                for i, link in enumerate(self.links)
            ),
            engine="heartbeat",
            token_ms=self.token_ms,
            quorum=Quorum(two_node=two_node, wait_for_all=two_node),
            arbiters=arbiters,
            watchdog_ms=WATCHDOG_MS if has_watchdog else 0,
        )
        return [
            ManagerConfiguration(cluster="daily", node=name, nodes=(), file_settings=settings).with_agreed(settings)
            for name in ids
        ]

    def build_cib(self) -> bytes:
        options = {"stonith-enabled": "false"} if self.defence in ("disabled", "watchdog") else {}
        options |= {"failover-time": "auto"} if self.defence == "watchdog" else {}
        options |= {"two-nodes-without-defence": "accepted"} if self.stock_meta and self.defence == "disabled" else {}
        cib = format_cib(self.node_names, [self._services()], options, stickiness=100)
        return cib if self.defence == "device" else cib.replace(format_fence_device(self.node_names).encode(), b"")

    def _services(self) -> ConfigurationPiece:
        harmless = {"overlap": "harmless"}
        agent, provider = ("address", "quorate") if self.stock_meta is None else ("IPaddr2", "heartbeat")
        meta = self.stock_meta if self.stock_meta is not None else harmless
        members = format_primitive(ADDRESS, agent, {"ip": IP}, meta).replace('"simulated"', f'"{provider}"')
        database = format_primitive(DATABASE, "Service") if self.database else ""
        others = "" if self.database == "grouped" else database
        if self.layout == "group":
            members += format_primitive(SERVER, "Service", meta=harmless)
        elif self.layout == "clone":
            clone_meta = format_nvset("servers", "meta_attributes", harmless)
            others += f'<clone id="servers">{clone_meta}{format_primitive(SERVER, "Service")}</clone>'
        top = "web" if self.layout == "group" or self.database == "grouped" else ADDRESS
        if top != ADDRESS:
            members = f'<group id="web">{members}{database if self.database == "grouped" else ""}</group>'
        constraints = {
            "colocated": f'<rsc_colocation id="together" rsc="{top}" with-rsc="{DATABASE}" score="INFINITY"/>',
            "before": f'<rsc_order id="order" first="{DATABASE}" then="{top}"/>',
            "after": f'<rsc_order id="order" first="{top}" then="{DATABASE}"/>',
        }.get(self.database, "")
        return ConfigurationPiece(id=top, xml=members + others, constraints=constraints)


def draw_plan(rng: random.Random) -> AddressClusterPlan:
    defence = rng.choice(DEFENCES)
    has_database = defence in ("device", "watchdog") and rng.random() < 0.8
    network = rng.random()
    return AddressClusterPlan(
        node_count=rng.choice((2, 2, 3)),
        defence=defence,
        layout=rng.choice(LAYOUTS),
        database=rng.choice(RELATIONS) if has_database else "",
        link_count=rng.choice((1, 2)),
        shares_nic=rng.random() < 0.5,
        is_blind=network < 0.1,
        proxy=rng.choice((Proxy.INSTEAD, Proxy.FOR_OTHERS, Proxy.AS_WELL)) if network > 0.8 else Proxy.NONE,
        engine="heartbeat" if rng.random() < 0.1 else "views",
    )
