"""The parameters of `ocf:quorate:address`, which are those of IPaddr2.

A parameter that no longer means anything is accepted, so that an IPaddr2 resource converts by a change of its agent. A
value that asks for something that this agent does not do is refused. As for any agent, an empty value means the
default, and unknown names are ignored.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Network, IPv6Address, ip_address

import msgspec

from quorate.model.sentences import say
from quorate.model.values import boolean, is_true, parse_digits
from quorate.model.words import LocalizedError

NAME_BYTES_MAX = 15  # of an interface or a label (linux/if.h: IFNAMSIZ)
ANNOUNCEMENT_COUNT_MAX, ANNOUNCEMENT_INTERVAL_MS_MAX = 1000, 60_000
_UINT32_MAX = 2**32 - 1
ANNOUNCEMENT_DELAY_S_MAX = 86_400
_COUNT_DEFAULT, _INTERVAL_MS_DEFAULT = 5, 200  # as in IPaddr2
_IPV6_DEFAULTS = 3, 1000  # RFC 4861: MAX_NEIGHBOR_ADVERTISEMENT and RETRANS_TIMER
_REPEAT_DELAY_S_DEFAULT = 5  # keepalived's garp_master_delay
_UNSUPPORTED_SWITCHES = {
    "lvs_support": say("addressing.no-lvs"),
    "lvs_ipv6_addrlabel": say("addressing.no-address-label"),
    "unique_clone_address": say("addressing.no-unique-clone"),
}


class AddressParameterError(LocalizedError):
    """A parameter is missing or invalid. The resource is then "not configured"."""


class AddressParameters(msgspec.Struct, frozen=True, kw_only=True):
    """A virtual IP as it is configured."""

    ip: str  # in its canonical form
    nic: str = ""  # "" means the interface whose network contains the address
    prefix_length: int | None = None  # None means that of the network
    announcement_count: int = _COUNT_DEFAULT
    announcement_interval_ms: int = _INTERVAL_MS_DEFAULT
    repeat_delay_s: int = _REPEAT_DELAY_S_DEFAULT  # between the bursts of announcements; 0 means only one burst
    refresh_count: int = 0  # the announcements of each refresh
    refresh_interval_s: int = 0  # 0 means at each recurring monitor
    may_probe: bool = True
    broadcast: str = ""  # an address, "+" or "-" as in ip-address(8), or "" for that of the network
    label: str = ""  # without the interface's name and the colon
    has_prefix_route: bool = True
    preferred_lifetime_s: int | None = None  # None means as long as the address is valid
    metric: int | None = None  # of the prefix route


def parse_address_parameters(values: Mapping[str, str]) -> AddressParameters:
    """Return the parameters of an `ocf:quorate:address`. Raises AddressParameterError."""
    values = {name: value for name, value in values.items() if value}
    ip = _virtual_ip(values.get("ip", ""))
    nic, label = _nic_and_label(values)
    if isinstance(ip, IPv6Address) and ip.is_link_local and not nic:
        raise AddressParameterError(say("addressing.link-local", ip=str(ip)))
    _refuse_unsupported(values)
    count = _number(values, "arp_count", ANNOUNCEMENT_COUNT_MAX)
    interval_ms = _number(values, "arp_interval", ANNOUNCEMENT_INTERVAL_MS_MAX)
    default_count, default_interval_ms = _IPV6_DEFAULTS if ip.version == 6 else (_COUNT_DEFAULT, _INTERVAL_MS_DEFAULT)
    repeat_delay_s = _number(values, "arp_repeat_delay", ANNOUNCEMENT_DELAY_S_MAX)
    refresh_interval_s = _number(values, "arp_refresh", ANNOUNCEMENT_DELAY_S_MAX) or 0
    is_preferred_forever = values.get("preferred_lft") == "forever"
    return AddressParameters(
        ip=str(ip),
        nic=nic,
        prefix_length=_prefix_length(values.get("cidr_netmask") or values.get("netmask", ""), ip),
        announcement_count=default_count if count is None else count,
        announcement_interval_ms=default_interval_ms if interval_ms is None else interval_ms,
        repeat_delay_s=_REPEAT_DELAY_S_DEFAULT if repeat_delay_s is None else repeat_delay_s,
        refresh_count=_number(values, "arp_count_refresh", ANNOUNCEMENT_COUNT_MAX) or min(refresh_interval_s, 1),
        refresh_interval_s=refresh_interval_s,
        may_probe=_switch(values, "probe", default=True),
        broadcast=_broadcast(values.get("broadcast", ""), ip),
        label=label,
        has_prefix_route=not _switch(values, "noprefixroute", default=False),
        preferred_lifetime_s=None if is_preferred_forever else _number(values, "preferred_lft", _UINT32_MAX - 1),
        metric=_number(values, "metric", _UINT32_MAX),
    )


def parse_stock_parameters(values: Mapping[str, str]) -> AddressParameters | None:
    """Return where an IPaddr2 resource puts its address, or None if quorate cannot tell."""
    if values.get("network_namespace") or is_true(values.get("unique_clone_address")):
        return None
    usable = {"ip": values.get("ip", ""), "nic": values.get("nic", "").partition(":")[0]}
    try:
        parameters = parse_address_parameters(usable)
    except AddressParameterError:
        return None
    for name in ("cidr_netmask", "arp_count", "arp_interval"):
        with suppress(AddressParameterError):  # IPaddr2 reports its own mistakes, and the default serves here.
            parameters = parse_address_parameters({**usable, name: values.get(name, "")})
            usable[name] = values.get(name, "")
    return parameters


def _virtual_ip(text: str) -> IPv4Address | IPv6Address:
    if not text:
        raise AddressParameterError(say("addressing.no-ip"))
    try:
        ip = ip_address(text)
    except ValueError:
        raise AddressParameterError(say("addressing.not-an-ip", value=text)) from None
    if "%" in text:
        raise AddressParameterError(say("addressing.not-an-ip", value=text))
    # Some networks use 240.0.0.0/4, so of the reserved IPv4 addresses only the broadcast address is refused.
    is_special = ip.packed[0] == 0 or ip.packed == b"\xff" * 4 if ip.version == 4 else ip.packed[:10] == bytes(10)
    if is_special or ip.is_multicast or ip.is_loopback:
        raise AddressParameterError(say("addressing.not-unicast", ip=str(ip)))
    return ip


def _nic_and_label(values: Mapping[str, str]) -> tuple[str, str]:
    """Return the interface and the label. As in IPaddr2, `nic=eth0:web` overrides `iflabel`."""
    nic, _, label = values.get("nic", "").partition(":")
    label = label or values.get("iflabel", "")
    if "nic" in values and not _is_name(nic):
        raise AddressParameterError(say("addressing.not-a-nic", value=values["nic"]))
    if label and not _is_name(f"{nic or 'x'}:{label}"):
        raise AddressParameterError(say("addressing.bad-label", label=label))
    return nic, label


def _is_name(text: str) -> bool:
    is_plain = text.isprintable() and not {" ", "/"} & set(text) and text not in ("", ".", "..")
    return is_plain and len(text.encode()) <= NAME_BYTES_MAX


def _refuse_unsupported(values: Mapping[str, str]) -> None:
    for name, message in _UNSUPPORTED_SWITCHES.items():
        if _switch(values, name, default=False):
            raise AddressParameterError(message)
    if "network_namespace" in values:
        raise AddressParameterError(say("addressing.no-namespace"))
    for name in ("table", "proto"):
        if name in values and "nic" not in values:
            raise AddressParameterError(say("addressing.no-route-lookup", name=name))


def _prefix_length(text: str, ip: IPv4Address | IPv6Address) -> int | None:
    if not text:
        return None
    length = parse_digits(text) if text.isascii() and text.isdigit() else 0
    if ip.version == 4 and "." in text:
        with suppress(ValueError):
            network = IPv4Network(f"0.0.0.0/{text}")
            length = network.prefixlen if str(network.netmask) == text else 0  # Python also accepts a host mask.
    if not 1 <= length <= ip.max_prefixlen:
        raise AddressParameterError(say("addressing.bad-netmask", value=text, maximum=ip.max_prefixlen))
    if ip.version == 4 and length < 31 and IPv4Network((int(ip), length), strict=False).broadcast_address == ip:
        raise AddressParameterError(say("addressing.not-unicast", ip=f"{ip}/{length}"))
    return length


def _broadcast(text: str, ip: IPv4Address | IPv6Address) -> str:
    if not text:
        return ""
    if ip.version == 4:
        with suppress(ValueError):
            return text if text in ("+", "-") else str(IPv4Address(text))
    raise AddressParameterError(say("addressing.bad-broadcast", value=text))


def _number(values: Mapping[str, str], name: str, maximum: int) -> int | None:
    text = values.get(name)
    if text is None:
        return None
    if not (text.isascii() and text.isdigit()) or parse_digits(text) > maximum:
        raise AddressParameterError(say("addressing.bad-number", name=name, value=text, maximum=maximum))
    return parse_digits(text)


def _switch(values: Mapping[str, str], name: str, *, default: bool) -> bool:
    value = boolean(values[name]) if name in values else default
    if value is None:
        raise AddressParameterError(say("addressing.bad-switch", name=name, value=values[name]))
    return value
