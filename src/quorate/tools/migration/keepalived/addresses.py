"""Lists this machine's addresses, and keeps virtual IPs served while keepalived starts.

A starting keepalived removes its addresses, and adds them again only after its election, three or four seconds later.
Meanwhile each address is *parked* on the loopback interface: the clients' caches still point to this machine, and Linux
accepts packets for any of its addresses on any interface.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection
from ipaddress import ip_address

import msgspec

from quorate.model.untrusted import decode_json
from quorate.tools.migration.old_cluster import COMMAND_TIMEOUT_SECONDS, run_command

START_SECONDS = 30  # What keepalived may take to start, and to see its checks pass.
_DEFAULT_SILENCE_MS = 3000
_POLL_SECONDS = 0.1
_LOOPBACK = "lo"


class MachineAddress(msgspec.Struct, frozen=True, kw_only=True):
    """An address on an interface of this machine."""

    ip: str
    prefix_length: int
    nic: str
    is_parked: bool = False


def election_seconds(token_ms: int) -> int:
    """Return the longest wait of a backup: four intervals, of which the imported token timeout covers at least three."""
    return math.ceil(max(token_ms, _DEFAULT_SILENCE_MS) * 4 / 3000) + 1


def machine_addresses() -> list[MachineAddress]:
    """Return the addresses of this machine. Raises CommandFailed.

    Binding a socket would not tell, because load balancers often run with `ip_nonlocal_bind`.
    """
    return [
        MachineAddress(
            ip=str(ip_address(entry["local"])),
            prefix_length=entry["prefixlen"],
            nic=link["ifname"],
            is_parked=link["ifname"] == _LOOPBACK and entry.get("dynamic", False),
        )
        for link in decode_json(_run_ip("-json", "address", "show"))
        for entry in link.get("addr_info", ())
        if "local" in entry
    ]


def held_addresses(ips: Collection[str]) -> list[MachineAddress]:
    """Return those of the virtual IPs that are on a NIC of this machine."""
    return [address for address in machine_addresses() if address.ip in ips and address.nic != _LOOPBACK]


def park_while_starting(
    ips: Collection[str], start_keepalived: Callable[[], None], seconds: int = START_SECONDS
) -> None:
    """Park the held addresses, and start keepalived. If that fails or is interrupted, they are put back.

    The kernel removes a parked address after twice `seconds`, even if this process is killed.
    """
    held = held_addresses(ips)
    try:
        for address in held:
            lifetimes = ("valid_lft", str(2 * seconds), "preferred_lft", "0")
            _run_ip("address", "replace", address.ip, "dev", _LOOPBACK, *lifetimes)
        for address in reversed(held):  # Secondary addresses come first, because they would go with their primary.
            _run_ip("address", "delete", f"{address.ip}/{address.prefix_length}", "dev", address.nic)
        start_keepalived()
    except BaseException:
        for address in held:
            _run_ip("address", "replace", f"{address.ip}/{address.prefix_length}", "dev", address.nic)
        _unpark(ips)
        raise


def wait_for_election(ips: Collection[str], seconds: int = START_SECONDS) -> list[str]:
    """Wait until keepalived has added the parked addresses, and end the parking. Return those that it has not added."""
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + seconds
    parked = {address.ip for address in machine_addresses() if address.is_parked and address.ip in ips}
    while (missing := parked - {address.ip for address in held_addresses(ips)}) and time.clock_gettime(
        time.CLOCK_BOOTTIME
    ) < deadline:
        time.sleep(_POLL_SECONDS)
    _unpark(ips)
    return sorted(missing)


def _unpark(ips: Collection[str]) -> None:
    for address in machine_addresses():
        if address.is_parked and address.ip in ips:
            _run_ip("address", "delete", f"{address.ip}/{address.prefix_length}", "dev", _LOOPBACK)


def _run_ip(*arguments: str) -> str:
    return run_command(["ip", *arguments], COMMAND_TIMEOUT_SECONDS)
