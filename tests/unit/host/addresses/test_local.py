"""Tests of adding and removing a virtual IP, against the real kernel."""

from __future__ import annotations

import json
import struct

import pytest

from quorate.core.addresses.interface import Observation
from quorate.host.addresses.local import AddressError, LocalAddresses
from quorate.host.addresses.program import run_action
from quorate.model.addresses.parameters import AddressParameterError, AddressParameters, parse_address_parameters
from tests.waiting import until

from .network_helpers import NEEDS_ROOT, Machine, mac_of

pytestmark = NEEDS_ROOT
FOREVER = 2**32 - 1


def parameters(ip: str, **values: str) -> AddressParameters:
    return parse_address_parameters({"ip": ip, **values})


def change(machine: Machine, addresses: LocalAddresses, method: str, address: AddressParameters) -> None:
    machine.call(addresses.refresh, address)
    machine.call(getattr(addresses, method), address)


def observe(machine: Machine, addresses: LocalAddresses, address: AddressParameters) -> Observation:
    addresses.forget_interfaces()
    machine.call(addresses.refresh, address)
    return addresses.observe(address)


def test_an_address_is_permanent_and_its_removal_leaves_the_routes(first: Machine, vip: str) -> None:
    addresses, address = LocalAddresses(), parameters(vip)
    routes = first.ip("route show table all")
    change(first, addresses, "add", address)
    (entry,) = first.entries(vip)
    assert (entry["nic"], entry["prefixlen"]) == ("eth0", 64 if ":" in vip else 24) and "tentative" not in entry
    assert entry["valid_life_time"] == FOREVER and "dynamic" not in entry
    change(first, addresses, "remove", address)
    assert first.entries(vip) == []
    networks = [route for route in json.loads(first.ip("route show table all")) if "/" in route["dst"]]
    assert networks == [route for route in json.loads(routes) if "/" in route["dst"]]


def test_an_address_gets_its_parameters(first: Machine) -> None:
    addresses = LocalAddresses()
    address = parameters("192.0.2.100", iflabel="web", cidr_netmask="255.255.255.128", broadcast="+", metric="77")
    change(first, addresses, "add", address)
    (entry,) = first.entries(address.ip)
    shown = [entry[name] for name in ("label", "prefixlen", "broadcast", "metric", "valid_life_time")]
    assert shown == ["eth0:web", 25, "192.0.2.127", 77, FOREVER]
    seen = observe(first, addresses, address)
    assert seen == Observation(
        nic="eth0",
        has_carrier=True,
        can_probe=True,
        macs=(mac_of(1),),
        is_present=True,
        can_add=True,
        own_ip="192.0.2.1",
    )


@pytest.mark.parametrize(
    "added",
    [
        "192.0.2.100/32 label eth0:k metric 5",
        "192.0.2.100 peer 198.51.100.1/32",
        "2001:db8::100/128 nodad preferred_lft 0",
        "2001:db8::100/64 nodad noprefixroute",
    ],
)
def test_an_existing_entry_only_loses_its_lifetime(first: Machine, added: str) -> None:
    addresses, address = LocalAddresses(), parameters(added.split()[0].partition("/")[0], cidr_netmask="24")
    first.ip(f"address add {added} dev eth0 valid_lft 600 {'' if 'preferred' in added else 'preferred_lft 600'}")
    (before,) = first.entries(address.ip)
    change(first, addresses, "add", address)
    (after,) = first.entries(address.ip)
    assert after["valid_life_time"] == FOREVER and "dynamic" not in after
    for name in ("prefixlen", "label", "metric", "address", "deprecated"):
        assert after.get(name) == before.get(name)
    (network_route,) = (
        route for route in json.loads(first.ip("route show table all")) if route["dst"] == "2001:db8::/64"
    )
    assert "expires" not in network_route
    change(first, addresses, "remove", address)
    assert first.entries(address.ip) == [] and "2001:db8::/64" in first.ip("route show table all")


def test_the_first_address_of_a_network_does_not_take_the_others_with_it(first: Machine) -> None:
    def reset_promotion() -> None:
        for name in ("all", "eth0"):
            with open(f"/proc/sys/net/ipv4/conf/{name}/promote_secondaries", "w") as setting:
                setting.write("0")

    first.call(reset_promotion)
    first.ip("address add 198.51.100.1/24 dev eth0", "address add 198.51.100.2/24 dev eth0")
    change(first, LocalAddresses(), "remove", parameters("198.51.100.1"))
    until(lambda: not first.entries("198.51.100.1"))
    assert first.entries("198.51.100.2")


def test_a_heartbeat_address_and_an_entry_on_lo_are_left_alone(first: Machine) -> None:
    addresses = LocalAddresses(frozenset({"192.0.2.1"}))
    first.ip("address add 192.0.2.100/32 dev lo")
    for ip in ("192.0.2.1", "192.0.2.100"):
        seen = observe(first, addresses, parameters(ip))
        assert (seen.nic, seen.is_present) == ("eth0", False)
        change(first, addresses, "remove", parameters(ip))
        assert [entry["valid_life_time"] for entry in first.entries(ip)] == [FOREVER]
    with pytest.raises(AddressParameterError, match="heartbeat address"):
        first.call(run_action, "start", {"ip": "192.0.2.1"}, addresses)


def test_the_nic_has_the_longest_prefix_and_is_remembered_while_it_is_off(first: Machine, vip: str) -> None:
    addresses, address = LocalAddresses(), parameters(vip)
    first.ip(
        f"link add wide address {mac_of(9)} up type veth peer name spare",
        "address add 192.0.0.1/16 dev wide",
        "address add 2001:db8:1::1/32 dev wide nodad",
    )
    seen = observe(first, addresses, address)
    assert (seen.nic, seen.has_carrier, seen.macs) == ("eth0", True, (mac_of(1), mac_of(9)))
    first.ip("link set eth0 down")
    seen = observe(first, addresses, address)
    assert (seen.nic, seen.has_carrier) == ("eth0", False)
    for link_ips, are_down in ((("192.0.2.1",), True), (("192.0.2.1", ""), False), ((), False)):
        assert first.call(addresses.observe, address, link_ips).are_links_down is are_down


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ({"ip": "198.51.100.1"}, "No interface of this node is on the network"),
        ({"ip": "198.51.100.1", "nic": "eth0"}, "netmask is unknown"),
        ({"ip": "192.0.2.100", "nic": "eth7"}, "no interface eth7"),
        ({"ip": "192.0.2.100", "iflabel": "elevenchars"}, "label elevenchars is invalid"),
    ],
)
def test_an_address_that_does_not_fit_the_machine_says_why(first: Machine, values: dict[str, str], reason: str) -> None:
    with pytest.raises(AddressError, match=reason):
        change(first, LocalAddresses(), "add", parse_address_parameters(values))


def test_the_program_adds_an_address_for_ever_and_updates_the_neighbours(
    first: Machine, second: Machine, vip: str
) -> None:
    def run(action: str, **values: str) -> int:
        return first.call(run_action, action, {"ip": vip, "arp_count": "2", "arp_interval": "1", **values}, addresses)

    addresses = LocalAddresses()
    second.ip(f"neighbour add {vip} lladdr {mac_of(7)} dev eth0 nud stale")
    assert [run(action) for action in ("monitor", "start", "start", "monitor")] == [7, 0, 0, 0]
    assert [entry["valid_life_time"] for entry in first.entries(vip)] == [FOREVER]
    until(lambda: mac_of(1) in second.ip(f"neighbour show {vip}"))
    assert [run("stop", cidr_netmask="wrong", lvs_support="true"), run("stop"), run("monitor")] == [0, 0, 7]
    assert run("stop", ip="nonsense") == 0


def test_the_notice_of_a_bonds_failover_counts_for_the_bridge_above_it(first) -> None:
    addresses, parameters = LocalAddresses(), parse_address_parameters({"ip": "192.0.2.100"})
    first.call(addresses.refresh)
    notice = struct.pack("=BxHiII", 0, 1, 99, 0, 0) + struct.pack("=HHI", 8, 10, addresses.interface("eth0").index)
    for event, count in ((2, 0), (3, 1)):  # IFLA_EVENT_FEATURES and IFLA_EVENT_BONDING_FAILOVER
        addresses.on_link_notice(notice + struct.pack("=HHI", 8, 44, event))
        assert addresses.observe(parameters).path_change_count == count


@pytest.mark.parametrize(
    ("ip", "nic", "waits"), [("192.0.2.100", "", True), ("192.0.2.100", "eth0", True), ("198.51.100.1", "eth0", False)]
)
def test_an_address_waits_for_the_nodes_own_after_a_restart_of_the_network(
    first: Machine, ip: str, nic: str, waits: bool
) -> None:
    addresses, address = LocalAddresses(frozenset({"192.0.2.1"})), parameters(ip, nic=nic, cidr_netmask="24")
    assert observe(first, addresses, address).can_add
    first.ip("address delete 192.0.2.1/24 dev eth0")
    assert observe(first, addresses, address).can_add != waits
    first.ip("address add 192.0.2.1/24 dev eth0")
    assert observe(first, addresses, address).can_add
