"""Interprets the virtual IPs of an instance, and the addresses between which its advertisements travel."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import IPv4Address, IPv6Address, ip_address

from quorate.model.addresses.parameters import (
    ANNOUNCEMENT_COUNT_MAX,
    NAME_BYTES_MAX,
    AddressParameterError,
    parse_address_parameters,
)
from quorate.model.files.keepalived import Statement
from quorate.model.sentences import say

from . import keywords
from .defaults import Defaults
from .differences import Grade
from .roles import Address
from .statements import SECONDS_MAX, Remarks, argument, children, entries, error_at, whole_number

SOURCE_KEYWORDS = ("unicast_src_ip", "mcast_src_ip")
_OPTIONS_WITH_VALUE = ("dev", "label", "brd", "broadcast", "scope", "preferred_lft")
# The parameter of the agent for each keyword, with its least and its greatest value.
_ANNOUNCEMENTS = {
    "garp_master_repeat": ("arp_count", 1, ANNOUNCEMENT_COUNT_MAX),
    "garp_master_delay": ("arp_repeat_delay", 0, SECONDS_MAX),
    "garp_master_refresh": ("arp_refresh", 0, SECONDS_MAX),
    "garp_master_refresh_repeat": ("arp_count_refresh", 1, ANNOUNCEMENT_COUNT_MAX),
}


def ip_version(instance: Statement) -> int:
    """Return 4 or 6. The first address that an instance names decides."""
    for child in children(instance, "native_ipv6", "unicast_peer", "virtual_ipaddress", *SOURCE_KEYWORDS):
        if child.words[0] == "native_ipv6":
            return 6
        for text in _address_texts(child):
            if (ip := _ip_of(text)) is not None:
                return ip.version
    return 4


def node_addresses(instance: Statement, wanted_keywords: tuple[str, ...], remarks: Remarks) -> Iterator[str]:
    """Yield the addresses of machines that these keywords name. A prefix length means nothing there."""
    version = ip_version(instance)
    for child in children(instance, *wanted_keywords):
        for text in _address_texts(child):
            if (ip := _ip_of(text)) is not None and ip.version == version:
                yield str(ip)
            else:
                remarks.add_ignored(child, [text])


def virtual_addresses(instance: Statement, nic: str, defaults: Defaults, remarks: Remarks) -> tuple[Address, ...]:
    """Return the virtual IPs that keepalived sets. Raises MigrationError."""
    version, announcements = ip_version(instance), _announcement_parameters(instance, defaults, remarks)
    addresses: list[Address] = []
    for keyword in ("virtual_ipaddress", "virtual_ipaddress_excluded"):
        for entry in entries(instance, keyword):
            ip = _ip_of(entry.words[0])
            if ip is None or (keyword == "virtual_ipaddress" and ip.version != version):
                remarks.add_ignored(entry, entry.words[:1])
            else:
                addresses.append(_address(entry, ip, nic, announcements, remarks))
    for entry in () if addresses else entries(instance, "virtual_ipaddress"):
        raise error_at(entry.line, say("vrrp.no-address", value=entry.words[0]))
    return tuple(dict.fromkeys(addresses))


def _address_texts(statement: Statement) -> list[str]:
    return [argument(statement)] if statement.block is None else [entry.words[0] for entry in statement.block]


def _ip_of(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return None if "%" in text else ip_address(text.partition("/")[0])
    except ValueError:
        return None


def _announcement_parameters(instance: Statement, defaults: Defaults, remarks: Remarks) -> dict[str, str]:
    parameters = {}
    for keyword, (name, least, most) in _ANNOUNCEMENTS.items():
        if (option := defaults.option(instance, keyword)) is not None:
            default = 0 if "refresh" in keyword else 5
            value = whole_number(option, argument(option), range(2**32), default, remarks)
            if value > most:
                remarks.add(option, say("conversion.announcements"))
            parameters[name] = str(max(least, min(value, most)))
    if parameters.get("arp_refresh", "0") == "0":
        parameters.pop("arp_count_refresh", None)  # Alone, it would mean an announcement at each monitor.
    return parameters


def _address(
    entry: Statement, ip: IPv4Address | IPv6Address, default_nic: str, announcements: dict[str, str], remarks: Remarks
) -> Address:
    options = _address_options(entry, remarks)
    nic = options.get("dev", default_nic)
    if not nic:
        raise error_at(entry.line, say("conversion.no-interface", address=entry.words[0]))
    length = entry.words[0].partition("/")[2] or str(ip.max_prefixlen)
    flags = {name: options[name] for name in ("preferred_lft", "noprefixroute") if name in options}
    if ip.version == 4:
        flags.pop("preferred_lft", None)  # keepalived sets it only for IPv6.
    address = Address(
        ip=str(ip),
        prefix_length=whole_number(entry, length, range(ip.max_prefixlen + 1), ip.max_prefixlen, remarks),
        nic=nic,
        label=_label(entry, options["label"], nic, remarks) if "label" in options and ip.version == 4 else "",
        broadcast=options.get("brd", options.get("broadcast", "")),
        options=tuple((announcements | flags).items()),
    )
    try:
        parse_address_parameters(address.parameters)
    except AddressParameterError as error:
        raise error_at(entry.line, say("conversion.bad-address", problem=error.localized_message)) from None
    return address


def _address_options(entry: Statement, remarks: Remarks) -> dict[str, str]:
    options: dict[str, str] = {}
    words = iter(entry.words[1:])
    for word in words:
        value = next(words, "") if word in _OPTIONS_WITH_VALUE else "true"
        if not value or word in ("peer", "use_vmac"):
            raise error_at(entry.line, keywords.refusal_of(word) or say("conversion.address-option", option=word))
        if word in ("home", "-nodad", "mngtmpaddr", "autojoin") or (word == "scope" and value != "global"):
            remarks.add(entry, say("conversion.left-out", keyword=word), Grade.BEHAVIOUR)
        elif word == "no_track":
            remarks.add(entry, say("conversion.follows-carrier"), Grade.BEHAVIOUR)
        elif word in (*_OPTIONS_WITH_VALUE, "noprefixroute"):
            options[word] = value
        else:
            remarks.add_ignored(entry, [word])
    return options


def _label(entry: Statement, label: str, nic: str, remarks: Remarks) -> str:
    """Return the part of a label after the colon. The agent's labels always begin with the name of the interface."""
    if label.startswith(f"{nic}:") or label == nic:
        return label[len(nic) + 1 :]
    suffix = label.rpartition(":")[2][: max(0, NAME_BYTES_MAX - len(nic) - 1)]
    remarks.add(entry, say("conversion.label", label=label, new_label=f"{nic}:{suffix}".rstrip(":")), Grade.BEHAVIOUR)
    return suffix
