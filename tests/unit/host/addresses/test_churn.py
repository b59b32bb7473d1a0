"""The kernel's tables change while they are read, as on a container host. No address may seem absent for that reason."""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Callable
from ipaddress import ip_address

import pytest

from quorate.host.addresses.local import AddressError, LocalAddresses
from quorate.host.addresses.program import run_action
from quorate.host.linux import netlink
from quorate.migration.keepalived import addresses as keepalived_addresses
from quorate.model.addresses.parameters import parse_address_parameters
from quorate.tools.failure import CommandFailed

from .network_helpers import NEEDS_ROOT, Machine, churn_commands

pytestmark = NEEDS_ROOT


def run(machine: Machine, action: str, ip: str, **values: str) -> int:
    return machine.call(run_action, action, {"ip": ip, "arp_count": "1", **values}, LocalAddresses())


@pytest.fixture
def skip_in_dumps(monkeypatch: pytest.MonkeyPatch) -> Callable[[bytes], None]:
    """Return a function that makes all further dumps skip the entries that contain some bytes."""

    def skip(part: bytes) -> None:
        dump = netlink.dump
        monkeypatch.setattr(netlink, "dump", lambda *request: [body for body in dump(*request) if part not in body])

    return skip


@pytest.mark.parametrize("nic", ["eth0", "pods"])
def test_all_actions_work_while_addresses_come_and_go(first: Machine, vip: str, nic: str) -> None:
    first.ip("link add pods up type veth peer name pods1")
    with first.repeating(*churn_commands(vip, nic)):
        for _ in range(10):
            actions = ("monitor", "start", "monitor", "monitor", "monitor", "stop")
            assert [run(first, action, vip) for action in actions] == [7, 0, 0, 0, 0, 0]
    assert first.entries(vip) == []


def test_all_actions_work_while_interfaces_come_and_go(first: Machine, vip: str) -> None:
    first.ip(*(f"link add a{number} type veth peer name b{number}" for number in range(200)))
    with first.repeating(*(f"link add c{number} type veth peer name d{number}" for number in range(1000))):
        assert [run(first, action, vip) for action in ("monitor", "start", "monitor", "stop")] == [7, 0, 0, 0]


def test_an_address_that_the_dumps_skip_stays_as_it_was(first: Machine, vip: str, skip_in_dumps) -> None:
    addresses, parameters = LocalAddresses(), parse_address_parameters({"ip": vip})
    first.hold(vip)
    first.call(addresses.refresh, parameters)
    before = addresses.observe(parameters)
    skip_in_dumps(b"")
    addresses.forget_interfaces()
    first.call(addresses.refresh, parameters)
    assert addresses.observe(parameters) == before and before.is_present
    first.ip(f"address delete {vip} dev eth0")
    first.call(addresses.refresh, parameters)
    assert not addresses.observe(parameters).is_present


@pytest.mark.parametrize("action", ["monitor", "stop"])
def test_an_ipv4_address_that_no_dump_shows_is_not_absent(first: Machine, skip_in_dumps, action: str) -> None:
    first.hold("192.0.2.100")
    skip_in_dumps(ip_address("192.0.2.100").packed)
    with pytest.raises(AddressError, match="cannot be read"):
        run(first, action, "192.0.2.100", CRM_meta_timeout="200")


@pytest.mark.parametrize("other_nic", ["lo", "spare"])
def test_an_ipv6_address_that_no_dump_shows_is_found_and_removed(first: Machine, skip_in_dumps, other_nic: str) -> None:
    ip = "2001:db8::100"
    first.ip("link add spare up type veth peer name spare1", "address add 2001:db8:1::1/64 dev spare nodad")
    first.hold(ip)
    first.ip(f"address add {ip} dev {other_nic} nodad")
    skip_in_dumps(ip_address(ip).packed)
    assert [run(first, action, ip) for action in ("monitor", "stop", "monitor")] == [0, 0, 7]
    assert [entry["nic"] for entry in first.entries(ip)] == (["lo"] if other_nic == "lo" else [])


def test_an_interface_that_the_dumps_skip_is_not_missing(first: Machine, vip: str, skip_in_dumps) -> None:
    first.ip("link add bare up type veth peer name spare")
    skip_in_dumps(b"bare\0")
    skip_in_dumps(b"eth0\0\0\0\0\x08\0\x0d")  # The name of a link is followed by IFLA_TXQLEN.
    assert [run(first, action, vip) for action in ("start", "monitor", "stop")] == [0, 0, 0]
    assert run(first, "start", vip, nic="bare", cidr_netmask="24") == 0


def test_the_program_asks_again_if_the_kernel_does_not_answer(first: Machine, vip: str, monkeypatch) -> None:
    failures, dump = [errno.ENOBUFS, errno.ENOMEM], netlink.dump

    def dump_after_failures(kind: int, body: bytes) -> list[bytes]:
        if failures:
            raise OSError(code := failures.pop(), os.strerror(code))
        return dump(kind, body)

    first.hold(vip)
    monkeypatch.setattr(netlink, "dump", dump_after_failures)
    assert run(first, "stop", vip) == 0 and first.entries(vip) == []


def test_the_spare_socket_is_enough_to_move_an_address(first: Machine, vip: str, monkeypatch) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))

    monkeypatch.setattr(netlink, "_spare_sockets", [])
    first.call(netlink.keep_spare_socket)
    first.hold(vip)
    with netlink._spare_sockets[0], monkeypatch.context() as patch:
        patch.setattr(socket, "socket", refuse)
        assert [run(first, action, vip) for action in ("monitor", "stop", "monitor")] == [0, 0, 7]


def test_a_search_forgets_no_interface_that_still_has_entries(first: Machine) -> None:
    addresses, parameters = LocalAddresses(), parse_address_parameters({"ip": "2001:db8::100"})
    first.ip("link add pod up type veth peer name pod1", "address add 198.18.0.1/24 dev pod")
    first.call(addresses.refresh, parameters)
    first.ip("link delete pod", "address add 2001:db8::100 dev lo nodad")
    addresses.forget_interfaces()  # They also expire by themselves.
    first.call(addresses.remove, parameters)
    assert not addresses.observe(parameters).is_present


def test_the_keepalived_import_sees_an_address_while_others_come_and_go(
    first: Machine, vip: str, skip_in_dumps
) -> None:
    def nics_of_copies() -> list[tuple[str, bool]]:
        found = first.call(keepalived_addresses.machine_addresses, {vip: "eth0"})
        return sorted((address.nic, address.is_parked) for address in found if address.ip == vip)

    first.hold(f"{vip}/{64 if ':' in vip else 24}")
    first.ip(f"address add {vip} dev lo valid_lft 600 preferred_lft 0")
    with first.repeating(*churn_commands(vip, "eth0")):
        assert all(first.call(keepalived_addresses.held_addresses, {vip: "eth0"}) for _ in range(20))
    assert nics_of_copies() == [("eth0", False), ("lo", True)]
    skip_in_dumps(ip_address(vip).packed)
    if ":" in vip:
        assert nics_of_copies() == [("eth0", False), ("lo", True)]
    else:
        with pytest.raises(CommandFailed, match="cannot be read"):
            nics_of_copies()
