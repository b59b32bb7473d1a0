"""Builders for two nodes with a virtual IP, and for what the nodes report about it."""

from __future__ import annotations

from typing import Any
from xml.sax.saxutils import escape

from quorate.model.addresses.reports import (
    ADDRESS_AGENT,
    PROBE_ATTRIBUTE_PREFIX,
    TROUBLE_ATTRIBUTE_PREFIX,
    AddressTrouble,
    Obstacle,
    ProbeReport,
    attribute_value,
)
from tests import build

from .states import State, cluster, history, ran, resource

IP, MAC = "192.0.2.10", "02:00:00:00:00:99"
STOCK_AGENT = "ocf:heartbeat:IPaddr2"


def address(agent: str = ADDRESS_AGENT, meta: dict[str, str] | None = None, **parameters: str) -> str:
    """Build the primitive `vip`. It is harmless unless `meta` is given."""
    meta_xml = build.meta("vip", **({"overlap": "harmless"} if meta is None else meta))
    return build.monitored("vip", build.parameters("vip", ip=IP, **parameters) + meta_xml, agent)


def trouble(ip: str = IP, **fields: Any) -> dict[str, str]:
    return _attribute(TROUBLE_ATTRIBUTE_PREFIX, AddressTrouble(ip=ip, nic="eth0", **fields))


def probe(ip: str = IP, **fields: Any) -> dict[str, str]:
    return _attribute(PROBE_ATTRIBUTE_PREFIX, ProbeReport(ip=ip, nic="eth0", **fields))


def _attribute(prefix: str, report: AddressTrouble | ProbeReport) -> dict[str, str]:
    return {f"{prefix}vip": escape(attribute_value(report) or "", {'"': "&quot;"})}


ADDRESS, STOCK = address(), address(STOCK_AGENT, meta={})
MIXED = ADDRESS + resource("db")
ADDRESS_UP = history("vip", ran("vip", "start"), agent='class="ocf" provider="quorate" type="address"')
STOCK_UP = history("vip", ran("vip", "start"), agent='class="ocf" provider="heartbeat" type="IPaddr2"')
NO_CARRIER = trouble(has_carrier=False)
ANSWERS = trouble(obstacle=Obstacle(kind="node", node="n2"))
FOREIGN = trouble(obstacle=Obstacle(kind="foreign", mac=MAC))
CANNOT_ASK = trouble(has_carrier=False, obstacle=Obstacle(kind="no-carrier"))
CONFLICT = probe(verdict="works", foreign_mac=MAC)


def pair(*histories: str, resources: str = ADDRESS, **more: Any) -> State:
    return cluster(*histories, size=2, resources=resources, **more)
