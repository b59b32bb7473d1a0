"""Lists this machine's addresses, and keeps virtual IPs served while keepalived starts.

A starting keepalived removes its addresses, and adds them again only after its election, three or four seconds later.
Meanwhile each address is *parked* on the loopback interface: the clients' caches still point to this machine, and Linux
accepts packets for any of its addresses on any interface.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Mapping

import msgspec

from quorate.base.shortages import RETRY_SECONDS, is_shortage
from quorate.host.addresses.snapshot import KernelSnapshot
from quorate.migration.old_cluster import COMMAND_TIMEOUT_SECONDS
from quorate.model.addresses.parameters import parse_stock_parameters
from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.resolved import resolved
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.installation.programs import run_command

START_SECONDS = 30  # What keepalived may take to start, and to see its checks pass.
_DEFAULT_SILENCE_MS = 3000
_POLL_SECONDS = 0.1
_LOOPBACK = "lo"
_READ_ATTEMPTS = 20


class MachineAddress(msgspec.Struct, frozen=True, kw_only=True):
    """An address on an interface of this machine."""

    ip: str
    prefix_length: int
    nic: str
    is_parked: bool = False


def election_seconds(token_ms: int) -> int:
    """Return the longest wait of a backup: four intervals, of which the imported token timeout covers at least three."""
    return math.ceil(max(token_ms, _DEFAULT_SILENCE_MS) * 4 / 3000) + 1


def machine_addresses(nics: Mapping[str, str]) -> list[MachineAddress]:
    """Return the addresses of this machine. Raises CommandFailed.

    The virtual IPs in `nics` are never skipped, on their interface or on `lo`. Others may be, while addresses change.
    Binding a socket would not tell, because load balancers often run with `ip_nonlocal_bind`.
    """
    snapshot = _read_snapshot(nics)
    return [
        MachineAddress(
            ip=str(entry.ip),
            prefix_length=entry.prefix_length,
            nic=interface.name,
            is_parked=interface.name == _LOOPBACK and entry.lifetime_s is not None,
        )
        for interface in snapshot.interfaces.values()
        for entry in snapshot.entries_on(interface)
    ]


def configured_nics(cib: Cib | None, node: str, ips: Iterable[str]) -> dict[str, str]:
    """Return the interface of each virtual IP on the node, or "" where the configuration names none."""
    parameters = {} if cib is None else _parameters_by_ip(cib, node)
    return {ip: parameters.get(ip, {}).get("nic", "").partition(":")[0] for ip in ips}


def held_addresses(nics: Mapping[str, str]) -> list[MachineAddress]:
    """Return those of the virtual IPs that are on their interface, as `configured_nics` gives it.

    A copy elsewhere is not keepalived's: the real servers of a load balancer keep one on `lo`, a dummy or a tunnel.
    """
    return [
        address
        for address in machine_addresses(nics)
        if address.ip in nics and (address.nic == nics[address.ip] if nics[address.ip] else address.nic != _LOOPBACK)
    ]


def check_no_own_address(cib: Cib, node: str) -> None:
    """Check that no virtual IP is also a fixed address of its interface. Raises CommandFailed.

    keepalived removes only the entry with its own prefix length. The address agent removes all, or two nodes would answer.
    """
    parameters = _parameters_by_ip(cib, node)
    for address in held_addresses(configured_nics(cib, node, parameters)):
        if parameters[address.ip].get("cidr_netmask") not in (None, str(address.prefix_length)):
            raise CommandFailed(
                Exit.UNSAFE,
                f"the virtual IP {address.ip} is also this machine's own address {address.ip}/{address.prefix_length} "
                f"on {address.nic}. keepalived leaves that in place, but quorate would remove it with its routes at "
                f"the first failover. Give {address.nic} another address instead and run this again, or use --force",
            )


def park_while_starting(
    nics: Mapping[str, str], start_keepalived: Callable[[], None], seconds: int = START_SECONDS
) -> None:
    """Park the held addresses, and start keepalived. If that fails or is interrupted, they are put back.

    The kernel removes a parked address after twice `seconds`, even if this process is killed.
    """
    held = held_addresses(nics)
    loopback_ips = {
        address.ip for address in machine_addresses(nics) if address.nic == _LOOPBACK and not address.is_parked
    }
    lifetimes = ("valid_lft", str(2 * seconds), "preferred_lft", "0")
    try:
        for address in held:
            if address.ip not in loopback_ips:  # Parking would replace that entry, and its end would delete it.
                _run_ip("address", "replace", address.ip, "dev", _LOOPBACK, *lifetimes)
        for address in reversed(held):  # Secondary addresses come first, because they would go with their primary.
            _run_ip("address", "delete", f"{address.ip}/{address.prefix_length}", "dev", address.nic)
        start_keepalived()
    except BaseException:
        for address in held:
            _run_ip("address", "replace", f"{address.ip}/{address.prefix_length}", "dev", address.nic)
        _unpark(nics)
        raise


def wait_for_election(nics: Mapping[str, str], former_ips: Iterable[str], seconds: int = START_SECONDS) -> list[str]:
    """Wait until keepalived has added the formerly held and the parked addresses. Unpark, and return those missing."""
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + seconds
    awaited = {
        *former_ips,
        *(address.ip for address in machine_addresses(nics) if address.is_parked and address.ip in nics),
    }
    while (missing := awaited - {address.ip for address in held_addresses(nics)}) and time.clock_gettime(
        time.CLOCK_BOOTTIME
    ) < deadline:
        time.sleep(_POLL_SECONDS)
    _unpark(nics)
    return sorted(missing)


def _parameters_by_ip(cib: Cib, node: str) -> dict[str, Mapping[str, str]]:
    parameter_sets = (item.parameters(node) for item in resolved(cib).primitives() if item.agent == ADDRESS_AGENT)
    return {parameters.get("ip", ""): parameters for parameters in parameter_sets}


def _read_snapshot(nics: Mapping[str, str]) -> KernelSnapshot:
    places = ({"ip": ip, "nic": name} for ip, nic in nics.items() for name in (nic, _LOOPBACK))
    wanted = [parameters for parameters in map(parse_stock_parameters, places) if parameters is not None]
    snapshot, attempts_left = KernelSnapshot(), _READ_ATTEMPTS
    while True:
        attempts_left -= 1
        try:
            snapshot.refresh(wanted)
            return snapshot
        except OSError as error:
            if not (attempts_left and is_shortage(error)):
                cause = error.strerror or str(error)
                raise CommandFailed(Exit.ERROR, f"the kernel's addresses cannot be read: {cause}") from None
        time.sleep(RETRY_SECONDS)


def _unpark(nics: Mapping[str, str]) -> None:
    for address in machine_addresses(nics):
        if address.is_parked and address.ip in nics:
            _run_ip("address", "delete", f"{address.ip}/{address.prefix_length}", "dev", _LOOPBACK)


def _run_ip(*arguments: str) -> str:
    return run_command(["ip", *arguments], COMMAND_TIMEOUT_SECONDS)
