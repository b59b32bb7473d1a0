"""The parameters of `ocf:quorate:address`, which are those of IPaddr2."""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import ip_address

import msgspec

from quorate.model.values import is_true
from quorate.model.words import LocalizedError


class AddressParameterError(LocalizedError):
    """A parameter is missing or invalid. The resource is then "not configured"."""


class AddressParameters(msgspec.Struct, frozen=True, kw_only=True):
    """A virtual IP as it is configured."""

    ip: str  # in its canonical form
    nic: str = ""  # "" means the interface whose network contains the address
    prefix_length: int | None = None  # None means that of the network
    announcement_count: int = 5
    announcement_interval_ms: int = 200
    may_probe: bool = True


def parse_address_parameters(values: Mapping[str, str]) -> AddressParameters:
    """Return the parameters of an `ocf:quorate:address`. Raises AddressParameterError."""
    try:
        ip = str(ip_address(values.get("ip", "")))
    except ValueError as error:
        raise AddressParameterError(str(error)) from None
    return AddressParameters(ip=ip, nic=values.get("nic", ""), may_probe=is_true(values.get("probe"), True))


def parse_stock_parameters(values: Mapping[str, str]) -> AddressParameters | None:
    """Return where an IPaddr2 resource puts its address, or None if quorate cannot tell."""
    try:
        return parse_address_parameters({name: values[name] for name in ("ip", "nic") if name in values})
    except AddressParameterError:
        return None
