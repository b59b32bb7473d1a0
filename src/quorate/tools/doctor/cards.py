"""Which interface and which card has an address, as `ip` tells; nothing where it cannot be asked."""

from __future__ import annotations

import ipaddress
import json
import subprocess
from collections.abc import Mapping
from typing import Any

from quorate.core.doctor import Card

_SECONDS = 5
_ABOVE = ("vlan", "macvlan", "ipvlan")  # interfaces that share the card below them
_SEVERAL = ("bond", "team")  # interfaces that are several cables


def own_cards() -> dict[str, Card]:
    """This machine's network cards, by address."""
    try:
        done = subprocess.run(
            ["ip", "-details", "-json", "address"],
            capture_output=True,
            timeout=_SECONDS,
            check=True,
            stdin=subprocess.DEVNULL,
        )
        return parse(json.loads(done.stdout))
    except (OSError, subprocess.SubprocessError, ValueError):
        return {}


def parse(interfaces: list[dict[str, Any]]) -> dict[str, Card]:
    by_name = {str(each.get("ifname")): each for each in interfaces}
    found: dict[str, Card] = {}
    for name, each in by_name.items():
        for address in each.get("addr_info", ()):
            local, length = address.get("local"), address.get("prefixlen")
            if local is None or length is None:
                continue
            network = str(ipaddress.ip_network(f"{local}/{length}", strict=False))
            found[str(ipaddress.ip_address(local))] = Card(
                interface=name, network=network, carrier=_carrier(by_name, name)
            )
    return found


def _carrier(by_name: Mapping[str, dict[str, Any]], name: str) -> str:
    """The interface at the bottom; "" where that is several cables, or out of sight."""
    for _ in by_name:
        kind = by_name[name].get("linkinfo", {}).get("info_kind", "")
        if kind in _SEVERAL:
            return ""
        if kind not in _ABOVE:
            return name
        name = str(by_name[name].get("link"))
        if name not in by_name:
            return ""
    return ""
